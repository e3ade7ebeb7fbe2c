// Whatever is created, changed and removed at the same time: the data path ends with what follows from the records that are left. Nothing that one
// operation computes outlives what another one removes meanwhile.
import { expect, it } from "vitest";
import type { Store } from "../../src/store/store.ts";
import { countingBytes, startController } from "../support/fakes/controller.ts";
import type { MemoryDatapath } from "../support/fakes/memory-datapath.ts";
import { MemoryStore } from "../support/fakes/memory-store.ts";
import { type Random, random } from "../support/random.ts";
import { ControlledCluster, startControlled } from "../support/sim/cluster-controllers.ts";

/** Lets others do up to a dozen steps. */
async function pause(dice: Random): Promise<void> {
  for (let left = dice.below(12); left > 0; left--) await Promise.resolve();
  for (let left = dice.below(3); left > 0; left--) await new Promise(setImmediate);
}

const slowStore = (store: MemoryStore, dice: Random): Store => ({
  description: store.description,
  get: (key) => store.get(key),
  list: (prefix) => store.list(prefix),
  survey: (prefix) => store.survey(prefix),
  watch: (prefix, listener) => store.watch(prefix, listener),
  async commit(transaction) {
    await pause(dice);
    return await store.commit(transaction);
  },
  close: () => store.close(),
});

const APP = { labels: { app: "web" } };
/** Closes all sandboxes to others than themselves. */
const POLICY = { name: "own", subject: APP, ingress: [{ peers: [{ kind: "sandboxes" as const, selector: APP }], ports: [] }] };

/** Each entry that is declared, with its owner. */
const entriesOf = ({ declared }: MemoryDatapath): string[] =>
  [...declared]
    .flatMap(([owner, declaration]) =>
      Object.entries(declaration).flatMap(([table, entries]) => entries.map((entry) => `${owner} ${table} ${JSON.stringify(entry)}`)),
    )
    .sort();

it.each(Array.from({ length: 40 }, (_, seed) => seed))("leave nothing behind (seed %i)", async (seed) => {
  const dice = random(seed);
  const directory = new MemoryStore();
  const { controller, datapath, logged, namespaces } = await startController({ store: slowStore(directory, dice) });
  datapath.onChange = () => pause(dice);
  await controller.restore();
  const { networks, services, sandboxes, policies } = controller;
  const names = ["a", "b", "c"];
  for (const name of names) {
    await networks.create({ name });
    await services.create({ name: `of-${name}`, networks: [{ network: name }] });
  }
  for (const [at, name] of [...names, ...names, ...names].entries()) {
    const lists = dice.pick([{}, { ingress: ["host"] }, { egress: ["internet"] }]);
    await sandboxes.create({ name: `${name}${at}`, service: `of-${name}`, labels: { app: "web" }, ...lists });
  }
  const works: (() => Promise<unknown>)[] = [
    ...names.flatMap((name) => [
      () => services.remove(`of-${name}`),
      () => services.update(`of-${name}`, { affinity: "client" }),
      () => policies.apply(name, [POLICY], false),
      () => policies.remove(name, [POLICY.name]),
    ]),
    ...sandboxes
      .list()
      .flatMap(({ sandbox: { name } }) => [
        () => sandboxes.remove(name, true),
        () => sandboxes.connect(name, { network: dice.pick(names) }),
        () => sandboxes.disconnect(name, dice.pick(names), true),
        () => sandboxes.update(name, { ingress: ["host"] }),
        () => controller.retry(),
      ]),
    ...names.map((name) => () => networks.remove(name)),
  ];
  const started = works
    .filter(() => dice.chance(0.7))
    .map((work) => ({ work, rank: dice.below(1000) }))
    .sort((a, b) => a.rank - b.rank)
    .map(async ({ work }) => {
      await pause(dice);
      await work();
    });
  await Promise.allSettled(started); // some find that what they change is gone
  await controller.retry();
  controller.endChecks();
  const next = await startController({ namespaces, store: directory });
  await next.controller.restore();
  expect(entriesOf(datapath), logged.join("\n")).toEqual(entriesOf(next.datapath));
});

it.each(Array.from({ length: 8 }, (_, seed) => seed))("leave nothing behind on two hosts (seed %i)", async (seed) => {
  const dice = random(seed);
  const cluster = await ControlledCluster.of(2, true);
  const { time } = cluster.world;
  for (const { datapath } of cluster.hosts) datapath.onChange = () => time.sleep(dice.below(8));
  const names = ["a", "b", "c"];
  const [first] = cluster.hosts;
  for (const name of names) {
    const options = { encrypted: String(name !== "a") };
    await cluster.finish(first!.controller.networks.create({ name, driver: "overlay", options }));
    await cluster.finish(first!.controller.services.create({ name: `of-${name}`, networks: [{ network: name }] }));
  }
  await cluster.settle();
  for (const [at, { controller }] of cluster.hosts.entries()) {
    for (const name of [...names, ...names])
      await cluster.finish(controller.sandboxes.create({ name: `${name}${at}-${dice.below(1e9)}`, service: `of-${name}` }));
  }
  await cluster.settle();
  const works = cluster.hosts.flatMap(({ controller: { networks, sandboxes, services, clusterHost } }) => [
    ...sandboxes.list().map(
      ({ sandbox: { name } }) =>
        () =>
          dice.chance(0.9) ? sandboxes.remove(name, true) : sandboxes.connect(name, { network: dice.pick(names) }),
    ),
    ...names.flatMap((name) => [() => services.remove(`of-${name}`), () => clusterHost.follow()]),
    // A network that isn't empty yet is refused.
    ...names.flatMap((name) => Array.from({ length: 8 }, () => () => networks.remove(name))),
  ]);
  const started = works.map(async (work) => {
    await time.sleep(dice.below(800));
    await work();
  });
  await cluster.finish(Promise.allSettled(started));
  await cluster.compare();
  const before = cluster.hosts.map(({ datapath }) => entriesOf(datapath));
  for (const host of cluster.hosts) host.host.process.kill();
  const next = [];
  for (const { host } of cluster.hosts) next.push(await cluster.finish(startControlled(host, countingBytes(), host.store, true)));
  await cluster.compare();
  expect(before).toEqual(next.map(({ datapath }) => entriesOf(datapath)));
});
