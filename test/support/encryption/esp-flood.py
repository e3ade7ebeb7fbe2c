# esp-flood.py SOURCE DESTINATION NAMESPACE PER_SECOND HEX...: sends these datagrams in turn to the ESP port of a test's host, for at most a
# minute. They leave in trains, so the sender needs little CPU time.
#
# It waits while the receiver in NAMESPACE has a backlog. On a busy machine, the kernel would otherwise drop real datagrams with the flood,
# before Weft could tell them apart.
import ctypes, itertools, os, socket, sys, time

TRAIN, SECONDS, UDP_SEGMENT, PORT = 50, 60, 103, 4500
TRAINS_PER_LOOK, BACKLOG_BYTES = 8, 256 * 1024
source, destination, namespace, rate = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
datagrams = [bytes.fromhex(text) for text in sys.argv[5:]]
sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
sender.bind((source, 0))
if ctypes.CDLL(None).setns(os.open(namespace, os.O_RDONLY), 0) != 0:
    sys.exit(f"cannot enter {namespace}")


def backlog_bytes() -> int:
    rows = []
    for path in filter(os.path.exists, ["/proc/self/net/udp", "/proc/self/net/udp6"]):
        with open(path) as file:
            rows += [line.split() for line in file.readlines()[1:]]
    return max(int(row[4].split(":")[1], 16) for row in rows if row[1].endswith(f":{PORT:04X}"))


start = time.monotonic()
for train in itertools.count():
    while train % TRAINS_PER_LOOK == 0 and backlog_bytes() > BACKLOG_BYTES and time.monotonic() - start < SECONDS:
        time.sleep(0.001)
    elapsed = time.monotonic() - start
    if elapsed >= SECONDS:
        break
    time.sleep(max(0, train * TRAIN / rate - elapsed))
    datagram = datagrams[train % len(datagrams)]
    sender.setsockopt(socket.SOL_UDP, UDP_SEGMENT, len(datagram))
    sender.sendto(datagram * TRAIN, (destination, PORT))
