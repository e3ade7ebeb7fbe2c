"""A VPN without encryption: a TUN interface whose packets travel as datagrams.

  tunnel.py server ADDRESS PORT            has 10.64.0.1 and fd64::1
  tunnel.py client ADDRESS PORT ROUTE...   has 10.64.0.2 and fd64::2, and routes these subnets into the tunnel
"""

import fcntl, os, select, socket, struct, subprocess, sys

TUNSETIFF, IFF_TUN_NO_PI = 0x400454CA, 0x1001
role, address, port, *routes = sys.argv[1:]
number = 1 if role == "server" else 2
tun = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH", b"tun0", IFF_TUN_NO_PI))
commands = [f"address add 10.64.0.{number}/24 dev tun0", f"address add fd64::{number}/64 dev tun0 nodad", "link set tun0 up"]
for command in commands + [f"route add {route} dev tun0" for route in routes]:
    subprocess.run(["ip", *command.split()], check=True)
outer = socket.socket(type=socket.SOCK_DGRAM)
peer = (address, int(port))
if role == "server":
    outer.bind(peer)
    peer = None
print("ready", flush=True)
while True:
    if outer in select.select([outer, tun], [], [])[0]:
        packet, peer = outer.recvfrom(2000)
        os.write(tun, packet)
    elif (packet := os.read(tun, 2000)) and peer:
        outer.sendto(packet, peer)
