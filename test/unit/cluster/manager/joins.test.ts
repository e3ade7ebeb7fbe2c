// What a new host costs the manager and the other hosts: as much in a large cluster as in a small one.
import { expect, it } from "vitest";
import { batchesOf, batchMessages } from "../../../../src/api/hosts/messages.ts";
import { BETWEEN } from "../../../../src/api/hosts/services.ts";
import { HostPages } from "../../../../src/cluster/manager/host-pages.ts";
import type { Batch } from "../../../../src/cluster/protocol.ts";
import { ControlledCluster } from "../../../support/sim/cluster-controllers.ts";

const { responseSerialize, responseDeserialize } = BETWEEN.manager.Follow;

function batchOf(hosts: HostPages, revision: number): Batch {
  const pages = hosts.all();
  return { store: "s", revision, complete: true, ring: null, pages, rows: [...pages.flat(), { key: "cluster", value: { revision } }] };
}

async function encoded(batch: Batch): Promise<Buffer[]> {
  const all: Buffer[] = [];
  for await (const message of batchMessages(batch)) all.push(responseSerialize(message));
  return all;
}

it("encodes only the pages of hosts that have changed since the last join", async () => {
  const hosts = new HostPages();
  for (let number = 0; number < 900; number++) hosts.set(`node/${number}`, { number });
  const first = await encoded(batchOf(hosts, 1));
  hosts.set("node/3", null);
  hosts.set("node/900", { number: 900 });
  hosts.set("node/450", { number: 450, labels: { rack: "1" } });
  const batch = batchOf(hosts, 2);
  const second = await encoded(batch);
  expect(second.map((bytes) => first.includes(bytes))).toEqual([false, true, false, true, true, false]);

  const received: Batch[] = [];
  const messages = (async function* () {
    yield* second.map(responseDeserialize);
  })();
  for await (const one of batchesOf(messages)) received.push(one);
  expect(received).toMatchObject([{ store: "s", revision: 2, complete: true, rows: batch.rows }]);
  const keys = batch.rows.map(({ key }) => key);
  expect([keys.length, keys.includes("node/3"), keys.includes("node/900")]).toEqual([901, false, true]);
});

it.each(["false", "true"])(
  "declares only the new host on ingress with encrypted=%s, and withdraws it when it is removed",
  async (encrypted) => {
    const cluster = await ControlledCluster.of(3);
    const [{ controller, datapath, host }] = cluster.hosts as [(typeof cluster.hosts)[number]];
    await cluster.finish(controller.networks.create({ name: "ingress", driver: "overlay", ingress: true, options: { encrypted } }));
    await cluster.finish(controller.networks.create({ name: "web", driver: "overlay" }));
    const publish = [{ protocol: "tcp", hostAddress: null, hostPorts: { first: 80, last: 80 }, ports: { first: 80, last: 80 } }] as const;
    await cluster.finish(controller.services.create({ name: "shop", networks: [{ network: "web" }], publish: [...publish] }));
    // On an encrypted ingress network, only hosts with members have keys for all others.
    await cluster.finish(controller.sandboxes.create({ name: "member", service: "shop", networks: [{ network: "web" }] }));
    await cluster.settle();
    const gateways = (): string[] =>
      [...datapath.declared].flatMap(([owner, { vteps = [] }]) =>
        owner.startsWith("gateway/") ? vteps.map(({ address }) => address) : [],
      );
    const others = cluster.hosts.slice(1).map((one) => one.host.address);
    expect(gateways().sort()).toEqual(others);

    const before = new Map(datapath.declared);
    const added = await cluster.joinWorker();
    await cluster.settle();
    expect(gateways().sort()).toEqual([...others, added.host.address]);
    const changed = [...datapath.declared].filter(([owner, declaration]) => before.get(owner) !== declaration);
    expect(changed.map(([owner]) => owner.split("/")[0])).toEqual(["gateway"]);

    await cluster.finish(added.host.cluster!.leave(true));
    await cluster.settle();
    expect(host.cluster!.otherNodes()).toHaveLength(2);
    expect(gateways().sort()).toEqual(others);
  },
);
