// Container engines that run at random: they call the controller through their plugins, in the order in which Docker and the runtimes of
// CNI do. An engine may stop after any request, repeat one, or lose a container without a word.
import pino from "pino";
import { WeftError } from "../../../src/base/errors.ts";
import { Containers } from "../../../src/cni/containers.ts";
import type { CnmController } from "../../../src/controller/controller.ts";
import type { NotReady } from "../../../src/controller/state/members.ts";
import { DockerIpam } from "../../../src/docker/addresses/ipam.ts";
import { DockerDriver } from "../../../src/docker/driver.ts";
import { DockerNetworks } from "../../../src/docker/networks/networks.ts";
import { DockerRecords } from "../../../src/docker/records.ts";
import { parsePortSpec } from "../../../src/net/port-spec.ts";
import { partOf } from "../../../src/store/part.ts";
import { gatewaysWithoutFiles, keptWithoutApi } from "../docker/docker-places.ts";
import type { Random } from "../random.ts";
import type { Bench } from "./controller.ts";

const log = pino({ level: "silent" });

/** What the containers of a story are called, and where they are. */
export interface Cast {
  readonly networks: readonly string[];
  readonly services: readonly string[];
  readonly roles: readonly string[];
}

/** What an engine does, up to the next request. */
type Course = AsyncGenerator<void, void>;

interface DockerEndpoint {
  readonly ids: { readonly NetworkID: string; readonly EndpointID: string };
  readonly PoolID: string;
  readonly Address: string;
  /** Its interface on the host. */
  hostName: string;
}

interface DockerContainer {
  readonly name: string;
  readonly SandboxKey: string;
  /** By network. */
  readonly endpoints: Map<string, DockerEndpoint>;
  /** What Docker is about to do with it. */
  course: Course | null;
}

