// The TCP fallback on real hosts: what survives the moves, single closed ports, portable hosts, and who loses a stream.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, it, onTestFinished } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { addressIn, diagnosticsOf, pathBecomes, reaches, statesOn } from "../support/encryption/fallback-hosts.ts";
import { temporaryFolder } from "../support/folders.ts";
import { machine } from "../support/portable/hosts.ts";
import { PortableDaemon, WITHOUT_CAPABILITIES } from "../support/portable/portable-daemon.ts";
import { addressOf, clusterForFile, hostOnLink, placeOf } from "../support/topologies/cluster-hosts.ts";
import { allButTcpToFirst, dropOnLink, type Lift, udpOf } from "../support/topologies/link-firewall.ts";
import { fieldsOf } from "../support/traffic/link-capture.ts";
import { STREAM, servers, TCP_PORT, transfer } from "../support/traffic/traffic.ts";

const SLOW_MS = 240_000;
const ALL_READY = ["a Ready", "b Ready", "c Ready"];
let a: Daemon;
let b: Daemon;
let c: Daemon;

const cluster = clusterForFile(3, async ({ daemons, lab }) => {
  [a, b, c] = daemons as [Daemon, Daemon, Daemon];
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "safe");
  for (const [index, daemon] of daemons.entries()) {
    await daemon.must("sandbox", "create", "--network", "safe", `on-${"abc"[index]}`);
    await servers(lab, await daemon.enter(`on-${"abc"[index]}`));
  }
});
afterEach(async () => {
  for (const daemon of [a, b]) await daemon.law();
});

/** The rules end with the test at the latest. */
async function drop(matches: readonly string[]): Promise<Lift> {
  const lift = await dropOnLink(cluster, matches);
  let lifted: Promise<unknown> | undefined;
  const once: Lift = () => (lifted ??= lift());
  onTestFinished(async () => void (await once()));
  return once;
}

it("a file crosses intact while UDP goes and returns, the keys rotate, and the relay restarts", { timeout: SLOW_MS }, async () => {
  const sender = cluster.lab.background(await c.enter("on-c"), [...STREAM, "flow", await addressIn(b, "on-b"), String(TCP_PORT)]);
  await sender.until(/flowing/);
  const keepsFlowing = async (): Promise<void> => {
    const before = sender.stdout.length;
    await eventually("another megabyte has crossed", () => sender.stdout.length > before + 50, 60_000);
  };
  const lift = await drop(allButTcpToFirst(2));
  await pathBecomes(c, "b", "by a (TCP)");
  await keepsFlowing();
  for (const daemon of [a, b, c]) await daemon.must("cluster", "keys", "rotate");
  await a.killWeft();
  await a.start();
  await keepsFlowing();
  await pathBecomes(c, "b", "by a (TCP)");

  const file = join(temporaryFolder(), "relay.pcapng");
  const secret = "5ec7e75ec7e75ec7";
  const pings = c.cli(["exec", "on-c", "ping", "-c", "30", "-i", "0.1", "-p", secret, "on-b"]);
  await Promise.all([a.must("capture", "underlay", "--duration", "3s", "-w", file), pings]);
  const fromStream = await fieldsOf(file, "ipv6.src == 100:0:0:1::/64 and udp.length > 100", ["frame.protocols"]);
  expect(fromStream.length, "the relay has got the traffic").toBeGreaterThan(100);
  expect(new Set(fromStream.map(([protocols]) => protocols!.split(":").at(-1)))).toEqual(new Set(["esp"]));
  expect(readFileSync(file).includes(Buffer.from(secret, "hex"))).toBe(false);

  await lift();
  await Promise.all([pathBecomes(c, "a", "direct"), pathBecomes(c, "b", "direct")]);
  await keepsFlowing();
  process.kill(sender.pid, "SIGUSR1");
  expect((await sender.until(/equal|different/, 120_000))[0]).toBe("equal");
});

