# Answers at ports 80 and 81 by TCP, UDP and SCTP, in both families, and finds out whom it reaches. For each line of standard input,
# {"protocol": "TCP", "targets": [[address, port, whether it should be reached], ...]}, it prints a list that says which of them have answered.
#
# It waits for those that should answer, and then a moment for others. Kernels without SCTP have raw sockets for it, which exchange INIT and INIT ACK.
import errno, json, os, select, socket, struct, sys, time

PORTS = (80, 81)
FAMILIES = (socket.AF_INET, socket.AF_INET6)
ANSWER_S = 8
MOMENT_S = 0.25
REPEAT_S = 0.4
SCTP, INIT, INIT_ACK = 132, 1, 2

poll = select.poll()
readers = {}


def watch(one, events, take):
    one.setblocking(False)
    readers[one.fileno()] = take
    poll.register(one, events)


def forget(one):
    poll.unregister(one)
    del readers[one.fileno()]
    one.close()


def server(family, kind, port):
    one = socket.socket(family, kind)
    one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    if family == socket.AF_INET6:
        one.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
    one.bind(("", port))
    if kind == socket.SOCK_STREAM:
        one.listen(64)
        watch(one, select.POLLIN, lambda _: one.accept()[0].close())
    else:
        watch(one, select.POLLIN, lambda _: one.sendto(*one.recvfrom(9)))


def chunk(source, destination, kind):
    return struct.pack("!HHIIBBHIIHHI", source, destination, 0, 0, kind, 0, 20, 7, 65536, 1, 1, 9)


def associations(family):
    """One raw socket has all packets of the family."""
    one = socket.socket(family, socket.SOCK_RAW, SCTP)

    def take(_):
        packet, (address, *_) = one.recvfrom(2048)
        packet = packet[(packet[0] & 15) * 4 :] if family == socket.AF_INET else packet
        source, destination = struct.unpack("!HH", packet[:4])
        if packet[12] == INIT and destination in PORTS:
            one.sendto(chunk(destination, source, INIT_ACK), (address, 0))
        elif packet[12] == INIT_ACK:
            answered.add((address, source))

    watch(one, select.POLLIN, take)
    return one


for family in FAMILIES:
    for port in PORTS:
        server(family, socket.SOCK_STREAM, port)
        server(family, socket.SOCK_DGRAM, port)
raw = {family: associations(family) for family in FAMILIES}
answered, refused = set(), set()


def ask(protocol, target, source):
    """Begins to reach the target. Returns the socket, which belongs to it alone, or None."""
    family = socket.AF_INET6 if ":" in target[0] else socket.AF_INET
    if protocol == "SCTP":
        raw[family].sendto(chunk(source, target[1], INIT), (target[0], 0))
        return None
    one = socket.socket(family, socket.SOCK_STREAM if protocol == "TCP" else socket.SOCK_DGRAM)

    def take(_):
        error = one.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if protocol == "UDP" and error == 0:
            try:
                one.recv(9)
            except OSError as problem:
                error = problem.errno
        (refused if error else answered).add(target)
        forget(one)

    watch(one, select.POLLOUT if protocol == "TCP" else select.POLLIN, take)
    error = one.connect_ex(target)
    if protocol == "UDP":
        one.send(b"?")
    elif error not in (0, errno.EINPROGRESS):
        refused.add(target)
        forget(one)
    return one


def handle(seconds):
    for number, events in poll.poll(max(0, seconds) * 1000):
        if number in readers:
            try:
                readers[number](events)
            except OSError:
                pass  # the client is gone


def probe(protocol, targets):
    answered.clear()
    refused.clear()
    places = [(address, port) for address, port, _ in targets]
    expected = {(address, port) for address, port, reached in targets if reached}
    began = time.monotonic()
    repeated = began
    asked = [ask(protocol, place, 40000 + number) for number, place in enumerate(places)]
    end = began + ANSWER_S
    while time.monotonic() < end:
        handle(min(0.05, end - time.monotonic()))
        now = time.monotonic()
        if expected <= answered | refused:
            end = min(end, now + MOMENT_S)
            expected = set()
            if now >= end:
                break
        if protocol != "TCP" and now > repeated + REPEAT_S:
            repeated = now
            asked += [ask(protocol, place, 40000 + number) for number, place in enumerate(places) if place not in answered | refused]
    for one in asked:
        if one is not None and one.fileno() >= 0:
            forget(one)
    return [place in answered for place in places]


def command(_):
    line = sys.stdin.readline()
    if not line:
        sys.exit()
    asked.append(json.loads(line))


asked = []
readers[0] = command
poll.register(0, select.POLLIN)
print("ready", flush=True)
while True:
    handle(3600)
    while asked:
        one = asked.pop(0)
        print(json.dumps(probe(one["protocol"], one["targets"])), flush=True)
