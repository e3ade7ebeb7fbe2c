# Looks up each name five times a second, by UDP and TCP, until its input ends. Then prints JSON: for each, the last bytes of the answers or
# why there were none, how often each occurred, and the longest time that an answer took.
#
#   steady-lookups.py NAME:TYPE...
import json, socket, sys, threading, time

over = threading.Event()
seen = {}


def ask(query, kind):
    with socket.socket(type=kind) as client:
        client.settimeout(15)
        client.connect(("127.0.0.11", 53))
        is_udp = kind == socket.SOCK_DGRAM
        client.send(query if is_udp else len(query).to_bytes(2, "big") + query)
        answer = client.recv(512)[0 if is_udp else 2 :]
    return ".".join(map(str, answer[-4:])) if answer[7] else f"rcode {answer[3] & 15}"


def repeat(word, kind):
    name, record = word.split(":")
    labels = b"".join(bytes([len(one)]) + one.encode() for one in name.split("."))
    query = bytes([0, 1, 1, 0, 0, 1] + 6 * [0]) + labels + bytes([0, 0, int(record), 0, 1])
    own = seen[f"{word} {kind.name}"] = {"outcomes": {}, "longestS": 0}
    while not over.is_set():
        start = time.monotonic()
        try:
            outcome = ask(query, kind)
        except (OSError, IndexError) as error:
            outcome = repr(error)
        own["longestS"] = max(own["longestS"], round(time.monotonic() - start, 3))
        own["outcomes"][outcome] = own["outcomes"].get(outcome, 0) + 1
        over.wait(0.2)


threads = [threading.Thread(target=repeat, args=(word, kind)) for word in sys.argv[1:] for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM)]
for thread in threads:
    thread.start()
while not all(one["outcomes"] for one in list(seen.values())) or len(seen) < len(threads):
    time.sleep(0.01)
print("asking", flush=True)
sys.stdin.read()
over.set()
for thread in threads:
    thread.join()
print(json.dumps(seen))
