// Which targets of published ports see other networks' clients as their gateway. test/nightly/publish-masquerade.test.ts has the traffic.
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { CnmController } from "../../../../src/controller/controller.ts";
import { parsePortSpec } from "../../../../src/net/port-spec.ts";
import { bareAddress } from "../../../../src/net/text.ts";
import type { SandboxRecord } from "../../../../src/records/records.ts";
import { startController } from "../../../support/fakes/controller.ts";
import type { MemoryNamespaces } from "../../../support/fakes/memory-namespaces.ts";
import { MemoryNat } from "../../../support/fakes/memory-nat.ts";

let nat: MemoryNat;
let controller: CnmController;
let namespaces: MemoryNamespaces;

const publishing = (name: string, network: string, port: number): Promise<unknown> =>
  controller.sandboxes.create({ name, publish: [parsePortSpec(`${port}:80`)], networks: [{ network }] });

beforeEach(async () => {
  nat = new MemoryNat();
  ({ controller, namespaces } = await startController({ options: { nat } }));
  await controller.restore();
  const ipam = [{ subnet: "10.1.0.0/24" }, { subnet: "fd01::/64" }];
  await controller.networks.create({ name: "vpn", ipam, enableIpv6: true, options: { "weft.ports.masquerade": "true" } });
  await publishing("server", "vpn", 8080);
});

it("has the sandboxes with ports on networks with the option, in both families", async () => {
  await controller.networks.create({ name: "plain" });
  await publishing("other", "plain", 8081);
  await controller.sandboxes.create({ name: "unpublished", networks: [{ network: "vpn" }] });
  expect(nat.plan.masqueraded).toEqual(["10.1.0.2", "fd01::2"]);
});

it.each([{ ingress: ["10.2.0.0/24"] }, { audit: { ingress: ["10.2.0.0/24"] } }])("leaves a server out while it has %j", async (lists) => {
  const { id } = controller.sandboxes.inspect("server").sandbox;
  await controller.containers.changeLists(id, () => lists);
  expect(nat.plan.masqueraded).toBeUndefined();
  await controller.containers.changeLists(id, () => ({}));
  expect(nat.plan.masqueraded).toEqual(["10.1.0.2", "fd01::2"]);
});

describe("a container that sleeps", () => {
  const LIST = { ingress: ["10.2.0.0/24"] };
  let id: string;
  let vip: string;

  beforeEach(async () => {
    const { containers, services, sandboxes, sleep } = controller;
    sleep.attach("docker", {
      whyNoSleep: () => null,
      ports: async () => [],
      sleep: () => containers.end(id),
      wake: async () => null,
      release: async () => {},
      containers: {
        engine: "docker",
        idOf: () => "c1",
        sandboxOf: () => undefined,
        pidOf: () => undefined,
        hostPorts: () => [{ protocol: "tcp", hostAddress: null, hostPort: 8090, port: 80, count: 1 }],
        isRunning: async () => false,
        admit: async () => {},
      },
    });
    await services.create({ name: "wiki", networks: [{ network: "vpn" }], sleep: { afterMs: 60_000 } });
    vip = bareAddress(controller.networks.inspect("vpn").endpoints.find(({ endpoint }) => endpoint.service)!.endpoint.ipv4!);
    const namespacePath = "/run/docker/netns/1";
    namespaces.addForeign(namespacePath);
    const link = await containers.attach({ engine: "docker", namespacePath, name: "wiki-1", attach: { network: "vpn" } });
    const { sandbox, endpoints } = sandboxes.inspect("wiki-1");
    id = sandbox.id;
    namespaces.moveHostLink(link, namespacePath, "eth0", endpoints[0]!.endpoint.mac!);
    await containers.settle();
    await containers.enlist(id, "wiki");
  });
  afterEach(() => controller.endChecks());

  it.each<[Pick<SandboxRecord, "ingress" | "audit">, { isMasqueraded: boolean; isJudged: boolean }]>([
    [{}, { isMasqueraded: true, isJudged: false }],
    [LIST, { isMasqueraded: false, isJudged: true }],
    [{ audit: LIST }, { isMasqueraded: false, isJudged: false }],
  ])("with %j leaves its ports at a VIP with %j", async (lists, expected) => {
    await controller.containers.changeLists(id, () => lists);
    await controller.sleep.beginSleep(id);
    await controller.sleep.fallAsleep(id);
    const { publications, masqueraded = [], judging = [] } = nat.plan;
    expect(publications).toContainEqual(expect.objectContaining({ target: vip, isLent: true }));
    expect({ isMasqueraded: masqueraded.includes(vip), isJudged: judging.includes(vip) }).toEqual(expected);
  });

  it("ends disguised connections through its VIP if it wakes with a new list", async () => {
    expect(nat.plan.judging).toBeUndefined();
    await controller.containers.changeLists(id, () => LIST);
    expect(nat.plan.judging).toContain(vip);
  });
});
