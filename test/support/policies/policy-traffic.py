# Traffic between sandboxes, without a pause: policy-traffic.py '{"keep": [[address, port], ...], "flood": [...]}'.
#
# It keeps a TCP connection to each place of `keep`, and sends over it the word that standard input had last. When all of them have echoed it, it
# prints "alive", the word, and how much it has sent to the places of `flood`: UDP datagrams and SYNs. It prints "lost" if a connection ends.
import json, os, select, socket, sys, time

PAUSE_S = 0.004


def family(address):
    return socket.AF_INET6 if ":" in address else socket.AF_INET


wanted = json.loads(sys.argv[1])
flood = [(family(address), (address, port)) for address, port in wanted["flood"]]
datagrams = {one: socket.socket(one, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) for one in (socket.AF_INET, socket.AF_INET6)}
talks = {}
for address, port in wanted["keep"]:
    talk = socket.create_connection((address, port), 5)
    talk.setblocking(False)
    talks[talk] = address
word, sent, echoed, is_said = b"begun", 0, set(), False
asks = [0]
while True:
    time.sleep(PAUSE_S)
    if select.select(asks, [], [], 0)[0]:
        if new := os.read(0, 99).strip():
            word, echoed, is_said = new, set(), False
        else:
            asks = []  # there are no requests
    for talk, address in list(talks.items()):
        try:
            try:
                talk.send(word + b"\n")
            except BlockingIOError:
                pass  # the other side hasn't answered for a while
            got = talk.recv(1 << 20)
            if not got:
                raise ConnectionError("the other side has ended it")
            if word in got:
                echoed.add(talk)
        except BlockingIOError:
            pass
        except OSError as error:
            print("lost", address, error, flush=True)
            del talks[talk]
    for one, place in flood:
        try:
            datagrams[one].sendto(word, place)
            sent += 1
        except OSError:
            pass  # it got an error that nobody is there
        with socket.socket(one, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as call:
            call.connect_ex(place)
            sent += 1
    if not is_said and len(echoed) == len(talks):
        is_said = True
        print("alive", word.decode(), sent, flush=True)
