// What users and misfortune do to the ranges of routed networks, on simulated hosts with the real controller, and what must be left of it.
import type { OwnEndpoint } from "../../../src/cluster/view.ts";
import type { CnmController } from "../../../src/controller/controller.ts";
import { parseAddress } from "../../../src/net/address.ts";
import { containsAddress, parsePrefix } from "../../../src/net/prefix.ts";
import { bareAddress } from "../../../src/net/text.ts";
import type { Id } from "../../../src/records/records.ts";
import { sentences } from "../diagnostics.ts";
import { MemoryStore } from "../fakes/memory-store.ts";
import { random } from "../random.ts";
import { startControlled } from "./cluster-controllers.ts";
import { SimHost, World } from "./cluster-world.ts";
import type { SimProcess } from "./sim-process.ts";

const HOSTS = 5;
const NETWORKS = 3;

class RangeHost {
  readonly sim: SimHost;
  #running: { readonly process: SimProcess; readonly controller: CnmController } | null = null;
  /** Whether it has an old state directory, and hasn't yet learned which ranges it has. */
  isOld = false;

  constructor(world: World, number: number) {
    this.sim = new SimHost(world, number);
  }

  get name(): string {
    return this.sim.name;
  }

  get controller(): CnmController | null {
    return this.#running?.process === this.sim.process && this.sim.process.isAlive ? this.#running.controller : null;
  }

  async start(randomBytes: (count: number) => Uint8Array, directory?: MemoryStore): Promise<void> {
    const starting = startControlled(this.sim, randomBytes, directory);
    const { process } = this.sim;
    const { controller } = await starting;
    this.#running = { process, controller };
  }

  endpoints(): (OwnEndpoint["endpoint"] & { readonly sandboxId: Id })[] {
    const own = this.controller?.clusterHost.ownEndpoints() ?? [];
    return own.map(({ endpoint, sandbox }) => ({ ...endpoint, sandboxId: sandbox.id }));
  }

  /** "<network> 10.240.0.8/29" */
  ranges(): string[] {
    return (this.controller?.clusterHost.overlays() ?? []).flatMap(({ id, ipam }) => ipam.map(({ subnet }) => `${id} ${subnet}`));
  }
}

export class RangeStory {
  readonly world: World;
  readonly hosts: readonly RangeHost[];
  readonly manager: RangeHost;
  readonly counts: Record<string, number> = {};
  readonly violations = new Set<string>();
  /** Sandboxes that were reported to users as created, and that users haven't tried to remove. */
  readonly #sandboxes = new Map<Id, { readonly host: RangeHost; readonly network: Id }>();
  /** Networks that users tried to remove. */
  readonly #doomed = new Set<Id>();
  /** Endpoints restored from an old state directory. Other hosts may have their ranges. */
  readonly #revived = new Set<Id>();
  /** Hosts that are not, or may not be, in the cluster. */
  readonly #out = new Set<RangeHost>();
  readonly #copies = new Map<RangeHost, { readonly directory: MemoryStore; readonly nodeId: string }>();
  readonly #pending = new Map<Promise<unknown>, { readonly what: string; readonly hosts: ReadonlyMap<RangeHost, SimProcess> }>();
  readonly #randomBytes: (count: number) => Uint8Array;

