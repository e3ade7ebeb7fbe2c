// The only program of the differential test's image, also run on the host and outside. It is linked statically, and asks all its questions
// at once, so that a container costs the test one process.
//
//   probe serve           answers "$NAME CLIENT-ADDRESS" by TCP and UDP at $PORT and the next port, also to multicast and broadcast.
//                         $BIND: listens only at this name. $ZONE: also a name server that knows only $NAME.zone.example
//   probe ready NAME      waits until that server listens in this network namespace
//   probe ask QUESTION... prints "NUMBER ANSWER" for each answer. A question is KIND,HOST,PORT,ANSWERS. The kinds are tcp, udp, all
//                         (multicast or broadcast) and name. It waits long for the expected number of answers, and briefly for others
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <net/if.h>
#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

enum { BRIEF_MS = 1500, LONG_MS = 8000, RESEND_MS = 400, READY_MS = 30000, ANSWERS_MAX = 16, TEXT = 128, DNS_HEADER = 12 };
static const int ON = 1;
static const char *name;

static long now_ms(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

static int awaited(int fd, short events, long ms) {
  return poll(&(struct pollfd){fd, events, 0}, 1, ms) > 0;
}

static void fail(const char *what) {
  perror(what);
  exit(1);
}

static struct addrinfo *resolved(const char *host, const char *port, int family) {
  struct addrinfo *found;
  return getaddrinfo(host, port, &(struct addrinfo){.ai_family = family, .ai_socktype = SOCK_STREAM}, &found) == 0 ? found : NULL;
}

static const char *address_text(const void *address, socklen_t length, char *text) {
  getnameinfo(address, length, text, TEXT, NULL, 0, NI_NUMERICHOST);
  return strncmp(text, "::ffff:", 7) == 0 ? text + 7 : text;
}

static struct sockaddr_un ready_socket(const char *server) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  snprintf(address.sun_path + 1, sizeof address.sun_path - 1, "probe-%s", server);
  return address;
}

// ── the server ───────────────────────────────────────────────────────────────────────────────────────────────────────

static int listening(const char *host, int family, int type, int port) {
  char service[8];
  snprintf(service, sizeof service, "%d", port);
  struct addrinfo *at = resolved(host, service, family);
  if (at == NULL) fail(host);
  int fd = socket(family, type, 0);
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &ON, sizeof ON);
  if (family == AF_INET6) {
    setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &ON, sizeof ON);
    setsockopt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &ON, sizeof ON);
  } else {
    setsockopt(fd, IPPROTO_IP, IP_PKTINFO, &ON, sizeof ON);
    // The routing table chooses the interface, as for most programs.
    setsockopt(fd, IPPROTO_IP, IP_ADD_MEMBERSHIP, &(struct ip_mreq){{inet_addr("239.1.2.3")}, {INADDR_ANY}}, sizeof(struct ip_mreq));
  }
  if (bind(fd, at->ai_addr, at->ai_addrlen) < 0) fail("bind");
  if (type == SOCK_STREAM) listen(fd, 512);
  return fd;
}

/** Turns a query into its answer, and returns the length. */
static size_t dns_answer(unsigned char *message) {
  static const unsigned char RECORD[] = {0xc0, DNS_HEADER, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 198, 51, 100, 7};
  char own[TEXT];
  snprintf(own, sizeof own, "%c%s\4zone\7example", (int)strlen(name), name);
  const char *asked = (char *)message + DNS_HEADER;
  size_t end = DNS_HEADER + strlen(asked) + 5;
  int is_known = strcmp(asked, own) == 0, has_record = is_known && message[end - 3] == 1;
  memcpy(message + 2, (unsigned char[]){0x85, is_known ? 0x80 : 0x83, 0, 1, 0, has_record, 0, 0, 0, 0}, DNS_HEADER - 2);
  memcpy(message + end, RECORD, sizeof RECORD);
  return end + (has_record ? sizeof RECORD : 0);
}

/** Answers from the address that was asked. */
static void answer_datagram(int fd, int is_dns) {
  char data[1024] = {0}, text[TEXT];
  _Alignas(struct cmsghdr) char control[TEXT];
  struct sockaddr_in6 client;
  struct iovec part = {data, 512};
  struct msghdr message = {&client, sizeof client, &part, 1, control, sizeof control, 0};
  ssize_t length = recvmsg(fd, &message, MSG_DONTWAIT);
  if (length < 0) return;
  void *info = CMSG_DATA(CMSG_FIRSTHDR(&message));
  if (client.sin6_family == AF_INET)
    ((struct in_pktinfo *)info)->ipi_ifindex = 0;
  else if (IN6_IS_ADDR_MULTICAST(&((struct in6_pktinfo *)info)->ipi6_addr))
    message.msg_controllen = 0;
  else
    ((struct in6_pktinfo *)info)->ipi6_ifindex = 0;
  if (is_dns && length > DNS_HEADER)
    part.iov_len = dns_answer((unsigned char *)data);
  else
    part.iov_len = sprintf(data, "%s %s", name, address_text(&client, message.msg_namelen, text));
  sendmsg(fd, &message, MSG_DONTWAIT);
}

