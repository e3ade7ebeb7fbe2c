// What the plugins of CNI and netavark accept, carry out and refuse, over a controller with fakes. test/e2e/cni.test.ts has a real kernel.
import fs from "node:fs";
import pino from "pino";
import { afterAll, beforeEach, describe, expect, it } from "vitest";
import { type Phrase, phraseOf, render } from "../../../src/base/phrase.ts";
import { type CniOrder, CniPlugin } from "../../../src/cni/cni.ts";
import { type PortMapping, publishedPorts } from "../../../src/cni/config.ts";
import { Containers } from "../../../src/cni/containers.ts";
import { NetavarkPlugin } from "../../../src/cni/netavark.ts";
import { Networks } from "../../../src/cni/networks.ts";
import { replaceBuiltin } from "../../support/builtin.ts";
import { type Bench, startController } from "../../support/fakes/controller.ts";

// The plugin looks whether the container's path is a namespace.
const restore = replaceBuiltin(fs, "statfsSync", (() => ({ type: 0x6e736673 })) as never);
afterAll(restore);

let bench: Bench;
let cni: CniPlugin;
let podman: NetavarkPlugin;
const PATH = "/run/netns/pod";

beforeEach(async () => {
  bench = await startController();
  bench.namespaces.addForeign(PATH);
  const { controller } = bench;
  const [containers, networks] = [new Containers(controller.containers, pino({ level: "silent" })), new Networks(controller)];
  cni = new CniPlugin(controller.containers, containers, networks);
  podman = new NetavarkPlugin(containers, networks);
});

const add = (fields: object, order: Partial<CniOrder> = {}): Promise<object> =>
  cni.run({
    ...{ command: "ADD", containerId: "p1", netns: PATH, ifname: "eth0", args: "", repeated: false },
    config: JSON.stringify({ cniVersion: "1.0.0", name: "shop", type: "weft", ...fields }),
    ...order,
  });

const NETWORK = { name: "shop", id: "7".repeat(64), driver: "weft", dns_enabled: true };
const create = (fields: object): Promise<object> =>
  podman.run({ command: "create", netns: "", config: JSON.stringify({ ...NETWORK, ...fields }), repeated: false });
const setUp = (network: object, options: object = {}): Promise<object> => {
  const config = { container_id: "9".repeat(64), container_name: "db", network, network_options: { interface_name: "eth0", ...options } };
  return podman.run({ command: "setup", netns: PATH, config: JSON.stringify(config), repeated: false });
};
const names = (): string[] => bench.controller.networks.list().map(({ name }) => name);

