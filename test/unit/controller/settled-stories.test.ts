// Short stories that test/property/settled.test.ts has found: after each, a running daemon had declared something else than a restarted one.
import { beforeEach, expect, it } from "vitest";
import type { CnmController } from "../../../src/controller/controller.ts";
import type { NewPolicy } from "../../../src/controller/types.ts";
import { ANY_PORTS } from "../../../src/faults/request.ts";
import { differences, type Running, startAnew } from "../../support/fakes/settled.ts";

let running: Running;
let controller: CnmController;

beforeEach(async () => {
  running = await startAnew();
  ({ controller } = running);
  await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.networks.create({ name: "app", ipam: [{ subnet: "10.2.0.0/24" }] });
  await controller.networks.create({ name: "far", driver: "overlay", ipam: [{ subnet: "10.9.0.0/24" }] });
});

/** Only programs outside may connect to these sandboxes. */
const closed = (subject: NewPolicy["subject"]): NewPolicy[] => [
  { name: "closed", subject, ingress: [{ peers: [{ kind: "prefix", prefix: "192.0.2.0/24", except: [] }], ports: [] }] },
];

const DOCKER = { engine: "docker", namespacePath: "/run/docker/netns/1", name: "docker-1" } as const;

/** Docker connects a container, whose name isn't known yet. Returns its sandbox's id. */
async function connectContainer(network: string, ipv4: string): Promise<string> {
  const mac = `02:42:0a:0${ipv4.split(".")[1]}:00:07`;
  const hostName = await controller.containers.attach({ ...DOCKER, attach: { network, ipv4, mac } });
  running.namespaces.moveHostLink(hostName, DOCKER.namespacePath, `to-${network}`, mac);
  await controller.containers.settle();
  return controller.sandboxes.list().find(({ sandbox }) => sandbox.engine === DOCKER.engine)!.sandbox.id;
}

/** Docker says what the container is, and which aliases it has on the network. */
async function describe(id: string, on: string, aliases: readonly string[] = []): Promise<void> {
  const network = controller.networks.inspect(on).network.id;
  const extraHosts = [{ name: "example.com", address: "198.51.100.7" }];
  await controller.containers.describe(id, { name: "shop", hostname: "shop", labels: {}, aliases, network, extraHosts });
}

it("the host's rules know which policies close a container, once Docker has described it", async () => {
  await controller.policies.apply("web", closed({ labels: { role: "db" } }), false);
  await describe(await connectContainer("web", "10.1.0.7"), "web");
  expect(await differences(running)).toEqual([]);
});

it("a service gets the addresses of its container on networks that Docker connects it to later", async () => {
  await controller.services.create({ name: "shop", networks: [{ network: "web" }, { network: "app" }] });
  await controller.containers.enlist(await connectContainer("web", "10.1.0.7"), "shop");
  await connectContainer("app", "10.2.0.7");
  expect(await differences(running)).toEqual([]);
});

it("a fault affects a container by the alias that it gets on its second network", async () => {
  const { faults } = running.faulty;
  for (const name of ["db", "client"]) await controller.sandboxes.create({ name, networks: [{ network: "app" }] });
  const id = await connectContainer("web", "10.1.0.7");
  await describe(id, "web");
  const request = { from: [{ name: "client" }], to: [{ name: "db" }], both: false, cut: true, reject: false, loss: 0, delayMs: 0 };
  const { id: fault } = await faults.add({ ...request, seed: 1, ports: ANY_PORTS, durationMs: null, by: "a test" });
  await connectContainer("app", "10.2.0.7");
  await describe(id, "app", ["db"]);
  const found = await differences(running);
  await faults.remove([fault], "the test has ended");
  expect(found).toEqual([]);
});

it("the host's rules forget that a sandbox was closed when it leaves the network whose policy did that", async () => {
  await controller.policies.apply("web", closed({}), false);
  await controller.sandboxes.create({ name: "shop", networks: [{ network: "web" }, { network: "app" }] });
  await controller.sandboxes.disconnect("shop", "web", false);
  expect(await differences(running)).toEqual([]);
});

it("the host's rules forget that a sandbox was closed when the policy closes another one instead", async () => {
  await controller.sandboxes.create({ name: "shop", networks: [{ network: "web" }, { network: "app" }] });
  await controller.sandboxes.create({ name: "db", networks: [{ network: "web" }] });
  await controller.policies.apply("web", closed({ name: "shop" }), false);
  await controller.policies.apply("web", closed({ name: "db" }), false);
  expect(await differences(running)).toEqual([]);
});

it("the host's rules judge all addresses of a sandbox at once when it joins a network with weft.ingress", async () => {
  await controller.networks.create({ name: "lab", ipam: [{ subnet: "10.3.0.0/24" }], options: { "weft.ingress": "client" } });
  await controller.sandboxes.create({ name: "shop", networks: [{ network: "web" }] });
  await controller.sandboxes.connect("shop", { network: "lab" });
  expect(await differences(running)).toEqual([]);
});

it("policies know at once which labels a service has when a member without them is removed", async () => {
  const label = { labels: { role: "db" } };
  const ingress = [{ peers: [{ kind: "sandboxes", selector: label } as const], ports: [] }];
  await controller.policies.apply("web", [{ name: "databases", subject: {}, ingress }], false);
  await controller.services.create({ name: "shop", networks: [{ network: "web" }] });
  await controller.sandboxes.create({ name: "db", ...label, service: "shop", networks: [{ network: "web" }] });
  await controller.sandboxes.create({ name: "other", service: "shop", networks: [{ network: "web" }] });
  await controller.sandboxes.remove("other", true);
  expect(await differences(running)).toEqual([]);
});

/** A container that has an endpoint for egress beside those of its two networks. */
async function startPod(): Promise<void> {
  running.namespaces.addForeign("/run/netns/pod");
  const container = { engine: "cni", id: "pod" } as const;
  await controller.containers.create({ name: "pod", namespacePath: "/run/netns/pod", container, networks: [{ network: "far" }] });
  await controller.sandboxes.connect("pod", { network: "app" });
}

it("the policies of a network that a container leaves no longer limit its egress", async () => {
  await startPod();
  await controller.policies.apply("app", [{ name: "none", subject: {}, egress: [] }], false);
  await controller.sandboxes.disconnect("pod", "app", false);
  expect(await differences(running)).toEqual([]);
});

it("a container keeps the egress of its first network, whatever a user connects it to", async () => {
  await startPod();
  expect(await differences(running)).toEqual([]);
});
