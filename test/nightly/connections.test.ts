// `weft connections` under load: none of 10,000 new connections a second is missing, and rates are those of iperf3.
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { Watcher } from "../support/map/watched.ts";

const PER_SECOND = 10_000;
const SECONDS = 5;
const FIRST_PORT = 7000;
const DB = { 4: "10.86.0.9", 6: "fd86::9" } as const;

const lab = new Lab();
let host: Host;
let daemon: Daemon;
let web: Host;
let db: Host;

beforeAll(async () => {
  host = await lab.host("h");
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "--subnet", "10.86.0.0/24", "--ipv6", "--subnet", "fd86::/64", "shop");
  await daemon.must("sandbox", "create", "--network", `shop,ip=${DB[4]},ip6=${DB[6]}`, "db");
  await daemon.must("sandbox", "create", "--network", "shop", "web");
  [web, db] = (await daemon.enterAll("web", "db")) as [Host, Host];
  await Promise.all(Object.values(DB).map((address) => lab.background(db, ["python3", "-c", SERVER, address]).until(/serving/)));
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

interface Interval {
  readonly sum: { readonly bits_per_second: number };
}

test.each([4, 6] as const)("rates are those of iperf3 (IPv%i)", async (family) => {
  const server = lab.background(db, ["iperf3", "--server", "--one-off", "--forceflush"]);
  await server.until(/listening/);
  const follow = [WEFT, "--socket", daemon.socket, "connections", "-f", "--format", "{{.Port}} {{.SentBitsPerSecond}}", "web"];
  const shown = lab.background(host, follow);
  const outcome = await web.must(["iperf3", "--client", DB[family], "--time", "10", "--bitrate", "500M", "--json"]);
  await shown.end("SIGINT");
  const { intervals } = JSON.parse(outcome) as { intervals: Interval[] };
  const theirs = intervals.map(({ sum }) => sum.bits_per_second);
  const ours = [...shown.stdout.matchAll(/^5201 (\d{6,})$/gm)].map(([, rate]) => Number(rate));
  const middle = (rates: number[]): number => rates.sort((a, b) => a - b)[Math.floor(rates.length / 2)]!;
  expect(ours.length).toBeGreaterThan(7);
  expect(Math.abs(middle(ours) / middle(theirs) - 1)).toBeLessThan(0.05);
});

/** Has a port for each second. It accepts connections of TCP, and doesn't read datagrams. */
const SERVER = `
import select, socket, sys
poll, servers, silent = select.epoll(), {}, []
for port in range(${FIRST_PORT}, ${FIRST_PORT + SECONDS}):
    s = socket.create_server((sys.argv[1], port), family=socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, backlog=4096)
    s.setblocking(False); servers[s.fileno()] = s; poll.register(s, select.EPOLLIN)
    silent.append(socket.socket(s.family, socket.SOCK_DGRAM)); silent[-1].bind((sys.argv[1], port))
print("serving", flush=True)
while True:
    for fd, _ in poll.poll():
        try:
            while True: servers[fd].accept()[0].close()
        except BlockingIOError: pass`;

/** Sends a datagram from so many ports each second. Prints how long it took, and both ports of each. */
const DATAGRAMS = `
import socket, sys, time
family, made, begin = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, [], time.monotonic()
for i in range(${PER_SECOND * SECONDS}):
    if i % 100 == 0: time.sleep(max(0, begin + i / ${PER_SECOND} - time.monotonic()))
    port, own = ${FIRST_PORT} + i // ${PER_SECOND}, 20000 + i % ${PER_SECOND}
    s = socket.socket(family, socket.SOCK_DGRAM); s.bind(("", own)); s.sendto(b"x", (sys.argv[1], port)); s.close()
    made.append(f"{own}:{port}")
print(time.monotonic() - begin, *made)`;

/** Makes as many connections of TCP, 100 at a time and as fast as it can, and ends each by a reset. Prints the same. */
const CONNECTIONS = `
import select, socket, struct, sys, time
family, made, begin = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, [], time.monotonic()
for batch in range(${(PER_SECOND * SECONDS) / 100}):
    port, poll, open = ${FIRST_PORT} + batch * 100 // ${PER_SECOND}, select.epoll(), {}
    for own in range(100):
        s = socket.socket(family); s.setblocking(False); s.bind(("", 20000 + (batch * 100 + own) % ${PER_SECOND}))
        s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        s.connect_ex((sys.argv[1], port)); open[s.fileno()] = s; poll.register(s, select.EPOLLOUT)
    while open:
        for fd, event in poll.poll():
            s = open.pop(fd); poll.unregister(fd)
            if not event & select.EPOLLERR: made.append(f"{s.getsockname()[1]}:{port}")
            s.close()
print(time.monotonic() - begin, *made)`;

/** Runs a program that makes connections. Returns how many a second there were, and how many are missing a second after the last one. */
async function load(program: string, family: 4 | 6): Promise<{ readonly perSecond: number; readonly missing: number }> {
  const watcher = new Watcher(daemon.api);
  await watcher.until(() => (watcher.ends.size > 0 ? true : undefined));
  const [took, ...made] = (await web.must(["python3", "-c", program, DB[family]])).trimEnd().split(" ");
  const overMs = Date.now();
  expect(new Set(made).size).toBe(PER_SECOND * SECONDS);
  await watcher.until(() => (watcher.atMs > overMs ? true : undefined));
  const seen = new Set([...watcher.connections.values()].map(({ clientPort, serverPort }) => `${clientPort}:${serverPort}`));
  expect(watcher.unlistedConnections).toBe(0);
  await watcher.end();
  return { perSecond: made.length / Number(took), missing: made.filter((one) => !seen.has(one)).length };
}

test.each([4, 6] as const)(`none of ${PER_SECOND} new connections a second is missing (IPv%i)`, async (family) => {
  const { perSecond, missing } = await load(DATAGRAMS, family);
  expect(missing).toBe(0);
  expect(perSecond).toBeGreaterThan(PER_SECOND * 0.95);
});

test.each([4, 6] as const)("no TCP connection is missing that is made and reset at once (IPv%i)", async (family) => {
  expect((await load(CONNECTIONS, family)).missing).toBe(0);
});
