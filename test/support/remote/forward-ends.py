"""Both ends of connections for the tests of `weft forward`.

  forward-ends.py echo PORT         sends back what it gets, and prints how each connection ended: "end" or "reset"
  forward-ends.py mirror PORT MIB   sends that much to the echo while it reads, and prints whether the same came back
  forward-ends.py hold PORT         exchanges a byte, prints "open", and then how the connection ends
  forward-ends.py count URL N       makes N requests with a connection each, and prints the answers' counts as JSON
  forward-ends.py load URL RATE     the same RATE times a second until SIGTERM, with "slowest" in seconds
"""

import collections
import hashlib
import http.client
import json
import os
import signal
import socket
import sys
import threading
import time
import urllib.parse


def ending(peer, echoes):
    try:
        while data := peer.recv(1 << 20):
            if echoes:
                peer.sendall(data)
        print("end", flush=True)
    except OSError:
        print("reset", flush=True)
    peer.close()


def echo(port):
    server = socket.create_server(("::", int(port)), family=socket.AF_INET6, dualstack_ipv6=True)
    print("listening", flush=True)
    while True:
        threading.Thread(target=ending, args=(server.accept()[0], True)).start()


def mirror(port, mib):
    peer = socket.create_connection(("127.0.0.1", int(port)))
    sent, received, block = hashlib.sha1(), hashlib.sha1(), os.urandom(1 << 20)

    def send():
        for n in range(int(mib)):
            data = block[n:] + block[:n]
            sent.update(data)
            peer.sendall(data)
        peer.shutdown(socket.SHUT_WR)

    threading.Thread(target=send).start()
    while data := peer.recv(1 << 20):
        received.update(data)
    print("same" if sent.digest() == received.digest() else "different")


def hold(port):
    peer = socket.create_connection(("127.0.0.1", int(port)))
    peer.send(b".")
    peer.recv(1)
    print("open", flush=True)
    ending(peer, False)


counts = collections.Counter()


def get(url):
    started = time.monotonic()
    try:
        connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=40)
        connection.request("GET", "/")
        answer = connection.getresponse().read().decode()
        connection.close()
    except (OSError, http.client.HTTPException) as error:
        answer = type(error).__name__
    counts[answer] += 1
    return answer, time.monotonic() - started


def count(url, total):
    for _ in range(int(total)):
        get(url)
    print(json.dumps(counts))


def load(url, rate):
    results, threads, stopped = [], [], threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopped.set())

    def one():
        results.append(get(url))
        print(results[-1][0], file=sys.stderr, flush=True)

    while not stopped.wait(1 / int(rate)):
        threads.append(threading.Thread(target=one))
        threads[-1].start()
    for thread in threads:
        thread.join()
    print(json.dumps({**counts, "slowest": max(seconds for _, seconds in results)}))


{"echo": echo, "mirror": mirror, "hold": hold, "count": count, "load": load}[sys.argv[1]](*sys.argv[2:])
