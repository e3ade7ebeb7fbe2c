// What the key service is told about handshakes with other hosts, and what users are told about pairs without forward secrecy.
import { beforeEach, describe, expect, it } from "vitest";
import { FEATURES, type Feature, HANDSHAKE, RELAY } from "../../../src/cluster/features.ts";
import type { Diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";
import { MemoryKeys } from "../../support/fakes/memory-keys.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../../support/sim/cluster-controllers.ts";

const OLDER: readonly Feature[] = FEATURES.filter(({ name }) => name !== HANDSHAKE);
const AT_C = "192.0.2.3";

let cluster: ControlledCluster;
let manager: ControlledHost;
let b: ControlledHost;
let c: ControlledHost;

/** Starts the host's next process, which keeps the stored secrets. */
async function restart({ host, keys: before }: ControlledHost, features: readonly Feature[]): Promise<ControlledHost> {
  host.features = features;
  const keys = new MemoryKeys(before.stored);
  keys.since = new Date(cluster.world.time.nowMs).toISOString();
  const started = await cluster.finish(startControlled(host, cluster.world.random.bytes, undefined, false, { keys }));
  await cluster.world.time.pass(10_000);
  return started;
}

async function shareNetwork(): Promise<void> {
  await cluster.finish(manager.controller.networks.create({ name: "shop", driver: "overlay", options: { encrypted: "" } }));
  await cluster.settle();
  for (const { controller, host } of [b, c])
    await cluster.finish(controller.sandboxes.create({ name: host.name, networks: [{ network: "shop" }] }));
  await cluster.settle();
}

const reported = ({ controller }: ControlledHost): Diagnostic[] =>
  [...controller.warnings(), ...controller.notes()].filter(({ code }) => code.startsWith("forward-secrecy"));

beforeEach(async () => {
  cluster = await ControlledCluster.of(1, false, true);
  manager = cluster.hosts[0]!;
  b = await cluster.joinWorker();
  c = await cluster.joinWorker();
});

describe("two hosts of this version", () => {
  beforeEach(shareNetwork);

  it("make handshakes from the start, without a note", () => {
    expect(b.keys.stored.get(AT_C)?.secret).toMatchObject({ handshake: "negotiated" });
    expect(b.keys.handshakes.get(AT_C)).toBe(true);
    expect(reported(b)).toEqual([]);
  });

  it("go on with them while no manager answers", async () => {
    manager.host.crash();
    b = await restart(b, FEATURES);
    await cluster.compare();
    expect(b.keys.handshakes.get(AT_C)).toBe(true);
    expect(reported(b)).toEqual([]);
  });

  it("also fall back for a version that is too old for relays", async () => {
    c = await restart(
      c,
      OLDER.filter(({ name }) => name !== RELAY),
    );
    expect(b.keys.abilities.has(AT_C)).toBe(false);
    expect(b.keys.handshakes.get(AT_C)).toBe(false);
  });

  it("have a warning while one of them is downgraded", async () => {
    c = await restart(c, OLDER);
    expect(b.keys.handshakes.get(AT_C)).toBe(false);
    expect(sentences(reported(b))).toEqual([
      expect.stringMatching(/^encrypted traffic with host3 has lost its forward secrecy, because Weft was downgraded there: upgrade it/),
    ]);
    await expectRemedy(
      "forward-secrecy-lost",
      () => reported(b),
      () => restart(c, FEATURES),
    );
    expect(reported(b)).toEqual([]);
  });
});

describe("a pair with an older host", () => {
  beforeEach(async () => {
    c = await restart(c, OLDER);
    await shareNetwork();
  });

  it("derives its keys, and has a note until that host is upgraded", async () => {
    expect(b.keys.stored.get(AT_C)?.secret).not.toHaveProperty("handshake");
    expect(b.keys.handshakes.get(AT_C)).toBe(false);
    expect(sentences(reported(b))).toEqual([
      "encrypted traffic with host3 has no forward secrecy, because Weft is older there: install a newer version there",
    ]);
    await expectRemedy(
      "forward-secrecy-missing",
      () => reported(b),
      () => restart(c, FEATURES),
    );
    expect(b.keys.handshakes.get(AT_C)).toBe(true);
  });

  it("only trusts that host's row while a manager answers", async () => {
    manager.host.crash();
    await cluster.world.time.pass(20_000);
    expect(b.keys.handshakes.has(AT_C)).toBe(false);
    await restart(manager, FEATURES);
    await cluster.world.time.pass(20_000);
    expect(b.keys.handshakes.get(AT_C)).toBe(false);
  });

  it("doesn't switch while the own row lacks the feature, and says so once no manager has answered for a while", async () => {
    manager.host.crash();
    c = await restart(c, FEATURES);
    expect(c.keys.handshakes.has("192.0.2.2")).toBe(false);
    expect(reported(c)).toEqual([]);
    await cluster.compare();
    expect(sentences(reported(c))).toEqual([expect.stringMatching(/ host1, host2 has no forward secrecy, and no manager answers /)]);
    await expectRemedy(
      "forward-secrecy-missing",
      () => reported(c),
      async () => {
        await restart(manager, FEATURES);
        await cluster.world.time.pass(20_000);
      },
    );
    expect(c.keys.handshakes.get("192.0.2.2")).toBe(true);
  });
});
