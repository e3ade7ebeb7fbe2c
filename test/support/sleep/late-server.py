# A server that takes a while to start, as real ones do: late-server.py SECONDS. It echoes over TCP and UDP at port 5000, and its answers
# start with its process id, its variable WORD and its folder. It ends at once if the file in its variable BROKEN exists, and doesn't
# listen while the one in HELD does. Over TCP, it answers "slow" after 5 s, and "film" with 16 MiB.
import os, socket, socketserver, sys, threading, time

if os.path.exists(os.environ.get("BROKEN", "")):
    sys.exit("broken")
time.sleep(float(sys.argv[1]))
while os.path.exists(os.environ.get("HELD", "")):
    time.sleep(0.05)
own = f"{os.getpid()} {os.environ.get('WORD')} {os.getcwd()} ".encode()


class Stream(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(99):
            if data == b"film":
                self.request.sendall(bytes(16 << 20))
                continue
            time.sleep(5 if data == b"slow" else 0)
            self.request.sendall(own + data)


class Datagram(socketserver.BaseRequestHandler):
    def handle(self):
        self.request[1].sendto(own + self.request[0], self.client_address)


for base, handler in (socketserver.ThreadingTCPServer, Stream), (socketserver.UDPServer, Datagram):

    class Server(base):
        address_family = socket.AF_INET6
        allow_reuse_address = daemon_threads = True
        request_queue_size = 512

    threading.Thread(target=Server(("::", 5000), handler).serve_forever).start()
print("listening", flush=True)
threading.Event().wait()
