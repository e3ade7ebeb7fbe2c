// Compose projects on a controller with fakes. It makes the calls that Docker's plugin makes, in the same order.

import { isDeepStrictEqual } from "node:util";
import { hasCode } from "../../../src/base/errors.ts";
import { plannedDataPaths } from "../../../src/docker/projects/data-paths.ts";
import { domainText } from "../../../src/net/domain.ts";
import { bareAddress } from "../../../src/net/text.ts";
import { labelledOrMistake } from "../../../src/projects/access.ts";
import type { ListedContainer } from "../../../src/projects/claim.ts";
import { copiesAskedBy, isOneOff, wantsService } from "../../../src/projects/labels.ts";
import { dependsOnOf } from "../../../src/records/projects.ts";
import type { Bench } from "../fakes/controller.ts";

/** The labels of each service. */
export type ComposeServices = Readonly<Record<string, Readonly<Record<string, string>>>>;

/** In place of a driver: `ipam: { driver: weft }`. */
export const SPANNING = "spanning";

/** Among a service's labels: it has a volume. That has the service's name, unless the label `source` lists its volumes. */
export const VOLUME = { volume: "data" } as const;

/** Among a service's labels: it has a mount with `:ro`. */
export const READ_ONLY = { readOnly: "conf" } as const;

/** Among a service's labels: it neither exposes nor publishes a port. */
export const WITHOUT_PORTS = { ports: "none" } as const;

export interface Container {
  readonly project: string;
  readonly service: string;
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly network: string;
  /** The project's id in the labels of that network. */
  readonly projectId: string | undefined;
  sandbox: string | null;
  /** Whether Docker has tried to start it, and whether that has ever worked. */
  hasStarted: boolean;
  hasRun: boolean;
}

interface Network {
  readonly id: string;
  readonly driver: string;
}

/** What Docker and the projects' folders have on the host's disk. */
export interface Disk {
  readonly containers: readonly Container[];
  readonly networks: ReadonlyMap<string, Network>;
  readonly projectIds: ReadonlyMap<string, string | undefined>;
}

/** In place of a network's id, until the claim for it has been granted. */
const UNCLAIMED = "unclaimed";

let made = 0;

const labelsOf = (project: string, service: string, own: Container["labels"]): Container["labels"] => ({
  "com.docker.compose.project": project,
  "com.docker.compose.service": service,
  ...own,
});

/** Version 0.7.0 also reads `awaitsNetwork` and `domains`. */
function listed(container: Container): ListedContainer & { readonly awaitsNetwork: boolean; readonly domains: readonly string[] } {
  const { project, service, network, labels, sandbox, hasStarted, projectId } = container;
  const domains = labelledOrMistake(labels["weft.domain"]);
  return {
    project,
    composeName: service,
    networks: ["", UNCLAIMED].includes(network) ? [] : [network],
    awaitsNetwork: network === UNCLAIMED,
    isRunning: sandbox !== null,
    domains: typeof domains === "string" ? [] : domains.map(domainText),
    hasDomain: labels["weft.domain"] !== undefined,
    dependsOn: dependsOnOf({ labels }),
    ...(hasStarted && { copies: copiesAskedBy(labels) }),
    ...(projectId !== undefined && { projectIds: [projectId] }),
    ...(labels.volume !== undefined && { dataPath: `/${labels.volume}`, dataSources: (labels.source ?? service).split(",") }),
    ...(labels.readOnly !== undefined && { hasReadOnlyMount: true }),
  };
}

export class SimCompose {
  /** Replace it after a restart of the daemon. */
  bench: Bench;
  #containers: Container[] = [];
  /** Whether Docker has answered this daemon. */
  #isListed = false;
  /** The networks that were created for projects. */
  #networks = new Map<string, Network>();
  /** The ids in the projects' files. */
  #projectIds = new Map<string, string | undefined>();

  constructor(bench: Bench) {
    this.bench = bench;
    this.attach(bench);
  }

