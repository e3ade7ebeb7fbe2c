// A worker that may not run a door publishes one anyway: what the manager's tables make of that.
import { beforeEach, expect, it } from "vitest";
import type { CreateSandboxRequest } from "../../../src/controller/types.ts";
import { parseDomains } from "../../../src/net/domain.ts";
import { bareAddress } from "../../../src/net/text.ts";
import { ControlledCluster, type ControlledHost } from "../../support/sim/cluster-controllers.ts";

let cluster: ControlledCluster;
let [a, b] = [] as unknown as [ControlledHost, ControlledHost];

const on = (...names: readonly string[]) => names.map((network) => ({ network }));

beforeEach(async () => {
  cluster = await ControlledCluster.of(1);
  [a, b] = [cluster.hosts[0]!, await cluster.joinWorker()];
  const { networks, services } = a.controller;
  for (const name of ["doors", "shop", "home"]) await cluster.finish(networks.create({ name, driver: "overlay" }));
  await cluster.finish(services.create({ name: "door", networks: on("doors"), labels: { "weft.door": "managed" } }));
  await cluster.finish(services.create({ name: "web", networks: on("shop"), domains: parseDomains("shop.internal") }));
  await cluster.settle();
});

async function turnDoor(value: "on" | "off"): Promise<void> {
  await cluster.finish(a.host.cluster!.updateNode(b.host.nodeId, { labelsAdd: { "weft.door": value } }));
  await cluster.settle();
}

/** Returns the sandbox's first address. */
async function start({ controller }: ControlledHost, request: CreateSandboxRequest): Promise<string> {
  const { endpoints } = await cluster.finish(controller.sandboxes.create(request));
  await cluster.settle();
  return bareAddress(endpoints[0]!.endpoint.ipv4!);
}

const MEMBER = { name: "false", service: "door", labels: { "weft.door": "x" } };
const isAllowed = (address: string): boolean => JSON.stringify(a.datapath.all("rules")).includes(`"${address}`);

it("gives it visitors only while its host may run a door, and then leaves it its connections", async () => {
  const weights = (): number[] => a.datapath.all("backends").map(({ weight }) => weight);
  await start(b, MEMBER);
  expect(weights()).toEqual([0]);
  await turnDoor("on");
  expect(weights()).toEqual([1]);
  await turnDoor("off");
  expect(weights()).toEqual([0]);
});

it.each([
  ["name", { name: "Door", networks: on("shop") }],
  ["alias", { name: "false", networks: [{ network: "shop", aliases: ["door"] }] }],
  ["service", { ...MEMBER, networks: on("shop", "doors") }],
])("doesn't let it pass --ingress door by its %s", async (_, request) => {
  await start(a, { name: "web-1", service: "web", ingress: ["door"] });
  const address = await start(b, request);
  expect(isAllowed(address)).toBe(false);
  await turnDoor("on");
  expect(isAllowed(address)).toBe(true);
  await turnDoor("off");
  expect(isAllowed(address)).toBe(false);
});

it("leaves the name to users on networks without domains", async () => {
  await start(a, { name: "hub", networks: on("home"), ingress: ["door"] });
  expect(isAllowed(await start(b, { name: "door", networks: on("home") }))).toBe(true);
});

it("doesn't let it pass a policy for the client door", async () => {
  const ingress = [{ peers: [{ kind: "sandboxes", selector: { name: "door" } } as const], ports: [] }];
  await cluster.finish(a.controller.policies.apply("shop", [{ name: "p", subject: { name: "web" }, ingress }], false));
  await start(a, { name: "web-1", service: "web" });
  const address = await start(b, { name: "door", networks: on("shop") });
  expect(isAllowed(address)).toBe(false);
  await turnDoor("on");
  expect(isAllowed(address)).toBe(true);
});
