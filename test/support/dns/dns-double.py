# A DNS server for tests, on UDP and TCP port 53 of one address. It answers from a table, and prints each question.
#
#   dns-double.py ADDRESS [name=answer ...]
#
# An answer is an IPv4 address (A, TTL 60), "nxdomain", "servfail", "refused", "silent", "big" (truncated by UDP, 40 addresses by
# TCP), "soon" (192.0.2.1, TTL 1), "counted" (192.0.2.n for the n-th question, TTL 60) or "new" (20 addresses that no answer had before, from
# 93.187.0.0 on, TTL 60). "*.example" stands for all names that end so, and "*" for all. Other names are 192.0.2.99. Prints a line for each question: `udp NAME TYPE FROM`.
import itertools, socket, struct, sys, threading

address = sys.argv[1]
table = dict(pair.split("=") for pair in sys.argv[2:])
wildcards = [name for name in table if name.startswith("*")]
counts = {}
fresh = (socket.inet_ntoa(struct.pack("!I", n)) for n in itertools.count(0x5DBB0000))


def lookup(name):
    matches = (wildcard for wildcard in wildcards if name.endswith(wildcard[1:]))
    return table.get(name) or table.get(next(matches, None), "192.0.2.99")


def record(ip, ttl):
    return struct.pack("!HHHIH", 0xC00C, 1, 1, ttl, 4) + socket.inet_aton(ip)


def answer(query, proto, peer):
    end, labels = 12, []
    while query[end]:
        labels.append(query[end + 1 : end + 1 + query[end]].decode("latin1"))
        end += 1 + query[end]
    kind = struct.unpack("!H", query[end + 1 : end + 3])[0]
    question = query[12 : end + 5]
    name = ".".join(labels)
    print(proto, name, kind, peer, flush=True)
    what = lookup(name.lower())
    counts[name] = counts.get(name, 0) + 1
    rcode, flags, records = 0, 0x8180, []
    if what == "silent":
        return None
    if what in ("nxdomain", "servfail", "refused"):
        rcode = {"nxdomain": 3, "servfail": 2, "refused": 5}[what]
    elif what == "big":
        if proto == "udp":
            flags |= 0x0200
        else:
            records = [record("192.0.2.%d" % n, 60) for n in range(1, 41)]
    elif what == "new":
        records = [record(next(fresh), 60) for _ in range(20)] if kind == 1 else []
    elif kind == 1:
        ip = "192.0.2.%d" % counts[name] if what == "counted" else "192.0.2.1" if what == "soon" else what
        records = [record(ip, 1 if what == "soon" else 60)]
    return query[:2] + struct.pack("!HHHHH", flags | rcode, 1, len(records), 0, 0) + question + b"".join(records)


def stream(connection, peer):
    with connection:
        while head := connection.recv(2, socket.MSG_WAITALL):
            query = connection.recv(struct.unpack("!H", head)[0], socket.MSG_WAITALL)
            reply = answer(query, "tcp", peer[0])
            if reply is not None:
                connection.sendall(struct.pack("!H", len(reply)) + reply)


def listen():
    while True:
        threading.Thread(target=stream, args=tcp.accept(), daemon=True).start()


# Includes the zone of a link-local address: "fe80::1%eth0".
family, _, _, _, place = socket.getaddrinfo(address, 53, type=socket.SOCK_DGRAM)[0]
tcp = socket.create_server(place, family=family)
udp = socket.socket(family, socket.SOCK_DGRAM)
udp.bind(place)
threading.Thread(target=listen, daemon=True).start()
print("ready", flush=True)
while True:
    query, peer = udp.recvfrom(65535)
    reply = answer(query, "udp", peer[0])
    if reply is not None:
        udp.sendto(reply, peer)
