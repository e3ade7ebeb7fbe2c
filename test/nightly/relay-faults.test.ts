// What laptops behind NATs notice when something between them fails: the host that passes on what they say, one direction of their way, a router.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, clusterHosts, join } from "../support/topologies/cluster-hosts.ts";
import { Flow, NETWORK, pathTo, type RoamingMember, reaches, roamingMembers } from "../support/topologies/roaming-pairs.ts";
import { servers } from "../support/traffic/traffic.ts";

/** Three pings a second apart, and what a busy machine needs. */
const NOTICED_MS = 5000;
const SHUT_S = 60;

const lab = new Lab();
let cluster: ClusterHosts;
let members: Record<"one" | "two" | "near" | "far", RoamingMember>;

beforeAll(async () => {
  // Both pass on: the manager, and a worker of which the settings say so.
  cluster = await clusterHosts(lab, 2, ["--set", "relay.mbit=50"]);
  await join(cluster);
  await cluster.daemons[0]!.must("network", "create", "-d", "overlay", "--opt", "encrypted", NETWORK);
  members = await roamingMembers(lab, cluster, { one: "changes", two: "changes", near: "keeps", far: "keeps" });
  for (const { sandbox } of [members.two, members.far]) await servers(lab, sandbox);
});
afterEach(async () => {
  for (const daemon of [...cluster.daemons, ...Object.values(members).map((one) => one.daemon)]) await daemon.law();
});
afterAll(() => lab.dispose());

/** The host drops what comes from an address, also what it would forward. Returns how it stops. */
async function shut(host: Host, from: string): Promise<() => Promise<unknown>> {
  const rules = [
    "add table ip shut",
    "add chain ip shut pre { type filter hook prerouting priority -300; }",
    `add rule ip shut pre ip saddr ${from} drop\n`,
  ];
  await host.must(["nft", "-f", "-"], { input: rules.join("\n") });
  return () => host.must(["nft", "delete", "table", "ip", "shut"]);
}

describe("two laptops that reach each other by another host", () => {
  let flow: Flow;
  beforeAll(async () => {
    flow = new Flow(lab, members.one, members.two);
    await flow.silenceMs();
  });
  afterAll(() => flow.end());

  it("go by the next one within five seconds when it dies, and notice nothing when it is back", async () => {
    const relayOf = async (): Promise<Daemon> => {
      const [, name] = /^by (\w+)/.exec(await pathTo(members.one, members.two))!;
      return cluster.daemons[name === "a" ? 0 : 1]!;
    };
    const before = await relayOf();
    await pause(25_000); // the second one is tested each 20 s
    await flow.silenceMs();
    await before.killWeft();
    const silenceMs = await flow.silenceMs();
    console.log("relay's death", silenceMs);
    expect(silenceMs).toBeLessThan(NOTICED_MS);
    expect(await relayOf()).not.toBe(before);
    await before.start();
    expect(await flow.silenceMs()).toBeLessThan(1000);
  });

  it("go on as soon as one relay is back after all have died", async () => {
    await Promise.all(cluster.daemons.map((daemon) => daemon.killWeft()));
    await cluster.daemons[0]!.start();
    await flow.silenceMs();
    await eventually("it says by which host", async () => (await pathTo(members.one, members.two)) === "by a");
    await cluster.daemons[1]!.start();
  });

  it("go on within five seconds when a NAT restarts, and in another café", async () => {
    const silences = [];
    for (const outside of [members.one.outside, addressOf(60)]) {
      await members.one.laptop.rebind(outside);
      silences.push(await flow.silenceMs());
    }
    console.log("NAT's restart, another café", silences);
    expect(Math.max(...silences)).toBeLessThan(NOTICED_MS);
  });
});

describe("two laptops that reach each other directly", () => {
  it(
    "take the other path once, and lose nothing on it, when one direction is shut for some minutes",
    async () => {
      const { near, far } = members;
      const flow = new Flow(lab, near, far);
      const both = [
        [near, far],
        [far, near],
      ] as const;
      const kinds = (): Promise<string[]> => Promise.all(both.map(async ([from, to]) => (await pathTo(from, to)).split(" ")[0]!));
      await eventually("both go directly", async () => (await kinds()).every((kind) => kind === "direct"));
      await flow.silenceMs();
      const open = await shut(far.laptop.router, near.outside);
      const silenceMs = await flow.silenceMs();
      console.log("one direction shut", silenceMs);
      expect(silenceMs).toBeLessThan(NOTICED_MS);
      await eventually("both take the other path", async () => (await kinds()).every((kind) => kind === "by"), NOTICED_MS);
      for (const until = Date.now() + SHUT_S * 1000; Date.now() < until; await pause(1000)) expect(await kinds()).toEqual(["by", "by"]);
      // Not even one datagram is missing.
      expect(await flow.silenceMs()).toBe(20);
      await open();
      await flow.end();
    },
    SHUT_S * 1000 + 60_000,
  );

  it("reach a relay over TCP where UDP port 4500 is shut, and over UDP when it is open", async () => {
    const { near, far } = members;
    await near.laptop.rebind(addressOf(61), "shut");
    await eventually("it goes by a relay's stream", async () => /^by . \(TCP\)$/.test(await pathTo(near, far)), 60_000);
    await reaches(near, far);
    expect((await near.daemon.cli(["doctor"])).stdout).toMatch(/UDP port 4500/);
    await near.laptop.rebind(addressOf(61), "keeps");
    await eventually("it has left TCP", async () => !(await pathTo(near, far)).includes("TCP"), 60_000);
    await reaches(near, far);
  });
});