  attach(bench: Bench): void {
    this.bench = bench;
    this.#isListed = false;
    bench.controller.engines.addPlugin({
      hostWarnings: () => [],
      listProjects: async (mayWait) => (mayWait || this.#isListed ? this.list() : undefined),
      plannedDataPaths: (services, folder) => plannedDataPaths({ pid: () => null }, services, folder),
    });
  }

  /** `on`: the driver of a network for the project, or `{ external }` with the name of an existing one. Throws if a container is refused. */
  async up(project: string, services: ComposeServices, on: string | { readonly external: string } = "bridge", replicas = 1): Promise<void> {
    await this.stop(project);
    await this.#create(project, services, on, replicas, () => false);
    await this.#startEach(project, Object.keys(services));
  }

  /** `docker compose up -d --no-deps` for these services: other containers stay as they are, and so do those with the same labels. */
  async upOnly(project: string, services: ComposeServices, on: string | { readonly external: string } = SPANNING): Promise<void> {
    const stays = ({ service, labels, network }: Container): boolean =>
      !Object.hasOwn(services, service) ||
      (network !== UNCLAIMED && isDeepStrictEqual(labels, labelsOf(project, service, services[service]!)));
    for (const one of this.#of(project)) if (!stays(one)) await this.stop(project, one.service);
    await this.#create(project, services, on, 1, stays);
    await this.#startEach(project, Object.keys(services));
  }

  /** The steps of src/diagnostics/recreate.ts, which create another network and keep all services. */
  async recreate(project: string, driver: string = SPANNING): Promise<void> {
    await this.up(project, await this.#takeOffNetwork(project), driver);
  }

  /**
   * Writes the id into the project's files, or removes it. Like `weft project convert --cluster`, it then recreates the network of a
   * project that is up, and leaves stopped services stopped.
   */
  async setId(project: string, projectId: string | undefined): Promise<void> {
    this.#projectIds.set(project, projectId);
    if (!this.#networks.has(project)) return;
    const running = this.runningOf(project);
    await this.#create(project, await this.#takeOffNetwork(project), SPANNING, 1, () => false);
    await this.#startEach(project, running);
  }

  /** Stops the containers, and removes their network. Returns their services. */
  async #takeOffNetwork(project: string): Promise<ComposeServices> {
    const services = Object.fromEntries(this.#of(project).map(({ service, labels }) => [service, labels]));
    await this.stop(project);
    this.#containers = this.#containers.map((one) => (one.project === project ? { ...one, network: "", projectId: undefined } : one));
    await this.#removeNetwork(project);
    return services;
  }

  /** Like Compose, it creates all containers before the first start, which claims a spanning network. */
  async #create(
    project: string,
    services: ComposeServices,
    on: string | { readonly external: string },
    replicas: number,
    stays: (container: Container) => boolean,
  ): Promise<void> {
    const kept = this.#containers.filter((one) => one.project !== project || stays(one));
    const projectId = on === SPANNING ? this.#projectIds.get(project) : undefined;
    const createdOn = (network: string): Container[] =>
      Object.entries(services).flatMap(([service, own]) => {
        if (kept.some((one) => one.project === project && one.service === service)) return [];
        const labels = labelsOf(project, service, own);
        const names = Array.from({ length: replicas }, (_, at) => `${project}-${service}-${at + 1}`);
        return names.map(
          (name): Container => ({ project, service, name, labels, network, projectId, sandbox: null, hasStarted: false, hasRun: false }),
        );
      });
    if (on === SPANNING && !this.#networks.has(project)) this.#containers = [...kept, ...createdOn(UNCLAIMED)];
    const network =
      typeof on === "string" ? await this.#network(project, on) : this.bench.controller.networks.inspect(on.external).network.id;
    this.#containers = [...kept, ...createdOn(network)];
    this.list();
  }

  async #startEach(project: string, services: readonly string[]): Promise<void> {
    for (const service of services) await this.start(project, service);
  }

  /** Without `service`: all of them, like the next two. */
  async start(project: string, service?: string): Promise<void> {
    for (const container of this.#of(project, service))
      if (container.sandbox === null && container.network !== UNCLAIMED) await this.#start(container);
  }

  async stop(project: string, service?: string): Promise<void> {
    for (const container of this.#of(project, service)) {
      if (container.sandbox !== null) await this.bench.controller.containers.end(container.sandbox);
      container.sandbox = null;
    }
    if (this.#isListed) this.list();
  }

  /** `docker compose rm -sf` */
  async remove(project: string, service?: string): Promise<void> {
    await this.stop(project, service);
    const removed = this.#of(project, service);
    this.#containers = this.#containers.filter((one) => !removed.includes(one));
    this.list();
  }

  async down(project: string): Promise<void> {
    await this.remove(project);
    await this.#removeNetwork(project);
  }

  async #removeNetwork(project: string): Promise<void> {
    this.list();
    const network = this.#networks.get(project);
    if (network !== undefined && network.driver !== SPANNING) await this.bench.controller.projects.retireNetwork(network.id);
    this.#networks.delete(project);
    if (network?.driver === SPANNING) await this.review();
    await this.bench.controller.containers.followDomainLabels();
  }

  /** Gives up the spanning networks that Docker no longer has, as the plugin does from time to time. That can wait for a manager. */
  async review(): Promise<void> {
    const needed = new Set(Array.from(this.#networks.values(), ({ id }) => id));
    await this.bench.controller.projects.keepNetworks(needed).catch((error: unknown) => {
      if (!hasCode(error, "UNAVAILABLE")) throw error;
    });
  }

  /** The driver of the project's network, if Docker has one. */
  driverOf(project: string): string | undefined {
    return this.#networks.get(project)?.driver;
  }

  /** Weft's id of that network. */
  networkOf(project: string): string | undefined {
    return this.#networks.get(project)?.id;
  }

  has(project: string): boolean {
    return this.#of(project).length > 0;
  }

  containersOf(project: string): readonly Readonly<Container>[] {
    return this.#of(project);
  }

  /** The services whose containers run. */
  runningOf(project: string): string[] {
    return this.#of(project).flatMap(({ service, sandbox }) => (sandbox === null ? [] : service));
  }

  /** For a snapshot of the whole machine. */
  copyDisk(): Disk {
    return structuredClone({ containers: this.#containers, networks: this.#networks, projectIds: this.#projectIds });
  }

  restoreDisk({ containers, networks, projectIds }: Disk): void {
    this.#containers = containers.map((one) => ({ ...one }));
    this.#networks = new Map(networks);
    this.#projectIds = new Map(projectIds);
  }

  /** Sends Docker's list of containers. */
  list(): void {
    this.#isListed = true;
    this.bench.controller.projects.noteListed(this.#containers.filter((one) => !isOneOff(one)).map(listed));
  }

  #of(project: string, service?: string): Container[] {
    return this.#containers.filter((one) => one.project === project && one.service === (service ?? one.service));
  }

  async #network(project: string, driver: string): Promise<string> {
    const { networks, projects } = this.bench.controller;
    const names = { project, composeName: `${project}_default` };
    if (this.#networks.has(project)) return this.#networks.get(project)!.id;
    const settings = { options: {}, subnets: [], internal: false, enableIpv4: true, enableIpv6: false };
    const projectId = this.#projectIds.get(project);
    const { id } = await (driver === SPANNING
      ? projects.claimNetwork({ ...names, ...settings }, projectId)
      : networks.create({ name: `docker-${++made}`, driver }));
    this.#networks.set(project, { id, driver });
    if (driver !== SPANNING) await projects.nameNetwork(id, names);
    return id;
  }

  /** As for Docker 29, which says whose address it requests. */
  async #lease({ name, network }: Container): Promise<string> {
    const { engines } = this.bench.controller;
    const owner = { engine: "docker", name } as const;
    const address = (await engines.leaseKept(network, "ipv4", owner)) ?? (await engines.leaseAddress(network, "ipv4", null));
    await engines.keepAddresses(network, owner, [{ address, isChosen: false }]);
    return address;
  }

  async #start(container: Container): Promise<void> {
    const { name, labels, network, service } = container;
    const { containers, projects, sandboxes } = this.bench.controller;
    container.hasStarted = true;
    await projects.admit({ name, labels, network, ...(!container.hasRun && { firstStart: { lacksPorts: labels.ports === "none" } }) });
    const namespacePath = `/run/docker/netns/${++made}`;
    const ipv4 = bareAddress(await this.#lease(container));
    this.bench.namespaces.addForeign(namespacePath);
    const hostName = await containers.attach({ engine: "docker", namespacePath, name: `docker-${made}`, attach: { network, ipv4 } });
    const { sandbox, endpoints } = sandboxes.list().find((one) => one.sandbox.namespacePath === namespacePath)!;
    container.sandbox = sandbox.id;
    container.hasRun = true;
    this.bench.namespaces.moveHostLink(hostName, namespacePath, "eth0", endpoints[0]!.endpoint.mac!);
    await containers.settle();
    await containers.describe(sandbox.id, { name, hostname: name, labels, aliases: [service], network });
    if (this.#isListed) this.list();
    if (wantsService({ engine: "docker", labels })) await containers.applyDomainLabel(sandbox.id);
    else if (labels["weft.service"]) await containers.enlist(sandbox.id, labels["weft.service"]);
    await containers.followDomainLabels();
  }
}