export class Engines {
  readonly #cast: Cast;
  readonly #controller: CnmController;
  readonly #namespaces: Bench["namespaces"];
  readonly #cni: Containers;
  readonly #docker: { readonly driver: DockerDriver; readonly ipam: DockerIpam; readonly networks: DockerNetworks };
  readonly #containers: readonly DockerContainer[] = ["d1", "d2"].map((name) => ({
    ...{ name, SandboxKey: `/run/docker/netns/${name}`, endpoints: new Map(), course: null },
  }));
  #endpoints = 0;
  /** Why Docker's containers can't serve, by their sandboxes. */
  readonly #notReady = new Map<string, NotReady | null>();

  static async start(bench: Pick<Bench, "controller" | "namespaces" | "store">, cast: Cast): Promise<Engines> {
    return new Engines(bench, cast, await DockerRecords.open(partOf(bench.store, "docker/")));
  }

  private constructor({ controller, namespaces }: Pick<Bench, "controller" | "namespaces">, cast: Cast, records: DockerRecords) {
    this.#cast = cast;
    this.#controller = controller;
    this.#namespaces = namespaces;
    this.#cni = new Containers(controller.containers, log);
    const networks = new DockerNetworks({ host: controller, records, log, clusterPort: 7946 });
    const driver = new DockerDriver({
      host: controller,
      records,
      networks,
      log,
      gateways: gatewaysWithoutFiles(controller, records),
      joined: () => {},
    });
    this.#docker = {
      driver,
      networks,
      ipam: new DockerIpam(controller, records, () => driver.removeEnded(), keptWithoutApi(controller, records)),
    };
  }

  // ── CNI ──────────────────────────────────────────────────────────────────────────────────────────────────────────────

  readonly #pods = ["p1", "p2"];
  #pathOf = (pod: string): string => `/run/netns/${pod}`;

  async addPod(dice: Random): Promise<void> {
    const { networks, services, roles } = this.#cast;
    const id = dice.pick(this.#pods);
    const { network } = this.#controller.networks.inspect(dice.pick(networks));
    const labels = { role: dice.pick(roles), ...(dice.chance(0.5) ? { "weft.service": dice.pick(services) } : {}) };
    if (this.#namespaces.inode(this.#pathOf(id)) === null) this.#namespaces.addForeign(this.#pathOf(id));
    await this.#cni.attach(
      {
        ...{ container: { engine: "cni", id }, namespacePath: this.#pathOf(id), interfaceName: dice.pick(["eth0", "eth1"]) },
        ...{ network, cniNetwork: network.name, name: id, hostname: id, addresses: [], mac: "" },
        aliases: dice.chance(0.3) ? ["db"] : [],
        // Kubernetes' labels may arrive later.
        ...(dice.chance(0.3) ? { isUnnamed: true, labels: {} } : { labels }),
        publish: dice.chance(0.3) ? [parsePortSpec(`${7000 + dice.below(3)}:80`)] : [],
        limit: { incoming: null, outgoing: null },
        dns: { servers: [], search: [], options: [] },
      },
      dice.chance(0.1),
    );
  }

  async deletePod(dice: Random): Promise<void> {
    await this.#cni.detach({ engine: "cni", id: dice.pick(this.#pods) }, dice.pick(["eth0", "eth1"]));
  }

  /** Its runtime never reports the end. */
  async losePod(dice: Random): Promise<void> {
    await this.#namespaces.delete(this.#pathOf(dice.pick(this.#pods)));
    await this.#cni.removeEnded();
  }

  async labelPod(dice: Random): Promise<void> {
    const pods = this.#controller.containers.list();
    if (pods.length > 0) await this.#controller.containers.label(dice.pick(pods).id, { role: dice.pick(this.#cast.roles) });
    await this.#cni.enlistAll();
  }

  /** What engines would report if another daemon had run instead. */
  async tell(controller: CnmController): Promise<void> {
    const services = await this.#controller.services.list();
    const leaving = services.flatMap(({ members }) => members).filter(({ state }) => state === "draining");
    for (const { sandbox } of leaving) this.#drain(controller, sandbox.id);
    for (const [id, reason] of this.#notReady) controller.containers.setNotReady(id, reason);
    await new Promise(setImmediate);
  }

  /** Nobody waits for the member's last connections. */
  #drain({ containers }: CnmController, id: string): void {
    containers.drain(id).catch(() => {});
  }

  // ── Docker ───────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Docker pauses a container, or lets it run again. */
  async pause(dice: Random): Promise<void> {
    const running = this.#controller.sandboxes.list().filter(({ sandbox }) => sandbox.engine === "docker");
    if (running.length === 0) return;
    const { id } = dice.pick(running).sandbox;
    const reason = dice.pick([null, { state: "unhealthy", reason: "it is paused" } as const]);
    this.#notReady.set(id, reason);
    this.#controller.containers.setNotReady(id, reason);
    await new Promise(setImmediate);
  }

  /** Docker goes on with a container, or begins to start, to connect or to stop it. */
  async goOn(dice: Random): Promise<void> {
    const container = dice.pick(this.#containers);
    const begun = (): Course => {
      const network = dice.pick(this.#cast.networks);
      const isConnected = container.endpoints.has(network);
      return isConnected || dice.chance(0.2) ? this.#stop(container, dice) : this.#connect(container, network, dice);
    };
    container.course ??= begun();
    try {
      for (let requests = 1 + dice.below(12); requests > 0; requests--) {
        if ((await container.course.next()).done) {
          container.course = null;
          break;
        }
      }
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      // Docker takes back what it has begun.
      for await (const _ of this.#stop(container, dice));
      container.course = null;
    }
  }

  async *#connect({ name, SandboxKey, endpoints }: DockerContainer, network: string, dice: Random): Course {
    const { driver, ipam, networks } = this.#docker;
    const { containers } = this.#controller;
    const { services, roles } = this.#cast;
    const NetworkID = Buffer.from(network.padEnd(32)).toString("hex");
    const ids = { NetworkID, EndpointID: `${name}${++this.#endpoints}`.padEnd(64, "0") };
    const options = { "weft.network": network, ...(network === "web" ? { "weft.gateway": "true" } : {}) };
    await networks.create({ NetworkID, Options: { "com.docker.network.generic": options }, IPv4Data: [], IPv6Data: [] });
    yield;
    const { PoolID } = ipam.requestPool({ Options: { "weft.network": network } }) as { PoolID: string };
    const { Address } = (await ipam.requestAddress({ PoolID })) as { Address: string };
    const endpoint = { ids, PoolID, Address, hostName: "" };
    endpoints.set(network, endpoint);
    yield;
    const { Interface } = (await driver.createEndpoint({ ...ids, Interface: { Address } })) as { Interface: { MacAddress: string } };
    yield;
    for (let times = dice.chance(0.2) ? 2 : 1; times > 0; times--) {
      const { InterfaceName } = (await driver.join({ ...ids, SandboxKey })) as { InterfaceName: { SrcName: string } };
      endpoint.hostName = InterfaceName.SrcName;
      yield;
    }
    this.#namespaces.moveHostLink(endpoint.hostName, SandboxKey, `eth${endpoints.size}`, Interface.MacAddress);
    await containers.settle();
    yield;
    const Proto = 6;
    const ports = dice.chance(0.5) ? [{ Proto, Port: 80, HostPort: 6000 + dice.below(3) }] : [];
    await driver.publish({ ...ids, Options: { "com.docker.network.portmap": ports } });
    yield;
    const sandbox = this.#sandboxIn(SandboxKey);
    await containers.describe(sandbox, {
      ...{ name: dice.pick([name, `${name}-new`, "a"]), hostname: name, labels: { role: dice.pick(roles) } },
      ...{ aliases: dice.chance(0.3) ? ["db"] : [], network: this.#controller.networks.inspect(network).network.id },
      extraHosts: dice.chance(0.3) ? [{ name: "example.com", address: "198.51.100.7" }] : [],
    });
    yield;
    if (dice.chance(0.5)) await containers.enlist(sandbox, dice.pick(services));
    yield;
    await containers.enlistRefused();
  }

  #sandboxIn(namespacePath: string): string {
    return this.#controller.sandboxes.list().find(({ sandbox }) => sandbox.namespacePath === namespacePath)?.sandbox.id ?? "";
  }

  async *#stop({ SandboxKey, endpoints }: DockerContainer, dice: Random): Course {
    const { driver, ipam } = this.#docker;
    if (dice.chance(0.2)) {
      // Docker was killed, with its containers.
      await this.#namespaces.delete(SandboxKey);
      await driver.removeEnded();
      endpoints.clear();
      return;
    }
    if (endpoints.size === 1) this.#drain(this.#controller, this.#sandboxIn(SandboxKey));
    await new Promise(setImmediate);
    yield;
    for (const [network, { ids, PoolID, Address }] of [...endpoints]) {
      await driver.unpublish(ids);
      yield;
      for (let times = dice.chance(0.2) ? 2 : 1; times > 0; times--) {
        await driver.leave(ids);
        yield;
      }
      await driver.deleteEndpoint(ids);
      yield;
      await ipam.releaseAddress({ PoolID, Address });
      endpoints.delete(network);
      yield;
    }
    await this.#namespaces.delete(SandboxKey);
    await driver.removeEnded();
  }
}
