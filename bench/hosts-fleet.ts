// A cluster of any number of daemons on one link, with ten plain overlays and 80 endpoints on each host. It lasts for one measurement,
// because fifty daemons leave no room for a second cluster.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { connect } from "../scripts/lab/link.ts";
import { namespaceMounts } from "../scripts/lab/netns.ts";
import { run, StepError } from "../scripts/steps.mjs";
import { ApiClient } from "../src/api/client.ts";
import { each, namesOf } from "./fleet.ts";
import { lab, namespace, socketOf, startDaemon } from "./topology.ts";

export interface Host {
  name: string;
  address: string;
  /** its pid */
  daemon: number;
  client: ApiClient;
}

export const NETWORKS = namesOf(10, "full");
/** Each of them is on all networks. */
const SANDBOXES_PER_HOST = 8;

const LINK = "hosts-link";
/** More daemons at a time would miss the 15 s that each has for its start. */
const STARTING = 4;
const JOINING = 8;
const FILLING = 16;
const GREETING_MS = 60_000;
const FILLED_MS = 120_000;

/** Returns the name of one of the sandboxes that a host is filled with. */
export const sandboxOf = ({ name }: Host, n: number): string => `${name}-${n}`;

export class Fleet {
  /** The members, starting with the manager. */
  hosts: Host[] = [];
  /** Hosts on the same link whose daemons run, but aren't in the cluster. */
  outsiders: Host[] = [];
  #token = "";
  #subnets = 0;

  /** Starts the daemons, joins `count` of them, and fills these. */
  static async start(count: number, outsiders: number): Promise<Fleet> {
    const places = namesOf(count + outsiders, "host").map((name, n) => ({ name, address: `10.212.1.${n + 1}` }));
    await each(places, STARTING, ({ name }) => namespace(name));
    await connect(lab, LINK, places);
    const all = places.map((place) => ({ ...place, daemon: 0, client: new ApiClient(socketOf(place.name), GREETING_MS) }));
    await each(all, STARTING, async (host) => {
      host.daemon = await startDaemon(host.name, host.address);
    });
    const fleet = new Fleet();
    fleet.hosts = all.slice(0, count);
    fleet.outsiders = all.slice(count);
    await fleet.#fill();
    return fleet;
  }

  get manager(): Host {
    return this.hosts[0]!;
  }

  get workers(): Host[] {
    return this.hosts.slice(1);
  }

  /** Returns the workers in turn, and starts again after the last. */
  worker(n: number): Host {
    return this.workers[n % this.workers.length]!;
  }

  async join({ client }: Host): Promise<void> {
    await client.call("cluster", "Join", { token: this.#token, managers: [this.manager.address] });
  }

  /** Creates an internal overlay, which is plain unless `more` says otherwise. */
  async createNetwork(name: string, more: Record<string, string> = {}, subnet = `10.${100 + this.#subnets++}.0.0/16`): Promise<void> {
    const ipam = [{ subnet }];
    const options = { encrypted: "false", ...more };
    await this.manager.client.call("network", "Create", { name, driver: "overlay", internal: true, ipam, options });
  }

  /**
   * Creates a sandbox, and returns its namespace and its first address.
   * @param service that it becomes a member of
   */
  async createSandbox(
    { client }: Host,
    name: string,
    networks: string[],
    service = "",
  ): Promise<{ namespacePath: string; address: string }> {
    const { sandbox } = await client.call("sandbox", "Create", { name, attachments: networks.map((network) => ({ network })), service });
    const address = (sandbox?.endpoints[0]?.endpoint?.ipv4 ?? "").replace(/\/.*/, "");
    return { namespacePath: sandbox?.namespacePath ?? "", address };
  }

  /** Ends the daemons, and removes the hosts with their sandboxes and their state. */
  async end(): Promise<void> {
    const all = [...this.hosts, ...this.outsiders];
    for (const { client } of all) client.close();
    await Promise.all(all.map(({ daemon }) => lab.end(daemon)));
    const folders = all.map(({ name }) => join(lab.folder, name));
    // The namespaces that a daemon has mounted outlive it.
    await run(["umount", ...folders.flatMap((folder) => namespaceMounts(`${folder}/`))]);
    await lab.removeNamespaces([LINK, ...all.map(({ name }) => name)]);
    for (const folder of folders) rmSync(folder, { recursive: true });
  }

  /** Networks come before hosts, and hosts before sandboxes, because this order takes the least time. */
  async #fill() {
    const { client } = this.manager;
    await client.call("cluster", "Init", {});
    this.#token = (await client.call("cluster", "CreateToken", {})).token;
    for (const name of NETWORKS) await this.createNetwork(name);
    await each(this.workers, JOINING, (host) => this.join(host));
    await each(this.hosts, FILLING, async (host) => {
      for (let n = 0; n < SANDBOXES_PER_HOST; n++) await this.createSandbox(host, sandboxOf(host, n), NETWORKS);
    });
    const deadline = Date.now() + FILLED_MS;
    for (const host of this.hosts) {
      while (!(await this.#isFilled(host))) {
        if (Date.now() > deadline) throw new StepError(`${host.name} doesn't have all hosts and endpoints within ${FILLED_MS / 1000} s`);
        await wait(500);
      }
    }
  }

  /** Reports whether the host knows all hosts and their endpoints. */
  async #isFilled({ client }: Host) {
    const { nodes } = await client.call("cluster", "ListNodes", {});
    return nodes.filter(({ endpoints }) => endpoints >= SANDBOXES_PER_HOST * NETWORKS.length).length === this.hosts.length;
  }
}
