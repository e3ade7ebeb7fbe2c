// Hosts with two cards, of which the second one has the default route. Their addresses go for a while or for good, and the cluster has to know them where
// the others reach them.
import { beforeEach, describe, expect, it } from "vitest";
import type { StoredSelf } from "../../src/cluster/member/identity.ts";
import { CLUSTER_SELF_KEY } from "../../src/store/keys.ts";
import type { Json } from "../../src/store/store.ts";
import { sentences } from "../support/diagnostics.ts";
import { MemoryStore } from "../support/fakes/memory-store.ts";
import { random } from "../support/random.ts";
import { SimHost, World } from "../support/sim/cluster-world.ts";

const CARD = "203.0.113.";
let world: World;
let hosts: readonly SimHost[];

/** `isChosen`: by --advertise-address. */
async function begin(isChosen: boolean): Promise<void> {
  world = new World(random(7));
  hosts = [1, 2, 3].map((number) => new SimHost(world, number));
  const [manager, ...others] = hosts as [SimHost, ...SimHost[]];
  const advertised = ({ address }: SimHost): string => (isChosen ? address : "");
  for (const host of hosts) await world.finish("the start", host.start());
  const token = await world.finish("init", manager.cluster!.init({ advertiseAddress: advertised(manager) }));
  for (const host of others) {
    const order = { token, managers: [manager.address], advertiseAddress: advertised(host) };
    await world.finish("the join", host.cluster!.join(order));
  }
  await world.time.pass(1000);
}

const states = (): string[] => hosts.map(({ cluster }) => cluster!.status().state);
/** Where each host is by the rows that each of them has. */
const known = (): string[][] => hosts.map(({ cluster }) => hosts.map(({ nodeId }) => cluster!.node(nodeId)!.addresses.join()));
const moves = (host: SimHost): string[] => world.logged.filter((line) => line.includes(` ${host.name} `) && line.includes("overlays use"));

describe.each([
  ["found by the host", false],
  ["chosen by --advertise-address", true],
])("an address that was %s", (_, isChosen) => {
  beforeEach(() => begin(isChosen));

  describe.each([
    ["the manager", 0],
    ["a worker", 1],
  ])("on %s", (_, index) => {
    it.each([2000, 12_000, 60_000])("counts again after it was gone for %i ms", async (forMs) => {
      const host = hosts[index]!;
      const before = known();
      host.move(null);
      await world.time.pass(forMs);
      if (isChosen) expect(moves(host)).toEqual([]);
      host.move(host.address);
      await world.time.pass(30_000);
      expect(known()).toEqual(before);
      expect(states()).toEqual(["following", "following", "following"]);
    });

    it("counts although the daemon starts before the host has it", async () => {
      const host = hosts[index]!;
      const before = known();
      host.crash();
      host.move(null);
      await world.finish("the start", host.start());
      await world.time.pass(25_000);
      host.move(host.address);
      await world.time.pass(30_000);
      expect(known()).toEqual(before);
      expect(states()).toEqual(["following", "following", "following"]);
    });

    it("is replaced by one at which others answer, until it is back", async () => {
      const host = hosts[index]!;
      const before = known();
      world.network.hasOtherPath = true;
      host.move(null);
      await world.time.pass(60_000);
      expect(known().map((all) => all[index])).toEqual(Array(3).fill(`${CARD}${index + 1}`));
      expect(states()).toEqual(["following", "following", "following"]);
      host.move(host.address);
      await world.time.pass(30_000);
      expect(known()).toEqual(before);
    });

    it("is replaced for good when the host moves", async () => {
      const host = hosts[index]!;
      host.move("192.0.2.21");
      await world.time.pass(60_000);
      expect(known().map((all) => all[index])).toEqual(Array(3).fill("192.0.2.21"));
      expect(states()).toEqual(["following", "following", "following"]);
    });
  });
});

describe("a worker that is cut off at a new address", () => {
  let host: SimHost;
  let heardAt: string;

  beforeEach(async () => {
    await begin(false);
    host = hosts[1]!;
    heardAt = host.cluster!.status().currentAt;
    hosts[0]!.crash();
    host.move(null);
    await world.time.pass(60_000);
    expect(moves(host)).toHaveLength(1);
  });

  it("still knows when it last heard from a manager", () => {
    expect(heardAt).not.toBe("");
    expect(host.cluster!.status()).toMatchObject({ state: "cut-off", currentAt: heardAt });
    // Only a manager can tell which networks were removed in the meantime.
    expect(host.cluster!.networks()).toBeNull();
  });

  it("doesn't call its old address a manager in warnings", async () => {
    const warnings = new Set<string>();
    for (let second = 0; second < 60; second++) {
      await world.time.pass(1000);
      for (const warning of sentences(host.cluster!.status().warnings)) warnings.add(warning);
    }
    expect([...warnings].join()).toContain(hosts[0]!.address);
    expect([...warnings].join()).not.toContain(host.address);
  });

  it("doesn't call its old address a manager in errors", async () => {
    const request = host.cluster!.claimRanges("a network", []);
    const { message } = await world.finish(
      "the request",
      request.then(() => new Error("answered")).catch((error: Error) => error),
    );
    expect(message).toContain(`check that one of ${hosts[0]!.address}:7946 is running`);
  });
});

it("leaves the address of another card if its home is unknown", async () => {
  await begin(false);
  const host = hosts[1]!;
  const directory = new MemoryStore(host.store);
  const self = (await directory.get(CLUSTER_SELF_KEY))!.value as unknown as StoredSelf;
  await directory.commit({ puts: [{ key: CLUSTER_SELF_KEY, value: { ...self, home: null, addresses: [`${CARD}2`] } as unknown as Json }] });
  const before = known();
  await world.finish("the start", host.start(directory));
  await world.time.pass(60_000);
  expect(known()).toEqual(before);
  expect(host.cluster!.status().state).toBe("following");
});

// The host waits seconds for answers from the other card, and decides afterwards.
it.each([13_000, 14_000, 15_000, 16_000, 17_000, 18_000])("doesn't leave an address that has returned after %i ms", async (forMs) => {
  await begin(false);
  const host = hosts[1]!;
  host.move(null);
  await world.time.pass(forMs);
  const hasLeft = moves(host).length > 0;
  host.move(host.address);
  await world.time.pass(30_000);
  expect(moves(host)).toHaveLength(hasLeft ? 2 : 0);
});

it("leaves the address of another card although its link only carries packets a while after it has returned", async () => {
  await begin(false);
  const host = hosts[1]!;
  host.move("192.0.2.21");
  await world.time.pass(30_000);
  host.move(null);
  await world.time.pass(30_000);
  for (const other of hosts) world.network.cut("192.0.2.21", other.address, 8000);
  host.move("192.0.2.21");
  await world.time.pass(20_000);
  expect(moves(host)).toHaveLength(3);
  await world.time.pass(30_000);
  expect(known().map((all) => all[1])).toEqual(Array(3).fill("192.0.2.21"));
});
