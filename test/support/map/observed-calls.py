"""Connections for the tests of observation.

  observed-calls.py serve PORT...    echoes on these TCP and UDP ports, with both families
  observed-calls.py STEP...          does each step, and prints its outcome
  observed-calls.py attached CGROUP  prints how many programs the kernel runs for the packets of this cgroup

A step is KIND,HOST,PORT[,COUNT]. `tcp` and `udp` send 100 bytes and wait for the echo, `bulk` a megabyte. `silent` gives up after a
retransmission. `hold` connects, and sends after a line on the input. `spray` sends a datagram to each of COUNT addresses from HOST on, and
`ports` to each of COUNT ports. `ask,SERVER,NAME[,COUNT]` looks up a name over UDP, and `ask-tcp` over TCP.
"""

import ctypes, ipaddress, os, platform, socket, struct, sys, threading


def echo(client):
    with client:
        while data := client.recv(65536):
            client.sendall(data)


def serve(port):
    tcp = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True, backlog=1000)
    udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    udp.bind(("::", port))

    def streams():
        while True:
            threading.Thread(target=echo, args=(tcp.accept()[0],)).start()

    def datagrams():
        while True:
            udp.sendto(*udp.recvfrom(2000))

    for run in (streams, datagrams):
        threading.Thread(target=run).start()


def exchange(client, data):
    client.sendall(data)
    assert client.recv(len(data), socket.MSG_WAITALL) == data


def step(kind, host, port, index):
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    if kind.startswith("ask"):
        query = bytes([0, 1, 1, 0, 0, 1] + 6 * [0]) + b"".join(bytes([len(one)]) + one.encode() for one in port.split(".")) + bytes([0, 0, 1, 0, 1])
        with socket.socket(family, socket.SOCK_DGRAM if kind == "ask" else socket.SOCK_STREAM) as client:
            client.connect((host, 53))
            client.send(query if kind == "ask" else struct.pack("!H", len(query)) + query)
            client.recv(2000)
    elif kind in ("udp", "spray", "ports"):
        address = str(ipaddress.ip_address(host) + index) if kind == "spray" else host
        with socket.socket(family, socket.SOCK_DGRAM) as client:
            client.sendto(bytes(100), (address, int(port) + (index if kind == "ports" else 0)))
            if kind == "udp":
                client.recv(2000)
    else:
        with socket.create_connection((host, int(port)), 1.3 if kind == "silent" else 60) as client:
            client.settimeout(None)
            if kind == "hold":
                print("holding", flush=True)
                sys.stdin.readline()
            for _ in range(20 if kind == "bulk" else 1):
                exchange(client, os.urandom(50_000 if kind == "bulk" else 100))


def attached(cgroup, hook):
    request = ctypes.create_string_buffer(struct.pack("II", os.open(cgroup, os.O_RDONLY), hook), 64)
    assert ctypes.CDLL(None).syscall({"x86_64": 321, "aarch64": 280}[platform.machine()], 16, request, 64) == 0
    return struct.unpack_from("I", request.raw, 24)[0]


if sys.argv[1] == "serve":
    for one in sys.argv[2:]:
        serve(int(one))
    print("ready", flush=True)
elif sys.argv[1] == "attached":
    print(attached(sys.argv[2], 0) + attached(sys.argv[2], 1))
else:
    for word in sys.argv[1:]:
        kind, host, port, count = (word.split(",") + ["1"])[:4]
        outcome = "ok"
        for index in range(int(count)):
            try:
                step(kind, host, port, index)
            except OSError as error:
                outcome = "refused" if isinstance(error, ConnectionRefusedError) else "failed"
        print(outcome, flush=True)
