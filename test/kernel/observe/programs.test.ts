// The programs of native/bpf/observe.c in the real kernel, up to the history's rows. The cgroups are laid out as by systemd, and the test
// plays Docker. test/nightly/observe.test.ts has the real one.
//
//   app 172.18.0.2 ── 172.18.0.3 db, which also is the DNS server and the internet
import { mkdirSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { CGROUP_ROOT, Cgroups, hasCgroupV2 } from "../../../src/observe/cgroups.ts";
import { IDLE_MS } from "../../../src/observe/edges.ts";
import { Tunnels } from "../../../src/observe/tunnels.ts";
import { native } from "../../../src/ports/native.ts";
import type { Observed } from "../../../src/ports/observed.ts";
import { containerId, ObservedDocker } from "../../support/docker/observed-docker.ts";
import { type Background, type Host, Lab, must } from "../../support/hosts.ts";

const CALLS = ["python3", "-I", "-S", join(ROOT, "test/support/map/observed-calls.py")];
const TUNNEL = join(ROOT, "test/support/map/tunnel.py");
const [APP, DB, JOB, STRANGER] = [1, 2, 3, 4].map((number) => `docker-${containerId(number)}.scope`) as [string, string, string, string];
const FOLDERS = [APP, `${APP}/init.scope`, DB, STRANGER, "ssh.service"];

const lab = new Lab();
const parent = join(CGROUP_ROOT, hasCgroupV2() ? "" : "unified", `${lab.prefix}-observed`);
let app: Host;
let db: Host;
let docker: ObservedDocker;
let cgroups: Cgroups;
let tunnels: Tunnels;

const entering = (name: string): string[] => ["sh", "-ec", 'echo $$ >"$0"; exec "$@"', join(parent, name, "cgroup.procs")];
const inCgroup = (name: string, ...steps: string[]): string[] => [...entering(name), ...CALLS, ...steps];
const call = async (name: string, ...steps: string[]): Promise<string[]> => (await app.must(inCgroup(name, ...steps))).trim().split("\n");

async function start(): Promise<void> {
  docker = new ObservedDocker();
  docker.start(1, "app", "172.18.0.2", "fd18::2");
  docker.start(2, "db", "172.18.0.3", "fd18::3");
  await docker.mirror.current();
  await cgroups?.close();
  cgroups = new Cgroups(parent, native());
  tunnels = new Tunnels({
    native: native(),
    namespaceOf: (cgroup) => cgroups.namespaceOf(cgroup),
    ownerOf: (cgroup) => docker.edges.ownerOf(cgroup),
    isAssigned: (address) => docker.peers.isAssigned(address),
  });
  docker.edges.follow(cgroups.news(), false, docker.nowMs);
  await native().startObserving(parent, docker.edges.orders().ignored);
}

/** Takes a reading, three seconds after the last. */
async function read(idleMs = IDLE_MS): Promise<Observed> {
  const { ignored, gone } = docker.edges.orders();
  const reading = await native().readObserved(ignored, gone, idleMs);
  docker.nowMs += 3000;
  docker.edges.follow(cgroups.news(), true, docker.nowMs);
  docker.edges.take(await tunnels.mark(reading, docker.nowMs), docker.nowMs);
  await docker.mirror.current();
  return reading;
}

async function rows(): Promise<string[]> {
  await read();
  await read();
  return docker.rows();
}

beforeAll(async () => {
  for (const name of FOLDERS) mkdirSync(join(parent, name), { recursive: true });
  lab.defer(() => {
    for (const name of [...[...FOLDERS].reverse(), ""]) rmdirSync(join(parent, name));
  });
  [app, db] = [await lab.host("a"), await lab.host("d")];
  await lab.wire([app, "eth0", "172.18.0.2/16", "fd18::2/64"], [db, "eth0", "172.18.0.3/16", "fd18::3/64"]);
  await app.ip("route replace default via 172.18.0.3");
  await db.ip("route add local 198.51.100.0/24 dev lo\nroute add blackhole 100.128.0.0/9");
  const names = ["api.example=198.51.100.7", "cdn.example=198.51.100.8", "unused.example=198.51.100.99", "*=198.51.100.9"];
  const servers = [
    lab.background(db, inCgroup(DB, "serve", "5432", "50000")),
    lab.background(db, [...CALLS, "serve", "443", "3333"]),
    lab.background(app, inCgroup(APP, "serve", "8000")),
    lab.background(db, ["python3", join(ROOT, "test/support/dns/dns-double.py"), "198.51.100.53", ...names]),
  ];
  await Promise.all(servers.map((one) => one.until(/ready/)));
});
beforeEach(start);
afterEach(() => native().stopObserving());
afterAll(async () => {
  await cgroups?.close();
  return lab.dispose();
});

test("the rows have the connections and bytes that tcpdump sees, and every byte arrives unchanged", async () => {
  const tcpdump: Background = lab.background(app, ["sh", "-c", "exec tcpdump -nlS -s 128 -B 16384 --immediate-mode -i eth0 2>&1"]);
  await tcpdump.until(/listening on/);
  const steps = ["tcp,172.18.0.3,5432,5", "tcp,fd18::3,5432,2", "bulk,172.18.0.3,50000", "tcp,172.18.0.3,6380,3", "silent,100.128.0.1,25"];
  expect(await call(APP, ...steps, "udp,172.18.0.3,5432")).toEqual(["ok", "ok", "ok", "refused", "failed", "ok"]);
  await tcpdump.until(/\.5432 > \S+ UDP/);
  await tcpdump.end();
  const count = (pattern: RegExp): number => new Set([...tcpdump.stdout.matchAll(pattern)].map(([, client]) => client)).size;
  // Sequence numbers tell how much was sent, whatever was repeated.
  const sent = (port: number): number => {
    const spans = new Map<string, number[]>();
    for (const [, client, from, to] of tcpdump.stdout.matchAll(new RegExp(`(\\S+) > \\S+\\.${port}: Flags \\S+ seq (\\d+):(\\d+)`, "g")))
      spans.set(client!, [spans.get(client!)?.[0] ?? Number(from), Number(to)]);
    return [...spans.values()].reduce((sum, [from, to]) => sum + ((to! - from!) >>> 0), 0);
  };
  const found = await rows();
  expect(found.map((row) => row.replace(/, \d+\+\d+ bytes/, ""))).toEqual([
    `shop/app -> 100.128.0.1 25/tcp: ${count(/(\S+) > \S+\.25: Flags \[S\]/g)} unanswered`,
    `shop/app -> shop/db 50000/tcp: ${count(/\.50000 > (\S+) Flags \[S\.\]/g)} ok`,
    `shop/app -> shop/db 5432/tcp: ${count(/\.5432 > (\S+) Flags \[S\.\]/g)} ok`,
    "shop/app -> shop/db 5432/udp: 1 ok",
    `shop/app -> shop/db 6380/tcp: ${count(/\.6380 > (\S+) Flags \[R\.\]/g)} closed`,
  ]);
  // Retransmissions count too.
  for (const port of [5432, 50000]) {
    const counted = Number(/(\d+)\+/.exec(found.find((row) => row.includes(` ${port}/tcp`))!)![1]);
    expect(counted).toBeGreaterThanOrEqual(sent(port));
    expect(counted).toBeLessThan(2 * sent(port));
  }
});

test("a server has the name by which this container looked it up, and mere lookups and invalid names go nowhere", async () => {
  const ask = (name: string, kind = "ask"): string => `${kind},198.51.100.53,${name}`;
  await call(APP, ask("API.example"), ask("cdn.example", "ask-tcp"), ask("unused.example"), ask("\u001b[2Jevil.example"), ask("internet"));
  await call(APP, "tcp,198.51.100.7,443", "tcp,198.51.100.8,443", "tcp,198.51.100.9,443");
  await call(DB, "tcp,198.51.100.7,443");
  expect((await rows()).filter((row) => !row.includes(" 53/")).map((row) => row.split(":")[0])).toEqual([
    "shop/app -> 198.51.100.9 443/tcp",
    "shop/app -> api.example 443/tcp",
    "shop/app -> cdn.example 443/tcp",
    "shop/db -> 198.51.100.7 443/tcp",
  ]);
});

test("the host's services and another Docker's containers aren't recorded, and neither is a public client's address", async () => {
  await call("ssh.service", "ask,198.51.100.53,api.example", "tcp,198.51.100.7,443");
  expect(await read()).toMatchObject({ edges: [], answers: [] });
  await call(STRANGER, "tcp,198.51.100.7,443");
  await db.must(["python3", "-c", "import socket; socket.create_connection(('172.18.0.2', 8000), None, ('198.51.100.66', 0))"]);
  expect(await rows()).toEqual(["shop/app <- internet 8000/tcp: 1 ok, 0+0 bytes"]);
  await read();
  await call(STRANGER, "tcp,198.51.100.7,443");
  expect((await read()).edges).toEqual([]);
});

test("a container's own cgroups count for it, and so does a job that is gone before the reading", async () => {
  await call(`${APP}/init.scope`, "tcp,172.18.0.3,5432");
  mkdirSync(join(parent, JOB));
  await call(JOB, "ask,198.51.100.53,api.example", "tcp,198.51.100.7,443").finally(() => rmdirSync(join(parent, JOB)));
  await read();
  docker.start(3, "job");
  expect((await rows()).filter((row) => !row.includes(" 53/")).map((row) => row.split(",")[0])).toEqual([
    "shop/app -> shop/db 5432/tcp: 1 ok",
    "shop/job -> api.example 443/tcp: 1 ok",
  ]);
  expect(
    docker.history
      .contents()
      .services.map(({ name, isStartRecorded }) => `${name} ${isStartRecorded}`)
      .sort(),
  ).toEqual(["shop/app false", "shop/db false", "shop/job true"]);
});

test("a connection that is older than the programs has the right server, even at a port among those of clients", async () => {
  const holding = lab.background(app, inCgroup(APP, "hold,172.18.0.3,50000"));
  await holding.until(/holding/);
  await start();
  holding.child.stdin!.write("\n");
  await holding.until(/ok/);
  expect((await rows()).map((row) => row.split(",")[0])).toEqual(["shop/app -> shop/db 50000/tcp: 1 ok"]);
});

test("a container with thousands of peers or lookups takes nothing from others, and gets its room back when they are idle", async () => {
  await call(
    APP,
    "spray,100.128.0.1,6881,3000",
    "ports,100.200.0.1,1024,3000",
    "ask,198.51.100.53,busy.example,700",
    "tcp,172.18.0.3,5432",
  );
  await call(DB, "ask,198.51.100.53,api.example", "tcp,198.51.100.7,443");
  const { edges, answers, missedPackets } = await read();
  expect(edges.length).toBeLessThan(600);
  expect(answers.length).toBeLessThan(600);
  expect(missedPackets).toBe(0);
  const sprayed = edges.filter(({ peer, isInbound }) => !isInbound && (peer === "" || peer.startsWith("100.")));
  expect(sprayed.reduce((sum, { sentBytes }) => sum + sentBytes, 0)).toBeGreaterThanOrEqual(6000 * 100);
  const found = (await rows()).map((row) => row.split(":")[0]);
  expect(found).toEqual(expect.arrayContaining(["shop/app -> shop/db 5432/tcp", "shop/db -> api.example 443/tcp"]));

  await read(0);
  await call(APP, "tcp,198.51.100.20,443");
  expect((await read()).edges).toMatchObject([{ peer: "198.51.100.20", port: 443, connections: 1 }]);
});

test("among thousands of peers, a server that was looked up has a row at once, and another when the peers are idle", async () => {
  const ask = "ask,198.51.100.53,api.example";
  await call(APP, ask, "ports,100.200.0.1,20000,700", "spray,100.128.0.1,6881,700", ask, "tcp,198.51.100.7,3333");
  expect((await rows()).map((row) => row.split(",")[0])).toContain("shop/app -> api.example 3333/tcp: 1 ok");
  await call(APP, "tcp,198.51.100.20,443");
  expect((await rows()).map((row) => row.split(",")[0])).toContain("shop/app -> 198.51.100.20 443/tcp: 1 ok");
});

test("what goes through a tunnel is marked, but not the tunnel, a leak to the same peer, or another unknown address", async () => {
  const server = lab.background(db, ["python3", TUNNEL, "server", "198.51.100.1", "1194"]);
  await server.until(/ready/);
  const vpn = lab.background(app, [...entering(APP), "python3", TUNNEL, "client", "198.51.100.1", "1194", "198.51.100.128/25"]);
  onTestFinished(async () => void (await Promise.all([server.end(), vpn.end()])));
  await vpn.until(/ready/);
  await call(APP, "tcp,198.51.100.200,443", "tcp,fd64::1,443");
  await app.ip("route del 198.51.100.128/25\naddress add 172.18.9.9/32 dev eth0\nroute add 198.51.100.21 via 172.18.0.3 src 172.18.9.9");
  await call(APP, "tcp,198.51.100.200,443,2", "tcp,198.51.100.21,443");
  expect((await rows()).map((row) => row.split(",")[0])).toEqual([
    "shop/app -> 198.51.100.1 1194/udp: 1 ok",
    "shop/app -> 198.51.100.200 443/tcp in a tunnel: 1 ok",
    "shop/app -> 198.51.100.200 443/tcp: 2 ok",
    "shop/app -> 198.51.100.21 443/tcp: 1 ok",
    "shop/app -> fd64::1 443/tcp in a tunnel: 1 ok",
  ]);
  const drawn = [...docker.edges.lines].map(({ address, connections }) => `${address} ${connections}`);
  expect(drawn.sort()).toEqual(["198.51.100.1 1", "198.51.100.200 2", "198.51.100.21 1"]);
});

test("calls that NAT leads from the namespace's own addresses to a published port have worked", async () => {
  const rules = `table inet published {
    chain output { type nat hook output priority -100; tcp dport 15432 dnat ip to 172.18.0.3:5432; tcp dport 15432 dnat ip6 to [fd18::3]:5432; }
    chain postrouting { type nat hook postrouting priority 100; ip saddr 127.0.0.0/8 oifname eth0 masquerade; }
  }`;
  await app.must(["sh", "-ec", 'echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet; nft "$0"', rules]);
  onTestFinished(async () => void (await app.must(["nft", "delete table inet published"])));
  const steps = ["127.0.0.1", "172.18.0.2", "fd18::2"].map((address) => `tcp,${address},15432`);
  expect(await call(APP, ...steps, "tcp,127.0.0.1,8000")).toEqual(["ok", "ok", "ok", "ok"]);
  expect(await rows()).toEqual(["shop/app -> shop/db 5432/tcp: 3 ok, 300+300 bytes"]);
});

test("no program stays when observation stops", async () => {
  expect(await must([...CALLS, "attached", parent])).toBe("2\n");
  await native().stopObserving();
  expect(await must([...CALLS, "attached", parent])).toBe("0\n");
});
