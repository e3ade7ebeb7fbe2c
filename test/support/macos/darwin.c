// A library for LD_PRELOAD that gives a process two habits of macOS (libc.ts):
//
//   ports    a TCP server for one address and one for all addresses can have the same port. The first gets that address's clients
//   sleep    all clocks are ahead by the seconds in the file that WEFT_TEST_SLEPT names
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

static const volatile uint32_t *slept_s;

__attribute__((constructor)) static void map_sleep(void) {
  const char *path = getenv("WEFT_TEST_SLEPT");
  if (path == NULL) return;
  int fd = open(path, O_RDONLY);
  slept_s = mmap(NULL, sizeof *slept_s, PROT_READ, MAP_SHARED, fd, 0);
  if (slept_s == MAP_FAILED) abort();
  close(fd);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  static int (*real)(clockid_t, struct timespec *);
  if (real == NULL) real = dlsym(RTLD_NEXT, "clock_gettime");
  int result = real(clock, time);
  int is_cpu_time = clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
  if (result == 0 && slept_s != NULL && !is_cpu_time) time->tv_sec += *slept_s;
  return result;
}

int gettimeofday(struct timeval *restrict time, void *restrict zone) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  time->tv_sec = now.tv_sec;
  time->tv_usec = now.tv_nsec / 1000;
  return 0;
}

// Reports whether a server listens on exactly this address and port. The table's format is in proc_net(5).
static int is_taken(const struct sockaddr *address, int port) {
  int is_ipv6 = address->sa_family == AF_INET6;
  const uint32_t *words =
      is_ipv6 ? ((struct sockaddr_in6 *)address)->sin6_addr.s6_addr32 : &((struct sockaddr_in *)address)->sin_addr.s_addr;
  char wanted[64] = "", line[256], local[64], state[3];
  for (int at = 0; at < (is_ipv6 ? 4 : 1); at++) sprintf(wanted + strlen(wanted), "%08X", words[at]);
  sprintf(wanted + strlen(wanted), ":%04X", port);
  const char *path = is_ipv6 ? "/linux/proc/net/tcp6" : "/linux/proc/net/tcp";
  FILE *table = fopen(access(path, R_OK) == 0 ? path : path + strlen("/linux"), "re");
  if (table == NULL) return 0;
  int found = 0;
  while (!found && fgets(line, sizeof line, table) != NULL)
    found = sscanf(line, "%*s %63s %*s %2s", local, state) == 2 && strcmp(local, wanted) == 0 && strcmp(state, "0A") == 0;
  fclose(table);
  return found;
}

// SO_REUSEPORT allows what BSD does, and also two servers on the same address, which this refuses.
int bind(int fd, __CONST_SOCKADDR_ARG given, socklen_t length) {
  int (*real)(int, const struct sockaddr *, socklen_t) = dlsym(RTLD_NEXT, "bind");
  const struct sockaddr *address = given.__sockaddr__;
  int protocol = 0, on = 1;
  socklen_t size = sizeof protocol;
  getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &size);
  if (protocol != IPPROTO_TCP || (address->sa_family != AF_INET && address->sa_family != AF_INET6)) return real(fd, address, length);
  int port = ntohs(((struct sockaddr_in *)address)->sin_port);
  if (port != 0 && is_taken(address, port)) {
    errno = EADDRINUSE;
    return -1;
  }
  // Set earlier, the option would let the kernel choose a port that is in use.
  if (port == 0 && real(fd, address, length) != 0) return -1;
  setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on);
  return port == 0 ? 0 : real(fd, address, length);
}
