"""Numbered datagrams of many flows, in trains that the kernel cuts (UDP_SEGMENT), and a receiver that looks at their order.

  order.py receive ADDRESS PORT COUNT    receives COUNT datagrams, and prints how many had a lower number than one before them in their flow
  order.py send ADDRESS PORT FLOWS       sends until it is ended

Datagrams that are lost don't matter, and repeated ones count as out of order.
"""

import socket
import struct
import sys

SOL_UDP, UDP_SEGMENT, UDP_GRO, SO_RCVBUFFORCE = 17, 103, 104, 33
SIZE = 64
TRAIN = 64
NUMBER = struct.Struct("!IQ52x")


def family(address):
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def receive(address, port, count):
    sock = socket.socket(family(address), socket.SOCK_DGRAM)
    sock.setsockopt(SOL_UDP, UDP_GRO, 1)
    sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 24)
    sock.bind((address, int(port)))
    print("receiving", flush=True)
    last = {}
    received = disordered = 0
    while received < int(count):
        for flow, number in NUMBER.iter_unpack(sock.recv(65535)):
            if number <= last.get(flow, -1):
                disordered += 1
            last[flow] = number
            received += 1
    print(f"disordered {disordered} of {received} in {len(last)} flows", flush=True)


def send(address, port, flows):
    socks = []
    for _ in range(int(flows)):
        sock = socket.socket(family(address), socket.SOCK_DGRAM)
        sock.setsockopt(SOL_UDP, UDP_SEGMENT, SIZE)
        sock.connect((address, int(port)))
        socks.append(sock)
    print("sending", flush=True)
    first = 0
    while True:
        for flow, sock in enumerate(socks):
            train = b"".join(NUMBER.pack(flow, first + i) for i in range(TRAIN))
            try:
                sock.send(train)
            except OSError:
                pass  # a full queue, or the receiver has finished
        first += TRAIN


{"receive": receive, "send": send}[sys.argv[1]](*sys.argv[2:])
