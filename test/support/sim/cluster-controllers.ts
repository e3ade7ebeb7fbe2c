// Hosts of a simulated cluster (cluster-world.ts) with the real controller, whose kernel and data path are fakes.
import type { ControllerLog } from "../../../src/controller/controller.ts";
import type { OtherHosts } from "../../../src/faults/across-hosts.ts";
import type { Fault } from "../../../src/faults/faults.ts";
import { EmbeddedIpam } from "../../../src/ipam/embedded.ts";
import { NullIpam } from "../../../src/ipam/null.ts";
import { IpamRegistry } from "../../../src/ipam/registry.ts";
import { type Bench, countingBytes, startController } from "../fakes/controller.ts";
import { FaultyHost } from "../fakes/faults.ts";
import { MemoryDatapath } from "../fakes/memory-datapath.ts";
import { MemoryNamespaces } from "../fakes/memory-namespaces.ts";
import { MemoryNat } from "../fakes/memory-nat.ts";
import { MemoryPrograms } from "../fakes/memory-programs.ts";
import type { MemoryStore } from "../fakes/memory-store.ts";
import { random } from "../random.ts";
import { SimHost, World } from "./cluster-world.ts";

export interface ControlledHost extends Bench {
  readonly host: SimHost;
  readonly programs: MemoryPrograms;
  readonly nat: MemoryNat;
  readonly faulty: FaultyHost;
}

const faultyHosts = new WeakMap<SimHost, FaultyHost>();

/** How a host's faults reach other hosts, which are always there. */
const othersOf = (host: SimHost): OtherHosts => ({
  self: host.name,
  whyUnreachable: () => null,
  async connect(id) {
    const other = host.world.hosts.find(({ cluster }) => cluster?.self?.id === id)!;
    const { foreign } = faultyHosts.get(other)!;
    return {
      find: async (selectors) => foreign.find(selectors),
      begin: (order, isTrial) => foreign.begin(order, isTrial),
      renew: (fault) => foreign.renew(fault),
      end: (fault) => foreign.end(fault),
      close: () => {},
    };
  },
});

type Parts = NonNullable<Parameters<typeof startController>[0]>;

/** What a controller gets instead of the plain fakes. */
interface Equipment extends Pick<Parts, "datapath" | "keys" | "namespaces" | "open"> {
  readonly nat?: MemoryNat;
  readonly programs?: MemoryPrograms;
  /** Faults that an earlier daemon had. */
  readonly faults?: readonly Fault[];
  /** Called when the host has its next process. */
  readonly options?: () => Parts["options"];
}

/** Starts another process for the host, with its own or another state directory. */
export async function startControlled(
  host: SimHost,
  randomBytes: (count: number) => Uint8Array,
  directory?: MemoryStore,
  egress = false,
  equipment: Equipment = {},
): Promise<ControlledHost> {
  const cluster = await host.openCluster(directory);
  const ipam = new IpamRegistry([new EmbeddedIpam(), new NullIpam()], null, cluster.pools);
  const underlay = { addresses: [host.address], mtuBytes: 1500, vxlanPort: 4789 };
  const {
    nat = new MemoryNat(),
    programs = new MemoryPrograms(),
    namespaces = new MemoryNamespaces(),
    faults = [],
    options: more,
    ...parts
  } = equipment;
  const log: ControllerLog = (level, message, fields) => host.world.log(host.name, `${level} ${message} ${JSON.stringify(fields ?? {})}`);
  const datapath = parts.datapath ?? new MemoryDatapath(namespaces);
  const faulty = new FaultyHost();
  const clock = { nowIso: () => new Date(host.world.time.nowMs).toISOString() };
  const options = { clock, cluster, ipam, underlay, programs, randomBytes, log, nat, egress, faults: faulty.faults, ...more?.() };
  const bench = await startController({ ...parts, store: host.store, namespaces, datapath, options });
  await bench.controller.restore();
  await cluster.start(bench.controller.clusterHost);
  bench.controller.projects.follow(host.world.time.timersOf(host.process));
  await faulty.follow(bench.controller, faults, othersOf(host));
  faultyHosts.set(host, faulty);
  return { host, programs, nat, faulty, ...bench };
}

export class ControlledCluster {
  readonly world = new World(random(1));
  readonly hosts: ControlledHost[] = [];
  /** Source of the next id, for objects that two hosts create from the same template. */
  nextId: Uint8Array | null = null;
  readonly #egress: boolean;

  constructor(egress = false) {
    this.#egress = egress;
  }

  /** All hosts are managers, and the first is serving. `egress`: they join overlays automatically. `probes`: they probe each other. */
  static async of(count: number, egress = false, probes = false): Promise<ControlledCluster> {
    const cluster = new ControlledCluster(egress);
    cluster.world.network.hasProbes = probes;
    const { host } = await cluster.#start(1);
    await cluster.finish(host.cluster!.init({ advertiseAddress: "" }));
    while (cluster.hosts.length < count) await cluster.join();
    return cluster;
  }

  /** Adds another manager. */
  join(): Promise<ControlledHost> {
    return this.#join("manager", false);
  }

  /** Adds a worker. */
  joinWorker(): Promise<ControlledHost> {
    return this.#join("worker", false);
  }

  /** Adds a worker that other hosts can't connect to. */
  joinRoaming(): Promise<ControlledHost> {
    return this.#join("worker", true);
  }

  async #join(role: "manager" | "worker", isRoaming: boolean): Promise<ControlledHost> {
    const [first] = this.hosts;
    const { token } = await this.finish(first!.host.cluster!.createToken({ role, ttlS: null, uses: 1 }));
    const added = await this.#start(this.hosts.length + 1);
    await this.finish(added.host.cluster!.join({ token, managers: [first!.host.address], advertiseAddress: "", isRoaming }));
    return added;
  }

  async #start(number: number): Promise<ControlledHost> {
    const host = new SimHost(this.world, number);
    const counting = countingBytes();
    const randomBytes = (count: number): Uint8Array => {
      const bytes = this.nextId ?? counting(count);
      this.nextId = null;
      return bytes;
    };
    const controlled = await this.finish(startControlled(host, randomBytes, undefined, this.#egress));
    this.hosts.push(controlled);
    return controlled;
  }

  /** Advances time until the work is done. */
  finish<T>(work: Promise<T>): Promise<T> {
    return this.world.finish("a request", work);
  }

  /** Advances time until all hosts have received and applied every change. */
  async settle(): Promise<void> {
    await this.world.time.pass(1000);
  }

  /** Advances time until all hosts have compared their state with the rows, as they do every minute, and applied the differences. */
  async compare(): Promise<void> {
    await this.world.time.pass(60_000);
    await this.settle();
  }
}
