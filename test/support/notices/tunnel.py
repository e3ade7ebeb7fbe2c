# One end of a VPN: a TUN device whose packets travel in UDP, unencrypted. The client sends everything through it.
#
#   tunnel.py server|client SERVER_ADDRESS PORT
import fcntl, os, select, socket, struct, subprocess, sys

TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001

is_server = sys.argv[1] == "server"
server = (sys.argv[2], int(sys.argv[3]))


def ip(words):
    program = ["ip"] if is_server else ["/bin/busybox", "ip"]
    return subprocess.check_output(program + words.split(), text=True)


device = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", b"tun0", TUN_WITHOUT_HEADER))
ip("address add 10.64.0.%d/24 dev tun0" % (1 if is_server else 2))
ip("link set tun0 mtu 1400 up")
udp = socket.socket(type=socket.SOCK_DGRAM)
if is_server:
    udp.bind(server)
else:
    gateway = ip("route get " + server[0]).split()[2]
    ip("route add %s via %s" % (server[0], gateway))
    # Replies to clients of its published port stay outside of the tunnel, as with gluetun's FIREWALL_OUTBOUND_SUBNETS.
    ip("route add 192.0.2.0/24 via " + gateway)
    ip("route add 0.0.0.0/1 dev tun0")
    ip("route add 128.0.0.0/1 dev tun0")

peer = None if is_server else server
while True:
    if udp in select.select([udp, device], [], [])[0]:
        packet, peer = udp.recvfrom(2000)
        os.write(device, packet)
    else:
        packet = os.read(device, 2000)
        if peer:
            udp.sendto(packet, peer)
