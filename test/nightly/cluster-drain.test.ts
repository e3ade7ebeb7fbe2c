// Members of a service and whole hosts leave a cluster's services, while clients on all hosts count each request that fails.
import { fileURLToPath } from "node:url";
import { afterEach, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import type { Background } from "../support/hosts.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";

const HTTP = ["/usr/bin/python3", "-I", "-S", fileURLToPath(new URL("../support/traffic/http-load.py", import.meta.url))];
const PORT = 5000;
/** Requests a second of each client: on each host one has a connection for each request, and one for ten. */
const RATE = 40;

interface Counts {
  readonly answers: Readonly<Record<string, number>>;
  readonly failures: readonly (readonly [number, string])[];
}

let [a, b, c]: Daemon[] = [];
const cluster = clusterForFile(3, async (cluster) => {
  [a, b, c] = cluster.daemons;
  await a!.must("network", "create", "-d", "overlay", "--ipv6", "shop");
  for (const [at, daemon] of cluster.daemons.entries()) {
    await eventually("network shop is known", async () => (await daemon.cli(["network", "inspect", "shop"])).code === 0);
    await daemon.must("sandbox", "create", "--network", "shop", `caller-${at}`);
  }
});
afterEach(async () => {
  for (const daemon of cluster.daemons) {
    for (const { name, service } of (await daemon.api.call("sandbox", "List", {})).sandboxes)
      if (service) await daemon.api.call("sandbox", "Remove", { sandbox: name, force: true });
  }
  await a!.must("service", "rm", "web");
  for (const daemon of cluster.daemons) await daemon.law();
});

/** The states of the service's members as this host sees them, by name. */
async function states(daemon: Daemon): Promise<Record<string, string>> {
  const { service } = await daemon.api.call("service", "Inspect", { service: "web" });
  return Object.fromEntries(service!.members.map(({ sandboxName, state }) => [sandboxName, state]));
}

const everywhere = (what: string, test: (states: Record<string, string>) => boolean): Promise<unknown> =>
  eventually(what, async () => (await Promise.all(cluster.daemons.map(states))).every(test));

async function start(daemon: Daemon, name: string): Promise<void> {
  await daemon.must("run", "-d", "--name", name, "--service", "web", "--", ...HTTP, "serve", String(PORT), name);
  await everywhere(`${name} serves`, (all) => all[name] === "serving");
}

/** Returns the service's addresses: IPv4, IPv6. */
async function createService(...flags: readonly string[]): Promise<readonly [string, string]> {
  await a!.must("service", "create", "--network", "shop", "--health", `tcp:${PORT}`, ...flags, "web");
  for (const daemon of cluster.daemons)
    await eventually("service web is known", async () => (await daemon.cli(["service", "inspect", "web"])).code === 0);
  const [{ Addr, Addr6 }] = (await a!.json("service", "inspect", "web"))[0].Endpoint.VirtualIPs;
  return [Addr, Addr6];
}

/** Starts requests on the hosts: with a connection for each by IPv4, and for each ten by IPv6. Returns a function that ends them, and returns what has failed, with the members that have answered. */
async function load(
  [ipv4, ipv6]: readonly [string, string],
  hosts: readonly Daemon[] = cluster.daemons,
): Promise<() => Promise<{ failures: Counts["failures"]; members: readonly string[] }>> {
  const clients: Background[] = [];
  for (const daemon of hosts) {
    const caller = await daemon.enter(`caller-${cluster.daemons.indexOf(daemon)}`);
    for (const [vip, requests] of [
      [ipv4, "1"],
      [ipv6, "10"],
    ] as const)
      clients.push(cluster.lab.background(caller, [...HTTP, "load", vip, String(PORT), String(RATE), requests]));
  }
  await Promise.all(clients.map((client) => client.until(/loading/)));
  return async () => {
    await Promise.all(clients.map((client) => client.end()));
    const counts = clients.map(({ stdout }) => JSON.parse(stdout.split("\n")[1]!) as Counts);
    const members = new Set(counts.flatMap(({ answers }) => Object.keys(answers)));
    return { failures: counts.flatMap(({ failures }) => failures), members: [...members].sort() };
  };
}

describe("members of a service", () => {
  it("are stopped and replaced on other hosts without a lost request", async () => {
    const vips = await createService();
    await start(a!, "web-1");
    await start(b!, "web-2");
    const stop = await load(vips);
    for (const [number, from, to] of [
      [1, a!, c!],
      [2, b!, a!],
      [3, c!, b!],
    ] as const) {
      await start(to, `web-${number + 2}`);
      await from.must("stop", `web-${number}`);
      await from.must("rm", `web-${number}`);
    }
    const { failures, members } = await stop();
    expect(failures).toEqual([]);
    expect(members).toEqual(["web-1", "web-2", "web-3", "web-4", "web-5"]);
  });

  it("leave while no manager answers", async () => {
    const vips = await createService();
    await start(b!, "web-1");
    await start(c!, "web-2");
    await a!.killWeft();
    const stop = await load(vips, [b!, c!]);
    await b!.must("stop", "web-1");
    const answered = async (): Promise<number> =>
      Number(
        (await c!.api.call("service", "Inspect", { service: "web" })).service!.members.find((one) => one.sandboxName === "web-2")!
          .connections,
      );
    const before = await answered();
    await eventually("others have answered for a while", async () => (await answered()) > before + 100);
    const { failures } = await stop();
    await a!.start();
    expect(failures).toEqual([]);
  });
});

describe("a host", () => {
  it("that doesn't answer doesn't hold up a member for long", async () => {
    const vips = await createService("--drain", "60s");
    await start(a!, "web-1");
    await start(b!, "web-2");
    const stop = await load(vips, [a!, b!]);
    process.kill(c!.pid, "SIGSTOP");
    const began = performance.now();
    try {
      await a!.must("stop", "web-1");
    } finally {
      process.kill(c!.pid, "SIGCONT");
    }
    expect(performance.now() - began).toBeLessThan(10_000);
    expect((await stop()).failures).toEqual([]);
  });

  it("drains without a lost request as soon as others serve, and comes back", async () => {
    const vips = await createService();
    await start(c!, "web-1");
    const stop = await load(vips);
    const drain = ["node", "update", "--availability", "drain", "c"];
    const { code, stdout, stderr } = await a!.cli(drain);
    expect({ code, stdout }).toEqual({ code: 0, stdout: "c\n" });
    expect(stderr).toContain("service web has no members on other hosts, so web-1 on c keeps serving");
    expect((await b!.json("node", "inspect", "c"))[0].Drain).toEqual({ State: "needed", Members: 0, Open: 0, Services: ["web"] });
    expect((await states(b!))["web-1"]).toBe("serving");

    await start(a!, "web-2");
    await everywhere("web-1 drains", (all) => all["web-1"] === "draining");
    expect((await a!.cli(drain)).stderr).toMatch(/weft: c has drained\n$/);
    expect((await b!.json("node", "ls")).map((one: { Drain: string }) => one.Drain)).toEqual(["", "", "Drained"]);
    const events = ["events", "--since", "5m", "--until", "0s", "--filter", "event=drained", "--format", "{{.Actor.Attributes.name}}"];
    expect(await b!.must(...events)).toBe("c");

    await a!.must("node", "update", "--availability", "active", "c");
    await everywhere("web-1 serves again", (all) => all["web-1"] === "serving");
    const { failures, members } = await stop();
    expect(failures).toEqual([]);
    expect(members).toEqual(["web-1", "web-2"]);
  });
});
