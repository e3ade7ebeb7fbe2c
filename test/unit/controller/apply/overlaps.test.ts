// Networks whose subnets contain name servers or peers of the host.
import { expect, it, vi } from "vitest";
import { schema } from "../../../../src/config/schema.ts";
import { DOCKER_NETWORK_LABEL } from "../../../../src/records/roles.ts";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../support/fakes/controller.ts";

const SERVER = "10.56.0.53";

/** `before`: the bench of the previous daemon. */
async function start(nameServers: string[], before?: Bench, bridge = {}): Promise<Bench> {
  const bench = await startController({
    ...(before && { store: before.store, namespaces: before.namespaces }),
    options: { defaultBridge: { ...schema.parse({}).bridge, ...bridge }, nameServers: () => nameServers, egress: true },
  });
  await bench.controller.restore();
  await bench.controller.ensurePredefined();
  return bench;
}

const subnetOf = ({ controller }: Bench, name: string) => controller.networks.inspect(name).network.ipam[0]?.subnet;

it("bridge, weft_gwbridge and networks without --subnet keep clear of name servers and peers", async () => {
  const bench = await start([SERVER]);
  expect(subnetOf(bench, "bridge")).toBe("10.57.0.0/20");
  await bench.controller.peers.add("10.57.17.7", undefined, undefined);
  await bench.controller.networks.create({ name: "far", driver: "overlay" });
  await bench.controller.sandboxes.create({ name: "a", networks: [{ network: "far" }] });
  expect(subnetOf(bench, "weft_gwbridge")).toBe("10.58.0.0/20");
  await bench.controller.networks.create({ name: "web" });
  expect(subnetOf(bench, "web")).toBe("10.58.16.0/20");
  expect(bench.controller.warnings()).toEqual([]);
});

it("a bridge that is older than the name server gets another subnet with its first sandbox, unless sandboxes are on it or a setting gives its subnet", async () => {
  const first = await start([]);
  expect(subnetOf(first, "bridge")).toBe("10.56.0.0/20");
  const second = await start([SERVER], first);
  await second.controller.sandboxes.create({ name: "a" });
  expect(subnetOf(second, "bridge")).toBe("10.57.0.0/20");
  const third = await start(["10.57.0.53"], second);
  expect(subnetOf(third, "bridge")).toBe("10.57.0.0/20");
  expect(sentences(third.controller.warnings())).toEqual([
    "10.57.0.53, a name server of this host, is in subnet 10.57.0.0/20 of network bridge, so this host can't reach it: set another subnet with bridge.ipv4 or bridge.ipv6",
  ]);
  const chosen = await start([SERVER], undefined, { ipv4: "10.56.0.1/20" });
  expect(subnetOf(await start([SERVER], chosen, { ipv4: "10.56.0.1/20" }), "bridge")).toBe("10.56.0.0/20");
});

it("an address that is added in a network's subnet later is a warning while it exists", async () => {
  const servers: string[] = [];
  const { controller, namespaces } = await start(servers);
  const web = await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }, { subnet: "fd01::/64" }] });
  const told = async (): Promise<readonly string[]> => {
    await controller.auditHost();
    expect(controller.networks.inspect("web").warnings).toEqual(controller.warnings());
    return sentences(controller.warnings());
  };
  servers.push("fd01::53");
  expect(await told()).toEqual([
    expect.stringMatching(/^fd01::53, a name server of this host, is in subnet fd01::\/64 of network web,.*--subnet$/),
  ]);
  servers.pop();
  expect(await told()).toEqual([]);
  await controller.peers.add("10.1.0.7", undefined, undefined);
  expect(sentences(controller.warnings())).toEqual([expect.stringContaining("10.1.0.7, a peer, is in subnet 10.1.0.0/24 of network web")]);
  // A peer that runs in a sandbox.
  await controller.sandboxes.create({ name: "a", networks: [{ network: "web", ipv4: "10.1.0.7" }] });
  expect(await told()).toEqual([]);
  namespaces.routing.addresses.push("10.1.0.1", "10.1.0.9");
  expect(await told()).toEqual([expect.stringContaining("10.1.0.9, an address of this host, is in subnet 10.1.0.0/24")]);
  await controller.sandboxes.remove("a", true);
  await controller.networks.remove(web.id);
  expect(controller.warnings()).toEqual([]);
});

it("a network that is created again with another subnet has no conflict", async () => {
  const servers: string[] = [];
  const { controller } = await start(servers);
  const create = (subnet: string) => controller.networks.create({ name: "web", ipam: [{ subnet }] });
  await create("10.1.0.0/24");
  servers.push("10.1.0.53");
  const read = () => controller.auditHost().then(() => controller.warnings());
  const { steps } = await expectRemedy("subnet-conflict", read, () => controller.networks.remove("web").then(() => create("10.2.0.0/24")));
  expect(steps).toEqual([{ kind: "option", text: "--subnet" }]);
});

it("weft_gwbridge can be created by hand, as its warning says", async () => {
  const { controller, namespaces } = await start([]);
  namespaces.routing.attached = ["10.16.0.0/12", "10.32.0.0/11", "10.64.0.0/10", "10.128.0.0/9", "172.16.0.0/12", "192.168.0.0/16"];
  await controller.networks.create({ name: "far", driver: "overlay" });
  await controller.sandboxes.create({ name: "b", networks: [{ network: "far" }] });
  await expectRemedy(
    "network-not-created",
    () => controller.warnings(),
    async ({ steps }) => {
      const [subnet, name] = steps[0]!.text.split(" ").slice(-2);
      await controller.networks.create({ name: name!, ipam: [{ subnet: subnet! }] });
    },
  );
});