static void answer_connection(int listener) {
  struct sockaddr_in6 client;
  socklen_t length = sizeof client;
  char text[TEXT];
  int fd = accept(listener, (struct sockaddr *)&client, &length);
  if (fd < 0) return;
  dprintf(fd, "%s %s", name, address_text(&client, length, text));
  close(fd);
}

static void serve(void) {
  name = getenv("NAME");
  const char *own = getenv("BIND");
  int port = atoi(getenv("PORT")), count = 0, dns = -1;
  struct pollfd all[9];
  // Even entries are TCP, odd ones UDP.
  for (int n = 0; n < (own == NULL ? 8 : 4); n++) {
    const char *host = own != NULL ? own : n < 4 ? "0.0.0.0" : "::";
    all[count++] =
        (struct pollfd){listening(host, n < 4 ? AF_INET : AF_INET6, n % 2 ? SOCK_DGRAM : SOCK_STREAM, port + n / 2 % 2), POLLIN, 0};
  }
  if (getenv("ZONE") != NULL) all[dns = count++] = (struct pollfd){listening("0.0.0.0", AF_INET, SOCK_DGRAM, 53), POLLIN, 0};
  struct sockaddr_un ready = ready_socket(name);
  if (bind(socket(AF_UNIX, SOCK_DGRAM, 0), (struct sockaddr *)&ready, sizeof ready) < 0) fail("ready");
  while (poll(all, count, -1) > 0) {
    for (int n = 0; n < count; n++) {
      if (all[n].revents == 0) continue;
      if (n % 2 || n == dns)
        answer_datagram(all[n].fd, n == dns);
      else
        answer_connection(all[n].fd);
    }
  }
}

static void await_server(const char *server) {
  struct sockaddr_un ready = ready_socket(server);
  int fd = socket(AF_UNIX, SOCK_DGRAM, 0);
  for (long end = now_ms() + READY_MS; connect(fd, (struct sockaddr *)&ready, sizeof ready) < 0; usleep(20000))
    if (now_ms() > end) fail(server);
}

// ── the client ───────────────────────────────────────────────────────────────────────────────────────────────────────

struct question {
  int number, expected;
  char kind[8], host[TEXT], port[8];
  pthread_t thread;
};

static void ask_tcp(const struct question *question, const struct addrinfo *to) {
  char text[TEXT] = {0};
  int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK, 0);
  connect(fd, to->ai_addr, to->ai_addrlen);
  if (awaited(fd, POLLIN, question->expected ? LONG_MS : BRIEF_MS) && read(fd, text, TEXT - 1) > 0)
    printf("%d %s\n", question->number, text);
}

static void ask_udp(const struct question *question, const struct addrinfo *to, int is_to_all) {
  char seen[ANSWERS_MAX + 1][TEXT] = {0};
  int fd = socket(to->ai_family, SOCK_DGRAM, 0), count = 0;
  setsockopt(fd, SOL_SOCKET, SO_BROADCAST, &ON, sizeof ON);
  // An answer from another address doesn't count.
  if (!is_to_all && connect(fd, to->ai_addr, to->ai_addrlen) < 0) return;
  for (long start = now_ms(); now_ms() - start < (count < question->expected ? LONG_MS : BRIEF_MS);) {
    sendto(fd, "?", 1, 0, to->ai_addr, to->ai_addrlen);
    while (count < ANSWERS_MAX && awaited(fd, POLLIN, RESEND_MS)) {
      memset(seen[count], 0, TEXT);
      if (recv(fd, seen[count], TEXT - 1, MSG_DONTWAIT) <= 0) continue;
      int first = 0;
      while (strcmp(seen[first], seen[count]) != 0) first++;
      if (first == count) printf("%d %s\n", question->number, seen[count++]);
      if (!is_to_all) return;
    }
  }
}

static void *ask_one(void *argument) {
  const struct question *question = argument;
  struct addrinfo *to = resolved(question->host, question->port, AF_UNSPEC);
  char text[TEXT];
  if (to == NULL) return NULL;
  if (strcmp(question->kind, "tcp") == 0)
    ask_tcp(question, to);
  else if (strcmp(question->kind, "name") != 0)
    ask_udp(question, to, strcmp(question->kind, "all") == 0);
  else
    for (; to != NULL; to = to->ai_next) printf("%d %s\n", question->number, address_text(to->ai_addr, to->ai_addrlen, text));
  return NULL;
}

static void ask(int count, char **texts) {
  struct question *all = calloc(count, sizeof *all);
  setenv("RES_OPTIONS", "timeout:2 attempts:1", 1);
  for (int n = 0; n < count; n++) {
    all[n].number = n;
    if (sscanf(texts[n], "%7[^,],%127[^,],%7[^,],%d", all[n].kind, all[n].host, all[n].port, &all[n].expected) != 4) fail(texts[n]);
    if (pthread_create(&all[n].thread, NULL, ask_one, &all[n]) != 0) fail("thread");
  }
  for (int n = 0; n < count; n++) pthread_join(all[n].thread, NULL);
}

int main(int count, char **words) {
  if (count == 2 && strcmp(words[1], "serve") == 0)
    serve();
  else if (count == 3 && strcmp(words[1], "ready") == 0)
    await_server(words[2]);
  else if (count > 2 && strcmp(words[1], "ask") == 0)
    ask(count - 2, words + 2);
  else
    return 2;
}
