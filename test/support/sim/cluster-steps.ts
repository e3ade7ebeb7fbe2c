// What users and misfortune do to a simulated cluster, step by step, and what they may expect of it.

import { WeftError } from "../../../src/base/errors.ts";
import {
  addressKey,
  CLUSTER_KEY,
  type EndpointRow,
  endpointKey as endpointRowKey,
  isForAll,
  networkIn,
  OPENINGS_KEY,
  RING_KEY,
  serviceKey,
} from "../../../src/cluster/rows.ts";
import { bareAddress } from "../../../src/net/text.ts";
import type { Id, NetworkRecord } from "../../../src/records/records.ts";
import { sentences } from "../diagnostics.ts";
import { overlayRecord } from "../fakes/cluster.ts";
import { MemoryStore } from "../fakes/memory-store.ts";
import { random } from "../random.ts";
import { SimHost, World } from "./cluster-world.ts";
import type { SimProcess } from "./sim-process.ts";

const ROWS = "cluster/rows/";
const HOSTS = 5;
const SUBNETS = 6;
const SERVICES = 4;

export class Story {
  readonly world: World;
  readonly hosts: readonly SimHost[];
  readonly manager: SimHost;
  /** Networks, endpoints and services that were reported to users as created. */
  readonly networks = new Set<Id>();
  readonly endpoints = new Map<Id, SimHost>();
  readonly services = new Set<Id>();
  /** Objects that users tried to remove without learning the outcome. */
  readonly #doubtful = new Set<Id>();
  /** Endpoints restored from an old state directory. Others may have their addresses. */
  readonly revived = new Set<Id>();
  /** Hosts that are not, or may not be, in the cluster. */
  readonly #out = new Set<SimHost>();
  /** Saved state directories. */
  readonly #copies = new Map<SimHost, { readonly directory: MemoryStore; readonly nodeId: string }>();
  /** Users' pending operations, with descriptions. */
  readonly #pending = new Map<Promise<unknown>, { readonly what: string; readonly hosts: ReadonlyMap<SimHost, SimProcess> }>();
  readonly violations: string[] = [];
  counts: Record<string, number> = {};
  /** What a host joins by. */
  managerFor = (_: SimHost): string => this.manager.address;
  #names = 0;

  /** `managers`: how many of the hosts are managers, including the first. `arrange` runs before they start. */
  static async begin(seed: number, managers = 1, arrange: (story: Story) => void = () => {}): Promise<Story> {
    const story = new Story(seed);
    arrange(story);
    const { world, manager, hosts } = story;
    for (const host of hosts) await world.finish(`the start of ${host.name}`, host.start());
    const token = await world.finish("init", manager.cluster!.init({ advertiseAddress: "" }));
    for (const host of hosts.slice(1)) await world.finish(`joining of ${host.name}`, story.join(host, token));
    for (const host of hosts.slice(1, managers)) {
      await world.finish(`promoting ${host.name}`, manager.cluster!.updateNode(host.nodeId, { role: "manager" }));
    }
    await world.time.pass(1000);
    return story;
  }

  private constructor(seed: number) {
    this.world = new World(random(seed));
    this.hosts = Array.from({ length: HOSTS }, (_, n) => new SimHost(this.world, n + 1));
    this.manager = this.hosts[0]!;
  }

  async join(host: SimHost, token: string): Promise<void> {
    await host.cluster!.join({ token, managers: [this.managerFor(host)], advertiseAddress: "" });
  }

