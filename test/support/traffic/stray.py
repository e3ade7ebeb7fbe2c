# stray.py ADDRESS PORT: connects, sends segments of that connection with sequence numbers from the whole range, and prints how many
# resets arrived within a second, and whether the connection still works.
import select, socket, struct, sys, time

address, port = sys.argv[1], int(sys.argv[2])
family = socket.AF_INET6 if ":" in address else socket.AF_INET
connection = socket.create_connection((address, port), 5)
here, own = connection.getsockname()[:2]
raw = socket.socket(family, socket.SOCK_RAW, socket.IPPROTO_TCP)
pseudo = socket.inet_pton(family, here) + socket.inet_pton(family, address)


def checksum(segment):
    length = struct.pack("!LL" if family == socket.AF_INET6 else "!HH", *((len(segment), 6) if family == socket.AF_INET6 else (6, len(segment))))
    words = pseudo + length + segment
    total = sum(struct.unpack(f"!{len(words) // 2}H", words))
    while total >> 16: total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF


for n in range(8):
    header = lambda total: struct.pack("!HHLLBBHHH", own, port, n << 29, 1, 5 << 4, 0x18, 1000, total, 0)
    raw.sendto(header(checksum(header(0) + b"late")) + b"late", (address, 0))
resets, until = 0, time.monotonic() + 1
while select.select([raw], [], [], max(0, until - time.monotonic()))[0]:
    packet = raw.recv(2000)
    segment = packet[(packet[0] & 15) * 4:] if family == socket.AF_INET else packet
    resets += segment[:4] == struct.pack("!HH", port, own) and segment[13] & 4 != 0
connection.sendall(b"x")
print(resets, connection.recv(99).decode())
