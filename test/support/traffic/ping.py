# Sends exactly this many echo requests, and waits two seconds for the last answer. iputils' ping waits only two round trips for it, which
# is too short on a busy machine, or sends more requests than asked for.
# Arguments: address, count, seconds between requests (0: each after the previous one is answered). Prints "SENT RECEIVED", where
# repeated answers count once.
import os, select, socket, struct, sys, time

address, count, interval = sys.argv[1], int(sys.argv[2]), float(sys.argv[3])
is_ipv6 = ":" in address
if is_ipv6:
    link = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
    request, reply, offset = 128, 129, 0
else:
    link = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
    request, reply, offset = 8, 0, 20
link.connect((address, 0))
link.setblocking(False)
identifier = os.getpid() & 0xFFFF
answered = set()


def checksum(data):
    total = sum(struct.unpack("!%dH" % (len(data) // 2), data))
    while total > 0xFFFF:
        total = (total >> 16) + (total & 0xFFFF)
    return ~total & 0xFFFF


def send(sequence):
    body = struct.pack("!HH", identifier, sequence) + bytes(range(56))
    # The kernel writes ICMPv6's checksum, which depends on the addresses.
    sum16 = 0 if is_ipv6 else checksum(struct.pack("!BBH", request, 0, 0) + body)
    try:
        link.send(struct.pack("!BBH", request, 0, sum16) + body)
    except OSError:
        pass  # an error from an earlier request: the neighbour didn't resolve


def receive(wanted, until):
    # Replies that are queued count even after the deadline, because this process may have been waiting for a CPU.
    while len(answered) < wanted:
        if not select.select([link], [], [], max(0, until - time.monotonic()))[0]:
            return
        try:
            packet = link.recv(65536)[offset:]
        except OSError:
            continue
        kind, _, _, of, sequence = struct.unpack("!BBHHH", packet[:8])
        if kind == reply and of == identifier:
            answered.add(sequence)


start = time.monotonic()
for sequence in range(1, count + 1):
    send(sequence)
    if interval == 0:
        receive(sequence, time.monotonic() + 2)
    else:
        receive(count, start + sequence * interval)
receive(count, time.monotonic() + 2)
print(count, len(answered))
