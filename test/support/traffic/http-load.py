"""An HTTP server that ends at once by SIGTERM, and a client that counts each request that fails.

  http-load.py serve PORT WORD                    answers each request with WORD, after 5 ms
  http-load.py load ADDRESS PORT RATE [REQUESTS [TIMEOUT]]
                                                  RATE requests a second until SIGTERM, REQUESTS by each connection (1), which may take TIMEOUT
                                                  seconds (1); prints the counts as JSON
"""

import collections
import json
import signal
import socket
import sys
import threading
import time

CLIENTS = 8
TIMEOUT_S = 1


def answer(connection, word):
    with connection:
        connection.settimeout(5)
        try:
            how = "keep-alive"
            while how != "close":
                asked = connection.recv(4096)
                if not asked:
                    return
                time.sleep(0.005)
                how = "keep-alive" if b"keep-alive" in asked else "close"
                connection.sendall(f"HTTP/1.1 200 OK\r\nContent-Length: {len(word)}\r\nConnection: {how}\r\n\r\n{word}".encode())
            connection.shutdown(socket.SHUT_WR)
            connection.recv(1)
        except OSError:
            pass


def serve(port, word):
    sock = socket.create_server(("::", int(port)), family=socket.AF_INET6, dualstack_ipv6=True, backlog=1024)
    print("serving", flush=True)
    while True:
        connection, _ = sock.accept()
        threading.Thread(target=answer, args=(connection, word), daemon=True).start()


def request(sock, is_last):
    sock.sendall(f"GET / HTTP/1.1\r\nHost: web\r\nConnection: {'close' if is_last else 'keep-alive'}\r\n\r\n".encode())
    whole = sock.recv(4096)
    if not whole.startswith(b"HTTP/1.1 200 "):
        raise OSError(f"answer {whole[:20]}")
    while is_last and (part := sock.recv(4096)):
        whole += part
    return whole.split(b"\r\n\r\n")[1].decode()


def load(address, port, rate, requests=1, timeout=TIMEOUT_S):
    answers = collections.Counter()
    failures = []
    over = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: over.set())
    interval = CLIENTS / float(rate)

    def client(number):
        due = time.monotonic() + interval * number / CLIENTS
        sock = None
        left = 0
        while not over.is_set():
            time.sleep(max(0, due - time.monotonic()))
            due = max(due + interval, time.monotonic() - 1)
            began = time.time()
            try:
                if left == 0:
                    sock = socket.create_connection((address, int(port)), timeout=float(timeout))
                    left = int(requests)
                left -= 1
                answers[request(sock, left == 0)] += 1
            except OSError as error:
                failures.append([began, str(error)])
                left = 0
            if left == 0 and sock:
                sock.close()

    threads = [threading.Thread(target=client, args=(number,)) for number in range(CLIENTS)]
    for thread in threads:
        thread.start()
    print("loading", flush=True)
    while not over.is_set():
        time.sleep(0.05)
    for thread in threads:
        thread.join()
    print(json.dumps({"answers": answers, "failures": failures}), flush=True)


{"serve": serve, "load": load}[sys.argv[1]](*sys.argv[2:])
