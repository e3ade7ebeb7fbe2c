# Looks one name up again and again, each time from a new socket as the C library does. Prints the lookups per second.
#
#   python3 lookup-rate.py NAME SECONDS
import socket, sys, time

name, seconds = sys.argv[1], float(sys.argv[2])
query = bytes([0, 1, 1, 0, 0, 1] + 6 * [0]) + bytes([len(name)]) + name.encode() + bytes([0, 0, 1, 0, 1])
count, start = 0, time.monotonic()
while time.monotonic() < start + seconds:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, (5).to_bytes(16, "little"))
        client.connect(("127.0.0.11", 53))
        client.send(query)
        if client.recv(512)[7] == 0:
            sys.exit("the answer has no address")
    count += 1
print(count / (time.monotonic() - start))
