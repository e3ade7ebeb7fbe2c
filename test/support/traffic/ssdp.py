"""A UPnP device and a control point, as far as discovery goes.

ssdp.py device ADDRESS LOCATION    answers searches that arrive at the interface with this address
ssdp.py search ADDRESS             prints the locations of the devices that answer within a second
ssdp.py senders ADDRESS            the same, each with the source address of its answer
"""

import re
import socket
import sys

GROUP = ("239.255.255.250", 1900)

own = socket.inet_aton(sys.argv[2])
udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
if sys.argv[1] == "device":
    udp.bind(("", GROUP[1]))
    udp.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP[0]) + own)
    print("ready", flush=True)
    while True:
        datagram, asker = udp.recvfrom(2048)
        if datagram.startswith(b"M-SEARCH"):
            udp.sendto(f"HTTP/1.1 200 OK\r\nST: upnp:rootdevice\r\nLOCATION: {sys.argv[3]}\r\n\r\n".encode(), asker)

udp.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, own)
udp.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, 0)
udp.settimeout(1)
udp.sendto(b'M-SEARCH * HTTP/1.1\r\nHOST: 239.255.255.250:1900\r\nMAN: "ssdp:discover"\r\nMX: 1\r\nST: ssdp:all\r\n\r\n', GROUP)
try:
    while True:
        datagram, (sender, _) = udp.recvfrom(2048)
        print(*re.findall(r"LOCATION: (\S+)", datagram.decode()), *(["from", sender] if sys.argv[1] == "senders" else []))
except TimeoutError:
    pass
