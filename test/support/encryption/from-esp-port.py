"""Sends UDP datagrams from port 4500, also where another program has it, and waits for no answer.

  from-esp-port.py ADDRESS PORT COUNT HEX
"""

import socket
import struct
import sys

address, port, count, text = sys.argv[1:]
payload = bytes.fromhex(text)
# The checksum may be 0 with IPv4.
datagram = struct.pack("!HHHH", 4500, int(port), 8 + len(payload), 0) + payload
sock = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_UDP)
for _ in range(int(count)):
    sock.sendto(datagram, (address, 0))
