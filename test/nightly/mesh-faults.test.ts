// Five hosts of a cluster, each with a member of one service. Hosts die, drain, are cut off or lose each other, and programs are killed, while
// clients outside ask by the published port of each host. Only requests that were open on what died may fail.
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, deafen, joined } from "../support/topologies/cluster-hosts.ts";

const HTTP = ["/usr/bin/python3", "-I", "-S", fileURLToPath(new URL("../support/traffic/http-load.py", import.meta.url))];
const PORT = 5000;
const HOSTS = [0, 1, 2, 3, 4];
/** Requests a second at each host. */
const RATE = 50;
/** Each takes 5 ms, and a client that gets no answer to its first packet tries again after 1 and 3 seconds. */
const TIMEOUT_S = 15;

interface Counts {
  readonly answers: Readonly<Record<string, number>>;
  /** When each of them began, in seconds since 1970, and why it failed. */
  readonly failures: readonly (readonly [number, string])[];
}

let lab: Lab;
let cluster: ClusterHosts;
let outside: Host;
let [a, b, c, d, e]: Daemon[] = [];

async function start(isEncrypted: boolean): Promise<void> {
  lab = new Lab();
  cluster = await joined(lab, HOSTS.length);
  [a, b, c, d, e] = cluster.daemons;
  outside = await lab.host("outside");
  await lab.wire([outside, "up0", "10.79.0.99/24"], [cluster.link, "port9"]);
  await cluster.link.ip("link set port9 master br0");
  if (!isEncrypted) await a!.must("network", "create", "-d", "overlay", "--ingress", "--opt", "encrypted=false", "ingress");
  await a!.must("network", "create", "-d", "overlay", "--opt", `encrypted=${isEncrypted}`, "front");
  await a!.must("service", "create", "--network", "front", "-p", `8000:${PORT}`, "--health", `tcp:${PORT}`, "web");
  for (const at of HOSTS) await serve(at);
  await allServe();
}

async function states(daemon: Daemon): Promise<Record<string, string>> {
  const { service } = await daemon.api.call("service", "Inspect", { service: "web" });
  return Object.fromEntries(service!.members.map(({ sandboxName, state, failure }) => [sandboxName, failure === "" ? state : failure]));
}

const everywhere = (what: string, test: (states: Record<string, string>) => boolean, daemons = cluster.daemons): Promise<unknown> =>
  eventually(what, async () => (await Promise.all(daemons.map(states))).every(test));

const allServe = (): Promise<unknown> =>
  everywhere("all members serve", (all) => Object.values(all).filter((state) => state === "serving").length === HOSTS.length);

/** Starts the member of a host. */
async function serve(at: number): Promise<void> {
  const daemon = cluster.daemons[at]!;
  await eventually("service web is known", async () => (await daemon.cli(["service", "inspect", "web"])).code === 0);
  await daemon.must("run", "-d", "--name", `web-${at}`, "--service", "web", "--", ...HTTP, "serve", String(PORT), `web-${at}`);
}

/** Starts requests to these hosts. Returns a function that ends them, and returns what has failed. */
async function load(hosts: readonly number[]): Promise<() => Promise<Counts["failures"]>> {
  const clients = hosts.map(
    (at): Background => lab.background(outside, [...HTTP, "load", addressOf(at), "8000", String(RATE), "1", String(TIMEOUT_S)]),
  );
  await Promise.all(clients.map((client) => client.until(/loading/)));
  return async () => {
    await Promise.all(clients.map((client) => client.end()));
    return clients.flatMap(({ stdout }) => (JSON.parse(stdout.split("\n")[1]!) as Counts).failures);
  };
}

describe.each([true, false])("with encrypted=%s, clients outside lose no request", (isEncrypted) => {
  beforeAll(() => start(isEncrypted));
  afterAll(() => lab.dispose());

  it("when two of the hosts lose each other", async () => {
    const stop = await load(HOSTS);
    const mend = [await deafen(cluster.hosts[1]!, 2), await deafen(cluster.hosts[2]!, 1)];
    if (isEncrypted) await eventually("host b has a relay to host c", async () => /^.* c .* by a/m.test(await b!.must("node", "ls")));
    else await eventually("host b misses host c", async () => (await states(b!))["web-2"] !== "serving");
    for (const undo of mend) await undo();
    await allServe();
    expect(await stop()).toEqual([]);
  });

  it("when a host drains, and when it serves again", async () => {
    const stop = await load(HOSTS);
    await a!.must("node", "update", "--availability", "drain", "d");
    await everywhere("web-3 drains", (all) => all["web-3"] === "draining");
    await a!.must("node", "update", "--availability", "active", "d");
    await allServe();
    expect(await stop()).toEqual([]);
  });

  it("when a host dies, but for those that it was answering", async () => {
    const stop = await load([0, 1, 3, 4]);
    await cluster.link.ip("link set port2 down");
    const diedAt = Date.now() / 1000;
    await c!.killWeft();
    await everywhere("the others know that host c is down", (all) => all["web-2"] !== "serving", [a!, b!, d!, e!]);
    const failures = await stop();
    await cluster.link.ip("link set port2 up");
    await c!.start();
    expect(failures.filter(([began]) => began > diedAt || began < diedAt - 1)).toEqual([]);
    expect(failures.length).toBeLessThan(10);
    await allServe();
  });

  it("when a host is cut off from the others, but for those that it was answering or forwarding", async () => {
    const stop = await load(HOSTS);
    const others = HOSTS.filter((at) => at !== 4);
    const cutAt = Date.now() / 1000;
    const mend = [await deafen(cluster.hosts[4]!, ...others), ...(await Promise.all(others.map((at) => deafen(cluster.hosts[at]!, 4))))];
    await everywhere("the others miss host e", (all) => all["web-4"] !== "serving", [a!, b!, c!, d!]);
    for (const undo of mend) await undo();
    const failures = await stop();
    expect(failures.filter(([began]) => began > cutAt + 1 || began < cutAt - 1)).toEqual([]);
    expect(failures.length).toBeLessThan(10);
    await allServe();
  });

  it("when the daemon of a host is killed and starts again", async () => {
    const stop = await load(HOSTS);
    await b!.killWeft();
    await b!.start();
    await allServe();
    expect(await stop()).toEqual([]);
  });

  it("when a program is killed and no manager tells of it, but for those that it had accepted", async () => {
    await a!.killWeft();
    const stop = await load([1, 2, 3, 4]);
    process.kill((await d!.sandbox("web-3")).program!.pid, "SIGKILL");
    await eventually("its host has noticed", async () => (await states(d!))["web-3"] === "ended");
    const engine = async (): Promise<number> =>
      Number((await b!.json("drops")).find((one: { Reason: string }) => one.Reason === "vip-refused")?.Packets ?? 0);
    const before = await engine();
    await eventually("host b has passed it over often", async () => (await engine()) > before + 20);
    expect((await states(b!))["web-3"]).toBe("serving");
    const failures = await stop();
    expect(failures.filter(([, why]) => /refused|timed out/.test(why))).toEqual([]);
    expect(failures.length).toBeLessThan(5);
    await a!.start();
    await everywhere("all know", (all) => all["web-3"] !== "serving");
  });
});
