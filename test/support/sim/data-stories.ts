// Stories of project `shop` on a simulated cluster, in which hosts a, b and c are servers, and l is a laptop. Host a is the manager.
//
//   await story.tell("a up db app, b up app, a stop db")
//
// Steps with "&" between them happen at the same time. The seeded simulation (data/simulation.ts) prints its failures in these words.
//
//   b id one                    writes an id into the files on b, and recreates the project's network if it has one. `b id` removes it
//   a backup, a restore         `weft cluster store backup` and `restore`. With `a reinstall` between them, the manager was lost
//   a snapshot, a rollback      the whole machine goes back, with Weft's state and Docker's containers

import type { Diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { parseQuery, type Query } from "../../../src/dns/message.ts";
import { Resolvers, type ResolversOptions } from "../../../src/dns/resolvers.ts";
import { bareAddress } from "../../../src/net/text.ts";
import { dataOf, decode, encodeQuery } from "../fakes/dns-world.ts";
import { MemoryNamespaces } from "../fakes/memory-namespaces.ts";
import { MemoryStore } from "../fakes/memory-store.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "./cluster-controllers.ts";
import { SimHost } from "./cluster-world.ts";
import { type ComposeServices, type Disk, READ_ONLY, SimCompose, SPANNING, VOLUME } from "./sim-compose.ts";
import { upgradedStore } from "./upgraded-store.ts";

const DOMAIN = { "weft.domain": "shop.example.com" };

/** A word in a story names a service, and after a colon its labels. "=true" or "=false" at its end adds `weft.copies`. */
const SERVICES: ComposeServices = {
  app: {},
  api: {},
  "app:site": DOMAIN,
  "app:other": { "weft.domain": "other.example.com" },
  "app:lan": { "weft.domain": "other.example.com,from=lan" },
  "app:vault": { ...DOMAIN, ...VOLUME },
  "app:owned": { ...DOMAIN, ...VOLUME, "weft.copies": "false" },
  "app:copies": { ...DOMAIN, ...VOLUME, "weft.copies": "true" },
  "app:ro": { ...DOMAIN, ...READ_ONLY },
  db: VOLUME,
  "db:ro": READ_ONLY,
  "db:tmpfs": {},
  "db:copies": { ...VOLUME, "weft.copies": "true" },
  "db:checked": { ...VOLUME, "weft.affinity": "client" },
  "db:service": { ...VOLUME, "weft.service": "shop-db" },
  "db:vault": { ...DOMAIN, ...VOLUME },
  "api:backup": { ...VOLUME, source: "db,backups" },
  cache: VOLUME,
  "cache:db": { ...VOLUME, source: "db" },
  blog: {},
  "blog:site": { "weft.domain": "blog.example.com" },
};

export const serviceIn = (word: string): string => word.replace(/[:=].*/, "");

export function labelsIn(word: string): ComposeServices[string] {
  const [kind = "", copies] = word.split("=");
  return { ...SERVICES[kind], ...(copies !== undefined && { "weft.copies": copies }) };
}

export const HOSTS = ["a", "b", "c", "l"];

/** A disk may stall for two seconds (sim-process.ts). */
const SETTLED_MS = 3000;
const MINUTE_MS = 60_000;
const FOR_EVER_MS = 1e12;

/** What differs between versions of Weft. */
export interface Version {
  readonly SimHost: typeof SimHost;
  readonly startControlled: typeof startControlled;
  readonly Resolvers: typeof Resolvers;
}

const TODAY: Version = { SimHost, startControlled, Resolvers };

export interface Machine {
  on: ControlledHost;
  version: Version;
  readonly compose: SimCompose;
}

interface Snapshot {
  readonly directory: MemoryStore;
  readonly disk: Disk;
}

export class DataStory {
  readonly cluster = new ControlledCluster();
  readonly #machines = new Map<string, Machine>();
  readonly #installed: Readonly<Record<string, Version>>;
  readonly #snapshots = new Map<string, Snapshot>();
  #backup: Buffer | undefined;
  /** What the last command has told its user. */
  said: readonly string[] = [];

  /** `installed`: the hosts that begin with another version than today's. */
  constructor(installed: Readonly<Record<string, Version>> = {}) {
    this.#installed = installed;
  }

  /** `joined`: the hosts that are in the cluster from the start. */
  static async begin(joined = "a b c l", installed: Readonly<Record<string, Version>> = {}): Promise<DataStory> {
    const story = new DataStory(installed);
    for (const name of joined.split(" ")) await story.tell(`${name} join`);
    return story;
  }

  has(name: string): boolean {
    return this.#machines.has(name);
  }

  at(name: string): Machine {
    return this.#machines.get(name)!;
  }

  /** The hosts whose daemons run. */
  get alive(): string[] {
    return HOSTS.filter((name) => this.#machines.get(name)?.on.host.process.isAlive);
  }

  async tell(steps: string): Promise<void> {
    for (const moment of steps.split(", ")) {
      const parts = moment.split(" & ").map((step) => step.split(" "));
      for (const [name = ""] of parts)
        if (!this.#machines.has(name)) await this.cluster.finish(this.#install(name, this.#installed[name] ?? TODAY));
      const work = Promise.allSettled(parts.map(([name = "", verb = "", ...words]) => this.#step(name, verb, words)));
      if (parts[0]![1] === "waits") await this.cluster.world.time.pass(MINUTE_MS);
      const results = await this.cluster.finish(work);
      await this.cluster.world.time.pass(SETTLED_MS);
      for (const result of results) if (result.status === "rejected") throw result.reason;
    }
  }

  async #install(name: string, version: Version): Promise<void> {
    const on = await version.startControlled(this.#newHost(name, version), this.cluster.world.random.bytes);
    this.#machines.set(name, { on, version, compose: new SimCompose(on) });
  }

  #newHost(name: string, version: Version): SimHost {
    const host = new version.SimHost(this.cluster.world, HOSTS.indexOf(name) + 1);
    host.nodeName = name;
    return host;
  }

  /** Only the daemon restarts, and Docker doesn't answer it yet. */
  async #restart(name: string, version: Version, namespaces = this.at(name).on.namespaces, directory?: MemoryStore): Promise<void> {
    const machine = this.at(name);
    const { host } = machine.on;
    host.crash();
    const isUpgrade = version !== machine.version;
    const next = isUpgrade ? this.#newHost(name, version) : host;
    const stored = directory ?? host.store;
    const store = isUpgrade ? await upgradedStore(stored) : stored;
    machine.on = await version.startControlled(next, this.cluster.world.random.bytes, store, false, { namespaces });
    machine.version = version;
    machine.compose.attach(machine.on);
  }

  /** Stops all daemons, lets `edit` change their state directories, and starts them again. Docker doesn't answer them yet. */
  async restartAll(edit: (directory: MemoryStore, host: string) => Promise<void>): Promise<void> {
    const directories = new Map(this.alive.map((name) => [name, new MemoryStore(this.at(name).on.host.store)]));
    for (const name of directories.keys()) this.at(name).on.host.crash();
    for (const [name, directory] of directories) {
      await edit(directory, name);
      await this.cluster.finish(this.#restart(name, TODAY, undefined, directory));
    }
    await this.cluster.world.time.pass(SETTLED_MS);
  }

  /** Docker starts the containers that ran, and only answers after that. */
  async #reboot(name: string, directory?: MemoryStore): Promise<void> {
    const { compose, version } = this.at(name);
    const running = compose.runningOf("shop");
    await this.#restart(name, version, new MemoryNamespaces(), directory);
    await compose.stop("shop");
    for (const service of running) await compose.start("shop", service);
    compose.list();
  }

  async #rollBack(name: string): Promise<void> {
    const { directory, disk } = this.#snapshots.get(name)!;
    this.at(name).compose.restoreDisk(disk);
    await this.#reboot(name, directory);
  }

  async #restore(name: string): Promise<void> {
    const { cluster } = this.at(name).on.host;
    this.said = (await cluster!.restore({ document: this.#backup!, force: false, advertiseAddress: "" })).warnings;
  }

  /** Lets a minute pass, with what daemons do from time to time. */
  async #wait(): Promise<void> {
    await this.cluster.world.time.sleep(MINUTE_MS);
    const passes = this.alive.map(async (name) => {
      const { compose, on } = this.at(name);
      await compose.review();
      await on.controller.containers.followDomainLabels();
    });
    await Promise.all(passes);
  }

  #cut(name: string, forMs: number): void {
    const { network } = this.cluster.world;
    const { address } = this.at(name).on.host;
    for (const [other, { on }] of this.#machines) {
      if (other === name) continue;
      network.cut(address, on.host.address, forMs);
      network.cut(on.host.address, address, forMs);
    }
  }

  async #step(name: string, verb: string, words: readonly string[]): Promise<unknown> {
    const machine = this.at(name);
    const { compose, on } = machine;
    const { projects } = on.controller;
    const file = Object.fromEntries(words.map((word) => [serviceIn(word), labelsIn(word)]));
    const each = async (step: (service: string | undefined) => Promise<void>): Promise<void> => {
      for (const service of words.length > 0 ? words : [undefined]) await step(service);
    };
    const steps: Record<string, () => Promise<unknown>> = {
      up: () => compose.upOnly("shop", file, compose.driverOf("shop") ?? SPANNING),
      bridge: () => compose.upOnly("shop", file, "bridge"),
      start: () => each((service) => compose.start("shop", service)),
      stop: () => each((service) => compose.stop("shop", service)),
      rm: () => each((service) => compose.remove("shop", service)),
      down: () => compose.down("shop"),
      recreate: () => compose.recreate("shop"),
      id: () => compose.setId("shop", words[0]),
      join: () => this.#join(name),
      leave: () => on.host.cluster!.leave(true),
      crash: async () => on.host.crash(),
      share: async () => (this.said = await projects.choose("shop", "shared")),
      separate: async () => (this.said = await projects.choose("shop", "separate")),
      move: async () => (this.said = (await projects.move(words[0]!, words[1]!, words[2] === "force")).warnings),
      forget: async () => (this.said = await projects.remove("shop", false)),
      expel: () => on.host.cluster!.removeNode(this.at(words[0]!).on.host.nodeId, true),
      permit: () => on.host.cluster!.updateNode(this.at(words[0]!).on.host.nodeId, { deploy: words[1] === "on" }),
      promote: () => on.host.cluster!.updateNode(this.at(words[0]!).on.host.nodeId, { role: "manager" }),
      drain: () => on.host.cluster!.updateNode(this.at(words[0]!).on.host.nodeId, { availability: "drain" }),
      activate: () => on.host.cluster!.updateNode(this.at(words[0]!).on.host.nodeId, { availability: "active" }),
      waits: () => this.#wait(),
      restart: () => this.#restart(name, machine.version),
      upgrade: () => this.#restart(name, TODAY),
      backup: async () => (this.#backup = (await on.host.cluster!.backup()).document),
      restore: () => this.#restore(name),
      snapshot: async () => this.#snapshots.set(name, { directory: new MemoryStore(on.host.store), disk: compose.copyDisk() }),
      rollback: () => this.#rollBack(name),
      lists: async () => compose.list(),
      reboot: () => this.#reboot(name),
      reinstall: async () => {
        on.host.crash();
        await this.#install(name, TODAY);
      },
      cut: async () => this.#cut(name, FOR_EVER_MS),
      mend: async () => this.#cut(name, 0),
    };
    return await steps[verb]!();
  }

  async #join(name: string): Promise<void> {
    const own = this.at(name).on.host.cluster!;
    if (name === "a") return void (await own.init({ advertiseAddress: "" }));
    const manager = this.at("a").on.host;
    const { token } = await manager.cluster!.createToken({ role: "worker", ttlS: null, uses: 1, ...(name !== "l" && { deploy: true }) });
    await own.join({ token, managers: [manager.address], advertiseAddress: "" });
  }

  /** The hosts whose containers the name leads to, as Weft answers a container on this host. A VIP counts as its backends. */
  finds(host: string, name: string, client = "shop-app-1"): string {
    const { on, version } = this.at(host);
    const { controller } = on;
    const { sandbox, endpoints } = controller.sandboxes.list().find((one) => one.sandbox.name === client)!;
    const records = controller.nameRecords;
    const hostConf = { current: { servers: [], search: [], options: [] }, serversFor: () => ({ addresses: [] }) };
    const options = { records: () => records, limits: () => null, engineView: () => undefined, hostAddresses: () => [], hostConf };
    const resolver = new version.Resolvers(options as unknown as ResolversOptions).local(sandbox.id);
    const answer = resolver.answerLocally(parseQuery(encodeQuery(name)) as Query, false);
    return answer === null ? "outside" : this.hostsAt(host, endpoints[0]!.network.id, dataOf(decode(answer))).join(" ");
  }

  /** The hosts whose containers get what `host` sends to these addresses of a network. */
  hostsAt(host: string, networkId: string, addresses: readonly unknown[]): string[] {
    const { services, doors } = this.at(host).on.controller;
    const backends = services.summarize().flatMap(({ service, networks }) =>
      networks.flatMap(({ network, endpoint }) => {
        const vip = bareAddress(endpoint.ipv4 ?? "");
        return network.id === networkId && addresses.includes(vip) ? doors.backendsBehind(service, vip) : [];
      }),
    );
    const targets = [...addresses, ...backends.flatMap(({ address, weight, isSpare }) => (weight > 0 || isSpare ? address : []))];
    const isFound = (name: string): boolean =>
      this.#machines
        .get(name)
        ?.on.controller.sandboxes.list()
        .flatMap((one) => one.endpoints)
        .some(({ endpoint, network }) => network.id === networkId && targets.includes(bareAddress(endpoint.ipv4!))) ?? false;
    return HOSTS.filter(isFound);
  }

  /** For each host on which the app runs, where its name `db` leads: "a>b b>b". */
  databases(): string {
    const runsApp = ({ on, compose }: Machine): boolean =>
      on.host.process.isAlive && compose.containersOf("shop").some(({ service, sandbox }) => service === "app" && sandbox !== null);
    const hosts = HOSTS.filter((name) => this.#machines.has(name) && runsApp(this.at(name)));
    return hosts.map((name) => `${name}>${this.finds(name, "db")}`).join(" ");
  }

  /** The hosts with members of one of the cluster's services. */
  async members(service: string): Promise<string> {
    const { members } = await this.cluster.finish(this.at("a").on.controller.services.inspect(service));
    return members
      .map(({ host }) => host)
      .sort()
      .join(" ");
  }

  diagnostics(host: string): Diagnostic[] {
    const { controller } = this.at(host).on;
    return [...controller.warnings(), ...controller.notes()];
  }

  /** "b second-copy", for the warnings and errors of all hosts. */
  codes(): string[] {
    return this.alive.flatMap((name) =>
      this.at(name)
        .on.controller.warnings()
        .map(({ code }) => `${name} ${code}`),
    );
  }
}