describe("between servers", () => {
  it("with UDP 4500 closed, a note says that traffic is slower, and a plain network stays off TCP", { timeout: SLOW_MS }, async () => {
    await a.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "plain");
    for (const [daemon, name] of [
      [b, "plain-b"],
      [c, "plain-c"],
    ] as const)
      await daemon.must("sandbox", "create", "--network", "plain", name);
    await reaches(b, "plain-b", "plain-c");
    const lift = await drop([...udpOf(2, 4500), ...udpOf(2, 4789), ...udpOf(2, 14789)]);
    await reaches(b, "on-b", "on-c");
    await Promise.all([pathBecomes(b, "c", "direct (TCP)"), pathBecomes(c, "b", "direct (TCP)")]);
    await transfer(await b.enter("on-b"), await addressIn(c, "on-c"), 100);
    expect((await b.cli(["exec", "plain-b", "ping", "-c", "2", "-W", "1", "plain-c"])).code).not.toBe(0);
    await b.cli(["doctor"]);
    const all = await diagnosticsOf(b);
    const closed = all.filter(({ code }) => code === "cluster-port-closed").map(({ text }) => text);
    expect(closed).toEqual([expect.stringMatching(/^UDP port 4789 of this host/), expect.stringMatching(/^UDP port 4789 of host c/)]);
    expect(all.find(({ code }) => code === "traffic-over-tcp")?.text).toContain("slower, because UDP port 4500 is blocked");
    await lift();
    await pathBecomes(b, "c", "direct");
    await b.must("sandbox", "rm", "-f", "plain-b");
    await c.must("sandbox", "rm", "-f", "plain-c");
    await a.must("network", "rm", "plain");
  });

  it("with UDP 7946 closed, all stay Ready, and ESP stays on UDP", { timeout: SLOW_MS }, async () => {
    await drop(udpOf(2, 7946));
    await eventually("a knows that UDP is closed", async () => (await a.must("status")).includes("failure detection with c uses TCP"));
    for (const daemon of [a, b, c]) expect(await statesOn(daemon)).toEqual(ALL_READY);
    await reaches(a, "on-a", "on-c");
    await pathBecomes(a, "c", "direct");
  });

  it("a host that hangs fills only its own queue", { timeout: SLOW_MS }, async () => {
    await drop([...udpOf(1), ...udpOf(2)]);
    await Promise.all([reaches(a, "on-a", "on-b"), reaches(a, "on-a", "on-c")]);
    await Promise.all([pathBecomes(a, "b", "direct (TCP)"), pathBecomes(a, "c", "direct (TCP)")]);
    const inside = await a.enter("on-a");
    const address = await addressIn(c, "on-c");
    const before = (await a.drops())["tcp-queue-full"]!;
    await c.hang();
    onTestFinished(() => c.resume());
    const flood = inside.execute(["ping", "-q", "-s", "30000", "-i", "0.002", "-l", "50", "-w", "3", address]);
    expect(await inside.pings(await addressIn(b, "on-b"), 50, 0.05)).toEqual({ sent: 50, received: 50 });
    await flood;
    expect((await a.drops())["tcp-queue-full"]).toBeGreaterThan(before);
  });
});

it("a portable host joins with only TCP, and loses its streams when it is removed", { timeout: SLOW_MS }, async () => {
  const host = await hostOnLink(cluster.lab, cluster.link, 3, "laptop");
  await drop(allButTcpToFirst(3));
  const laptop = new PortableDaemon("laptop", host.argv(WITHOUT_CAPABILITIES), []);
  onTestFinished(() => laptop.remove());
  await laptop.start();
  const token = await a.must("cluster", "token", "worker", "-q");
  expect(await laptop.cli("cluster", "join", "--roaming", "--token", token, addressOf(0))).toMatchObject({ code: 0 });
  const guest = await machine(laptop.api, "guest", "safe");
  await Promise.all([reaches(a, "on-a", "guest"), reaches(b, "on-b", "guest")]);
  await eventually("it is Ready", async () => (await statesOn(b)).includes("laptop Ready"));
  const codes = async () => (await laptop.api.node.status()).diagnostics.map(({ severity, code }) => `${severity} ${code}`);
  await expect.poll(codes, { timeout: 20_000 }).toContain("note traffic-over-tcp");
  expect((await codes()).filter((one) => !one.startsWith("note"))).toEqual([]);

  const guestAddress = /\(([\d.]+)\)/.exec(await a.must("exec", "on-a", "ping", "-c", "1", "guest"))![1]!;
  await a.must("node", "rm", "--force", "laptop");
  const connections = () => cluster.hosts[0]!.must(["ss", "-Htn", "state", "established", "dst", placeOf(3)]);
  await eventually("its connections have ended", async () => (await connections()).trim() === "");
  expect(await (await a.enter("on-a")).reaches(guestAddress)).toBe(false);
  guest.close();
});

const PROGRAM = `
const [library, token, manager] = process.argv.slice(1);
require(library).startHost({ name: "job", settings: { resolvConf: "/dev/null" } }).then(async (host) => {
  await host.cluster.join({ token, managers: [manager] });
  process.once("SIGUSR2", () => host.close());
  console.log("joined");
});
`;

it("a program exits when its host is closed, although workers drop its attempts to connect", { timeout: SLOW_MS }, async () => {
  const host = await hostOnLink(cluster.lab, cluster.link, 4, "job");
  await drop(allButTcpToFirst(4));
  const token = await a.must("cluster", "token", "worker", "-q");
  const argv = [process.execPath, "-e", PROGRAM, join(ROOT, "build/library.cjs"), token, placeOf(0)];
  const program = cluster.lab.background(host, argv, { TMPDIR: temporaryFolder() });
  await program.until(/joined/);
  await eventually("it tries a worker", async () => (await host.must(["ss", "-Htn", "state", "syn-sent"])) !== "");
  process.kill(program.pid, "SIGUSR2");
  // The kernel gives up after two minutes.
  await eventually("it has exited", () => program.over, 30_000);
});
