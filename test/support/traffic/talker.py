# Servers and clients in many network namespaces, in one process: starting one for each connection would take most of a test's time.
# Reads one request per line, as JSON, and prints each answer with the request's number. `error` is null if it worked.
import ctypes, json, os, socket, sys, threading, time

CLONE_NEWNET = 0x40000000
TCP_RTO_MAX_MS = 44
PORT = 5432
PAUSE_S = 0.02
# Fills several segments, so a wrong MTU is noticed.
MESSAGE = b"x" * 4000

libc = ctypes.CDLL(None, use_errno=True)
printing = threading.Lock()
talks = {}
heard = set()


def background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def socket_in(path, address, kind=socket.SOCK_STREAM):
    """Moves the calling thread to the namespace."""
    with open(path) as namespace:
        if libc.setns(namespace.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "setns")
    one = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, kind)
    if kind == socket.SOCK_STREAM:
        one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        one.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 600_000)
        one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            one.setsockopt(socket.IPPROTO_TCP, TCP_RTO_MAX_MS, 1000)
        except OSError:
            pass  # before Linux 6.15, a connection takes as long to notice the end of an outage as the outage took
    return one


def serve(path):
    """Echoes over TCP, and remembers the datagrams that arrive."""
    listener, receiver = socket_in(path, "::"), socket_in(path, "::", socket.SOCK_DGRAM)
    for one in listener, receiver:
        one.bind(("::", PORT))
    listener.listen(64)

    def echo(connection):
        with connection:
            try:
                while data := connection.recv(65536):
                    connection.sendall(data)
            except OSError:
                pass  # the client reports it

    def accept():
        while True:
            background(echo, listener.accept()[0])

    def receive():
        while True:
            heard.add(receiver.recv(999).decode())

    background(accept)
    background(receive)


def exchange(connection):
    connection.sendall(MESSAGE)
    left = len(MESSAGE)
    while left > 0:
        data = connection.recv(left)
        if not data:
            raise OSError("closed by the server")
        left -= len(data)


def connect(path, address, port, wait_s):
    connection = socket_in(path, address)
    connection.settimeout(wait_s)
    try:
        connection.connect((address, port))
        exchange(connection)
    except OSError:
        connection.close()
        raise
    return connection


class Talk:
    """A connection that is always busy."""

    def __init__(self, connection):
        self.exchanges, self.error, self.is_wanted = 0, None, True
        connection.settimeout(None)
        background(self.run, connection)

    def run(self, connection):
        with connection:
            try:
                while self.is_wanted:
                    exchange(connection)
                    self.exchanges += 1
                    time.sleep(PAUSE_S * 5)
            except OSError as error:
                self.error = error


def call(path, address, port, wait_s):
    connect(path, address, port, wait_s).close()


def talk(name, path, address, port, wait_s):
    """Opens a connection, which replaces an earlier one of that name."""
    connection = connect(path, address, port, wait_s)
    if name in talks:
        talks[name].is_wanted = False
    talks[name] = Talk(connection)


def goes_on(name, wait_s):
    one = talks[name]
    wanted, deadline = one.exchanges + 2, time.monotonic() + wait_s
    while one.exchanges < wanted:
        if one.error or time.monotonic() > deadline:
            raise one.error or OSError("stalled")
        time.sleep(PAUSE_S)


def pester(name, path, address):
    """Sends the name from now on, each time as a new flow."""

    def send():
        while True:
            with socket_in(path, address, socket.SOCK_DGRAM) as one:
                try:
                    one.sendto(name.encode(), (address, PORT))
                except OSError:
                    pass  # no route at the moment
            time.sleep(PAUSE_S)

    background(send)


def is_unheard(name):
    if name in heard:
        heard.remove(name)
        raise OSError("datagrams arrived")


def answer(number, verb, *arguments):
    error = None
    try:
        {one.__name__: one for one in (serve, call, talk, goes_on, pester, is_unheard)}[verb](*arguments)
    except Exception as failure:
        error = str(failure)
    with printing:
        print(json.dumps({"number": number, "error": error}), flush=True)


for line in sys.stdin:
    background(answer, *json.loads(line))
os._exit(0)
