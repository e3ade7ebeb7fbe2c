// Hosts of a simulated cluster (cluster-controllers.ts) with a container engine. Docker's requests go through the real IPAM driver.
import pino from "pino";
import { Containers, NO_LIMIT } from "../../../src/cni/containers.ts";
import type { Diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { DockerIpam } from "../../../src/docker/addresses/ipam.ts";
import { KeptAddresses } from "../../../src/docker/addresses/kept.ts";
import type { Inspected, Listed } from "../../../src/docker/mirror/answers.ts";
import { DockerRecords } from "../../../src/docker/records.ts";
import { bareAddress } from "../../../src/net/text.ts";
import type { NetworkRecord } from "../../../src/records/records.ts";
import { partOf } from "../../../src/store/part.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "./cluster-controllers.ts";

export type EngineKind = "docker 29" | "docker 28" | "podman";
export const DAY_MS = 86_400_000;
const DOCKERS_ID = "d".repeat(64);

interface Container {
  readonly id: string;
  readonly fixed: string | null;
  /** While Docker holds its lock. */
  starting: Promise<unknown> | null;
  run: { readonly endpoint: string; readonly path: string; readonly addresses: readonly string[] } | null;
}

export class EngineHost {
  readonly kind: EngineKind;
  readonly containers = new Map<string, Container>();
  controlled: ControlledHost;
  /** As while dockerd restores its containers. */
  isApiSilent = false;
  /** The containers that are missing from Docker's files until they join. */
  readonly hidden = new Set<string>();
  readonly #site: KeptCluster;
  readonly #joining = new Map<string, string>();
  #docker!: { readonly records: DockerRecords; readonly kept: KeptAddresses; readonly ipam: DockerIpam };
  #podman!: Containers;

  constructor(site: KeptCluster, controlled: ControlledHost, kind: EngineKind) {
    this.#site = site;
    this.controlled = controlled;
    this.kind = kind;
  }

  get name(): string {
    return this.controlled.host.name;
  }

  get #network(): NetworkRecord {
    return this.controlled.controller.networks.inspect("shop").network;
  }

  /** After a crash. All containers have ended without a word. */
  async boot(): Promise<void> {
    const { world } = this.#site.cluster;
    const clock = { nowIso: () => new Date(world.time.nowMs + this.#site.skippedMs).toISOString() };
    const { host } = this.controlled;
    this.controlled = await startControlled(host, world.random.bytes, undefined, true, { options: () => ({ clock }) });
    const { controller } = this.controlled;
    for (const container of this.containers.values()) container.run = null;
    const records = await DockerRecords.open(partOf(host.store, "docker/"));
    await records.setVersion(this.kind === "docker 29" ? "29.0.0" : "28.5.2");
    await records.setNetwork(DOCKERS_ID, {
      network: this.#network.id,
      isOwn: false,
      name: "shop",
      isRemoved: false,
      hasGateway: false,
      leavesByLan: false,
      isInternal: false,
    });
    for (const [id] of records.endpointsOf(DOCKERS_ID)) await records.setEndpoint(id, null);
    for (const { sandbox } of controller.sandboxes.list()) if (sandbox.engine === "docker") await controller.containers.end(sandbox.id);
    const kept = new KeptAddresses({
      ...{ host: controller, records, timers: world.time.timersOf(host.process) },
      docker: { inspect: (id) => this.#inspect(id) as Promise<Inspected> },
      listed: () => (this.isApiSilent ? null : (this.#list() as Listed[])),
      files: {
        list: () =>
          [...this.containers].flatMap(([name, { id, run }]) =>
            this.hidden.has(name) ? [] : { id, name, isRunning: run !== null, networks: [DOCKERS_ID] },
          ),
        nameIn: (path) => this.#joining.get(path) ?? null,
      },
    });
    this.#docker = { records, kept, ipam: new DockerIpam(controller, records, async () => 0, kept) };
    this.#podman = new Containers(controller.containers, pino({ level: "silent" }));
    await this.#podman.removeEnded();
  }

  async #inspect(id: string): Promise<object> {
    if (this.isApiSilent) await new Promise(() => {});
    await [...this.containers.values()].find((one) => one.id === id)?.starting?.catch(() => {});
    return {};
  }

  #list(): object[] {
    return Array.from(this.containers, ([name, { run }]) => ({
      Names: [`/${name}`],
      NetworkSettings: { Networks: { shop: { NetworkID: DOCKERS_ID, EndpointID: run?.endpoint ?? "" } } },
    }));
  }

  /** `fixed`: its `--ip`. */
  create(name: string, fixed: string | null = null): void {
    this.containers.set(name, { id: this.#site.cluster.world.newId(), fixed, starting: null, run: null });
  }

  /** Returns its addresses, without prefix lengths. */
  async start(name: string): Promise<readonly string[]> {
    const container = this.containers.get(name)!;
    const endpoint = this.#site.cluster.world.newId();
    const path = `/run/netns/${endpoint}`;
    const starting = Promise.resolve().then(() =>
      this.kind === "podman" ? this.#setUp(name, container, path) : this.#connect(name, container, endpoint, path),
    );
    container.starting = starting;
    container.run = { endpoint, path, addresses: await starting };
    return container.run.addresses;
  }

  async #setUp(name: string, { id, fixed }: Container, namespacePath: string): Promise<string[]> {
    this.controlled.namespaces.addForeign(namespacePath);
    const { own } = await this.#podman.attach(
      {
        ...{ container: { engine: "podman", id }, namespacePath, name, hostname: name, labels: {}, network: this.#network },
        ...{ interfaceName: "eth0", cniNetwork: "shop", aliases: [], mac: "", addresses: fixed === null ? [] : [fixed], publish: [] },
        ...{ dns: { servers: [], search: [], options: [] }, limit: NO_LIMIT },
      },
      false,
    );
    return [own.endpoint.ipv4!, own.endpoint.ipv6!].map(bareAddress);
  }

  async #connect(name: string, { fixed }: Container, EndpointID: string, path: string): Promise<string[]> {
    const { records, kept, ipam } = this.#docker;
    const { controller, namespaces } = this.controlled;
    const Options = this.kind === "docker 29" ? { "com.docker.network.endpoint.name": name } : {};
    const addresses: string[] = [];
    try {
      for (const [at, { subnet }] of this.#network.ipam.entries()) {
        const answer = await ipam.requestAddress({ PoolID: `shop ${subnet}`, Address: at === 0 ? fixed : null, Options });
        addresses.push(bareAddress((answer as { Address: string }).Address));
      }
      const [ipv4 = "", ipv6 = ""] = addresses;
      const record = { networkId: DOCKERS_ID, ipv4, ipv6, mac: "", interfaceName: "", stopSignal: null };
      await records.setEndpoint(EndpointID, { ...record, joined: null });
      this.#joining.set(path, name);
      await kept.join({ NetworkID: DOCKERS_ID, EndpointID, SandboxKey: path }, async () => {
        await records.setEndpoint(EndpointID, { ...record, joined: path });
        const attach = { network: "shop", ipv4, ipv6 };
        await controller.containers.attach({ engine: "docker", namespacePath: path, name: EndpointID, attach, leavesByHost: true });
        return {};
      });
      const { guest, mac } = controller.sandboxes.inspect(EndpointID).endpoints[0]!.endpoint;
      await namespaces.create(path);
      namespaces.moveHostLink(guest!.hostName, path, "eth0", mac!);
      await controller.containers.settle();
      return addresses;
    } catch (error) {
      await this.#release(EndpointID, addresses);
      throw error;
    }
  }

  async #release(endpoint: string, addresses: readonly string[]): Promise<void> {
    const { records, ipam } = this.#docker;
    await records.setEndpoint(endpoint, null);
    for (const [at, Address] of addresses.entries())
      await ipam.releaseAddress({ PoolID: `shop ${this.#network.ipam[at]!.subnet}`, Address });
  }

  async stop(name: string): Promise<void> {
    const container = this.containers.get(name)!;
    const { id, run } = container;
    if (run === null) return;
    container.run = null;
    if (this.kind === "podman") return await this.#podman.detach({ engine: "podman", id }, "eth0");
    await this.controlled.controller.containers.detach({ engine: "docker", namespacePath: run.path }, { network: this.#network.id });
    await this.#release(run.endpoint, run.addresses);
  }

  async remove(name: string): Promise<void> {
    await this.stop(name);
    this.containers.delete(name);
  }

  warnings(): Diagnostic[] {
    return this.#docker.kept.warnings();
  }

  /** What the daemon does from time to time. */
  async review(): Promise<void> {
    await this.#docker.kept.review();
    await this.controlled.controller.engines.reviewReservations();
  }
}

/** A manager, workers with these engines, and the overlay "shop" with both families. */
export class KeptCluster {
  readonly cluster: ControlledCluster;
  readonly workers: EngineHost[] = [];
  manager: ControlledHost;
  /** How far the workers' clocks were set forward. */
  skippedMs = 0;

  private constructor(cluster: ControlledCluster) {
    this.cluster = cluster;
    this.manager = cluster.hosts[0]!;
  }

  static async of(kinds: readonly EngineKind[], subnet = "10.1.0.0/24"): Promise<KeptCluster> {
    const site = new KeptCluster(await ControlledCluster.of(1, true));
    const { cluster, manager } = site;
    for (const kind of kinds) site.workers.push(new EngineHost(site, await cluster.joinWorker(), kind));
    const ipam = [{ subnet }, { subnet: "fd01::/64" }];
    await cluster.finish(manager.controller.networks.create({ name: "shop", driver: "overlay", ipam, enableIpv6: true }));
    await cluster.settle();
    for (const worker of site.workers) await site.reboot(worker);
    await cluster.settle();
    return site;
  }

  finish<T>(work: Promise<T>): Promise<T> {
    return this.cluster.finish(work);
  }

  async reboot(worker: EngineHost): Promise<void> {
    worker.controlled.host.crash();
    await this.finish(worker.boot());
  }

  async startManager(): Promise<void> {
    this.manager = await this.finish(startControlled(this.manager.host, this.cluster.world.random.bytes, undefined, true));
    await this.cluster.world.time.pass(20_000);
  }

  async setAvailability({ controlled }: EngineHost, availability: "active" | "pause" | "drain"): Promise<void> {
    await this.finish(this.manager.host.cluster!.updateNode(controlled.host.nodeId, { availability }));
    await this.cluster.settle();
  }

  /** Creates and starts a container, and lets its host claim spares. */
  async run(worker: EngineHost, name: string, fixed: string | null = null): Promise<readonly string[]> {
    worker.create(name, fixed);
    const addresses = await this.finish(worker.start(name));
    await this.finish(worker.review());
    return addresses;
  }

  /** The addresses that have rows. */
  async claimed(): Promise<string[]> {
    const rows = await this.manager.host.store.list("cluster/rows/address/");
    return rows.map(({ key }) => key.slice(key.lastIndexOf("/") + 1));
  }
}