  /** Starts an operation that may fail. `done` is called if it succeeds. */
  #begin<T>(
    what: string,
    host: SimHost,
    work: Promise<T>,
    done: (result: T) => void = () => {},
    failed: (error: Error) => void = () => {},
  ): void {
    this.world.log(host.name, what);
    const { process } = host;
    const finished = work.then(
      (result) => {
        if (!process.isAlive) return;
        this.counts[what] = (this.counts[what] ?? 0) + 1;
        this.world.log(host.name, `${what}: done`);
        done(result);
      },
      (error: Error) => {
        this.world.log(host.name, `${what}: ${error.message}`);
        failed(error);
      },
    );
    // Joining a host also involves the manager.
    this.#pending.set(finished, {
      what,
      hosts: new Map((what === "rejoin" ? [host, this.manager] : [host]).map((one) => [one, one.process])),
    });
    void finished.finally(() => this.#pending.delete(finished));
  }

  /** Creates a network. Resolves when all hosts have it. */
  async network(name: string, subnet = "10.1.0.0/28", vni = 4096): Promise<NetworkRecord> {
    const network = { ...overlayRecord(name, [subnet], vni), cluster: true };
    await this.world.finish(`creating ${name}`, this.manager.controller!.createNetwork(network));
    await this.world.time.pass(1000);
    return network;
  }

  // ── users ──

  createNetwork(): void {
    const { random: dice } = this.world;
    const [name, subnet] = [`net${dice.below(SUBNETS)}`, dice.below(SUBNETS)];
    const network: NetworkRecord = {
      ...overlayRecord(name, [`10.${subnet}.0.0/28`], 4096 + subnet),
      ...{ id: this.world.newId(), createdAt: `${++this.#names}`, cluster: true },
    };
    if (this.manager.controller === null) return;
    this.#begin("create network", this.manager, this.manager.controller.createNetwork(network), () => this.networks.add(network.id));
  }

  removeNetwork(): void {
    const { controller } = this.manager;
    const id = controller === null ? undefined : this.world.random.pick([...controller.state.networks.keys()]);
    if (id === undefined) return;
    const wasDoubtful = this.#doubtful.has(id);
    this.#doubtful.add(id);
    // Its sandboxes disconnect from it at the same time.
    if (this.world.random.chance(0.5)) {
      for (const host of this.hosts) for (const { id: endpoint } of host.controller?.endpointsOn(id) ?? []) this.disconnect(host, endpoint);
    }
    this.#begin(
      "remove network",
      this.manager,
      controller!.removeNetwork(id),
      () => this.networks.delete(id),
      (error) => {
        if (error instanceof WeftError && error.code === "FORBIDDEN" && !wasDoubtful) this.#doubtful.delete(id);
      },
    );
  }

  /** On one host, or on several hosts that want the same address at the same time. */
  connect(): void {
    const { random: dice } = this.world;
    const networks = [...(this.manager.controller?.state.networks.values() ?? [])];
    if (networks.length === 0) return;
    const { id, ipam } = dice.pick(networks);
    const wanted = dice.chance(0.3) ? ipam[0]!.subnet.replace("0/28", String(2 + dice.below(12))) : null;
    const hosts = wanted === null ? [dice.pick(this.hosts)] : [dice.pick(this.hosts), dice.pick(this.hosts)];
    for (const host of hosts) {
      if (!host.controller?.state.networks.has(id)) continue;
      this.connectAt(host, id, wanted);
    }
  }

  connectAt(host: SimHost, network: Id, wanted: string | null): void {
    this.#begin("connect", host, host.controller!.connect(network, wanted), ({ id }) => {
      if (!this.#out.has(host)) this.endpoints.set(id, host);
    });
  }

  disconnect(
    host: SimHost = this.world.random.pick(this.hosts),
    id: Id | undefined = this.world.random.pick([...(host.controller?.state.endpoints.keys() ?? [])]),
  ): void {
    if (id === undefined) return;
    this.#doubtful.add(id);
    this.#begin("disconnect", host, host.controller!.disconnect(id), () => this.endpoints.delete(id));
  }

  createService(): void {
    const { random: dice } = this.world;
    const { controller } = this.manager;
    const network = dice.pick([...(controller?.state.networks.keys() ?? [])]);
    if (network === undefined) return;
    const name = `service${dice.below(SERVICES)}`;
    this.#begin("create service", this.manager, controller!.createService(name, network), (id) => this.services.add(id));
  }

  removeService(): void {
    const { controller, cluster } = this.manager;
    const row = this.world.random.pick([...(cluster?.services() ?? [])]);
    if (row === undefined || controller === null) return;
    const { id } = row.service;
    this.#doubtful.add(id);
    this.#begin("remove service", this.manager, controller.removeService(id), () => this.services.delete(id));
  }

  /** Makes a sandbox join a service, switch to another, or fail its health check. */
  serve(): void {
    const { random: dice } = this.world;
    const { controller, cluster } = dice.pick(this.hosts);
    const endpoint = dice.pick([...(controller?.state.endpoints.keys() ?? [])]);
    const service = dice.pick([...(cluster?.services() ?? [])])?.service;
    if (endpoint === undefined || service === undefined) return;
    controller!.serve(endpoint, service.id, dice.pick(["serving", "unhealthy"]));
  }

  /** Recreates a sandbox with its old address, perhaps just after its link was cut. Later, another host wants this address. */
  recreate(): void {
    const { random: dice, network, time } = this.world;
    const host = dice.pick(this.hosts);
    const endpoint = dice.pick([...(host.controller?.state.endpoints.values() ?? [])]);
    if (endpoint === undefined || this.revived.has(endpoint.id)) return;
    if (dice.chance(0.5)) network.cut(host.address, this.manager.address, dice.pick([5000, 13_000, 25_000]));
    this.disconnect(host, endpoint.id);
    const connect = (at: SimHost): void => {
      if (at.controller?.state.networks.has(endpoint.networkId)) this.connectAt(at, endpoint.networkId, bareAddress(endpoint.ipv4!));
    };
    for (const afterMs of [10, 1000, 14_000, 15_000]) time.after(afterMs, () => connect(host));
    for (const afterMs of [20_000, 30_000, 45_000]) time.after(afterMs, () => connect(dice.pick(this.hosts)));
  }

  /** An operator removes a host, or the host leaves, regardless of what it has on the cluster's networks. */
  remove(): void {
    const host = this.world.random.pick(this.hosts.slice(1));
    const { nodeId } = host;
    const { cluster } = this.world.random.chance(0.5) ? host : this.manager;
    if (cluster === null || nodeId === "") return;
    this.#lose(host);
    if (cluster === host.cluster) this.#begin("leave", host, cluster.leave(true));
    else this.#begin("remove host", this.manager, cluster.removeNode(nodeId, true));
  }

  #lose(host: SimHost): void {
    this.#out.add(host);
    for (const [id, at] of this.endpoints) if (at === host) this.endpoints.delete(id);
  }

  /** Joins a host that is in no cluster, or was removed from it. */
  async rejoin(host: SimHost): Promise<void> {
    const { cluster } = host;
    if (cluster === null || this.manager.cluster === null) return;
    if (cluster.status().state === "removed") await cluster.leave(true);
    if (cluster.status().state !== "alone") return;
    // An earlier attempt may have reached the manager.
    const former = this.manager.cluster.nodes().find(({ node }) => node.name === host.name);
    if (former !== undefined) await this.manager.cluster.removeNode(former.node.id, true);
    const { token } = await this.manager.cluster.createToken({ role: "worker", ttlS: 3600, uses: 1 });
    await this.join(host, token);
    this.#out.delete(host);
  }

  tryRejoin(): void {
    for (const host of this.#out) if (host.isRunning) this.#begin("rejoin", host, this.rejoin(host));
  }

  // ── failures ──

  cut(): void {
    const { random: dice, network } = this.world;
    const [one, other] = [dice.pick(this.hosts).address, this.manager.address];
    const forMs = dice.pick([300, 3000, 12_000, 40_000]);
    const what = dice.below(4);
    if (what === 0) network.reset(one);
    if (what !== 1) network.cut(one, other, forMs);
    if (what !== 2) network.cut(other, one, forMs);
  }

  /** Takes a host's link down, as a restart of a VPN does, and brings it back. */
  unplug(): void {
    const { random: dice, time } = this.world;
    const host = dice.pick(this.hosts);
    host.move(null);
    time.after(dice.pick([300, 5000, 20_000, 40_000]), () => host.move(host.address));
  }

  slow(): void {
    this.world.network.slowMs = this.world.random.pick([0, 0, 100, 3000]);
  }

  /** Sometimes the wall clock is changed while the host is down. */
  restart(host: SimHost = this.world.random.pick(this.hosts)): void {
    host.crash();
    if (this.world.random.chance(0.3)) host.aheadMs = (this.world.random.below(3000) - 1500) * 86_400_000;
    if (this.world.random.chance(0.3)) return; // until a later step starts it
    this.start(host);
  }

  start(host: SimHost, directory?: MemoryStore): void {
    this.#begin("start", host, host.start(directory));
  }

  /** Saves a copy of a host's state directory, or starts the host with the saved copy. */
  copyOrRestore(): void {
    const host = this.world.random.pick(this.hosts.slice(1));
    const copy = this.#copies.get(host);
    if (copy === undefined) {
      this.#copies.set(host, { directory: new MemoryStore(host.store), nodeId: host.nodeId });
      return;
    }
    this.#copies.delete(host);
    const before = new Set(keysUnder(host.store, "endpoint/"));
    const after = new Set(keysUnder(copy.directory, "endpoint/"));
    if (copy.nodeId !== host.nodeId) this.#lose(host);
    for (const id of after) if (!before.has(id)) this.revived.add(id);
    for (const [id, at] of this.endpoints) if (at === host && !after.has(id)) this.endpoints.delete(id);
    host.crash();
    this.counts.restored = (this.counts.restored ?? 0) + 1;
    this.start(host, copy.directory);
  }

  /** On any manager. Those that can't do it refuse. */
  moveStore(): void {
    const { random: dice, etcd } = this.world;
    const managers = this.hosts.filter(({ cluster }) => cluster?.status().role === "manager");
    if (managers.length === 0) return;
    const host = dice.pick(managers);
    const files = { authorityFile: "", certificateFile: "", keyFile: "" };
    const place = dice.chance(0.5) ? { endpoints: ["https://192.0.2.99:2379"], ...files } : null;
    this.#begin(place === null ? "move to a file" : "move to etcd", host, host.cluster!.moveStore(place));
    if (dice.chance(0.2)) etcd.stop(dice.below(20_000));
    if (dice.chance(0.3)) dice.pick(managers).process.lastsFor = dice.below(30);
  }

  /** Makes the host crash in the middle of its next operation. */
  doom(): void {
    const host = this.world.random.pick(this.hosts);
    host.process.lastsFor = this.world.random.below(6);
  }

  fill(): void {
    const { random: dice } = this.world;
    const isBad = dice.chance(0.5);
    dice.pick(this.hosts).isFull = () => isBad && dice.chance(0.5);
  }

  // ── checks ──

  async heal(): Promise<void> {
    const { world } = this;
    world.network.mend();
    for (const host of this.hosts) {
      if (host.privateAddress === null) host.move(host.address);
      host.isFull = () => false;
      host.process.lastsFor = Number.POSITIVE_INFINITY;
    }
    await world.time.pass(30_000);
    for (const host of this.hosts) if (!host.isRunning) await world.finish(`the start of ${host.name}`, host.start());
    await world.time.pass(30_000);
    for (const host of this.#out) await world.finish(`joining of ${host.name}`, this.rejoin(host));
    this.#out.clear();
    await world.time.pass(90_000);
    await this.#resolveConflicts();
    for (const { what, hosts } of this.#pending.values()) {
      const isSame = [...hosts].every(([host, process]) => host.process === process);
      if (isSame) this.#violate(`${[...hosts.keys()][0]!.name}: "${what}" waits for ever`);
    }
  }

  /** Follows the advice in each host's status, as a user would. */
  async #resolveConflicts(): Promise<void> {
    for (const host of this.hosts) {
      for (const warning of sentences(host.cluster!.status().warnings)) {
        for (const [, name] of warning.matchAll(/endpoint (s\w+)/g)) {
          const endpoint = [...host.controller!.state.endpoints.values()].find((one) => one.name === name);
          if (endpoint === undefined) continue;
          if (!this.revived.has(endpoint.id)) this.#violate(`${host.name} lost the address of ${name}: ${warning}`);
          this.disconnect(host, endpoint.id);
        }
      }
    }
    this.revived.clear();
    await this.world.time.pass(70_000);
  }

  /** Compares the host's view of members on other hosts with what those hosts report. */
  #memberDifferences(host: SimHost): string[] {
    const text = (member: EndpointRow["member"] | null, id: Id): string => `${id} is ${member?.state} in ${member?.service}`;
    const services = (host.cluster!.services() ?? []).map(({ service }) => service.id);
    const believed = services.flatMap((id) => host.cluster!.membersOf(id).map((row) => text(row.member, row.id)));
    const others = this.hosts.filter((other) => other !== host).flatMap((other) => other.controller!.ownEndpoints());
    const real = others.flatMap(({ endpoint, member }) => (services.includes(member?.service ?? "") ? text(member, endpoint.id) : []));
    return listDifferences(`members as ${host.name} knows them`, believed.sort(), real.sort());
  }

  #violate(text: string): void {
    if (this.violations.includes(text)) return;
    this.violations.push(text);
    this.world.log("violation:", text);
  }

  /** No two endpoints may have the same cluster address, whatever is broken. */
  checkAddresses(): void {
    const holders = new Map<string, string>();
    for (const { service, vips } of this.manager.cluster?.services() ?? []) {
      for (const { networkId, ipv4 } of vips) {
        const key = `${networkId} ${ipv4}`;
        if (holders.has(key)) this.#violate(`${ipv4} belongs to ${holders.get(key)} and to service ${service.name}`);
        holders.set(key, `service ${service.name}`);
      }
    }
    for (const host of this.hosts) {
      if (this.#out.has(host)) continue;
      for (const { id, networkId, ipv4, name } of host.controller?.state.endpoints.values() ?? []) {
        if (this.revived.has(id)) continue;
        const key = `${networkId} ${ipv4}`;
        const other = holders.get(key);
        if (other !== undefined) this.#violate(`${ipv4} belongs to ${other} and to ${name} of ${host.name}`);
        holders.set(key, `${name} of ${host.name}`);
      }
    }
  }

  /** Returns everything that isn't as it should be when everything works. */
  async differences(): Promise<string[]> {
    const found = [...this.violations];
    const rows = await rowsOf(this.manager);
    const under = (prefix: string): string[] => [...rows.keys()].filter((key) => key.startsWith(prefix)).sort();
    const wanted: { readonly endpoints: string[]; readonly addresses: string[] } = { endpoints: [], addresses: [] };
    const networks = under("network/").map((key) => key.slice("network/".length));
    for (const host of this.hosts) {
      const { state } = host.cluster!.status();
      if (host.knownAt.join() !== (host.privateAddress ?? host.address))
        found.push(`${host.name} is at ${host.knownAt.join()} in the cluster`);
      if (state !== "following") found.push(`${host.name} is ${state}: ${sentences(host.cluster!.status().warnings).join()}`);
      if (host !== this.manager) found.push(...(await copyDifferences(host, rows)));
      const own = [...host.controller!.state.networks.keys()].sort();
      if (own.join() !== networks.join()) found.push(`${host.name} has networks ${own.join()} instead of ${networks.join()}`);
      for (const { id, networkId, ipv4 } of host.controller!.state.endpoints.values()) {
        wanted.endpoints.push(endpointRowKey(networkId, id));
        wanted.addresses.push(addressKey(networkId, bareAddress(ipv4!)));
      }
    }
    for (const { vips } of this.manager.cluster!.services() ?? []) {
      wanted.addresses.push(...vips.map(({ networkId, ipv4 }) => addressKey(networkId, bareAddress(ipv4!))));
    }
    for (const host of this.hosts) found.push(...this.#memberDifferences(host));
    for (const id of this.services)
      if (!rows.has(serviceKey(id)) && !this.#doubtful.has(id)) found.push(`service ${id} is gone, and nobody removed it`);
    found.push(...listDifferences("endpoints", under("endpoint/"), wanted.endpoints));
    found.push(...listDifferences("addresses", under("address/"), wanted.addresses));
    for (const id of this.networks)
      if (!networks.includes(id) && !this.#doubtful.has(id)) found.push(`network ${id} is gone, and nobody removed it`);
    for (const [id, host] of this.endpoints) {
      if (!host.controller!.state.endpoints.has(id) && !this.#doubtful.has(id))
        found.push(`endpoint ${id} of ${host.name} is gone, and nobody removed it`);
    }
    return found;
  }
}

const keysUnder = (store: MemoryStore, prefix: string): string[] =>
  [...store.keys()].filter((key) => key.startsWith(prefix)).map((key) => key.slice(prefix.length));

function listDifferences(what: string, rows: readonly string[], wanted: readonly string[]): string[] {
  const [have, want] = [new Set(rows), new Set(wanted)];
  return [
    ...rows.filter((key) => !want.has(key)).map((key) => `${what}: the row ${key} is nobody's`),
    ...wanted.filter((key) => !have.has(key)).map((key) => `${what}: ${key} isn't published`),
  ];
}

/** The cluster's rows on the host's disk, without those that copies don't have. */
async function rowsOf({ store }: SimHost): Promise<Map<string, unknown>> {
  const rows = (await store.list(ROWS)).map(({ key, value }) => [key.slice(ROWS.length), value] as const);
  return new Map(rows.filter(([key, value]) => value !== null && !["copy", OPENINGS_KEY].includes(key)));
}

/** A host's copy, in its memory and on its disk. */
async function copyDifferences(host: SimHost, all: ReadonlyMap<string, unknown>): Promise<string[]> {
  const stored = await rowsOf(host);
  const isManager = host.cluster!.status().role === "manager";
  // A worker has all endpoints of the networks that it is on, and of those that it has just left, and all members of services.
  const own = [...all].filter(
    ([key, value]) => /^(address|endpoint|range)\//.test(key) && (value as { node: string }).node === host.cluster!.self?.id,
  );
  const place = (await host.store.get(`${ROWS}copy`))?.value as { part?: { networks: string[] } } | undefined;
  const part = new Set([...own.map(([key]) => networkIn(key)), ...(place?.part?.networks ?? [])]);
  const rows = new Map(
    [...all].filter(
      ([key, value]) => isManager || !key.startsWith("endpoint/") || part.has(networkIn(key)) || "member" in (value as object),
    ),
  );
  // Workers get the ring in addition to the rows, and keep it to be able to start without a manager.
  const expected = (key: string): unknown => (isManager || isForAll(key) || key === RING_KEY ? rows.get(key) : undefined);
  // Only managers number hosts.
  const text = (key: string, row: unknown): string =>
    JSON.stringify(!isManager && key === CLUSTER_KEY ? { ...(row as object), nextNumber: null } : row);
  const wrong = [...new Set([...rows.keys(), ...stored.keys()])].filter((key) => text(key, stored.get(key)) !== text(key, expected(key)));
  const found = wrong.length === 0 ? [] : [`${host.name} has another copy of ${wrong.length} rows, such as ${wrong[0]}`];
  const { cluster } = host;
  const shown = (cluster!.networks() ?? []).flatMap(({ id }) => cluster!.endpointsOf(id).map((row) => endpointRowKey(id, row.id)));
  const others = [...rows].filter(([key, value]) => key.startsWith("endpoint/") && (value as { node: string }).node !== cluster!.self?.id);
  return [
    ...found,
    ...listDifferences(
      `what ${host.name} sees`,
      others.map(([key]) => key),
      shown,
    ),
  ];
}
