# esp-flood.py SOURCE DESTINATION PER_SECOND HEX...: sends these datagrams in turn to the ESP port of a test's host, for at most ten
# seconds. They leave in trains, so the sender needs little CPU time.
import socket, sys, time

TRAIN, SECONDS, UDP_SEGMENT = 50, 10, 103
source, destination, rate = sys.argv[1], sys.argv[2], int(sys.argv[3])
datagrams = [bytes.fromhex(text) for text in sys.argv[4:]]
sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
sender.bind((source, 0))
start = time.monotonic()
for train in range(SECONDS * rate // TRAIN):
    ahead = train * TRAIN / rate - (time.monotonic() - start)
    if ahead > 0:
        time.sleep(ahead)
    datagram = datagrams[train % len(datagrams)]
    sender.setsockopt(socket.SOL_UDP, UDP_SEGMENT, len(datagram))
    sender.sendto(datagram * TRAIN, (destination, 4500))
