// A host of the next release may add fields to rows while this one still serves them.
import { expect, it } from "vitest";
import { CLUSTER_KEY, networkKey, nodeKey } from "../../../../src/cluster/rows.ts";
import type { Json } from "../../../../src/store/store.ts";
import { overlayRecord } from "../../../support/fakes/cluster.ts";
import { random } from "../../../support/random.ts";
import { SimHost, World } from "../../../support/sim/cluster-world.ts";

const NETWORK = { ...overlayRecord("web"), cluster: true };

class Hosts {
  readonly world = new World(random(1));
  readonly all: readonly SimHost[] = [1, 2, 3].map((number) => new SimHost(this.world, number));

  do<T>(work: Promise<T>): Promise<T> {
    return this.world.finish("the step", work);
  }

  async join(host: SimHost): Promise<void> {
    const [first] = this.all;
    const { token } = await this.do(first!.cluster!.createToken({ role: "worker", ttlS: 3600, uses: null }));
    await this.do(host.cluster!.join({ token, managers: [first!.address], advertiseAddress: "" }));
  }
}

it("fields that only a later version knows stay in rows that a manager changes, and in copies and backups", async () => {
  const hosts = new Hosts();
  const [a, b] = hosts.all as [SimHost, SimHost, SimHost];
  for (const host of hosts.all) await hosts.do(host.start());
  await hosts.do(a.cluster!.init({ advertiseAddress: "" }));
  await hosts.join(b);
  await hosts.do(a.controller!.createNetwork({ ...NETWORK, later: "network" } as typeof NETWORK));
  const rowsOf = async (host: SimHost): Promise<Map<string, Json>> =>
    new Map((await hosts.do(host.store.list("cluster/rows/"))).map(({ key, value }) => [key.slice("cluster/rows/".length), value]));
  const keys = [CLUSTER_KEY, nodeKey(b.nodeId), networkKey(NETWORK.id)];
  const before = await rowsOf(a);
  const puts = keys.map((key) => ({ key: `cluster/rows/${key}`, value: { ...(before.get(key) as object), later: [key] } as Json }));
  await hosts.do(a.store.commit({ puts }));
  await hosts.do(a.start());
  await hosts.do(a.cluster!.updateNode(b.nodeId, { labelsAdd: { rack: "7" } }));
  await hosts.join(hosts.all[2]!); // changes the cluster's row
  await hosts.world.time.pass(10_000);
  const { document } = await hosts.do(a.cluster!.backup());
  const backup = (JSON.parse(document.toString()) as { readonly rows: Record<string, Json> }).rows;
  const copies = [await rowsOf(a), await rowsOf(b), new Map(Object.entries(backup))];
  for (const rows of copies) for (const key of keys) expect(rows.get(key)).toMatchObject({ later: [key] });
  expect(backup[nodeKey(b.nodeId)]).toMatchObject({ labels: { rack: "7" } });
});
