// A change of policies only computes the declarations of the sandboxes that it concerns. Whatever changes before and after it, the data
// path and the host's rules are those that a new daemon computes from the records.
import { expect, it } from "vitest";
import type { NewPolicy } from "../../src/controller/types.ts";
import type { Selector } from "../../src/records/policies.ts";
import { startController } from "../support/fakes/controller.ts";
import type { MemoryDatapath } from "../support/fakes/memory-datapath.ts";
import { MemoryNat } from "../support/fakes/memory-nat.ts";
import { MemoryStore } from "../support/fakes/memory-store.ts";
import { random } from "../support/random.ts";

const NETWORKS = ["a", "b"];
const SANDBOXES = ["s0", "s1", "s2", "s3"];
const STEPS = 25;
const SELECTORS: readonly Selector[] = [{}, { name: "s0" }, { name: "s3" }, { name: "web" }, { name: "shop" }, { labels: { app: "db" } }];

const declarationsOf = ({ declared }: MemoryDatapath): string[] =>
  [...declared]
    .flatMap(([owner, tables]) => Object.values(tables).flatMap((entries) => entries.map((one) => `${owner} ${JSON.stringify(one)}`)))
    .sort();

it.each(Array.from({ length: 20 }, (_, seed) => seed))("leaves nothing outdated (seed %i)", async (seed) => {
  const dice = random(seed);
  const [store, nat] = [new MemoryStore(), new MemoryNat()];
  const { controller, datapath, namespaces } = await startController({ store, options: { nat } });
  await controller.restore();
  const { networks, services, sandboxes, policies } = controller;
  for (const name of NETWORKS) await networks.create({ name });
  await services.create({ name: "web", networks: [{ network: "a" }] });
  for (const name of SANDBOXES.slice(0, 2)) await sandboxes.create({ name, service: "web" });
  await sandboxes.create({ name: "s2", labels: { app: "db" }, networks: NETWORKS.map((network) => ({ network })) });
  await sandboxes.create({ name: "s3", networks: [{ network: "b" }] });
  const anyPolicy = (): NewPolicy => ({
    ...{ name: dice.pick(["one", "two"]), subject: dice.pick(SELECTORS) },
    [dice.pick(["ingress", "egress"])]: [{ peers: [{ kind: "sandboxes", selector: dice.pick(SELECTORS) }], ports: [] }],
  });
  const apply = (): Promise<unknown> => policies.apply(dice.pick(NETWORKS), [anyPolicy()], false);
  const changes: (() => Promise<unknown>)[] = [
    ...[apply, apply],
    () => policies.remove(dice.pick(NETWORKS), [dice.pick(["one", "two"])]),
    () => services.update("web", dice.pick([{ aliasAdd: ["shop"] }, { aliasRemove: ["shop"] }])),
    () => sandboxes.connect(dice.pick(SANDBOXES), { network: dice.pick(NETWORKS) }),
    () => sandboxes.disconnect(dice.pick(SANDBOXES), dice.pick(NETWORKS), true),
  ];
  let applied = 0;
  for (let step = 0; step < STEPS; step++) {
    const [result] = await Promise.allSettled([dice.pick(changes)()]);
    if (result.status === "rejected") continue; // there is nothing to remove, or it exists
    applied++;
    const fresh = new MemoryNat();
    const next = await startController({ namespaces, store, options: { nat: fresh } });
    await next.controller.restore();
    next.controller.endChecks();
    expect(declarationsOf(datapath), `step ${step}`).toEqual(declarationsOf(next.datapath));
    expect(nat.plan?.judging?.toSorted(), `step ${step}`).toEqual(fresh.plan?.judging?.toSorted());
  }
  controller.endChecks();
  expect(applied).toBeGreaterThan(5);
});

it("closes a member when its service gets the name that the network's first policy selects", async () => {
  const { controller, datapath } = await startController();
  await controller.restore();
  const { networks, services, sandboxes, policies } = controller;
  await networks.create({ name: "a" });
  await services.create({ name: "web", networks: [{ network: "a" }] });
  await sandboxes.create({ name: "member", service: "web" });
  const isClosed = (): boolean => [...datapath.declared.values()].some(({ limits }) => limits !== undefined);
  await policies.apply("a", [{ name: "shut", subject: { name: "shop" }, ingress: [] }], false);
  expect(isClosed()).toBe(false);
  await services.update("web", { aliasAdd: ["shop"] });
  expect(isClosed()).toBe(true);
  controller.endChecks();
});
