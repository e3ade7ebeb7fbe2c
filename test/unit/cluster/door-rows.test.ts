// Rows that only src/doors reads, on hosts with virtual time and real keys: host a leads, host b stands by, and host c is a worker.
import { beforeEach, describe, expect, it } from "vitest";
import type { Json } from "../../../src/store/store.ts";
import { random } from "../../support/random.ts";
import { SimHost, World } from "../../support/sim/cluster-world.ts";

const ROW = "certificate/shop.example.com";
const SECRET = "secret/certificate/shop.example.com";
const PAIR = { certificate: "the chain", key: "the private key" };
/** Copies have changes within this time. */
const COPIED_MS = 1000;

describe("rows of doors", () => {
  let world: World;
  let [a, b, c]: SimHost[] = [];

  beforeEach(async () => {
    world = new World(random(1));
    [a, b, c] = [1, 2, 3].map((number) => new SimHost(world, number));
    for (const host of [a!, b!, c!]) await world.finish("start", host.start());
    await world.finish("init", a!.cluster!.init({ advertiseAddress: "" }));
    await enter(b!, "manager");
    await enter(c!, "worker");
    await world.time.pass(COPIED_MS);
  });

  async function enter(host: SimHost, role: "manager" | "worker"): Promise<void> {
    const { token } = await world.finish("token", a!.cluster!.createToken({ role, ttlS: null, uses: null }));
    await world.finish("join", host.cluster!.join({ token, managers: [a!.address], advertiseAddress: "" }));
  }

  const change = (host: SimHost, key: string, before: Json, after: Json): Promise<void> =>
    world.finish("change", host.cluster!.doorRows.change([{ key, before, after }]));
  const rows = (host: SimHost, prefix = ""): unknown => Object.fromEntries(host.cluster!.doorRows.list(prefix));

  it("reach all hosts, and secrets only managers", async () => {
    const heard = new Map([a!, b!, c!].map((host) => [host.name, 0]));
    for (const host of [a!, b!, c!]) host.cluster!.doorRows.follow(() => heard.set(host.name, heard.get(host.name)! + 1));
    const both = [
      { key: ROW, before: null, after: { issuer: "pebble" } },
      { key: SECRET, before: null, after: PAIR },
    ];
    await world.finish("change", b!.cluster!.doorRows.change(both));
    expect(rows(b!)).toEqual({ [ROW]: { issuer: "pebble" }, [SECRET]: PAIR });
    await world.time.pass(COPIED_MS);
    for (const manager of [a!, b!]) {
      expect(rows(manager)).toEqual({ [ROW]: { issuer: "pebble" }, [SECRET]: PAIR });
      expect(rows(manager, "secret/")).toEqual({ [SECRET]: PAIR });
    }
    expect(rows(c!)).toEqual({ [ROW]: { issuer: "pebble" } });
    expect([...heard.values()]).toEqual([1, 1, 1]);
    await change(a!, ROW, { issuer: "pebble" }, null);
    await world.time.pass(COPIED_MS);
    expect([rows(a!), rows(c!)]).toEqual([{ [SECRET]: PAIR }, {}]);
  });

  it("are changed only by managers, and only from what they are", async () => {
    await change(a!, SECRET, null, PAIR);
    await world.time.pass(COPIED_MS);
    await expect(change(c!, ROW, null, "mine")).rejects.toThrow("certificates can't be changed here");
    await expect(change(b!, SECRET, null, "mine")).rejects.toThrow("has just changed on another host");
    await expect(change(a!, "network/1", null, "mine")).rejects.toThrow("can't be changed in this way");
    expect(rows(a!)).toEqual({ [SECRET]: PAIR });
  });

  it("give a worker the keys of certificates once it may run a door, and no other secret", async () => {
    await change(a!, SECRET, null, PAIR);
    await change(a!, "secret/account", null, "the account's key");
    const fetch = (): Promise<unknown> => world.finish("fetch", c!.cluster!.doorRows.fetch([SECRET, "secret/account"]));
    await expect(fetch()).rejects.toThrow("runs no front door, so it gets no private keys");
    await world.finish("door", a!.cluster!.updateNode(c!.cluster!.self!.id, { labelsAdd: { "weft.door": "on" } }));
    expect(await fetch()).toEqual([PAIR, null]);
  });

  it("stay readable for all managers when the cluster's authority is replaced", async () => {
    await change(a!, SECRET, null, PAIR);
    await world.finish("rotate", a!.cluster!.replaceAuthority());
    await world.time.pass(COPIED_MS);
    await change(b!, "secret/account", null, "new");
    await world.time.pass(COPIED_MS);
    for (const manager of [a!, b!]) expect(rows(manager)).toEqual({ [SECRET]: PAIR, "secret/account": "new" });
  });
});
