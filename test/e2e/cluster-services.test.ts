// Services whose members are on several hosts of a cluster.

import { describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { diagnosticsOn } from "../support/status.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";
import { ask, echo } from "../support/topologies/routed-host.ts";
import { answering } from "../support/traffic/members.ts";

const NAME = 5000;
const CLIENT = 5001;

let [a, b, c]: Daemon[] = [];
const cluster = clusterForFile(3, ({ daemons }) => {
  [a, b, c] = daemons;
});

/** Creates a member that says its name, and another port's client its address. */
async function member(daemon: Daemon, service: string, name: string, ...flags: readonly string[]): Promise<void> {
  await eventually(`service ${service} is known`, async () => (await daemon.cli(["service", "inspect", service])).code === 0);
  await daemon.must("sandbox", "create", "--service", service, ...flags, name);
  const inside = await daemon.enter(name);
  await echo(cluster.lab, inside, NAME, "tcp", name);
  await echo(cluster.lab, inside, CLIENT);
}

interface Member {
  readonly Name: string;
  readonly Host: string;
  readonly State: string;
}
const membersOf = async (daemon: Daemon, service: string): Promise<Member[]> =>
  (await daemon.json("service", "inspect", service))[0].Members;
const serving = async (daemon: Daemon, service: string): Promise<string[]> =>
  (await membersOf(daemon, service)).filter(({ State }) => State === "serving").map(({ Name }) => Name);

/** Creates a sandbox that calls services. */
async function caller(daemon: Daemon, network: string, name: string) {
  await daemon.must("sandbox", "create", "--network", network, name);
  return await daemon.enter(name);
}

const addressOfName = async (daemon: Daemon, from: string, name: string): Promise<string[]> => {
  const { stdout } = await daemon.cli(["sandbox", "exec", from, "--", "getent", "ahosts", name]);
  return [...new Set(stdout.split("\n").flatMap((line) => line.split(" ")[0] || []))].sort();
};

describe("a service of the cluster", () => {
  it.each([
    ["plain", ["--opt", "encrypted=false"]],
    ["secret", []],
  ])("has members on all hosts of the %s network, which see who calls", async (network, flags) => {
    const service = `${network}-web`;
    await a!.must("network", "create", "-d", "overlay", "--ipv6", ...flags, network);
    await a!.must("service", "create", "--network", network, "--alias", `${network}-site`, service);
    const names = [`${network}-a`, `${network}-b`, `${network}-c`];
    await Promise.all(cluster.daemons.map((daemon, n) => member(daemon, service, names[n]!)));
    for (const [at, daemon] of cluster.daemons.entries()) {
      await eventually("all members are known", async () => (await serving(daemon, service)).length === 3);
      const [{ Cluster: isShared, Endpoint }] = await daemon.json("service", "inspect", service);
      expect(isShared).toBe(true);
      const [{ Addr, Addr6 }] = Endpoint.VirtualIPs;
      const name = `${network}-caller-${at}`;
      const from = await caller(daemon, network, name);
      expect(await answering(from, Addr, NAME)).toEqual(names);
      expect(await answering(from, Addr6, NAME)).toEqual(names);
      const own = (await daemon.sandbox(name)).endpoints[0]!.endpoint!;
      expect(`${await ask(from, Addr, CLIENT)}/24`).toBe(own.ipv4);
      expect(await addressOfName(daemon, name, `${network}-site`)).toEqual([Addr, Addr6].sort());
      expect(await addressOfName(daemon, name, `tasks.${service}`)).toHaveLength(6);
    }
    expect(await membersOf(b!, service)).toMatchObject([{ Host: "a" }, { Host: "b" }, { Host: "c" }]);
  });

  it("says on all hosts what its members do, and why one doesn't serve", async () => {
    await a!.must("service", "create", "--network", "plain", "--health", `tcp:${NAME}`, "--health-interval", "100ms", "picky");
    await member(b!, "picky", "picky-b");
    await a!.must("sandbox", "create", "--service", "picky", "picky-a");
    const show = async (daemon: Daemon, ...filters: readonly string[]): Promise<string> =>
      await daemon.must(
        "service",
        "ps",
        ...filters.flatMap((one) => ["--filter", one]),
        "--format",
        "{{.Name}} {{.State}} {{.Error}}",
        "picky",
      );
    await eventually("host c knows why", async () => /refused/.test(await show(c!, "node=a")));
    await eventually("host c knows who serves", async () => /^picky-b serving\s*$/.test(await show(c!, "state=serving")));
    await b!.must("sandbox", "update", "--availability", "drain", "picky-b");
    await eventually("host c sees that it drains", async () => /^picky-b/.test(await show(c!, "desired-state=shutdown")));
    await b!.must("sandbox", "rm", "-f", "picky-b");
    await eventually("host c sees that it is gone", async () => (await show(c!, "name=picky-b")) === "");
    const format = "{{.Type}} {{.Action}} {{.Actor.Attributes.node}}";
    const events = await c!.must("events", "--since", "1m", "--until", "0s", "--filter", "member=picky-b", "--format", format);
    expect(events.split("\n")).toEqual(["join", "serving", "draining", "leave"].map((action) => `member ${action} b`));
    await a!.must("service", "rm", "picky");
  });

  it("gives callers the members on their own host if it prefers near ones", async () => {
    await a!.must("service", "update", "--prefer", "near", "plain-web");
    const callers = await Promise.all(cluster.daemons.map((daemon, at) => daemon.enter(`plain-caller-${at}`)));
    const [{ Addr }] = (await a!.json("service", "inspect", "plain-web"))[0].Endpoint.VirtualIPs;
    for (const [at, name] of ["plain-a", "plain-b", "plain-c"].entries())
      await eventually(`host ${at} prefers ${name}`, async () => (await answering(callers[at]!, Addr, NAME)).join() === name);
    await b!.must("sandbox", "update", "--availability", "drain", "plain-b");
    expect(await answering(callers[1]!, Addr, NAME)).toEqual(["plain-a", "plain-c"]);
    await b!.must("sandbox", "update", "--availability", "active", "plain-b");
  });

  it("keeps what two managers change at the same time, or refuses one of them", async () => {
    await a!.must("network", "create", "-d", "overlay", "busy");
    await a!.must("service", "create", "--network", "busy", "shared");
    await a!.must("node", "promote", "b");
    await eventually(
      "host b changes services",
      async () => (await b!.cli(["service", "update", "--label-add", "x=y", "shared"])).code === 0,
    );
    const kept: string[] = [];
    for (let round = 0; round < 10; round++) {
      const [byA, byB] = [`a${round}`, `b${round}`];
      // Host b asks all others for the port between reading the service and writing it.
      const results = await Promise.all([
        a!.cli(["service", "update", "--alias-add", byA, "shared"]),
        b!.cli(["service", "update", "--alias-add", byB, "--publish-add", `${8100 + round}:80`, "shared"]),
      ]);
      // The host that wrote last has the present service, so it can only be refused if the other one is first.
      expect(results).toContainEqual(expect.objectContaining({ code: 0 }));
      for (const [at, { code, stderr }] of results.entries()) {
        if (code === 0) kept.push(at === 0 ? byA : byB);
        else expect(stderr).toMatch(/service shared has just changed on another host: try again/);
      }
    }
    await eventually("both hosts have the same", async () => {
      const [first, second] = await Promise.all(
        [a, b].map(async (daemon) => (await daemon!.json("service", "inspect", "shared"))[0].Aliases),
      );
      return first.length === second.length && [...first].sort().join() === kept.sort().join();
    });
  });

  it("is the host's own with a network of the host, and says so", async () => {
    await a!.must("network", "create", "lan");
    const created = await a!.cli(["service", "create", "--network", "lan", "--network", "plain", "mixed"]);
    expect(created.stderr).toMatch(/service mixed exists only on this host, because network lan is local/);
    expect((await a!.cli(["service", "create", "--network", "lan", "own"])).stderr).toBe("");
  });

  it("leaves out members whose host is down", async () => {
    await c!.killWeft();
    await eventually("host a sees it", async () =>
      (await membersOf(a!, "plain-web")).some(({ Name, State }) => Name === "plain-c" && State === "unreachable"),
    );
    expect(await serving(a!, "plain-web")).toEqual(["plain-a", "plain-b"]);
    expect(await a!.must("service", "ls", "--format", "{{.Name}} {{.Members}}")).toContain("plain-web 2/3");
    expect(await addressOfName(a!, "plain-caller-0", "tasks.plain-web")).toHaveLength(4);
  });

  it("goes from a host that was removed, without warnings of the service", async () => {
    await a!.must("node", "rm", "--force", "c");
    await c!.start();
    await eventually("host c knows", async () => (await c!.must("status")).includes("was removed from the cluster"));
    await eventually("the services are gone", async () => (await c!.must("service", "ls", "-q")) === "");
    expect((await diagnosticsOn(c!)).filter(({ Subject }) => Subject.Kind === "service")).toEqual([]);
  });
});
