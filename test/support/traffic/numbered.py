"""Sends numbered datagrams at a steady rate, or counts those that arrive.

  numbered.py receive PORT               `receiving` at the first one, and at the last one `received N lost N doubled N`
  numbered.py send ADDRESS PORT SECONDS  2000 a second, and after SIGUSR1 only 2000 more; `sent N`

The rate is low enough for every queue on the path, so missing datagrams were lost by the network under test.
"""

import math
import signal
import socket
import struct
import sys
import time

RATE = 2000
LAST = 1 << 63  # this bit ends the stream; it is sent many times, because it can get lost too


def receive(port):
    sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sock.setsockopt(socket.SOL_SOCKET, 33, 16 << 20)  # SO_RCVBUFFORCE, to avoid losing datagrams while this program isn't running
    sock.bind(("0.0.0.0", int(port)))
    print("listening", flush=True)
    seen = set()
    doubled = 0
    while True:
        (number,) = struct.unpack("!Q", sock.recv(2000)[:8])
        if number & LAST:
            total = number & ~LAST
            break
        if not seen:
            print("receiving", flush=True)
        doubled += number in seen
        seen.add(number)
    if missing := sorted(set(range(total)) - seen):
        print(f"the lost ones are between {missing[0]} and {missing[-1]}", file=sys.stderr, flush=True)
    print(f"received {len(seen)} lost {total - len(seen)} doubled {doubled}", flush=True)


def send(address, port, seconds):
    sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sock.connect((address, int(port)))
    body = bytes(600)
    began = time.monotonic()
    number = 0
    limit = math.inf

    def finish(*_):
        nonlocal limit
        limit = number + RATE

    signal.signal(signal.SIGUSR1, finish)
    while number < limit and time.monotonic() - began < float(seconds):
        due = int((time.monotonic() - began) * RATE)
        # After a pause, resend the missing datagrams in small bursts, each shorter than a TAP's queue.
        for _ in range(min(due - number, 50)):
            sock.send(struct.pack("!Q", number) + body)
            number += 1
        time.sleep(0.002)
    for _ in range(5):
        time.sleep(0.2)
        try:
            sock.send(struct.pack("!Q", LAST | number))
        except ConnectionRefusedError:
            break  # the receiver got it and has ended
    print(f"sent {number}", flush=True)


COMMANDS = {"receive": receive, "send": send}
COMMANDS[sys.argv[1]](*sys.argv[2:])
