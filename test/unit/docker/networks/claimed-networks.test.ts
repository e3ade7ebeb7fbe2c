// Compose files with `ipam: { driver: weft }` on the hosts of a simulated cluster. `Docker` sends the requests that dockerd does.
import pino from "pino";
import { beforeEach, describe, expect, it } from "vitest";
import { CLAIMS_MAX } from "../../../../src/cluster/manager/network-claims.ts";
import { DockerIpam, GATEWAY } from "../../../../src/docker/addresses/ipam.ts";
import { ClaimedNetworks } from "../../../../src/docker/networks/claimed-networks.ts";
import { masqueradeObstacle } from "../../../../src/docker/networks/masquerade.ts";
import { DockerNetworks } from "../../../../src/docker/networks/networks.ts";
import { DockerRecords } from "../../../../src/docker/records.ts";
import { LAPTOP_LABEL } from "../../../../src/records/laptops.ts";
import { type NetworkClaim, PROJECT_NETWORK_LABEL } from "../../../../src/records/network-claims.ts";
import type { PolicyRecord } from "../../../../src/records/policies.ts";
import type { NetworkRecord } from "../../../../src/records/records.ts";
import { partOf } from "../../../../src/store/part.ts";
import { keptWithoutApi } from "../../../support/docker/docker-places.ts";
import { countingBytes } from "../../../support/fakes/controller.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../../../support/sim/cluster-controllers.ts";
import { SimHost } from "../../../support/sim/cluster-world.ts";

const MTU = "com.docker.network.driver.mtu";

interface File {
  readonly name?: string;
  readonly project?: string;
  readonly options?: Record<string, string>;
  readonly labels?: Record<string, string>;
  readonly internal?: boolean;
  readonly ipv6?: boolean;
  readonly config?: { readonly subnet: string; readonly ipRange?: string; readonly gateway?: string; readonly aux?: string };
}

let cluster: ControlledCluster;
let ids = 0;

class Docker {
  readonly on: ControlledHost;
  readonly #networks = new Map<string, { id: string; project: string; labels: object; pools: string[] }>();
  #plugin!: { claimed: ClaimedNetworks; networks: DockerNetworks };
  records!: DockerRecords;
  isSilent = false;

  constructor(on: ControlledHost) {
    this.on = on;
  }