describe("a network that exists", () => {
  const MTU = "com.docker.network.driver.mtu";

  it.each([
    ["internal", { internal: true }, { internal: true }, /^network shop already exists and isn't internal: .*`weft network rm shop`/],
    ["IPv6", { ipv6: true }, { ipv6_enabled: true }, /^network shop already exists without IPv6: /],
    [
      "a driver",
      { driver: "overlay" },
      { options: { "weft.driver": "overlay" } },
      /^network shop already exists with driver bridge, not overlay: /,
    ],
    [
      "a subnet",
      { subnets: ["10.244.7.0/24"] },
      { subnets: [{ subnet: "10.244.7.0/24" }] },
      /^network shop already exists with 10\.31\.0\.0\/24, not 10\.244\.7\.0\/24: .*`weft network rm shop`/,
    ],
    ["an MTU", { options: { [MTU]: "1400" } }, { options: { mtu: "1400" } }, /^network shop already exists with .*mtu=1500, not 1400/],
  ])("isn't taken if a container asks for %s that it lacks", async (_, fields, podmans, refusal) => {
    await add({ subnets: ["10.31.0.0/24"] });
    for (const network of [{}, { network: "shop" }]) {
      await expect(add({ ...fields, ...network }, { containerId: "p2" })).rejects.toThrow(refusal);
    }
    await expect(create(podmans)).rejects.toThrow(refusal);
  });

  it("isn't taken without the encryption that is asked for", async () => {
    await bench.controller.networks.create({ name: "shop", driver: "overlay" });
    const fields = { driver: "overlay", options: { encrypted: "" } };
    await expect(add(fields)).rejects.toThrow(/^network shop already exists without option encrypted/);
    await expect(create({ options: { "weft.driver": "overlay", encrypted: "" } })).rejects.toThrow(/without option encrypted/);
  });

  it("is taken as podman has stored it", async () => {
    await bench.controller.networks.create({
      name: "shop",
      internal: true,
      enableIpv6: true,
      ipam: [{ subnet: "10.31.0.0/24" }, { subnet: "fd31::/64" }],
    });
    const created = await create({});
    expect(created).toMatchObject({ internal: true, ipv6_enabled: true, dns_enabled: false, ipam_options: { driver: "none" } });
    expect(await setUp(created)).toMatchObject({ dns_server_ips: ["127.0.0.11"], dns_search_domains: ["shop"] });
  });

  it("is taken by containers if podman has stored more than it has, as with an earlier Weft", async () => {
    await bench.controller.networks.create({ name: "shop", ipam: [{ subnet: "10.31.0.0/24" }] });
    const subnets = [{ subnet: "10.31.0.0/24", gateway: "10.31.0.9" }];
    const stored = { ...NETWORK, subnets, ipv6_enabled: true, internal: true, network_interface: "br5", options: { mtu: "1400" } };
    expect(await setUp(stored)).toMatchObject({ interfaces: { eth0: { subnets: [{ ipnet: "10.31.0.2/24" }] } } });
  });
});

describe("podman network create", () => {
  it("takes an allowlist among the labels as an option, which podman then stores", async () => {
    const options = { "weft.egress": "none" };
    expect(await create({ labels: options })).toMatchObject({ options });
    expect(bench.controller.networks.inspect("shop").network.options).toMatchObject(options);
  });

  it("makes a project's network if Compose asks for it", async () => {
    await create({ name: "blog_default", labels: { "com.docker.compose.project": "blog" } });
    expect(bench.controller.projects.list()).toMatchObject([{ name: "blog", networks: ["blog_default"] }]);
  });

  it.each([
    [
      "routes",
      { routes: [{ destination: "192.168.50.0/24", gateway: "10.31.0.9" }] },
      /--route: .*`ip route add 192\.168\.50\.0\/24 via 10\.31\.0\.9`/,
    ],
    ["DNS servers", { network_dns_servers: ["192.0.2.2"] }, /no effect on Weft networks: --dns: /],
    ["DHCP", { ipam_options: { driver: "dhcp" } }, /--ipam-driver dhcp: /],
    ["a range", { subnets: [{ subnet: "10.31.0.0/24", lease_range: { start_ip: "10.31.0.9" } }] }, /--ip-range: /],
    ["what a later podman has", { isolation: "strict" }, /isolation "strict": /],
  ])("refuses %s before it makes anything", async (_, fields, refusal) => {
    const before = names();
    await expect(create(fields)).rejects.toThrow(refusal);
    expect(names()).toEqual(before);
  });

  it("carries out the MTU and the interface's name, as podman calls them", async () => {
    const created = await create({ options: { mtu: "1400" }, network_interface: "br5", labels: { a: "b" }, later: null });
    expect(created).toMatchObject({ options: { mtu: "1400" }, network_interface: "br5" });
    expect(created).not.toHaveProperty("network_dns_servers"); // netavark 2 refuses an empty list
    const [network] = bench.controller.networks.list().filter(({ name }) => name === "shop");
    expect(network!.options).toEqual({ "com.docker.network.driver.mtu": "1400", "com.docker.network.bridge.name": "br5" });
    await setUp(created);
    await expect(setUp(created, { options: { mode: "x" } })).rejects.toThrow("option mode of --network: ");
  });
});

describe("what a refusal advises", () => {
  const refused = (work: Promise<object>): Promise<Phrase> =>
    work.then(
      () => [],
      (error: Error) => phraseOf((error.cause as Error | undefined) ?? error),
    );

  it.each([
    [{ macvlan_mode: "bridge" }, "macvlan"],
    [{ "com.docker.network.bridge.enable_icc": "false" }, "bridge"],
    [{ encrypted: "" }, "overlay"],
  ])("works with podman and in a list of CNI: %j", async (options, driver) => {
    const other = driver === "bridge" ? "macvlan" : "bridge";
    const byPodman = render(await refused(create({ options: { "weft.driver": other, ...options } })), "docker");
    const [, key, value] = /: add -o (\S+)=(\w+), or leave it out$/.exec(byPodman) ?? [];
    expect(await create({ name: "lab", options: { ...options, [key!]: value } }), byPodman).toMatchObject({ name: "lab" });
    const byCni = render(await refused(add({ driver: other, options })), "cni");
    const [, fields] = /: add (.+), or leave it out$/.exec(byCni) ?? [];
    expect(await add({ options, ...JSON.parse(`{${fields}}`) }), byCni).toHaveProperty("ips");
    const drivers = ["lab", "shop"].map((name) => bench.controller.networks.inspect(name).network.driver);
    expect(drivers).toEqual([driver, driver]);
  });

  it.each(["network", "driver", "egress", "ingress"])("is Weft's own option if podman's user has left out its name: %s", async (key) => {
    await expect(create({ options: { [key]: "shop" } })).rejects.toThrow(`unknown option "${key}"; did you mean "weft.${key}"?`);
  });
});

describe("a container", () => {
  it("gets one address of each family, and no other", async () => {
    const ips = (...all: string[]) => ({ subnets: ["10.31.0.0/24"], runtimeConfig: { ips: all } });
    await expect(add(ips("10.31.0.50/24", "10.31.0.51/24"))).rejects.toThrow(
      /addresses 10\.31\.0\.50 and 10\.31\.0\.51 .* one address of each family/,
    );
    // As by `podman network reload`.
    expect(await add(ips("10.31.0.50/24", "10.31.0.50/24"))).toMatchObject({
      ips: [{ address: "10.31.0.50/24" }],
      dns: { search: ["shop"] },
    });
  });

  it("is found by a long name", async () => {
    const [pod, namespace] = ["p".repeat(60), "n".repeat(50)];
    const args = `K8S_POD_NAME=${pod};K8S_POD_NAMESPACE=${namespace}`;
    await add({}, { args });
    bench.namespaces.addForeign("/run/netns/next");
    await add({}, { args, containerId: "0123456789abcdef", netns: "/run/netns/next" });
    const found = bench.controller.sandboxes.list().map(({ sandbox }) => sandbox.name);
    expect(found.sort()).toEqual([`${pod}.${namespace}`, `${pod}.${namespace}-0123456789ab`]);
  });

  it("keeps the default route on its oldest network, even if others come and go", async () => {
    await add({ name: "b" });
    await add({ name: "c" }, { ifname: "eth1" });
    await add({ name: "b" }, { command: "DEL" });
    await add({ name: "a" });
    const gateway = bench.controller.networks.inspect("c").network.ipam[0]!.gateway!;
    expect(bench.namespaces.at(PATH).routes.get("0.0.0.0/0")).toBe(gateway.split("/")[0]);
  });

  it("names the default route that it has", async () => {
    bench.namespaces.defaultGateways = async () => ["10.244.0.1"];
    expect(await add({ subnets: ["10.31.0.0/24"] })).toMatchObject({ ips: [{ gateway: "10.31.0.1" }], routes: [] });
  });
});

describe("a list", () => {
  it("is refused once for all fields of the plugin bridge, with what to write for them", async () => {
    const bridge = { bridge: "cni0", isGateway: true, ipMasq: true, hairpinMode: true, mtu: 1400 };
    const ipam = { type: "host-local", ranges: [[{ subnet: "10.66.0.0/16" }], [{ subnet: "fd66::/64" }]], routes: [{ dst: "0.0.0.0/0" }] };
    await expect(add({ ...bridge, ipam })).rejects.toThrow(
      'unsupported fields bridge, isGateway, ipMasq, hairpinMode, mtu, ipam: use "options": { "com.docker.network.driver.mtu": "1400" } instead of mtu; ' +
        'use "subnets": ["10.66.0.0/16","fd66::/64"] instead of ipam; leave out bridge, isGateway, ipMasq, hairpinMode, because Weft needs no such setting. Apart from',
    );
    const part = { ranges: [[{ subnet: "192.0.2.0/24", rangeStart: "192.0.2.224" }]] };
    await expect(add({ ipam: part })).rejects.toThrow(/use "network" with .* --ip-range RANGE` instead of ipam/);
    await expect(add({ netwrok: "shop" })).rejects.toThrow('unsupported field netwrok: Weft doesn\'t know "netwrok": "shop". Apart from');
    await expect(add({ runtimeConfig: { ipRanges: [] } })).rejects.toThrow(/^unsupported capabilities ipRanges: /);
  });

  it("may give each port of a range", () => {
    const run = (first: number, count: number, fields: Partial<PortMapping> = {}): PortMapping[] =>
      Array.from({ length: count }, (_, at) => ({
        hostPort: first + at,
        containerPort: first + at,
        protocol: "tcp",
        hostIP: "",
        ...fields,
      }));
    const joined = (mappings: PortMapping[]): string[] =>
      publishedPorts(mappings).map(
        ({ protocol, hostAddress, hostPorts, ports }) =>
          `${protocol} ${hostAddress} ${hostPorts!.first}-${hostPorts!.last} ${ports.first}-${ports.last}`,
      );
    const both = run(2000, 3).flatMap((one) => [one, { ...one, protocol: "udp" }]);
    expect(joined([...both, ...run(3000, 1), ...run(3001, 1, { containerPort: 80 })])).toEqual([
      "tcp null 2000-2002 2000-2002",
      "udp null 2000-2002 2000-2002",
      "tcp null 3000-3000 3000-3000",
      "tcp null 3001-3001 80-80",
    ]);
    expect(joined(run(1, 65_535))).toEqual(["tcp null 1-65535 1-65535"]);
    expect(joined(run(1000, 300, { hostIP: "::1" }))).toEqual(["tcp ::1 1000-1255 1000-1255", "tcp ::1 1256-1299 1256-1299"]);
    expect(joined([{ hostPort: 5, containerPort: 5, protocol: "tcp,udp", hostIP: "", count: 2 }])).toEqual([
      "tcp null 5-6 5-6",
      "udp null 5-6 5-6",
    ]);
  });
});
