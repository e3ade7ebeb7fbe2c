// Who talks to whom on all hosts of a cluster, as its manager shows it, beside what the programs themselves have sent.
import { beforeEach, expect, it } from "vitest";
import { type Daemon, WEFT } from "../support/daemon.ts";
import type { Background } from "../support/hosts.ts";
import { Watcher } from "../support/map/watched.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";
import { CLIENT } from "../support/traffic/echo-programs.ts";

const SINK = `
import socketserver, sys
class H(socketserver.BaseRequestHandler):
    def handle(self):
        while self.request.recv(65536): pass
class S(socketserver.ThreadingTCPServer): allow_reuse_address = True; daemon_threads = True
s = S(("", int(sys.argv[1])), H); print("serving", flush=True); s.serve_forever()`;
/** Sends so many bytes a second, and prints its port, and what it has sent in how many seconds. */
const SENDER = `
import socket, sys, time
s = socket.create_connection((sys.argv[1], int(sys.argv[2])), 5); rate = int(sys.argv[3])
print("port", s.getsockname()[1], flush=True)
begin = time.monotonic(); sent = 0; told = 0
while True:
    passed = time.monotonic() - begin
    more = int(passed * rate) - sent
    if more > 0: s.sendall(bytes(more)); sent += more
    if passed - told > 0.5: told = passed; print("sent", sent, passed, flush=True)
    time.sleep(0.01)`;

const PORT = "5432";
let [a, b, c]: Daemon[] = [];
const cluster = clusterForFile(3, async ({ daemons }) => {
  [a, b, c] = daemons;
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.84.0.0/24", "shop");
  const create = (daemon: Daemon, name: string, ...flags: string[]) =>
    daemon.must("sandbox", "create", "--network", "shop", ...flags, name);
  await Promise.all([
    create(a!, "web"),
    create(b!, "db", "--ingress", "web,worker,near"),
    create(b!, "near"),
    create(c!, "worker"),
    create(c!, "stranger"),
    create(c!, "mute", "--egress", "none"),
  ]);
  await cluster.lab.background(await b!.enter("db"), ["python3", "-c", SINK, PORT]).until(/serving/);
});
beforeEach(() => Promise.all(cluster.daemons.map((daemon) => daemon.law())));

const addressOf = async (daemon: Daemon, sandbox: string): Promise<string> =>
  (await daemon.json("inspect", sandbox))[0].NetworkSettings.Networks.shop.IPAddress;

interface Sender {
  readonly program: Background;
  readonly port: number;
  /** What it has counted, in bits a second. */
  rate(): number;
}

async function send(daemon: Daemon, sandbox: string, bytesPerSecond: number): Promise<Sender> {
  const to = await addressOf(b!, "db");
  const program = cluster.lab.background(await daemon.enter(sandbox), ["python3", "-c", SENDER, to, PORT, String(bytesPerSecond)]);
  await program.until(/sent/);
  const rate = (): number => {
    const [, bytes, seconds] = [...program.stdout.matchAll(/sent (\d+) ([\d.]+)/g)].at(-1)!;
    return (Number(bytes) * 8) / Number(seconds);
  };
  return { program, port: Number(/port (\d+)/.exec(program.stdout)![1]), rate };
}

it("has each connection once, with the rate that its sender counts", async () => {
  const senders = [await send(a!, "web", 400_000), await send(b!, "near", 300_000), await send(c!, "worker", 200_000)];
  const outcome = await a!.cli(["connections", "--cluster", "--format", "json", "shop"]);
  expect([outcome.code, outcome.stderr]).toEqual([0, ""]);
  const rows = JSON.parse(outcome.stdout) as Record<string, string | number>[];
  const ports = senders.map(({ port }) => port);
  const connections = rows.filter(({ Verdict }) => Verdict !== "dropped");
  expect(connections.map(({ ClientPort }) => ClientPort).sort()).toEqual([...ports].sort());
  for (const [n, client] of ["web", "near on b", "worker on c"].entries()) {
    const row = connections.find(({ ClientPort }) => ClientPort === ports[n]);
    expect(row).toMatchObject({ Client: client, Server: "db on b", Port: Number(PORT), Network: "shop", Verdict: "allowed" });
    const share = Number(row!.SentBitsPerSecond) / senders[n]!.rate();
    expect(share, `${client}: ${row!.SentBitsPerSecond} of ${senders[n]!.rate()}`).toBeGreaterThan(0.9);
    expect(share, `${client}: ${row!.SentBitsPerSecond} of ${senders[n]!.rate()}`).toBeLessThan(1.1);
  }
  await Promise.all(senders.map(({ program }) => program.end("SIGKILL")));
});

