// Which versions a manager works with, and how it finishes an upgrade. test/sim/rolling-upgrade.test.ts has the real previous release.
import { describe, expect, it, onTestFinished } from "vitest";
import { Manager } from "../../../../src/cluster/manager/manager.ts";
import { refuseManager } from "../../../../src/cluster/member/manager-version.ts";
import { PROTOCOL_WORDS } from "../../../../src/cluster/protocol-number.ts";
import { Replica } from "../../../../src/cluster/replica.ts";
import { DEPLOY_KEY, FORMAT_KEY, NEEDS_KEY, type NodeRow, nodeKey, serviceKey } from "../../../../src/cluster/rows.ts";
import { upgradeDiagnostics, upgradeStateOf } from "../../../../src/cluster/upgrade-status.ts";
import { refusePrivateWildcards } from "../../../../src/previous-release/cluster.ts";
import { FEATURES_OF_PREVIOUS_RELEASE } from "../../../../src/previous-release/hosts.ts";
import { FORMAT } from "../../../../src/store/migrations/index.ts";
import type { CommitResult, Json, Transaction } from "../../../../src/store/store.ts";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { endpointRow, Following, hostRequest, nothingKnown, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";
import { memberOf, serviceRow, site } from "../../../support/fakes/deploy-cluster.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";
import { SimProcess } from "../../../support/sim/sim-process.ts";
import { SimTime } from "../../../support/sim/sim-time.ts";

const ANCIENT = { version: "0.5.0", features: ["relay"] };
const PREVIOUS = { version: "0.7.0", features: [...FEATURES_OF_PREVIOUS_RELEASE] };
const NEXT = { version: "0.9.0", features: ["protocol-3"] };
const AFTER_NEXT = { version: "0.10.0", features: ["protocol-4"] };
const NETWORK = overlayRecord("shop");
const DUMMY = { "(needs a newer Weft)": "$2b$04$..." };

type Release = Pick<NodeRow, "version" | "features">;

const json = (value: unknown): Json => value as Json;

class WatchedStore extends MemoryStore {
  /** Called before each commit. */
  before: (transaction: Transaction) => Promise<void> | void = () => {};

  commitUnseen(transaction: Transaction): Promise<CommitResult> {
    return super.commit(transaction);
  }

  override async commit(transaction: Transaction): Promise<CommitResult> {
    await this.before(transaction);
    return await super.commit(transaction);
  }
}

/** Manager a and worker b. */
async function scene() {
  const [store, time] = [new WatchedStore(), new SimTime()];
  const cluster = await TestCluster.found([NETWORK], { store, timers: time.timersOf(new SimProcess(() => {})) });
  onTestFinished(() => cluster.manager.close());
  const { node: b } = await cluster.join("b", 2);
  const pass = (): Promise<void> => time.pass(6000);
  return {
    ...{ cluster, store, b, pass },
    stored: async (key: string) => (await store.get(key))?.value,
    /** Restarts the manager with rows from before the upgrade, in which b has this release. */
    async setBack(release: Release, more: Readonly<Record<string, unknown>> = {}, deletes: readonly string[] = []): Promise<void> {
      await cluster.manager.close();
      const puts = Object.entries({ [nodeKey(b.id)]: { ...b, ...release }, ...more }).map(([key, value]) => ({ key, value: json(value) }));
      await store.commitUnseen({ puts, deletes: [NEEDS_KEY, FORMAT_KEY, ...deletes] });
      cluster.manager = await Manager.open(cluster.options);
      await pass();
    },
    async admit(release: Release): Promise<unknown> {
      const { secret } = await cluster.manager.createToken({ role: "worker", ttlS: 3600, uses: 1 });
      return await cluster.manager.admit({ ...hostRequest("c", 3, secret), ...release });
    },
    async follow(release: Partial<Release>): Promise<void> {
      const following = new Following(cluster.manager.linkFor(b.id), b, release);
      await following.next().finally(() => following.stop());
    },
  };
}

describe("a manager", () => {
  it.each([
    [
      ANCIENT,
      "host c has Weft 0.5.0 with protocol 0, but the manager has Weft 0.8.0 with protocol 2, and only works with protocol 1 or later: upgrade Weft on host c",
    ],
    [
      PREVIOUS,
      "host c has Weft 0.7.0 with protocol 1, but the manager has Weft 0.8.0 with protocol 2, and the cluster needs protocol 2: upgrade Weft on host c",
    ],
    [
      AFTER_NEXT,
      "the manager has Weft 0.8.0 with protocol 2, but host c has Weft 0.10.0 with protocol 4, and only works with protocol 3 or later: upgrade Weft on the manager",
    ],
  ])("of a new cluster refuses %o, when it joins and when it follows", async (release, message) => {
    const { cluster, admit, follow } = await scene();
    await expect(admit(release)).rejects.toMatchObject({ code: "FORBIDDEN", message });
    expect(cluster.manager.replica.nodes.size).toBe(2);
    await expect(follow(release)).rejects.toMatchObject({ code: "FORBIDDEN", message: message.replaceAll("host c", "host b") });
  });

  it("works with the next release, and with the previous one while the upgrade is unfinished", async () => {
    const { setBack, admit, follow } = await scene();
    await follow(NEXT);
    await setBack(PREVIOUS);
    await follow(PREVIOUS);
    await expect(admit(ANCIENT)).rejects.toThrow("upgrade Weft on host c");
    await admit(PREVIOUS);
  });

  it.each([
    [FORMAT_KEY, FORMAT + 1, `reads up to format ${FORMAT}, but the cluster state has format ${FORMAT + 1}: upgrade Weft on this host`],
    [
      NEEDS_KEY,
      { "protocol-3": "" },
      "this host has Weft 0.8.0 with protocol 2, but the cluster needs protocol 3: upgrade Weft on this host",
    ],
  ])("doesn't open a store whose row %s is from a later release", async (key, value, message) => {
    const { cluster, store } = await scene();
    await store.commit({ puts: [{ key, value }] });
    await expect(Manager.open(cluster.options)).rejects.toMatchObject({ code: "FORBIDDEN", message: expect.stringContaining(message) });
  });
});

describe("a worker", () => {
  async function meeting(...managers: readonly Release[]) {
    const { b } = await scene();
    const nodes = managers.map((release, at) => ({ ...b, ...release, id: `${at}`.repeat(32), name: `m${at}`, role: "manager" }));
    const rows = nodes.map((node) => ({ key: nodeKey(node.id), value: json(node) }));
    const batch = { store: "s", revision: 1, complete: true, rows, ring: null };
    return { replica: new Replica(), batch, isReached: ({ name }: NodeRow) => name === "m0", version: "0.8.0" };
  }

  it("refuses the manager that it has reached if that is too old", async () => {
    const met = await meeting(ANCIENT, PREVIOUS);
    expect(() => refuseManager(met)).toThrow(
      "manager m0 has Weft 0.5.0 with protocol 0, but this host has Weft 0.8.0 with protocol 2, and only works with protocol 1 or later: upgrade Weft on manager m0",
    );
    refuseManager({ ...met, isReached: ({ name }) => name === "m1" });
    refuseManager({ ...met, isReached: () => false });
    const alone = await meeting(ANCIENT);
    expect(() => refuseManager({ ...alone, isReached: () => false })).toThrow("upgrade Weft on manager m0");
  });

  it("follows a manager that its copy still has as too old", async () => {
    const [before, now] = [await meeting(ANCIENT), await meeting({ version: "0.8.0", features: [...PROTOCOL_WORDS] })];
    now.replica.apply(before.batch);
    expect(() => refuseManager({ ...now, batch: { ...now.batch, complete: false, rows: [] } })).toThrow("upgrade Weft on manager m0");
    refuseManager({ ...now, batch: { ...now.batch, complete: false } });
  });

  it("refuses rows of a later format", async () => {
    const met = await meeting(NEXT);
    const rows = [...met.batch.rows, { key: FORMAT_KEY, value: FORMAT + 1 }];
    expect(() => refuseManager({ ...met, batch: { ...met.batch, rows } })).toThrow(`the cluster state has format ${FORMAT + 1}`);
  });
});

describe("the upgrade", () => {
  const PRIVATE = { name: "cell", options: { "weft.egress": "*.corp.example+private" } };

  it("waits for a host of the previous release, and so does +private", async () => {
    const { cluster, store, setBack, follow, pass } = await scene();
    await setBack(PREVIOUS);
    const { replica } = cluster.manager;
    expect(upgradeStateOf(await store.list(""))).toEqual({ isFinished: false, hasOtherHosts: true });
    expect(() => refusePrivateWildcards(PRIVATE, replica)).toThrow("upgrade Weft on b, or remove hosts that are gone for good");
    refusePrivateWildcards(NETWORK, replica);
    const { text } = await expectRemedy(
      "upgrade-unfinished",
      () => upgradeDiagnostics(replica, "0.8.0").notes,
      () => follow({}).then(pass),
    );
    expect(text).toContain("waits for b");
    expect(upgradeStateOf(replica.rows())).toEqual({ isFinished: true, hasOtherHosts: true });
    refusePrivateWildcards(PRIVATE, replica);
  });

  it("waits for a host that is too old, which blocks nothing else, until it is removed", async () => {
    const { cluster, store, b, setBack, pass, stored } = await scene();
    await setBack(ANCIENT);
    const { manager, first } = cluster;
    await manager.linkFor(first.id).createNetwork({ ...overlayRecord("cell", ["10.2.0.0/24"], 5000), options: { "weft.egress": "none" } });
    const read = () => upgradeDiagnostics(manager.replica, "0.8.0").warnings;
    expect([sentences(read()), await stored(FORMAT_KEY)]).toEqual([[expect.stringContaining("host b has Weft 0.5.0")], undefined]);
    const { steps } = await expectRemedy("host-too-old", read, () => manager.removeNode(b.id).then(pass));
    expect([steps[0]!.text, await stored(FORMAT_KEY)]).toEqual(["weft node rm --force b", FORMAT]);
    expect(upgradeStateOf(await store.list(""))).toEqual({ isFinished: true, hasOtherHosts: false });
  });

  it("isn't finished if a host of the previous release joins at the last moment", async () => {
    const { store, setBack, admit, follow, pass, stored } = await scene();
    await setBack(PREVIOUS);
    store.before = async ({ puts }) => {
      if (!puts?.some(({ key }) => key === NEEDS_KEY)) return;
      store.before = () => {};
      await admit(PREVIOUS);
    };
    await follow({}).then(pass);
    expect([upgradeStateOf(await store.list("")).isFinished, await stored(FORMAT_KEY)]).toEqual([false, undefined]);
  });

  it.each([0, 1, 2, 3])("stores the rows in batches and the format last, although the manager stops after %i commits", async (commits) => {
    const { cluster, store, b, setBack, pass, stored } = await scene();
    const service = serviceRow("web", { passwords: { ann: "hash" } });
    const old = { ...service, service: { ...service.service, passwords: { ...DUMMY, ann: "hash" } } };
    const key = serviceKey(service.service.id);
    const apart = Array.from({ length: 1500 }, (_, at) => [`certificate/apart/${at}`, ["web"]]);
    await setBack(PREVIOUS, { [key]: old, ...Object.fromEntries(apart) });
    expect([cluster.manager.replica.services.get(service.service.id), await stored(key)]).toEqual([service, old]);
    await cluster.manager.linkFor(b.id).describe(nothingKnown(b));
    let left = commits;
    store.before = ({ puts = [], deletes = [] }) => {
      expect(puts.length + deletes.length).toBeLessThan(1010);
      if (left-- <= 0) throw new Error("killed");
    };
    await pass();
    expect(await stored(FORMAT_KEY)).toBeUndefined();
    await cluster.manager.close();
    left = Number.POSITIVE_INFINITY;
    await cluster.restart();
    await pass();
    expect([await stored(key), await store.list("certificate/"), await stored(FORMAT_KEY)]).toEqual([service, [], FORMAT]);
  });

  it("starts the deploy rule before any other change, also if the disk was full at first", async () => {
    const { cluster, store, b, setBack, stored } = await scene();
    const service = serviceRow("shop-web", { project: "shop", ...site("shop") });
    const member = { ...endpointRow(b, NETWORK, "web", null, null), member: memberOf(service) };
    store.before = () => Promise.reject(new Error("no space left on device"));
    await setBack(ANCIENT, { [serviceKey(service.service.id)]: service, [`endpoint/${NETWORK.id}/${member.id}`]: member }, [DEPLOY_KEY]);
    expect(await stored(DEPLOY_KEY)).toBeUndefined();
    store.before = () => {};
    const { node: c, link } = await cluster.join("c", 3);
    const intruder = { ...endpointRow(c, NETWORK, "web", null, null), member: memberOf(service) };
    await link.publish({ endpoints: [intruder], removed: [], complete: false, addresses: [] });
    expect(Array.from(cluster.manager.replica.members(), ({ node }) => node)).toEqual([b.id]);
  });
});
