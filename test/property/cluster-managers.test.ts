// Any number of managers serve one store, which tells them late of each other's changes. Whatever hosts do through them in whatever order,
// no address is given twice, what is refused leaves nothing behind, and all managers and copies end with the same rows.
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { WeftError } from "../../src/base/errors.ts";
import { Manager } from "../../src/cluster/manager/manager.ts";
import { Replica } from "../../src/cluster/replica.ts";
import type { NodeId, NodeRow } from "../../src/cluster/rows.ts";
import type { Change, CommitResult, Store, Transaction } from "../../src/store/store.ts";
import { endpointRow, Following, overlayRecord, TestCluster } from "../support/fakes/cluster.ts";
import { sampleRuns } from "../support/sample.ts";

/** The same store as another manager sees it: changes of others arrive some turns of the event loop late. */
function lateView(store: Store, turns: () => number): Store {
  const waiting: { readonly revision: number; readonly deliver: () => void }[] = [];
  const deliver = (upTo: number): void => {
    while (waiting.length > 0 && waiting[0]!.revision <= upTo) waiting.shift()!.deliver();
  };
  return {
    description: store.description,
    get: (key) => store.get(key),
    list: (prefix) => store.list(prefix),
    survey: (prefix) => store.survey(prefix),
    watch: (prefix, listener) =>
      store.watch(prefix, (changes: readonly Change[]) => {
        const { revision } = changes[0]!;
        waiting.push({ revision, deliver: () => listener(changes) });
        const later = (left: number): void => void setImmediate(() => (left > 0 ? later(left - 1) : deliver(revision)));
        later(turns());
      }),
    async commit(transaction: Transaction): Promise<CommitResult> {
      const result = await store.commit(transaction);
      for (let left = turns(); left > 0; left--) await new Promise(setImmediate);
      if (result.committed) deliver(result.revision);
      return result;
    },
    close: async () => {},
  };
}

const rowsOf = (replica: Replica) => [...replica.rows()].sort((a, b) => (a.key < b.key ? -1 : 1));

const NETWORKS = [overlayRecord("tiny", ["10.1.0.0/29"], 1), overlayRecord("both", ["10.2.0.0/28", "fd00:2::/64"], 2)];
const HOSTS = 4;
const MANAGERS = 2;

const step = fc.record({
  kind: fc.constantFrom(
    "claim",
    "claim",
    "claim",
    "particular",
    "release",
    "publish",
    "all",
    "removeNetwork",
    "createNetwork",
    "removeNode",
  ),
  host: fc.nat(HOSTS - 1),
  manager: fc.nat(MANAGERS),
  network: fc.constantFrom(...NETWORKS),
  pick: fc.nat(12),
});
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

interface Held {
  readonly networkId: string;
  readonly address: string;
}

/** What hosts were told, which the rows must agree with. */
class Model {
  readonly #owners = new Map<string, NodeId>();
  /** Hosts that are removed, or about to be. Others may get their addresses at any moment. */
  readonly gone = new Set<NodeId>();

  take(node: NodeId, networkId: string, claimed: readonly (string | null)[]): void {
    // The answer may come after the removal, when another host has the address.
    if (this.gone.has(node)) return;
    for (const text of claimed) {
      if (text === null) continue;
      const key = JSON.stringify({ networkId, address: text.split("/")[0] });
      const owner = this.#owners.get(key);
      if (owner !== undefined && !this.gone.has(owner)) throw new Error(`${text} was given twice`);
      this.#owners.set(key, node);
    }
  }

  drop(addresses: readonly Held[]): void {
    for (const { networkId, address } of addresses) this.#owners.delete(JSON.stringify({ networkId, address }));
  }