  /** As after a start of the daemon. */
  async serve(): Promise<this> {
    const { controller: host, store } = this.on;
    const log = pino({ level: "silent" });
    const records = await cluster.finish(DockerRecords.open(partOf(store, "docker/")));
    this.records = records;
    const networks = new DockerNetworks({ host, records, log, clusterPort: 7946 });
    const get = async <T>(path: string): Promise<T> => {
      if (this.isSilent) throw new Error("connection refused");
      const [Name, network] = [...this.#networks].find(([, { id }]) => path.endsWith(id))!;
      return { Id: network.id, Name, Labels: { ...network.labels, "com.docker.compose.project": network.project } } as T;
    };
    const ipam = new DockerIpam(host, records, async () => 0, keptWithoutApi(host, records));
    // All hosts run the same projects.
    for (const project of ["shop", "wiki"]) await cluster.finish(host.projects.choose(project, "shared"));
    this.#plugin = { networks, claimed: new ClaimedNetworks({ docker: { network: get }, host, records, log, networks, ipam }) };
    return this;
  }

  async create({
    name = "shop_default",
    project = "shop",
    options = {},
    labels = {},
    internal = false,
    ipv6,
    config,
  }: File = {}): Promise<void> {
    const { claimed } = this.#plugin;
    const request = async (V6: boolean) => {
      const { subnet, ipRange, gateway, aux } = (!V6 && config) || {};
      const answer = claimed.requestPool({ Pool: subnet, SubPool: ipRange, V6 });
      const { PoolID, Pool, Data } = answer as { PoolID: string; Pool: string; Data: Record<string, string> };
      const reserve = async (Address: string | undefined, Options = {}): Promise<string> =>
        ((await claimed.requestAddress({ PoolID, Address, Options })) as { Address: string }).Address;
      const Gateway = Data[GATEWAY] ?? (await reserve(gateway, { RequestAddressType: GATEWAY }));
      return { PoolID, Pool, Gateway, AddressSpace: "weft", AuxAddresses: aux === undefined ? {} : { router: await reserve(aux) } };
    };
    const [IPv4Data, IPv6Data] = [[await request(false)], ipv6 ? [await request(true)] : []];
    const id = (++ids).toString(16).padStart(64, "d");
    const Options = { "com.docker.network.generic": options, "com.docker.network.internal": internal };
    await cluster.finish(claimed.createNetwork({ NetworkID: id, Options, IPv4Data, IPv6Data }));
    this.#networks.set(name, { id, project, labels, pools: [...IPv4Data, ...IPv6Data].map(({ PoolID }) => PoolID) });
  }

  /** Requests a container's addresses, and releases them again. */
  async run(name = "shop_default", Address = ""): Promise<string[]> {
    const { claimed } = this.#plugin;
    const given: string[] = [];
    for (const PoolID of this.#networks.get(name)!.pools) {
      const answer = (await cluster.finish(claimed.requestAddress({ PoolID, Address }))) as { Address: string };
      await cluster.finish(claimed.releaseAddress({ PoolID, Address: answer.Address.split("/")[0]! }));
      given.push(answer.Address);
    }
    return given;
  }

  async up(file: File = {}): Promise<string[]> {
    await this.create(file);
    return await this.run(file.name);
  }

  async down(name = "shop_default"): Promise<void> {
    await cluster.finish(this.#plugin.networks.delete(this.#networks.get(name)!.id));
    this.#networks.delete(name);
    await this.review();
  }

  async review(): Promise<void> {
    await cluster.finish(this.#plugin.claimed.review());
    await cluster.settle();
  }

  /** What converting asks about shop_default. `Options`: what it has on Docker's bridge. */
  obstacle(isForCluster: boolean, Options: Record<string, string> = {}): Promise<string | null> {
    const docker = { network: async (Name: string) => ({ Id: "1", Name, Driver: "bridge", Options }) };
    const context = { host: this.on.controller, docker, networks: this.#plugin.networks };
    return masqueradeObstacle(context, { project: "shop", composeName: "shop_default" }, isForCluster);
  }

  network(name = "shop_default"): NetworkRecord | undefined {
    return this.on.controller.networks.list().find((one) => one.name === name);
  }
}

let [a, b, c] = [] as unknown as [Docker, Docker, Docker];

beforeEach(async () => {
  cluster = await ControlledCluster.of(1, true);
  await cluster.joinWorker();
  await cluster.joinWorker();
  [a, b, c] = cluster.hosts.map((one) => new Docker(one)) as [Docker, Docker, Docker];
  for (const one of [a, b, c]) await one.serve();
});

const claimants = (name = "shop_default"): readonly string[] => a.on.host.cluster!.networkClaims.claimants(name);
const hostAlone = async (): Promise<Docker> => {
  const host = new SimHost(cluster.world, 9);
  const counting = countingBytes();
  const randomBytes = (count: number): Uint8Array => counting(count).map((byte) => byte ^ 0x55);
  return await new Docker(await cluster.finish(startControlled(host, randomBytes, undefined, true))).serve();
};
async function join({ on }: Docker, role: "manager" | "worker"): Promise<void> {
  const { token } = await cluster.finish(a.on.host.cluster!.createToken({ role, ttlS: null, uses: 1 }));
  await cluster.finish(on.host.cluster!.join({ token, managers: [a.on.host.address], advertiseAddress: "" }));
  await cluster.settle();
}

describe("in a cluster", () => {
  it("leads all hosts to one encrypted overlay, which goes with the last claim", async () => {
    const [ipv4, ipv6] = await b.up({ ipv6: true });
    const { id } = b.network()!;
    expect([ipv4, ipv6]).toEqual([expect.stringMatching(/^10\..*\/24$/), expect.stringMatching(/^fd.*\/64$/)]);
    expect(a.network()).toMatchObject({
      ...{ id, cluster: true, project: "shop", composeName: "shop_default" },
      ...{ labels: { [PROJECT_NETWORK_LABEL]: "true" }, driverState: { encrypted: true } },
    });
    await a.up({ ipv6: true, options: { encrypted: "true", "weft.gateway": "true" } });
    await b.down();
    expect(claimants()).toEqual(["host1"]);
    await b.up({ ipv6: true });
    await a.down();
    expect([b.network()?.id, claimants()]).toEqual([id, ["host2"]]);
    await b.down();
    expect([a, b, c].map((one) => one.network())).toEqual([undefined, undefined, undefined]);
  });

  it("keeps its claims while the record of a Docker network is damaged, until Docker removes that", async () => {
    await b.up();
    const [record] = await cluster.finish(b.on.store.list("docker/network/"));
    await cluster.finish(b.on.store.commit({ puts: [{ key: record!.key, value: "damaged" }] }));
    await b.serve();
    await b.review();
    expect(claimants()).toEqual(["host2"]);
    await b.down();
    expect(b.network()).toBeUndefined();
  });

  it("ends a laptop's session with the network, so that the laptop connects again, and only disconnects other sandboxes", async () => {
    await b.up();
    const { sandboxes } = a.on.controller;
    const networks = [{ network: "shop_default" }];
    await cluster.finish(sandboxes.create({ name: "anna-1", networks, labels: { [LAPTOP_LABEL]: "anna" } }));
    await cluster.finish(sandboxes.create({ name: "debug", networks }));
    await b.down();
    await a.review();
    expect([a.network(), sandboxes.list().map(({ sandbox }) => sandbox.name)]).toEqual([undefined, ["debug"]]);
  });

  it("claims a project's other networks at its first start, and no other project's", async () => {
    await b.create({ name: "shop_back" });
    await b.create({ name: "wiki_default", project: "wiki" });
    await b.up();
    expect([claimants("shop_back"), claimants("wiki_default")]).toEqual([["host2"], []]);
  });

  it("needs Docker's API only for the first start", async () => {
    await b.create();
    b.isSilent = true;
    await expect(b.run()).rejects.toThrow(/can't get the name of network .*connection refused\. Start the container again/);
    b.isSilent = false;
    await b.run();
    b.isSilent = true;
    await b.serve();
    expect(await b.run()).toHaveLength(1);
    await cluster.finish(b.on.host.cluster!.leave(true));
    await b.run();
    expect([b.network()?.cluster, a.network()]).toEqual([false, undefined]);
  });

  it("doesn't take another network with the name for the overlay that it has lost", async () => {
    await b.up();
    await cluster.finish(b.on.host.cluster!.leave(true));
    await cluster.finish(b.on.controller.networks.create({ name: "shop_default" }));
    await expect(b.run()).rejects.toThrow("this host already has a network shop_default, which belongs to no project");
  });

  it("uses the file's subnet, range and reserved addresses", async () => {
    const config = { subnet: "10.77.0.0/24", ipRange: "10.77.0.128/25", gateway: "10.77.0.9", aux: "10.77.0.128" };
    expect(await b.up({ config })).toEqual(["10.77.0.129/24"]);
    await c.create({ config });
    expect(await c.run("shop_default", "10.77.0.50")).toEqual(["10.77.0.50/24"]);
    await expect(c.run("shop_default", "10.77.0.9")).rejects.toThrow(/10\.77\.0\.9/);
    await expect(b.create({ name: "other", config })).rejects.toThrow(/another network has the subnet 10\.77\.0\.0\/24/);
    await expect(a.up({ name: "other", config })).rejects.toThrow(
      /overlaps .* of network shop_default: choose another subnet in ipam\.config.* `weft project apply --network other --new-subnet`, and start/,
    );
  });

  it.each<[File, string]>([
    [{ internal: true }, "has `internal: false` on host1, but this file has `internal: true`: use the same settings on all hosts"],
    [{ ipv6: true }, "has `enable_ipv6: false` on host1, but this file has `enable_ipv6: true`"],
    [{ options: { [MTU]: "1300" } }, `has no ${MTU} on host1, but this file has \`${MTU}: 1300\``],
    [{ options: {} }, "has `weft.egress: example.com` on host1, but this file has no weft.egress"],
    [{ config: { subnet: "10.77.0.0/24" } }, "but this file has `subnet: 10.77.0.0/24, gateway: 10.77.0.1`"],
    [{ project: "wiki" }, "belongs to project shop on host1, not to wiki"],
  ])("refuses a file with %j", async (file, refusal) => {
    const options = refusal.includes("weft.egress") ? { "weft.egress": "example.com" } : {};
    await a.up({ options });
    await expect(b.up(file)).rejects.toThrow(refusal);
    expect(claimants()).toEqual(["host1"]);
    await a.down();
    expect(await b.run()).not.toEqual([]);
  });

  it("names the manager's own network that has the file's subnet", async () => {
    const names = { project: "site", composeName: "site_default" };
    await cluster.finish(a.on.controller.networks.create({ name: "docker-0123456789ab", names, ipam: [{ subnet: "172.19.0.0/16" }] }));
    await expect(b.up({ config: { subnet: "172.19.199.0/24" } })).rejects.toThrow(
      /^on host host1, .* of network site_default: choose another/,
    );
  });

  it("keeps a claim while its host is cut off, until the host is removed", async () => {
    await b.up();
    b.on.host.process.kill();
    await cluster.compare();
    const { networks } = a.on.controller;
    await expect(cluster.finish(networks.remove("shop_default"))).rejects.toThrow("take its project down on host2");
    expect(await cluster.finish(networks.prune(() => true))).toEqual([]);
    await cluster.finish(a.on.host.cluster!.removeNode(b.on.host.cluster!.self!.id, true));
    expect(a.network()).toBeUndefined();
  });

  it("needs no manager for `down` and `up` with the same settings", async () => {
    await b.up();
    const { id } = b.network()!;
    a.on.host.process.kill();
    await b.down();
    await b.up();
    expect(b.network()?.id).toBe(id);
    await b.down();
    await expect(b.up({ internal: true })).rejects.toThrow("use the same settings on all hosts");
    await expect(c.up()).rejects.toThrow("no manager");
  });

  it("keeps an unclaimed network until its last sandbox has left", async () => {
    await b.up();
    const { sandboxes } = c.on.controller;
    await cluster.finish(sandboxes.create({ name: "probe", networks: [{ network: "shop_default" }] }));
    await cluster.settle();
    await b.down();
    expect(a.network()).toBeDefined();
    await cluster.finish(sandboxes.remove("probe", true));
    await cluster.compare();
    expect(a.network()).toBeUndefined();
  });

  it("lets `weft.network` name an administrator's network without its subnet", async () => {
    const { ipam } = await cluster.finish(a.on.controller.networks.create({ name: "lab", driver: "overlay", enableIpv6: true }));
    await cluster.settle();
    const addresses = await b.up({ ipv6: true, options: { "weft.network": "lab" } });
    expect(addresses.map((one) => one.slice(0, 6))).toEqual(ipam.map(({ subnet }) => subnet.slice(0, 6)));
    await b.down();
    expect([a.network(), a.network("lab")?.name]).toEqual([undefined, "lab"]);
  });

  it.each(["another manager", "etcd"])("keeps the claims when the cluster's state moves to %s", async (place) => {
    const [first, second] = [a.on.host.cluster!, c.on.host.cluster!];
    await b.up();
    await cluster.finish(first.updateNode(second.self!.id, { role: "manager" }));
    while (second.whyNoManager() !== null) await cluster.settle();
    const etcd = { endpoints: ["https://192.0.2.99:2379"], authorityFile: "", certificateFile: "", keyFile: "" };
    await cluster.finish<unknown>(place === "etcd" ? first.moveStore(etcd) : first.updateNode(first.self!.id, { role: "worker" }));
    await cluster.compare();
    expect(claimants()).toEqual(["host2"]);
    const wiki = { name: "wiki_default", project: "wiki" };
    await Promise.all([a, c].map((one) => one.create(wiki)));
    await Promise.all([a, c].map((one) => one.run(wiki.name)));
    await b.down();
    expect([a.network(), claimants(wiki.name)]).toEqual([undefined, ["host1", "host3"]]);
  });
});

describe("weft.ports.masquerade", () => {
  const OPTION = "weft.ports.masquerade";
  const CONVERTED = { options: { [OPTION]: "true" } };

  it("stays for a file that doesn't mention it, and is refused for one that turns it off", async () => {
    expect(await a.obstacle(true)).toBeNull();
    await a.up(CONVERTED);
    expect(await b.obstacle(true)).toBeNull();
    await b.up();
    expect(b.network()!.options).toMatchObject(CONVERTED.options);
    await expect(c.up({ options: { [OPTION]: "false" } })).rejects.toThrow(`but this file has \`${OPTION}: false\``);
  });

  it("can't be added to a network that another host has, but to one that only this host has", async () => {
    await b.up();
    expect(await c.obstacle(true)).toBe("the cluster's network shop_default doesn't have it");
    await expect(c.up(CONVERTED)).rejects.toThrow(`has no ${OPTION} on host2`);
    expect(await c.obstacle(false)).toBeNull();
    expect(await b.obstacle(true)).toBeNull();
    await b.down();
    await b.up(CONVERTED);
  });

  it("has no obstacle without a cluster, unless other options choose a network that lacks it", async () => {
    const alone = await hostAlone();
    expect(await alone.obstacle(true)).toBeNull();
    expect(await alone.obstacle(false)).toBeNull();
    await alone.up(CONVERTED);
    await alone.up({ ...CONVERTED, name: "shop_back", internal: true });
    await cluster.finish(alone.on.controller.networks.create({ name: "lab" }));
    expect(await alone.obstacle(false, { "weft.network": "lab" })).toBe("Weft's network lab doesn't have it");
    expect(await alone.obstacle(false, { "weft.driver": "macvlan" })).toBe("macvlan networks can't have it");
  });
});

describe("a manager", () => {
  const CLAIM = { project: "shop", composeName: "shop_default", enableIpv4: true, enableIpv6: false, internal: false };
  /** Without the checks of the host's own controller. */
  const claim = ({ on }: Docker, more: Partial<NetworkClaim> = {}): Promise<string> =>
    cluster.finish(on.host.cluster!.networkClaims.claim({ ...CLAIM, subnets: [], options: {}, ...more }));
  const subnet = (text: string): Partial<NetworkClaim> => ({ subnets: [{ subnet: text, auxAddresses: {} }] });
  const policy = (name: string): PolicyRecord => ({ name, createdAt: "2026-01-01T00:00:00.000Z", subject: {}, ingress: [] });

  it.each<[Partial<NetworkClaim>, RegExp]>([
    [{ options: { encrypted: "false" } }, /always encrypted/],
    [{ options: { "com.docker.network.driver.overlay.vxlanid_list": "7" } }, /affects other networks/],
    [{ options: { "weft.fdb.limit": "60000" } }, /affects other networks/],
    [{ options: { parent: "eth0" } }, /unknown option "parent"/],
    [{ composeName: "ingress" }, /reserved for Weft/],
    [{ composeName: "doors" }, /reserved for Weft/],
    [{ composeName: "weft_gwbridge" }, /reserved for Weft/],
    [{ composeName: "docker-0123456789ab" }, /reserved for Weft/],
    [{ composeName: "a/b" }, /invalid network name/],
    [subnet("198.51.100.0/24"), /only choose private subnets.*`weft node update --deploy on host2`/],
    [subnet("10.0.0.0/8"), /only choose private subnets up to a \/16/],
    [subnet("2001:db8::/64"), /only choose private subnets/],
    [subnet("0.0.0.0/8"), /invalid subnet/],
    [{ policies: [policy("closed")] }, /\(closed\), but host host2 may not add policies.*`weft node update --deploy on host2`/],
  ])("refuses a worker's claim with %j", async (more, refusal) => {
    const before = a.on.controller.networks.list();
    await expect(claim(b, more)).rejects.toThrow(refusal);
    expect([a.on.controller.networks.list(), claimants(more.composeName)]).toEqual([before, []]);
  });

  it("neither grants nor removes a network that an administrator has made, even with the label", async () => {
    const labels = { [PROJECT_NETWORK_LABEL]: "true" };
    await cluster.finish(a.on.controller.networks.create({ name: "shop_default", driver: "overlay", labels }));
    await expect(claim(b)).rejects.toThrow(/the cluster already has a network shop_default.*add `weft.network: shop_default`/);
    await cluster.compare();
    expect([a.network()?.name, claimants()]).toEqual(["shop_default", []]);
  });

  it("limits a worker's networks, including those that it keeps in use without a claim", async () => {
    for (let n = 0; n < CLAIMS_MAX.other; n++) await claim(b, { composeName: `net${n}` });
    await expect(claim(b)).rejects.toThrow(/at most 32 networks/);
    await cluster.finish(b.on.controller.sandboxes.create({ name: "probe", networks: [{ network: "net0" }] }));
    const others = b.on.controller.networks.list().flatMap(({ id, name }) => (name === "net0" ? [] : id));
    await cluster.finish(b.on.controller.projects.keepNetworks(new Set(others)));
    await expect(claim(b)).rejects.toThrow(/remove what is left on net0/);
  });

  it("adds the policies that a deploying host has kept, unless the network has them", async () => {
    /** The host had the project on a bridge, with these policies. */
    const keep = async ({ on: { controller } }: Docker, policies: PolicyRecord[]): Promise<void> => {
      const names = { project: "shop", composeName: "shop_default" };
      const { id } = await cluster.finish(controller.networks.create({ name: "docker-0123456789ab", names, policies }));
      await cluster.finish(controller.projects.retireNetwork(id));
    };
    const second = await hostAlone();
    await join(second, "manager");
    for (const host of [a, b]) await keep(host, [policy("closed")]);
    for (const host of [c, second]) await keep(host, [{ ...policy("closed"), egress: [] }, policy("more")]);
    await a.up();
    expect(a.network()?.policies).toEqual([policy("closed")]);
    await b.up();
    await expect(c.up()).rejects.toThrow(/\(more\), but host host3 may not add policies/);
    await second.up();
    expect(second.network()?.policies).toEqual([policy("closed"), { ...policy("more"), createdAt: expect.any(String) }]);
  });
});

describe("on a host without a cluster", () => {
  it("is an overlay of that host until `down`", async () => {
    const alone = await hostAlone();
    await expect(alone.create({ options: { "weft.driver": "bridge" } })).rejects.toThrow(/not a bridge network.*compose\.override\.yaml/);
    await expect(alone.create({ internal: true, options: { "weft.gateway": "true" } })).rejects.toThrow(/no traffic leaves/);
    await alone.up();
    expect(alone.network()).toMatchObject({ driver: "overlay", cluster: false, labels: { [PROJECT_NETWORK_LABEL]: "true" } });
    await alone.down();
    expect(alone.network()).toBeUndefined();
  });

  it("becomes the cluster's at `init`, with a claim", async () => {
    const alone = await hostAlone();
    await alone.up();
    const { id } = alone.network()!;
    await cluster.finish(alone.on.host.cluster!.init({ advertiseAddress: "" }));
    await cluster.compare();
    expect(alone.network()).toMatchObject({ id, cluster: true, driverState: { encrypted: true } });
    await alone.down();
    expect(alone.network()).toBeUndefined();
  });
});

it("claims a network with the allowlist in its labels, like another host's with that option", async () => {
  await a.up({ labels: { "weft.egress": "none" } });
  await b.up({ options: { "weft.egress": "none" } });
  expect([a.network()!.options, claimants().length]).toEqual([expect.objectContaining({ "weft.egress": "none" }), 2]);
  expect([...a.records.networks.values()]).toMatchObject([{ hasGateway: true, claim: { options: { "weft.egress": "none" } } }]);
  await expect(c.up({ name: "inner", internal: true, labels: { "weft.egress": "none" } })).rejects.toThrow("internal network");
});