it("has what the hosts of both sides drop", async () => {
  const watcher = new Watcher(a!.api, { cluster: true });
  await watcher.until(() => (watcher.ends.size > 0 ? true : undefined));
  const place = `${await addressOf(b!, "db")}:${PORT}`;
  const callers = await c!.enterAll("stranger", "mute");
  const calls = callers.map((caller) => caller.must(["python3", "-c", CLIENT, place]));
  const drops = await watcher.until(() => (watcher.drops.size > 1 ? [...watcher.drops.values()] : undefined));
  const told = drops.map(({ from, to, reason }) => `${watcher.nameOf(from)} ${watcher.nameOf(to)} ${reason}`);
  expect(told.sort()).toEqual(["mute db egress-denied", "stranger db ingress-denied"]);
  expect([...watcher.ends.values()].find(({ name }) => name === "db")).toMatchObject({ host: "b" });
  await Promise.all([...calls, watcher.end()]);
});

it("says which host is missing, and has it again when it is back", async () => {
  const watcher = new Watcher(a!.api, { cluster: true });
  await watcher.until(() => ([...watcher.ends.values()].some(({ name }) => name === "worker") ? true : undefined));
  await c!.killWeft();
  const [missing] = await watcher.until(() => (watcher.missingHosts.length > 0 ? watcher.missingHosts : undefined));
  expect(missing).toMatchObject({ name: "c", reason: expect.stringMatching(/can't be reached|closed/) });
  expect((await a!.cli(["connections", "--cluster"])).stderr).toMatch(/^weft: host c is missing: .+\n$/);
  const sender = await send(a!, "web", 100_000);
  await watcher.until(() => [...watcher.connections.values()].find(({ clientPort }) => clientPort === sender.port));
  await c!.start();
  await watcher.until(() => (watcher.missingHosts.length === 0 ? true : undefined));
  await sender.program.end("SIGKILL");
  await watcher.end();
});

it("is what the page gets", async () => {
  const map = a!.host.background([WEFT, "--socket", a!.socket, "map", "--cluster", "--no-open", "--port", "0"]);
  await map.until(/#\S+\n/);
  const [, address, secret] = /(http\S+)#(\S+)/.exec(map.stdout)!;
  const read = `import json, sys, urllib.request as u
lines = u.urlopen(u.Request(sys.argv[1] + "connections", headers={"Authorization": "Bearer " + sys.argv[2]}))
while not (line := json.loads(lines.readline())).get("reading"): print(json.dumps(line))
print(*sorted({end["name"] + " on " + end["host"] for end in line["reading"]["ends"] if end["kind"] == "sandbox"}), sep=", ")`;
  const [first, ...rest] = (await a!.host.must(["python3", "-c", read, address!, secret!])).trim().split("\n");
  expect(JSON.parse(first!)).toEqual({ host: "a", cluster: true });
  expect(rest.at(-1)).toBe("db on b, mute on c, near on b, stranger on c, web on , worker on c");
  expect(await map.end("SIGTERM")).toBe(0);
});

it("is for managers only", async () => {
  for (const command of ["connections", "map"]) {
    const { code, stderr } = await b!.cli([command, "--cluster"]);
    expect([code, stderr]).toEqual([
      1,
      expect.stringMatching(/only on managers, and this host is a worker, so run the command on a manager: a$/m),
    ]);
  }
});