  static async begin(seed: number): Promise<RangeStory> {
    const story = new RangeStory(seed);
    const { world, manager, hosts } = story;
    for (const host of hosts) await world.finish(`the start of ${host.name}`, host.start(story.#randomBytes));
    await world.finish("init", manager.sim.cluster!.init({ advertiseAddress: "" }));
    for (const host of hosts.slice(1)) {
      story.#out.add(host);
      await world.finish(`joining of ${host.name}`, story.#rejoin(host));
    }
    return story;
  }

  private constructor(seed: number) {
    this.world = new World(random(seed));
    const ids = random(seed + 1_000_000);
    this.#randomBytes = (count) => ids.bytes(count);
    this.hosts = Array.from({ length: HOSTS }, (_, n) => new RangeHost(this.world, n + 1));
    this.manager = this.hosts[0]!;
  }

  #begin<T>(what: string, host: RangeHost, work: Promise<T>, done: (result: T) => void = () => {}): void {
    const { process } = host.sim;
    this.world.log(host.name, what);
    const finished = work.then(
      (result) => {
        if (!process.isAlive) return;
        this.counts[what] = (this.counts[what] ?? 0) + 1;
        this.world.log(host.name, `${what}: done`);
        done(result);
      },
      (error: Error) => this.world.log(host.name, `${what}: ${error.message}`),
    );
    // Joining a host also involves the manager.
    const hosts = what === "rejoin" ? [host, this.manager] : [host];
    this.#pending.set(finished, { what, hosts: new Map(hosts.map((one) => [one, one.sim.process])) });
    void finished.finally(() => this.#pending.delete(finished));
  }

  // ── users ──

  /** With 8 ranges of 5 sandboxes each, hosts need several ranges, and run out of them. */
  createNetwork(): void {
    const { controller } = this.manager;
    const number = this.world.random.below(NETWORKS);
    if (controller === null) return;
    const ipam = [{ subnet: `10.24${number}.0.0/26` }, ...(number === 0 ? [{ subnet: "fd44::/61" }] : [])];
    const options = { "weft.range.ipv4": "29" };
    this.#begin("create network", this.manager, controller.networks.create({ name: `pods${number}`, driver: "routed", ipam, options }));
  }

  removeNetwork(): void {
    const { random: dice } = this.world;
    const { controller } = this.manager;
    const id = dice.pick(controller?.clusterHost.overlays() ?? [])?.id;
    if (id === undefined) return;
    this.#doomed.add(id);
    if (dice.chance(0.7)) {
      for (const host of this.hosts) for (const one of host.endpoints()) if (one.networkId === id) this.disconnect(host, one);
    }
    const remove = (): void => {
      if (controller === this.manager.controller) this.#begin("remove network", this.manager, controller!.networks.remove(id));
    };
    this.world.time.after(dice.pick([0, 10, 1000]), remove);
  }

  connect(): void {
    const { random: dice } = this.world;
    const host = dice.pick(this.hosts);
    const network = dice.pick(host.controller?.clusterHost.overlays() ?? [])?.id;
    if (network === undefined) return;
    const { isOld } = host;
    this.#begin("connect", host, host.controller!.sandboxes.create({ networks: [{ network }] }), ({ sandbox, endpoints }) => {
      if (isOld) for (const { endpoint } of endpoints) this.#revived.add(endpoint.id);
      else if (!this.#out.has(host)) this.#sandboxes.set(sandbox.id, { host, network });
    });
  }

  disconnect(host = this.world.random.pick(this.hosts), endpoint = this.world.random.pick(host.endpoints())): void {
    if (endpoint === undefined || host.controller === null) return;
    const { sandboxId: id } = endpoint;
    this.#sandboxes.delete(id);
    this.#begin("disconnect", host, host.controller.sandboxes.remove(id, true));
  }

  /** Removes all sandboxes of a range, and then the range. */
  giveBack(): void {
    const { random: dice, time, network } = this.world;
    const host = dice.pick(this.hosts);
    const { controller } = host;
    const [id, range] = dice.pick(host.ranges())?.split(" ") ?? [];
    if (controller === null || range === undefined) return;
    const prefix = parsePrefix(range);
    for (const one of host.endpoints()) {
      const isInside = [one.ipv4, one.ipv6].some((text) => text !== null && containsAddress(prefix, parseAddress(bareAddress(text))));
      if (one.networkId === id && isInside) this.disconnect(host, one);
    }
    time.after(dice.pick([20, 200]), () => {
      if (host.controller !== controller) return;
      this.#begin("give back", host, controller.routes.remove(range));
      // The answer may get lost.
      if (dice.chance(0.3)) time.after(dice.below(6), () => network.cut(this.manager.sim.address, host.sim.address, 20_000));
    });
  }

  /** An operator removes a host, or the host leaves, regardless of what it has. */
  remove(): void {
    const host = this.world.random.pick(this.hosts.slice(1));
    const { nodeId, cluster: own } = host.sim;
    const isLeaving = this.world.random.chance(0.5);
    const cluster = isLeaving ? own : this.manager.sim.cluster;
    if (cluster === null || nodeId === "") return;
    this.#lose(host);
    if (isLeaving) this.#begin("leave", host, cluster.leave(true));
    else this.#begin("remove host", this.manager, cluster.removeNode(nodeId, true));
  }

  #lose(host: RangeHost): void {
    this.#out.add(host);
    for (const [id, sandbox] of this.#sandboxes) if (sandbox.host === host) this.#sandboxes.delete(id);
  }

  async #rejoin(host: RangeHost): Promise<void> {
    const { cluster } = host.sim;
    const { cluster: manager, address } = this.manager.sim;
    if (cluster === null || manager === null) return;
    if (cluster.status().state === "removed") await cluster.leave(true);
    if (cluster.status().state !== "alone") return;
    // An earlier attempt may have reached the manager.
    const former = manager.nodes().find(({ node }) => node.name === host.name);
    if (former !== undefined) await manager.removeNode(former.node.id, true);
    const { token } = await manager.createToken({ role: "worker", ttlS: 3600, uses: 1 });
    await cluster.join({ token, managers: [address], advertiseAddress: "" });
    this.#out.delete(host);
  }

  rejoin(): void {
    for (const host of this.#out) if (host.controller !== null) this.#begin("rejoin", host, this.#rejoin(host));
  }

  // ── failures ──

  cut(): void {
    const { random: dice, network } = this.world;
    const [one, other] = [dice.pick(this.hosts).sim.address, this.manager.sim.address];
    const forMs = dice.pick([300, 3000, 12_000, 40_000]);
    const what = dice.below(4);
    if (what === 0) network.reset(one);
    if (what !== 1) network.cut(one, other, forMs);
    if (what !== 2) network.cut(other, one, forMs);
  }

  /** Immediately, or in the middle of the host's next operation. */
  crash(): void {
    const { random: dice } = this.world;
    const { sim } = dice.pick(this.hosts);
    if (dice.chance(0.5)) sim.crash();
    else sim.process.lastsFor = dice.below(6);
  }

  startDead(chance: number): void {
    for (const host of this.hosts) if (!host.sim.process.isAlive && this.world.random.chance(chance)) this.#start(host);
  }

  #start(host: RangeHost, directory?: MemoryStore): void {
    this.#begin("start", host, host.start(this.#randomBytes, directory));
  }

  /** Saves a copy of a host's state directory, or starts the host with the saved copy. */
  copyOrRestore(): void {
    const host = this.world.random.pick(this.hosts.slice(1));
    const { sim } = host;
    const copy = this.#copies.get(host);
    if (copy === undefined) {
      this.#copies.set(host, { directory: new MemoryStore(sim.store), nodeId: sim.nodeId });
      return;
    }
    this.#copies.delete(host);
    if (copy.nodeId !== sim.nodeId) this.#lose(host);
    for (const [id, sandbox] of this.#sandboxes) if (sandbox.host === host) this.#sandboxes.delete(id);
    for (const key of copy.directory.keys()) if (key.startsWith("endpoint/")) this.#revived.add(key.slice("endpoint/".length));
    host.isOld = true;
    this.counts.restored = (this.counts.restored ?? 0) + 1;
    this.#start(host, copy.directory);
  }

  // ── checks ──

  /** The host's ranges according to the manager's rows, in the format of `RangeHost.ranges`. */
  #rowsOf({ sim }: RangeHost): string[] {
    const { cluster } = this.manager.sim;
    return (cluster?.networks() ?? []).flatMap(({ id }) =>
      [...cluster!.rangesOf(id)].flatMap(([first, { node, length }]) => (node === sim.nodeId ? [`${id} ${first}/${length}`] : [])),
    );
  }

  /** No two hosts of the cluster may assign the same address, whatever is broken. */
  checkAddresses(): void {
    const holders = new Map<string, string>();
    for (const host of this.hosts) {
      if (host.isOld && host.sim.cluster?.status().state === "following" && sameTexts(host.ranges(), this.#rowsOf(host)))
        host.isOld = false;
      if (this.#out.has(host)) continue;
      for (const { id, name, networkId, ipv4, ipv6 } of host.endpoints()) {
        if (host.isOld || this.#revived.has(id)) continue;
        for (const address of [ipv4, ipv6]) {
          if (address === null) continue;
          const key = `${networkId} ${address}`;
          const other = holders.get(key);
          if (other !== undefined) this.#violate(`${address} belongs to ${other} and to ${name} of ${host.name}`);
          holders.set(key, `${name} of ${host.name}`);
        }
      }
    }
  }

  #violate(text: string): void {
    if (!this.violations.has(text)) this.world.log("violation:", text);
    this.violations.add(text);
  }

  /** Repairs all failures, and waits until the hosts have recovered. */
  async heal(): Promise<void> {
    const { world } = this;
    world.network.mend();
    for (const { sim } of this.hosts) sim.process.lastsFor = Number.POSITIVE_INFINITY;
    await world.time.pass(15_000);
    this.startDead(1);
    await world.time.pass(15_000);
    for (const host of this.#out) await world.finish(`joining of ${host.name}`, this.#rejoin(host));
    await world.time.pass(65_000);
    // A status names one sandbox per range.
    while (this.#resolveConflicts()) await world.time.pass(2000);
    this.#revived.clear();
    await world.time.pass(65_000);
    for (const { what, hosts } of this.#pending.values()) {
      if ([...hosts].every(([{ sim }, process]) => sim.process === process)) this.#violate(`"${what}" waits for ever`);
    }
  }

  /** Follows the advice in each host's status, as a user would. Returns false if there is none. */
  #resolveConflicts(): boolean {
    let isNamed = false;
    for (const host of this.hosts) {
      const text = sentences(host.sim.cluster!.status().warnings).join();
      for (const endpoint of host.endpoints()) {
        if (!text.includes(`endpoint ${endpoint.name} `)) continue;
        if (!this.#revived.has(endpoint.id)) this.#violate(`${host.name} lost the address of ${endpoint.name}: ${text}`);
        this.disconnect(host, endpoint);
        isNamed = true;
      }
    }
    return isNamed;
  }

  /** Returns everything that isn't as it should be when everything works. */
  differences(): string[] {
    this.checkAddresses();
    const found = [...this.violations];
    const { cluster } = this.manager.sim;
    const networks = new Set((cluster!.networks() ?? []).map(({ id }) => id));
    const owners = new Map<string, string>();
    for (const host of this.hosts) {
      const { state, warnings } = host.sim.cluster!.status();
      if (state !== "following") found.push(`${host.name} is ${state}: ${sentences(warnings).join()}`);
      const [own, rows] = [host.ranges(), this.#rowsOf(host)];
      if (!sameTexts(own, rows)) found.push(`${host.name} has the ranges ${own.join()} instead of ${rows.join()}`);
      for (const range of own) {
        if (owners.has(range)) found.push(`${range} belongs to ${owners.get(range)} and to ${host.name}`);
        owners.set(range, host.name);
      }
      const ranges = own.map((range) => range.split(" ") as [Id, string]);
      for (const { name, networkId, ipv4 } of host.endpoints()) {
        const address = parseAddress(bareAddress(ipv4!));
        const isInside = ranges.some(([id, range]) => id === networkId && containsAddress(parsePrefix(range), address));
        if (!isInside) found.push(`${name} of ${host.name} has ${ipv4}, which is in no range of this host`);
      }
    }
    found.push(...this.#leaks(networks));
    for (const [id, { host, network }] of this.#sandboxes) {
      const isThere = host.endpoints().some(({ sandboxId, networkId }) => sandboxId === id && networkId === network);
      if (!isThere && !this.#doomed.has(network)) found.push(`sandbox ${id} of ${host.name} is gone, and nobody removed it`);
    }
    return found;
  }

  /** Ranges on the manager's disk whose host or network is gone. */
  #leaks(networks: ReadonlySet<Id>): string[] {
    const hosts = new Set(this.hosts.map(({ sim }) => sim.nodeId));
    return [...this.manager.sim.store.keys()].flatMap((key) => {
      const [network, first] = key.startsWith("cluster/rows/range/") ? key.split("/").slice(3) : [];
      if (network === undefined) return [];
      const node = this.manager.sim.cluster!.rangesOf(network).get(first!)?.node ?? "";
      return networks.has(network) && hosts.has(node)
        ? []
        : [`the range ${first} of network ${network} belongs to ${node || "nobody"}, which is gone`];
    });
  }
}

const sameTexts = (some: readonly string[], others: readonly string[]): boolean => [...some].sort().join() === [...others].sort().join();
