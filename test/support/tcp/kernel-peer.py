# The kernel's TCP and UDP as the other end of a stack. It runs in a test's namespace.
#
#   serve MTU                    creates a TAP, passes its frames over stdin and stdout behind 2 bytes of length, and serves the ports below
#   tcp ADDRESS PORT LENGTH      sends random bytes to an echo server, and prints "intact", "damaged" or the errno's name
#   udp ADDRESS PORT LENGTH      the same with one datagram
import errno, fcntl, os, socket, struct, subprocess, sys, threading

ECHO, RESET, STALL, RELEASE = 7, 8, 9, 10
TUNSETIFF, IFF_TAP_NO_PI = 0x400454CA, 0x1002
released = threading.Event()


def start(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def handle(port, connection):
    with connection:
        try:
            if port == RELEASE:
                return released.set()
            if port == STALL:
                released.wait()
            if port == RESET:
                connection.recv(1)
                return connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            while data := connection.recv(1 << 18):
                connection.sendall(data)
        except OSError:
            pass


def accept(port, listener):
    while True:
        start(handle, port, listener.accept()[0])


def echo_datagrams(udp):
    while True:
        udp.sendto(*udp.recvfrom(65535))


def from_tap(tap):
    while True:
        frame = os.read(tap, 65535)
        os.write(1, struct.pack(">H", len(frame)) + frame)


def serve(mtu):
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", b"tap0", IFF_TAP_NO_PI))
    for port in (ECHO, RESET, STALL, RELEASE):
        start(accept, port, socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True))
    udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    udp.bind(("::", ECHO))
    start(echo_datagrams, udp)
    commands = f"""
        link set lo up
        link set tap0 address 02:00:00:00:00:02 mtu {mtu} txqueuelen 10000 up
        address add 10.9.0.2/24 dev tap0
        address add fd00:9::2/64 dev tap0 nodad
        route add 0.0.0.0/0 via 10.9.0.1
        route add ::/0 via fd00:9::1
    """
    subprocess.run(["ip", "-batch", "-"], input=commands.encode(), check=True)
    # An empty frame says that all is ready.
    os.write(1, b"\0\0")
    start(from_tap, tap)
    while length := sys.stdin.buffer.read(2):
        os.write(tap, sys.stdin.buffer.read(struct.unpack(">H", length)[0]))


def send_and_end(connection, data):
    try:
        connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)
    except OSError:
        pass


def exchange(kind, address, port, data):
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family, socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM) as connection:
        connection.settimeout(60)
        connection.connect((address, port))
        if kind == "udp":
            connection.send(data)
            return connection.recv(65535)
        start(send_and_end, connection, data)
        return b"".join(iter(lambda: connection.recv(1 << 18), b""))


if sys.argv[1] == "serve":
    serve(sys.argv[2])
else:
    sent = os.urandom(int(sys.argv[4]))
    try:
        print("intact" if exchange(sys.argv[1], sys.argv[2], int(sys.argv[3]), sent) == sent else "damaged")
    except OSError as error:
        print(errno.errorcode.get(error.errno, error))
