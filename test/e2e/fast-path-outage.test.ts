// Traffic on real interfaces while the daemon doesn't work. The table of events (test/nightly/host-events.test.ts) covers each kind of network, and
// test/property/fast-path-outage.test.ts the rules.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, clusterHosts, join } from "../support/topologies/cluster-hosts.ts";
import { NumberedFlow } from "../support/traffic/arrivals.ts";
import { BRIEF_S, TALKER_PORT, Talker } from "../support/traffic/talker.ts";

const lab = new Lab();
let [here, there]: Daemon[] = [];
let talker: Talker;
const hosts: Record<string, Host> = {};

const NUMBERS = { a: 11, b: 12, silent: 13, far: 14 } as const;
type Name = keyof typeof NUMBERS;
const addressesOf = (name: Name): string[] => [`10.84.0.${NUMBERS[name]}`, `fd84::${NUMBERS[name]}`];

async function create(daemon: Daemon, name: Name): Promise<void> {
  const [ip, ip6] = addressesOf(name);
  await daemon.must("sandbox", "create", "--network", `lab,ip=${ip},ip6=${ip6}`, name);
  hosts[name] = await daemon.enter(name);
  expect(await talker.serve(hosts[name])).toBeNull();
}

/** Reports for IPv4 and IPv6 whether a new connection works. */
const connects = (from: Name, to: Name, waitS?: number): Promise<boolean[]> =>
  Promise.all(addressesOf(to).map(async (address) => (await talker.call(hosts[from]!, address, TALKER_PORT, waitS)) === null));
const soonConnects = (from: Name, to: Name): Promise<unknown> =>
  eventually(`${from} connects to ${to}`, async () => (await connects(from, to)).every(Boolean));

/** Runs a check while the daemon here is dead. */
async function whileKilled(check: () => Promise<unknown>): Promise<void> {
  await here!.killWeft();
  try {
    await check();
  } finally {
    await here!.start();
  }
}

beforeAll(async () => {
  const cluster = await clusterHosts(lab, 2);
  await join(cluster);
  [here, there] = cluster.daemons;
  talker = new Talker(lab, here!.host);
  const subnets = ["--subnet", "10.84.0.0/24", "--ipv6", "--subnet", "fd84::/64"];
  await here!.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", ...subnets, "lab");
  await eventually("the other host knows the network", async () => (await there!.cli(["network", "inspect", "lab"])).code === 0);
  await Promise.all([create(here!, "a"), create(here!, "b"), create(there!, "far")]);
});
afterAll(() => lab.dispose());

test("a sandbox that has never sent a packet connects, and nobody needs a neighbour entry", async () => {
  await create(here!, "silent");
  await whileKilled(async () => {
    for (const host of [here!.host, hosts.b!]) await host.ip("neighbor flush all");
    expect(await connects("silent", "b")).toEqual([true, true]);
    for (const address of addressesOf("silent")) expect(await talker.call(here!.host, address, TALKER_PORT)).toBeNull();
  });
});

test("a policy holds without the daemon, and one that is added after a restart replaces what the last daemon left", async () => {
  await whileKilled(async () => expect(await connects("silent", "b")).toEqual([true, true]));
  await here!.must("policy", "allow", "--network", "lab", "--from", "a", "--to", "b", "--name", "closed", "-y");
  expect(await connects("silent", "b", BRIEF_S)).toEqual([false, false]);
  await whileKilled(async () => {
    const results = await Promise.all([connects("silent", "b", BRIEF_S), connects("a", "b", BRIEF_S), connects("silent", "a")]);
    expect(results.flat()).toEqual([false, false, false, false, true, true]);
  });
  await here!.must("policy", "rm", "closed");
});

test("no datagram is lost or doubled while the daemon is killed, stopped and started", async () => {
  const flow = await NumberedFlow.start(here!, hosts.a!, hosts.b!, addressesOf("b")[0]!, 200);
  await whileKilled(() => connects("a", "b"));
  await here!.sigterm();
  expect(await connects("a", "b")).toEqual([true, true]);
  await here!.start();
  expect(await flow.end()).toMatchObject({ lost: 0, doubled: 0 });
});

test("connections that pass a hung engine are counted, and the map says that it has missed them", async () => {
  const done = new AbortController();
  const readings = here!.api.stream("diagnostics", "WatchConnections", {}, done.signal)[Symbol.asyncIterator]();
  await readings.next();
  await here!.hang();
  await soonConnects("a", "b").finally(() => here!.resume());
  await eventually("a reading names them", async () => Number((await readings.next()).value?.unlistedConnections) >= 2);
  done.abort();
  expect((await here!.figures()).counters["kernel-bridged"]).toBeGreaterThanOrEqual(2n);
});

describe("another host", () => {
  const nft = (text: string): Promise<string> => here!.host.must(["nft", text]);
  const talk = async (): Promise<void> => {
    await soonConnects("a", "far");
    await soonConnects("far", "a");
  };

  test("is reached by sandboxes that haven't talked to it", async () => {
    await talk();
    await whileKilled(async () => expect([await connects("silent", "far"), await connects("far", "b")].flat()).not.toContain(false));
  });

  test("that this host's firewall refuses doesn't get in while the daemon is down", async () => {
    await talk();
    await talker.pester("refused", hosts.far!, addressesOf("a")[0]!);
    await eventually("datagrams arrive", async () => (await talker.isUnheard("refused")) !== null);
    await nft(`table ip other { chain in { type filter hook input priority 0; ip saddr ${addressOf(1)} meta l4proto udp drop; }; }`);
    // By its answer, the daemon has heard of the rule.
    await here!.must("info");
    expect(await connects("far", "a", BRIEF_S)).toEqual([false, false]);
    await talker.isUnheard("refused");
    await whileKilled(async () =>
      expect([...(await connects("far", "a", BRIEF_S)), await talker.isUnheard("refused")]).toEqual([false, false, null]),
    );
    await nft("delete table ip other");
  });
});

test("nothing passes between sandboxes after datapath.outageS", async () => {
  await here!.sigterm();
  await here!.start(["--set", "datapath.outageS=6"]);
  expect(await talker.talk("open", hosts.a!, addressesOf("b")[0]!, TALKER_PORT)).toBeNull();
  await here!.killWeft();
  expect(await connects("a", "b")).toEqual([true, true]);
  await eventually("the open connection stalls", async () => (await talker.goesOn("open", BRIEF_S)) === "stalled");
  expect(await connects("a", "b", BRIEF_S)).toEqual([false, false]);
});
