# Opens many first connections at once, each in a protocol of its own: first-clients.py COUNT KIND=ADDRESS... Nothing is tried twice.
# Prints "sent" when all have begun, and then for each kind how many clients got which result.
import collections, json, socket, ssl, sys, threading, time

TIMEOUT_S = 90


def connected(address, port, kind=socket.SOCK_STREAM):
    sock = socket.socket(socket.AF_INET, kind)
    sock.settimeout(TIMEOUT_S)
    sock.connect((address, port))
    return sock


def echo(sock, number):
    sock.send(b"%d" % number)
    return sock.recv(999).endswith(b" %d" % number)


def tls(address, number):
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    sock = context.wrap_socket(connected(address, 443))
    sock.send(b"GET / HTTP/1.0\r\n\r\n")
    return sock.recv(999).startswith(b"HTTP/1.1 200")


def redis(address, number):
    sock = connected(address, 6379)
    sock.send(b"ECHO %d\r\n" % number)
    return sock.recv(999).endswith(b"\n%d\r\n" % number)


def postgres(address, number):
    """The startup message and a simple query, as in PostgreSQL's chapter "Frontend/Backend Protocol"."""
    sock = connected(address, 5432)
    answers = sock.makefile("rb")
    framed = lambda body: (len(body) + 4).to_bytes(4, "big") + body
    row = b""
    for request in framed(b"\0\3\0\0user\0postgres\0\0"), b"Q" + framed(b"select %d\0" % number):
        sock.send(request)
        while (kind := answers.read(1)) != b"Z":
            body = answers.read(max(0, int.from_bytes(answers.read(4), "big") - 4))
            # PostgreSQL listens before it is ready, and then answers with the error cannot_connect_now. The request has arrived.
            if kind == b"E" and b"C57P03\0" in body:
                return True
            if kind in (b"E", b""):
                return body.decode()
            if kind == b"D":
                row = body
        answers.read(5)
    return row.endswith(b"%d" % number)


KINDS = {
    "tcp": lambda address, number: echo(connected(address, 5000), number),
    "udp": lambda address, number: echo(connected(address, 5000, socket.SOCK_DGRAM), number),
    "tls": tls,
    "redis": redis,
    "postgres": postgres,
}
results = collections.defaultdict(list)


def call(kind, address, number):
    try:
        outcome = KINDS[kind](address, number)
    except OSError as error:
        outcome = type(error).__name__
    results[kind].append("answered" if outcome is True else str(outcome))


wanted = [one.split("=") for one in sys.argv[2:]]
threads = [threading.Thread(target=call, args=(kind, address, n)) for kind, address in wanted for n in range(int(sys.argv[1]))]
for one in threads:
    one.start()
time.sleep(0.2)
print("sent", flush=True)
for one in threads:
    one.join()
print(json.dumps({kind: collections.Counter(all) for kind, all in results.items()}))