it("a network that is removed during an audit leaves no warning", async () => {
  const servers: string[] = [];
  const { controller, namespaces } = await start(servers);
  const web = await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  servers.push("10.1.0.53");
  const read = namespaces.hostRouting.bind(namespaces);
  const reads = vi.spyOn(namespaces, "hostRouting");
  await controller.auditHost();
  expect(controller.warnings()).toHaveLength(1);
  // The audit's last read is the one for the conflicts.
  for (let left = reads.mock.calls.length; left > 1; left--) reads.mockImplementationOnce(read);
  reads.mockImplementationOnce(async () => {
    await controller.networks.remove(web.id);
    return await read();
  });
  await controller.auditHost();
  expect(controller.networks.list().map(({ name }) => name)).not.toContain("web");
  expect(controller.warnings()).toEqual([]);
});

it("the host's routes to containers are no conflict, also when their container has just ended", async () => {
  const { controller, namespaces } = await start([]);
  await controller.networks.create({ name: "far", driver: "overlay" });
  await controller.sandboxes.create({ name: "a", networks: [{ network: "far" }] });
  const route = { gateway: "10.56.16.9", interfaceIndex: 3, metric: null, table: 254, kind: "unicast", source: null, own: true };
  namespaces.routing.routes.push({ ...route, destination: "10.81.0.33/32" });
  await controller.auditHost();
  expect(controller.warnings()).toEqual([]);
  namespaces.routing.routes.push({ ...route, destination: "10.99.0.0/16", own: false });
  await controller.auditHost();
  expect(sentences(controller.warnings())).toEqual([expect.stringContaining("10.56.16.9, through which this host reaches 10.99.0.0/16")]);
});

it("of the host's routes by a container, those of other programs stay", async () => {
  const { controller, namespaces } = await start([]);
  await controller.networks.create({ name: "far", driver: "overlay" });
  await controller.sandboxes.create({ name: "a", networks: [{ network: "far" }] });
  const route = { gateway: "10.56.16.9", interfaceIndex: 3, metric: null, table: 254, kind: "unicast", source: null };
  for (const [destination, own] of [["10.81.0.33/32", true] as const, ["10.81.0.34/32", false] as const]) {
    namespaces.routing.routes.push({ ...route, destination, own });
    namespaces.at(null).routes.set(destination, route.gateway);
  }
  await controller.auditHost();
  expect([...namespaces.at(null).routes.keys()]).toEqual(["10.81.0.34/32"]);
});

it("a routing table that diverts traffic from a network is named with the remedy", async () => {
  const { controller, namespaces } = await start([]);
  const rule = { family: 4, destination: null, selective: false, suppressedLength: null };
  namespaces.routing.rules = [
    { ...rule, priority: 5270, table: 52 },
    { ...rule, priority: 32766, table: 254 },
  ];
  const route = { gateway: null, interfaceIndex: 7, metric: null, table: 52, kind: "unicast", source: null, own: false };
  namespaces.routing.routes = [{ ...route, destination: "10.0.0.0/8" }];
  await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  expect(sentences(controller.warnings())).toEqual([
    "this host can't reach network web: routing table 52, which comes before the main table, routes 10.0.0.0/8 elsewhere; run `ip rule add to 10.1.0.0/24 lookup main priority 5269`",
  ]);
});

it("if all default subnets are taken, the message names what takes them and the setting or command that helps", async () => {
  const first = await startController({ options: { defaultBridge: schema.parse({}).bridge, egress: true } });
  first.namespaces.routing.attached = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"];
  const { controller } = first;
  await controller.ensurePredefined();
  const taken = first.namespaces.routing.attached.map((one) => `${one}, which this host is attached to`).join("; ");
  await expect(controller.sandboxes.create({ name: "a" })).rejects.toThrow(
    `network bridge could not be created: all default subnets are taken by ${taken}; start the daemon with a free subnet: weft daemon --set bridge.ipv4=10.9.0.1/24; use another network`,
  );
  await controller.networks.create({ name: "far", driver: "overlay" });
  await controller.sandboxes.create({ name: "b", networks: [{ network: "far" }] });
  expect(sentences(controller.warnings()).at(-1)).toContain(
    "create it with a free subnet: `weft network create --subnet 10.9.0.0/24 weft_gwbridge`",
  );
  await expect(controller.networks.create({ name: "web" })).rejects.toThrow(`taken by ${taken}; choose a free subnet with --subnet`);
});

it("warns if Docker's choice hides part of a route, but not of the user's choice or a VPN for everything", async () => {
  const { controller, namespaces } = await start([]);
  const route = { gateway: "192.0.2.254", interfaceIndex: 7, metric: null, table: 254, kind: "unicast", source: null, own: false };
  namespaces.routing.routes = ["192.168.0.0/16", "128.0.0.0/1"].map((destination) => ({ ...route, destination }));
  for (const [at, subnet] of ["192.168.80.0/20", "192.168.7.0/24", "172.18.0.0/16"].entries())
    await controller.networks.create({ name: `n${at}`, ipam: [{ subnet }], labels: { [DOCKER_NETWORK_LABEL]: `${at}` } });
  expect(sentences(controller.warnings())).toEqual([
    expect.stringMatching(
      /^Docker chose the subnet 192.168.80.0.20 for network n0, .* the route 192.168.0.0.16 via 192.0.2.254.*`ipam.config`.* --network n0`$/,
    ),
  ]);
});