  of(node: NodeId): Held[] {
    return [...this.#owners].filter(([, owner]) => owner === node).map(([key]) => JSON.parse(key) as Held);
  }
}

interface World {
  readonly cluster: TestCluster;
  readonly hosts: readonly NodeRow[];
  readonly model: Model;
}

/** A refusal is as good as a success, as long as it leaves nothing behind. */
async function perform({ kind, network, pick }: Step, manager: Manager, node: NodeRow, { cluster, hosts, model }: World): Promise<void> {
  const link = manager.linkFor(node.id);
  const operator = manager.linkFor(cluster.first.id);
  const claim = async (ipv4: string | null): Promise<void> => {
    const claimed = await link.claim({ networkId: network.id, ipv4, ipv6: null });
    model.take(node.id, network.id, [claimed.ipv4, claimed.ipv6]);
  };
  switch (kind) {
    case "claim":
      return await claim(null);
    case "particular":
      return await claim(network.ipam[0]!.subnet.replace(/0\/.*/, String(pick)));
    case "release": {
      const some = model.of(node.id).slice(0, pick % 3);
      model.drop(some); // another host may get them before the answer comes
      return await link.release(some);
    }
    case "publish":
      return await link.publish({
        endpoints: [endpointRow(node, network, `e${pick}`, null, null)],
        removed: [],
        complete: false,
        addresses: [],
      });
    case "all":
      return await link.publish({ endpoints: [], removed: [], complete: true, addresses: model.of(node.id) });
    case "removeNetwork":
      return await operator.removeNetwork(network.id);
    case "createNetwork":
      return await operator.createNetwork(network);
    case "removeNode": {
      const other = hosts[pick];
      if (other === undefined) return;
      model.gone.add(other.id);
      await manager.removeNode(other.id);
    }
  }
}

it("several managers agree, and give no address twice", { timeout: 300_000 }, async () => {
  const plans = fc.array(fc.array(step, { maxLength: 12 }), { minLength: HOSTS, maxLength: HOSTS });
  await fc.assert(
    fc.property(plans, fc.iterator(fc.nat(3), { minLength: Infinity }), async (plans, dice) => {
      const cluster = await TestCluster.found(NETWORKS, { isStoreShared: true });
      const store = () => lateView(cluster.options.store, () => dice.next().value as number);
      const others = await Promise.all(Array.from({ length: MANAGERS }, () => Manager.open({ ...cluster.options, store: store() })));
      const managers = [cluster.manager, ...others];
      const hosts = await Promise.all(Array.from({ length: HOSTS }, async (_, n) => (await cluster.join(`h${n}`, n + 2)).node));
      const model = new Model();
      // Each host does one thing after another, as a daemon does, and all of them at the same time.
      const work = plans.map(async (plan, n) => {
        for (const one of plan) {
          try {
            await perform(one, managers[one.manager]!, hosts[n]!, { cluster, hosts, model });
          } catch (error) {
            if (!(error instanceof WeftError) || error.code === "INTERNAL") throw error;
            // A manager that hears late of the host's joining refuses it.
            if (error.code === "UNAVAILABLE" && !error.message.includes("doesn't know this host")) throw error;
          }
        }
      });
      await Promise.all(work);
      for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);

      const copy = new Replica();
      copy.apply(await new Following(others[0]!.linkFor(cluster.first.id), cluster.first).next());
      for (const { replica } of managers) expect(rowsOf(replica)).toEqual(rowsOf(copy));
      for (const { key, value } of rowsOf(copy)) {
        if (!/^(address|endpoint)\//.test(key)) continue;
        expect(copy.nodes.has((value as { node: string }).node), `${key} has a host`).toBe(true);
        expect(copy.networks.has(key.split("/")[1]!), `${key} has a network`).toBe(true);
      }
      for (const { id } of hosts.filter((host) => !model.gone.has(host.id))) {
        for (const { networkId, address } of model.of(id))
          expect(copy.addressesOf(networkId).get(address), `${address} is its host's`).toBe(id);
      }
      await Promise.all(managers.map((manager) => manager.close()));
    }),
    { numRuns: sampleRuns(100) },
  );
});
