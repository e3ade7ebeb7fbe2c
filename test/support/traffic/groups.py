"""Members and senders of multicast groups.

groups.py member DEVICE    reads lines "join GROUP..." and "leave GROUP...", and repeats each when it is done. Prints "got TEXT" for each
                           datagram that arrives at the interface, even if the kernel has no member for it
groups.py send DEVICE TEXT GROUP...    sends "TEXT GROUP" to each group
"""

import re
import select
import socket
import struct
import sys
import time

PORT = 5005
ALL_PROTOCOLS = 3


def family_of(group: str) -> int:
    return socket.AF_INET6 if ":" in group else socket.AF_INET


def join(group: str, index: int) -> socket.socket:
    member = socket.socket(family_of(group), socket.SOCK_DGRAM)
    packed = socket.inet_pton(member.family, group)
    if member.family == socket.AF_INET6:
        member.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, packed + struct.pack("I", index))
    else:
        member.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, packed + struct.pack("II", 0, index))
    return member


def member(device: str) -> None:
    frames = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL_PROTOCOLS))
    frames.bind((device, ALL_PROTOCOLS))
    joined: dict[str, socket.socket] = {}
    print("ready", flush=True)
    while True:
        if frames in select.select([frames, sys.stdin], [], [])[0]:
            frame, (_, _, kind, _, _) = frames.recvfrom(2048)
            text = re.search(rb"<sent ([ -~]+)>$", frame)
            if text and kind != socket.PACKET_OUTGOING:
                print("got", text[1].decode(), flush=True)
            continue
        line = sys.stdin.readline()
        if not line:
            return
        verb, *groups = line.split()
        for group in groups:
            if verb == "join":
                joined[group] = join(group, socket.if_nametoindex(device))
            else:
                joined.pop(group).close()
        print("done", line, end="", flush=True)


def send(device: str, text: str, groups: list[str]) -> None:
    for group in groups:
        with socket.socket(family_of(group), socket.SOCK_DGRAM) as sender:
            sender.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, device.encode())
            sender.sendto(f"<sent {text} {group}>".encode(), (group, PORT))
        time.sleep(0.001)  # a sender has only so many floods in the queue


if sys.argv[1] == "member":
    member(sys.argv[2])
else:
    send(sys.argv[2], sys.argv[3], sys.argv[4:])
