"""Numbered datagrams whose arrival is dated by the kernel, for tests that forbid them.

  arrivals.py send ADDRESS PORT RATE   prints `sending`, and sends RATE datagrams a second until SIGTERM; then `sent N`
  arrivals.py receive PORT             until its standard input ends. Each line of that is an interval in which nothing may arrive: two
                                       times of CLOCK_MONOTONIC in ns. Then prints one line:
                                       `received N lost N late N leaked N doubled N overtaken N longest-pause N ms`, and the first late ones

A datagram is late if the kernel received it within such an interval, and has leaked if it was also sent within it. It is lost if only
others before and after it arrived.
"""

import array
import bisect
import select
import signal
import socket
import struct
import sys
import time

SO_RCVBUFFORCE, SO_TIMESTAMPNS = 33, 35
STAMP = struct.Struct("qq")
HEADER = struct.Struct("!Qq")  # the number, and when it was sent
SHOWN = 5


def send(address, port, rate):
    sock = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    sock.connect((address, int(port)))
    ended = []
    signal.signal(signal.SIGTERM, lambda *_: ended.append(True))
    body = bytes(64 - HEADER.size)
    began = time.monotonic()
    number = slot = 0
    # A sender that has waited for a CPU mustn't catch up so fast that the fast path sees a burst (BURST_MAX in native/bpf/forward.c).
    longest = 200 if int(rate) > 20_000 else 50
    print("sending", flush=True)
    # Pauses make bursts, each shorter than a TAP's queue. After a longer pause, time is skipped but no numbers, which would count as lost.
    while not ended:
        due = int((time.monotonic() - began) * int(rate))
        burst, slot = min(due - slot, longest), due
        for _ in range(burst):
            try:
                sock.send(HEADER.pack(number, time.monotonic_ns()) + body)
            except OSError:
                pass  # there is no route or no interface for a moment
            number += 1
        time.sleep(0.0002)
    print(f"sent {number}", flush=True)


def receive(port):
    sock = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 16 << 20)
    sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    sock.bind(("::", int(port)))
    sock.setblocking(False)
    times, numbers, departures = array.array("q"), array.array("Q"), array.array("q")
    text = b""
    is_over = False
    print("listening", flush=True)
    while not is_over:
        ready, _, _ = select.select([sock, sys.stdin], [], [])
        if sys.stdin in ready:
            more = sys.stdin.buffer.read1(1 << 20)
            text += more
            is_over = not more
        # Being preempted between the two clocks makes the difference too small, and all arrivals would seem later by that time.
        realtime = max(time.time_ns() - time.monotonic_ns() for _ in range(3))
        # At the end, everything that the socket can hold.
        for _ in range(100_000 if is_over else 1000):
            try:
                data, control, _, _ = sock.recvmsg(100, 64)
            except BlockingIOError:
                break
            seconds, ns = STAMP.unpack(control[0][2][:16])
            times.append(seconds * 1_000_000_000 + ns - realtime)
            number, sent = HEADER.unpack_from(data)
            numbers.append(number)
            departures.append(sent)
    report(times, numbers, departures, [tuple(map(int, line.split())) for line in text.decode().splitlines()])


def report(times, numbers, departures, forbidden):
    starts = [start for start, _ in forbidden]
    late = []
    leaked = doubled = overtaken = pause = 0
    seen = set()
    highest = -1
    for i, (at, number) in enumerate(zip(times, numbers)):
        interval = bisect.bisect_right(starts, at) - 1
        if interval >= 0 and at < forbidden[interval][1]:
            sent_us, arrived_us = (departures[i] - starts[interval]) // 1000, (at - starts[interval]) // 1000
            late.append(f"{number} in interval {interval}: sent at {sent_us} us, arrived at {arrived_us} us")
            leaked += sent_us >= 0
        doubled += number in seen
        seen.add(number)
        overtaken += number < highest
        highest = max(highest, number)
        pause = max(pause, at - times[i - 1] if i > 0 else 0)
    lost = highest + 1 - min(seen) - len(seen) if seen else 0
    print(
        f"received {len(times)} lost {lost} late {len(late)} leaked {leaked} doubled {doubled} overtaken {overtaken}"
        f" longest-pause {pause // 1_000_000} ms",
        *late[:SHOWN],
        sep="\n  ",
        flush=True,
    )


{"send": send, "receive": receive}[sys.argv[1]](*sys.argv[2:])
