// Takes the place of ssh.exe under wine, which can't give the pipes of a Windows program to one of Linux. It passes its arguments and streams
// to windows-ssh.mjs, which runs OpenSSH with them. Each frame has a letter for its kind, a length of four bytes, and that many bytes.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <winsock2.h>

enum { HEAD_BYTES = 5, DATA_BYTES = 65536, EXIT_SSH = 255 };

static SOCKET relay;

static void send_frame(char kind, const char *data, DWORD bytes) {
  static char frame[HEAD_BYTES + DATA_BYTES];
  frame[0] = kind;
  memcpy(frame + 1, &bytes, sizeof bytes);
  memcpy(frame + HEAD_BYTES, data, bytes);
  send(relay, frame, HEAD_BYTES + bytes, 0);
}

static void receive(char *into, DWORD bytes) {
  while (bytes > 0) {
    int got = recv(relay, into, bytes, 0);
    if (got <= 0) ExitProcess(EXIT_SSH);
    into += got;
    bytes -= got;
  }
}

static DWORD WINAPI pass_input(void *unused) {
  static char data[DATA_BYTES];
  DWORD bytes;
  while (ReadFile(GetStdHandle(STD_INPUT_HANDLE), data, sizeof data, &bytes, NULL) && bytes > 0) send_frame('i', data, bytes);
  send_frame('c', data, 0);
  return 0;
}

int main(int count, char **arguments) {
  WSADATA version;
  WSAStartup(MAKEWORD(2, 2), &version);
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(getenv("TEST_SSH_PORT")))};
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  relay = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(relay, (struct sockaddr *)&address, sizeof address) != 0) {
    fputs("windows-ssh.mjs doesn't listen\n", stderr);
    return EXIT_SSH;
  }
  int on = 1;
  setsockopt(relay, IPPROTO_TCP, TCP_NODELAY, (const char *)&on, sizeof on);
  for (int at = 1; at < count; at++) send_frame('a', arguments[at], strlen(arguments[at]));
  send_frame('k', getenv("TEST_KEY"), strlen(getenv("TEST_KEY")));
  CreateThread(NULL, 0, pass_input, NULL, 0, NULL);
  for (;;) {
    static char head[HEAD_BYTES], data[DATA_BYTES];
    DWORD bytes, written;
    receive(head, sizeof head);
    memcpy(&bytes, head + 1, sizeof bytes);
    receive(data, bytes);
    if (head[0] == 'x') ExitProcess((unsigned char)data[0]);
    if (!WriteFile(GetStdHandle(head[0] == 'o' ? STD_OUTPUT_HANDLE : STD_ERROR_HANDLE), data, bytes, &written, NULL)) ExitProcess(EXIT_SSH);
  }
}
