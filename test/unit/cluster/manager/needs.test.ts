// Versions of Weft in one cluster: hosts say what they can do, and the cluster says what it needs. The feature here belongs to no version.
import { describe, expect, it } from "vitest";
import { FEATURES, type Feature } from "../../../../src/cluster/features.ts";
import { CLUSTER_KEY, networkKey, nodeKey } from "../../../../src/cluster/rows.ts";
import type { NetworkRecord } from "../../../../src/records/records.ts";
import type { Json } from "../../../../src/store/store.ts";
import { sentences } from "../../../support/diagnostics.ts";
import { overlayRecord } from "../../../support/fakes/cluster.ts";
import { random } from "../../../support/random.ts";
import { SimHost, World } from "../../../support/sim/cluster-world.ts";

const FLYING: Feature = {
  ...{ name: "flying", what: "networks that fly" },
  userIn: (key, value) => {
    const { name } = (value ?? {}) as { readonly name?: string };
    return key.startsWith("network/") && name?.startsWith("fly") ? `network ${name}` : null;
  },
};
const [fly1, fly2] = [overlayRecord("fly1"), overlayRecord("fly2", ["10.2.0.0/24"], 5000)].map((one) => ({ ...one, cluster: true })) as [
  NetworkRecord,
  NetworkRecord,
];

class Hosts {
  readonly world = new World(random(1));
  readonly all: readonly SimHost[] = [1, 2, 3].map((number) => new SimHost(this.world, number));

  /** Starts the host with a version that can or can't do it. */
  async start(host: SimHost, able: boolean): Promise<void> {
    host.features = able ? [FLYING] : [];
    await this.do(host.start());
  }

  do<T>(work: Promise<T>): Promise<T> {
    return this.world.finish("the step", work);
  }

  async join(host: SimHost, role: "manager" | "worker" = "worker"): Promise<void> {
    const [first] = this.all;
    const { token } = await this.do(first!.cluster!.createToken({ role, ttlS: 3600, uses: null }));
    await this.do(host.cluster!.join({ token, managers: [first!.address], advertiseAddress: "" }));
  }

  needs(host: SimHost): unknown {
    return host.cluster!.status().needs;
  }
}

async function started(...able: readonly boolean[]): Promise<Hosts> {
  const hosts = new Hosts();
  for (const [index, isAble] of able.entries()) await hosts.start(hosts.all[index]!, isAble);
  await hosts.do(hosts.all[0]!.cluster!.init({ advertiseAddress: "" }));
  return hosts;
}

it("keeps an overlay with weft.ports.masquerade from a host that couldn't read it, until that host is upgraded", async () => {
  const hosts = new Hosts();
  const [a, b] = hosts.all as [SimHost, SimHost, SimHost];
  b.features = FEATURES.filter(({ name }) => name !== "ports-masquerade");
  for (const host of [a, b]) await hosts.do(host.start());
  await hosts.do(a.cluster!.init({ advertiseAddress: "" }));
  await hosts.join(b);
  const network = { ...fly1, options: { "weft.ports.masquerade": "true" } };
  await expect(hosts.do(a.controller!.createNetwork(network))).rejects.toThrow("which the version of Weft on host2 doesn't support");
  b.features = FEATURES;
  await hosts.do(b.start());
  await hosts.world.time.pass(10_000);
  await hosts.do(a.controller!.createNetwork(network));
});

