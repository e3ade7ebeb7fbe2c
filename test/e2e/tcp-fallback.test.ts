// A host that can only open TCP connections to the manager, in a cluster with another worker.
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { expectRemedy } from "../support/diagnostics.ts";
import { addressIn, diagnosticsOf, pathBecomes, reaches, statesOn } from "../support/encryption/fallback-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, clusterHosts, init } from "../support/topologies/cluster-hosts.ts";
import { allButTcpToFirst, dropOnLink, type Lift } from "../support/topologies/link-firewall.ts";
import { datagramSizes, STREAM, servers, TCP_PORT, transfer } from "../support/traffic/traffic.ts";

const lab = new Lab();
let cluster: ClusterHosts;
let a: Daemon;
let b: Daemon;
let c: Daemon;
let token: string;
let lift: Lift;

beforeAll(async () => {
  cluster = await clusterHosts(lab, 3);
  [a, b, c] = cluster.daemons as [Daemon, Daemon, Daemon];
  token = await init(a);
  await b.must("cluster", "join", "--token", token, addressOf(0));
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "safe");
  lift = await dropOnLink(cluster, allButTcpToFirst(2));
});
afterEach(async () => {
  for (const daemon of cluster.daemons) await daemon.law();
});
afterAll(() => lab.dispose());

it("joins without a flag, and is told which ports are closed", async () => {
  const { code, stdout, stderr } = await c.cli(["cluster", "join", "--token", token, addressOf(0)]);
  expect(code, stderr).toBe(0);
  expect(stdout).toBe("This host has joined the cluster as a worker.\n");
  expect(stderr).toMatch(/TCP port 7946 of this host is closed.*UDP port 4500 of manager .* Weft uses TCP, which is slower/s);
});

it("doesn't warn of the worker that it can't connect to", async () => {
  const attempts = () => cluster.hosts[2]!.must(["ss", "-Htn", "state", "syn-sent"]);
  await eventually("it has probed the worker in vain", async () => (await attempts()) !== "");
  await eventually("it has a view of the worker", async () => (await c.json("node", "inspect", "b"))[0].Way === null);
  expect(await statesOn(c)).toEqual(["a Ready", "b Ready", "c Ready"]);
  expect((await c.cli(["node", "ls"])).stderr).toBe("");
});

it("reaches the manager directly, and the other worker through the manager", async () => {
  await Promise.all([a, b, c].map((daemon, index) => daemon.must("sandbox", "create", "--network", "safe", `on-${"abc"[index]}`)));
  await Promise.all([reaches(c, "on-c", "on-a"), reaches(b, "on-b", "on-c")]);
  await Promise.all([pathBecomes(c, "a", "direct (TCP)"), pathBecomes(a, "c", "direct (TCP)")]);
  await Promise.all([pathBecomes(c, "b", "by a (TCP)"), pathBecomes(b, "c", "by a"), pathBecomes(a, "b", "direct")]);
  await servers(lab, await c.enter("on-c"));
  const address = await addressIn(c, "on-c");
  await transfer(await a.enter("on-a"), address, 50);
  await transfer(await b.enter("on-b"), address, 5);
  await datagramSizes(await a.enter("on-a"), address, 1300, 1600);
});

it("serves a service's VIP, and applies its member's allowlist", async () => {
  await a.must("service", "create", "--network", "safe", "web");
  await eventually("it knows the service", async () => (await c.must("service", "ls")).includes("web"));
  await c.must("sandbox", "create", "--network", "safe", "--service", "web", "--ingress", "on-b", "member");
  await servers(lab, await c.enter("member"));
  const send = (daemon: Daemon, from: string) => daemon.cli(["exec", from, ...STREAM, "send", "web", String(TCP_PORT), "100000"]);
  await eventually("the allowed client is served through the relay", async () => (await send(b, "on-b")).code === 0);
  expect((await send(a, "on-a")).stderr).toMatch(/ConnectionRefusedError|No route to host/);
  expect((await c.drops())["ingress-denied"]).toBeGreaterThan(0);
});

it("is Ready everywhere, and knows that the others are", async () => {
  for (const daemon of [a, b, c])
    await eventually("all are ready", async () => (await statesOn(daemon)).join() === "a Ready,b Ready,c Ready");
  expect((await diagnosticsOf(a)).map(({ code }) => code)).toEqual(["traffic-over-tcp"]);
  expect((await diagnosticsOf(c)).map(({ code }) => code).filter((code) => /^(traffic|host|cluster)-/.test(code))).toEqual([
    "traffic-relayed",
    "traffic-over-tcp",
  ]);
});

it("returns to UDP when that is opened", async () => {
  const note = await expectRemedy("traffic-over-tcp", () => diagnosticsOf(c), lift, { timeoutMs: 40_000 });
  expect(note.text).toBe("encrypted traffic with a uses TCP, which is slower, because UDP port 4500 is blocked");
  await pathBecomes(c, "a", "direct");
  await reaches(c, "on-c", "on-a");
});
