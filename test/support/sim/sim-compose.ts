// Compose projects on a controller with fakes. It makes the calls that Docker's plugin makes, in the same order.

import { bareAddress } from "../../../src/net/text.ts";
import type { ListedContainer } from "../../../src/projects/claim.ts";
import { wantsService } from "../../../src/projects/labels.ts";
import type { Bench } from "../fakes/controller.ts";

/** The labels of each service. */
export type ComposeServices = Readonly<Record<string, Readonly<Record<string, string>>>>;

/** In place of a driver: `ipam: { driver: weft }`. */
export const SPANNING = "spanning";

interface Container {
  readonly project: string;
  readonly service: string;
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly network: string;
  sandbox: string | null;
}

let made = 0;

export class SimCompose {
  /** Replace it after a restart of the daemon. */
  bench: Bench;
  #containers: Container[] = [];
  /** The networks that were created for projects. */
  readonly #networks = new Map<string, { readonly id: string; readonly driver: string }>();

  constructor(bench: Bench) {
    this.bench = bench;
    this.attach(bench);
  }

  attach(bench: Bench): void {
    this.bench = bench;
    bench.controller.engines.addPlugin({
      hostWarnings: () => [],
      labelsOfProject: async (project) => this.#of(project).map(({ labels }) => labels),
    });
  }

  /** `on`: the driver of a network for the project, or `{ external }` with the name of an existing one. Throws if a container is refused. */
  async up(project: string, services: ComposeServices, on: string | { readonly external: string } = "bridge", replicas = 1): Promise<void> {
    const network =
      typeof on === "string" ? await this.#network(project, on) : this.bench.controller.networks.inspect(on.external).network.id;
    await this.stop(project);
    const created = Object.entries(services).flatMap(([service, own]) => {
      const labels = { "com.docker.compose.project": project, "com.docker.compose.service": service, ...own };
      const names = Array.from({ length: replicas }, (_, at) => `${project}-${service}-${at + 1}`);
      return names.map((name): Container => ({ project, service, name, labels, network, sandbox: null }));
    });
    this.#containers = [...this.#containers.filter((one) => one.project !== project), ...created];
    this.list();
    await this.start(project);
  }

  async start(project: string): Promise<void> {
    for (const container of this.#of(project)) if (container.sandbox === null) await this.#start(container);
  }

  async stop(project: string): Promise<void> {
    for (const container of this.#of(project)) {
      if (container.sandbox !== null) await this.bench.controller.containers.end(container.sandbox);
      container.sandbox = null;
    }
  }

  async down(project: string): Promise<void> {
    await this.stop(project);
    this.#containers = this.#containers.filter((one) => one.project !== project);
    this.list();
    const network = this.#networks.get(project);
    if (network !== undefined && network.driver !== SPANNING) await this.bench.controller.projects.retireNetwork(network.id);
    this.#networks.delete(project);
    if (network?.driver === SPANNING) await this.review();
    await this.bench.controller.containers.followDomainLabels();
  }

  /** Gives up the spanning networks that Docker no longer has, as the plugin does from time to time. */
  async review(): Promise<void> {
    await this.bench.controller.projects.keepNetworks(new Set(Array.from(this.#networks.values(), ({ id }) => id)));
  }

  /** The driver of the project's network, if Docker has one. */
  driverOf(project: string): string | undefined {
    return this.#networks.get(project)?.driver;
  }

  has(project: string): boolean {
    return this.#of(project).length > 0;
  }

  /** Sends Docker's list of containers. */
  list(): void {
    const listed = this.#containers.map(
      ({ project, service, network }): ListedContainer => ({ project, composeName: service, networks: [network] }),
    );
    this.bench.controller.projects.noteListed(listed);
  }

  #of(project: string): Container[] {
    return this.#containers.filter((one) => one.project === project);
  }

  async #network(project: string, driver: string): Promise<string> {
    const { networks, projects } = this.bench.controller;
    const names = { project, composeName: `${project}_default` };
    if (this.#networks.has(project)) return this.#networks.get(project)!.id;
    const settings = { options: {}, subnets: [], internal: false, enableIpv4: true, enableIpv6: false };
    const { id } = await (driver === SPANNING
      ? projects.claimNetwork({ ...names, ...settings })
      : networks.create({ name: `docker-${++made}`, driver }));
    this.#networks.set(project, { id, driver });
    if (driver !== SPANNING) await projects.nameNetwork(id, names);
    return id;
  }

  async #start(container: Container): Promise<void> {
    const { name, labels, network, service } = container;
    const { containers, engines, projects, sandboxes } = this.bench.controller;
    await projects.admit({ name, labels, network });
    const namespacePath = `/run/docker/netns/${++made}`;
    const ipv4 = bareAddress(await engines.leaseAddress(network, "ipv4", null));
    const hostName = await containers.attach({ engine: "docker", namespacePath, name: `docker-${made}`, attach: { network, ipv4 } });
    const { sandbox, endpoints } = sandboxes.list().find((one) => one.sandbox.namespacePath === namespacePath)!;
    container.sandbox = sandbox.id;
    this.bench.namespaces.moveHostLink(hostName, namespacePath, "eth0", endpoints[0]!.endpoint.mac!);
    await containers.settle();
    await containers.describe(sandbox.id, { name, hostname: name, labels, aliases: [service], network });
    if (wantsService({ engine: "docker", labels })) await containers.applyDomainLabel(sandbox.id);
    else if (labels["weft.service"]) await containers.enlist(sandbox.id, labels["weft.service"]);
    await containers.followDomainLabels();
  }
}