describe("a feature", () => {
  it("is refused while a host lacks it, needed by its first user, and goes with its last one", async () => {
    const hosts = await started(true, false);
    const [a, b] = hosts.all as [SimHost, SimHost, SimHost];
    await hosts.join(b);
    await expect(hosts.do(a.controller!.createNetwork(fly1))).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringContaining("network fly1 needs flying, which the version of Weft on host2 doesn't support"),
    });
    expect(hosts.needs(a)).toEqual([]);
    await hosts.start(b, true);
    await hosts.world.time.pass(10_000);
    await hosts.do(a.controller!.createNetwork(fly1));
    await hosts.do(a.controller!.createNetwork(fly2));
    await hosts.world.time.pass(1000);
    const need = { feature: "flying", what: "networks that fly" };
    for (const host of [a, b]) expect(hosts.needs(host)).toEqual([{ ...need, users: ["network fly1", "network fly2"] }]);
    await hosts.do(a.controller!.removeNetwork(fly1.id));
    expect(hosts.needs(a)).toEqual([{ ...need, users: ["network fly2"] }]);
    await hosts.do(a.controller!.removeNetwork(fly2.id));
    expect(hosts.needs(a)).toEqual([]);
  });

  it("keeps hosts out that lack it, when they join, return, or were downgraded, and lets them in again", async () => {
    const hosts = await started(true, true, false);
    const [a, b, c] = hosts.all as [SimHost, SimHost, SimHost];
    await hosts.join(b);
    await hosts.do(a.controller!.createNetwork(fly1));
    const refused =
      /because its version of Weft doesn't support what the cluster uses: flying \(networks that fly\)\. Install a newer version/;
    await expect(hosts.join(c)).rejects.toMatchObject({ code: "FORBIDDEN", message: expect.stringMatching(refused) });
    expect(a.cluster!.nodes()).toHaveLength(2);
    await hosts.start(b, false);
    await hosts.world.time.pass(30_000);
    const { state, warnings } = b.cluster!.status();
    expect([state, sentences(warnings)]).toEqual(["cut-off", [expect.stringMatching(refused)]]);
    // What it has stays in force.
    expect([...b.controller!.state.networks.keys()]).toEqual([fly1.id]);
    await hosts.do(a.controller!.removeNetwork(fly1.id));
    await hosts.world.time.pass(30_000);
    expect(b.cluster!.status()).toMatchObject({ state: "following", warnings: [] });
    expect(b.controller!.state.networks.size).toBe(0);
    await hosts.join(c);
  });

  it("keeps a manager from serving that lacks it, which loses nothing and begins no other cluster", async () => {
    const hosts = await started(true, true);
    const [a, b] = hosts.all as [SimHost, SimHost, SimHost];
    await hosts.join(b, "manager");
    await hosts.do(a.controller!.createNetwork(fly1));
    await hosts.world.time.pass(1000);
    const { document } = await hosts.do(a.cluster!.backup());
    await hosts.start(a, false);
    const refusal = { code: "FORBIDDEN", message: expect.stringContaining("this host can't be in this cluster") };
    expect(sentences(a.cluster!.status().warnings)).toEqual([refusal.message]);
    await expect(hosts.do(a.cluster!.init({ advertiseAddress: "" }))).rejects.toMatchObject(refusal);
    await hosts.start(b, false);
    await expect(hosts.do(b.cluster!.recover(true))).rejects.toMatchObject(refusal);
    const c = hosts.all[2]!;
    await hosts.start(c, false);
    await expect(hosts.do(c.cluster!.restore({ document, advertiseAddress: "", force: true }))).rejects.toMatchObject(refusal);
    for (const host of [a, b]) await hosts.start(host, true);
    await hosts.world.time.pass(30_000);
    expect(a.cluster!.nodes()).toHaveLength(2);
    expect(b.cluster!.status()).toMatchObject({ state: "following", needs: [{ feature: "flying" }] });
  });
});

it("fields that only a later version knows stay in rows that a manager changes, and in copies and backups", async () => {
  const hosts = await started(true, true);
  const [a, b] = hosts.all as [SimHost, SimHost, SimHost];
  await hosts.join(b);
  await hosts.do(a.controller!.createNetwork({ ...fly1, later: "network" } as typeof fly1));
  const rowsOf = async (host: SimHost): Promise<Map<string, Json>> =>
    new Map((await hosts.do(host.store.list("cluster/rows/"))).map(({ key, value }) => [key.slice("cluster/rows/".length), value]));
  const keys = [CLUSTER_KEY, nodeKey(b.nodeId), networkKey(fly1.id)];
  const before = await rowsOf(a);
  const puts = keys.map((key) => ({ key: `cluster/rows/${key}`, value: { ...(before.get(key) as object), later: [key] } as Json }));
  await hosts.do(a.store.commit({ puts }));
  await hosts.start(a, true);
  await hosts.do(a.cluster!.updateNode(b.nodeId, { labelsAdd: { rack: "7" } }));
  await hosts.start(hosts.all[2]!, true);
  await hosts.join(hosts.all[2]!); // changes the cluster's row
  await hosts.world.time.pass(10_000);
  const { document } = await hosts.do(a.cluster!.backup());
  const backup = (JSON.parse(document.toString()) as { readonly rows: Record<string, Json> }).rows;
  const copies = [await rowsOf(a), await rowsOf(b), new Map(Object.entries(backup))];
  for (const rows of copies) for (const key of keys) expect(rows.get(key)).toMatchObject({ later: [key] });
  expect(backup[nodeKey(b.nodeId)]).toMatchObject({ labels: { rack: "7" } });
});
