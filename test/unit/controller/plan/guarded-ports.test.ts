// The host's rules judge callers of published ports that come by other programs' address translation, such as containers on Docker's own
// bridge. Whatever closes a sandbox has to reach them at once.
import { expect, it } from "vitest";
import type { CnmController } from "../../../../src/controller/controller.ts";
import type { NewPolicy } from "../../../../src/controller/types.ts";
import { parsePortSpec } from "../../../../src/net/port-spec.ts";
import { startController } from "../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../support/fakes/memory-nat.ts";

type Subject = NewPolicy["subject"];

const closing = (name: string, subject: Subject): NewPolicy => ({
  name,
  subject,
  ingress: [{ peers: [{ kind: "sandboxes", selector: { name: "front" } }], ports: [] }],
});

const VARIANTS: readonly [string, (controller: CnmController) => Promise<unknown>][] = [
  ["the first policy of its network", ({ policies }) => policies.apply("web", [closing("one", { name: "db" })], false)],
  [
    "a second policy",
    async ({ policies }) => {
      await policies.apply("web", [closing("other", { name: "cache" })], false);
      await policies.apply("web", [closing("one", { name: "db" })], false);
    },
  ],
  ["a policy for all sandboxes", ({ policies }) => policies.apply("web", [closing("one", {})], false)],
  ["--ingress", ({ sandboxes }) => sandboxes.update("db", { ingress: ["front"] })],
  [
    "a policy for a label that it gets later",
    async ({ containers, policies, sandboxes }) => {
      await policies.apply("web", [closing("one", { labels: { role: "store" } })], false);
      await containers.label(sandboxes.inspect("db").sandbox.id, { role: "store" });
    },
  ],
  [
    "a network with a policy that it joins",
    async ({ networks, policies, sandboxes }) => {
      await networks.create({ name: "closed", ipam: [{ subnet: "10.2.0.0/24" }, { subnet: "fd02::/64" }], enableIpv6: true });
      await policies.apply("closed", [closing("one", {})], false);
      await sandboxes.connect("db", { network: "closed" });
    },
  ],
];

it.each(VARIANTS)("judges callers of a published port after %s, and no more when it is open again", async (_, close) => {
  const nat = new MemoryNat();
  const { controller, namespaces, store } = await startController({ options: { nat } });
  await controller.restore();
  await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }, { subnet: "fd01::/64" }], enableIpv6: true });
  for (const name of ["front", "cache"]) await controller.sandboxes.create({ name, networks: [{ network: "web" }] });
  const { endpoints } = await controller.sandboxes.create({
    name: "db",
    publish: [parsePortSpec("8080:80")],
    networks: [{ network: "web" }],
  });
  const { ipv4, ipv6 } = endpoints[0]!.endpoint;
  expect(nat.plan.judging ?? []).toEqual([]);

  await close(controller);
  const judging = (): string => JSON.stringify(nat.plan.judging ?? []);
  for (const address of [ipv4, ipv6]) expect(judging()).toContain(`"${address!.split("/")[0]}"`);

  const restarted = new MemoryNat();
  const next = await startController({ store, namespaces, options: { nat: restarted } });
  await next.controller.restore();
  expect(nat.plan.judging?.toSorted()).toEqual(restarted.plan.judging?.toSorted());

  for (const { name } of controller.networks.list()) {
    const policies = controller.policies.list(name).map(({ policy }) => policy.name);
    if (policies.length > 0) await controller.policies.remove(name, policies);
  }
  await controller.sandboxes.update("db", { ingress: null });
  expect(nat.plan.judging ?? []).toEqual([]);
});

it.each(VARIANTS)("judges callers of a service's port, and relays none, after %s has closed its member", async (_, close) => {
  const nat = new MemoryNat();
  const { controller } = await startController({ options: { nat } });
  await controller.restore();
  await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  for (const name of ["front", "cache"]) await controller.sandboxes.create({ name, networks: [{ network: "web" }] });
  await controller.services.create({
    name: "shop",
    networks: [{ network: "web" }],
    publish: [parsePortSpec("8080:80")],
  });
  await controller.sandboxes.create({ name: "db", service: "shop", networks: [{ network: "web" }] });
  expect([nat.plan.judging, nat.plan.relays.length]).toEqual([undefined, 1]);
  const vip = nat.plan.publications[0]!.target;

  await close(controller);
  expect(nat.plan).toMatchObject({ judging: expect.arrayContaining([vip]), relays: [] });
  expect(nat.plan.hostAddresses).toContain("10.1.0.1");

  await controller.sandboxes.remove("db", true);
  expect([nat.plan.judging?.includes(vip) ?? false, nat.plan.relays.length]).toEqual([false, 1]);
});
