// Programs for `python3 -c` that report whether their connections are answered.

/** Echoes each line that it receives on the given TCP port, over IPv4. Prints "serving" when it is ready. */
export const SERVER = `
import socketserver, sys
class H(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile: self.wfile.write(line)
class S(socketserver.ThreadingTCPServer): allow_reuse_address = True; daemon_threads = True
s = S(("0.0.0.0", int(sys.argv[1])), H); print("serving", flush=True); s.serve_forever()`;

/** The same over IPv4 and IPv6. Prints "reset" and the client's port if a connection ends with a reset. */
export const WATCHING_SERVER = `
import os, socket, socketserver, sys
class H(socketserver.StreamRequestHandler):
    def handle(self):
        try:
            for line in self.rfile: self.wfile.write(line)
        except ConnectionError: os.write(1, b"reset %d\\n" % self.client_address[1]) # print would mix the lines of two threads
class S(socketserver.ThreadingTCPServer):
    allow_reuse_address = True; daemon_threads = True; address_family = socket.AF_INET6
    def server_bind(self): self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0); super().server_bind()
s = S(("::", int(sys.argv[1])), H); print("serving", flush=True); s.serve_forever()`;

/** Connects to "host port" and prints "open" with its own port. Then sends each line that it reads, and prints the reply, or "reset". */
export const TALKER = `
import socket, sys, threading
s = socket.create_connection((sys.argv[1], int(sys.argv[2])), 5); s.settimeout(None)
print("open", s.getsockname()[1], flush=True)
def listen():
    try:
        while (got := s.recv(99)): print(got.decode(), end="", flush=True)
    except ConnectionError: print("reset", flush=True)
threading.Thread(target=listen).start()
for line in sys.stdin: s.sendall(line.encode())`;

/** Prints "yes" or the error for each "host:port". */
export const CLIENT = `
import socket, sys
for one in sys.argv[1:]:
    name, port = one.rsplit(":", 1)
    try:
        with socket.create_connection((name, int(port)), 5) as s:
            s.sendall(b"x\\n"); print("yes" if s.recv(9) == b"x\\n" else "nothing")
    except OSError as e: print(e)`;
