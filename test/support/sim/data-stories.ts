// Stories of project `shop` on a simulated cluster, in which hosts a, b and c are servers, and l is a laptop. Host a is the manager.
//
//   await story.tell("a up db app, b up app, a stop db")

import type { Diagnostic } from "../../../src/diagnostics/diagnostic.ts";
import { parseQuery, type Query } from "../../../src/dns/message.ts";
import { Resolvers, type ResolversOptions } from "../../../src/dns/resolvers.ts";
import { bareAddress } from "../../../src/net/text.ts";
import { dataOf, decode, encodeQuery } from "../fakes/dns-world.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "./cluster-controllers.ts";
import { SimHost } from "./cluster-world.ts";
import { type ComposeServices, SimCompose, SPANNING, VOLUME } from "./sim-compose.ts";

const DOMAIN = { "weft.domain": "shop.example.com" };

/** A word in a story names a service, and after a colon its labels. */
const SERVICES: ComposeServices = {
  app: {},
  api: {},
  "app:site": DOMAIN,
  "app:other": { "weft.domain": "other.example.com" },
  "app:vault": { ...DOMAIN, ...VOLUME },
  "app:owned": { ...DOMAIN, ...VOLUME, "weft.copies": "false" },
  "app:copies": { ...DOMAIN, ...VOLUME, "weft.copies": "true" },
  db: VOLUME,
  "db:tmpfs": {},
  "db:copies": { ...VOLUME, "weft.copies": "true" },
  "db:checked": { ...VOLUME, "weft.affinity": "client" },
  cache: VOLUME,
};

const HOSTS = ["a", "b", "c", "l"];

export interface Machine {
  on: ControlledHost;
  readonly compose: SimCompose;
}

export class DataStory {
  readonly cluster = new ControlledCluster();
  readonly #machines = new Map<string, Machine>();
  /** What the last command has told its user. */
  said: readonly string[] = [];

  /** `joined`: the hosts that are in the cluster from the start. */
  static async begin(joined = "a b c l"): Promise<DataStory> {
    const story = new DataStory();
    for (const name of joined.split(" ")) await story.tell(`${name} join`);
    return story;
  }

  at(name: string): Machine {
    return this.#machines.get(name)!;
  }

  async tell(steps: string): Promise<void> {
    for (const [name = "", verb = "", ...words] of steps.split(", ").map((step) => step.split(" "))) {
      if (!this.#machines.has(name)) {
        const host = new SimHost(this.cluster.world, HOSTS.indexOf(name) + 1);
        host.nodeName = name;
        const on = await this.#boot(host);
        this.#machines.set(name, { on, compose: new SimCompose(on) });
      }
      await this.#step(name, verb, words).finally(() => this.cluster.settle());
    }
  }

  #boot(host: SimHost): Promise<ControlledHost> {
    return this.cluster.finish(startControlled(host, this.cluster.world.random.bytes));
  }

  async #step(name: string, verb: string, words: readonly string[]): Promise<unknown> {
    const machine = this.at(name);
    const { compose, on } = machine;
    const { projects } = on.controller;
    const file = Object.fromEntries(words.map((word) => [word.replace(/:.*/, ""), SERVICES[word]!]));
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
      join: () => this.#join(name),
      crash: async () => on.host.crash(),
      share: async () => (this.said = await projects.choose("shop", "shared")),
      separate: async () => (this.said = await projects.choose("shop", "separate")),
      move: async () => (this.said = (await projects.move(words[0]!, words[1]!, words[2] === "force")).warnings),
      forget: async () => (this.said = await projects.remove("shop", false)),
      expel: () => on.host.cluster!.removeNode(this.at(words[0]!).on.host.nodeId, true),
      permit: () => on.host.cluster!.updateNode(this.at(words[0]!).on.host.nodeId, { deploy: words[1] === "on" }),
    };
    if (verb === "waits") return await this.cluster.compare();
    if (verb !== "restart") return await this.cluster.finish(steps[verb]!());
    // Only the daemon restarts, and Docker doesn't answer it yet.
    machine.on = await this.#boot(on.host);
    compose.attach(machine.on);
  }

  async #join(name: string): Promise<void> {
    const own = this.at(name).on.host.cluster!;
    if (name === "a") return void (await own.init({ advertiseAddress: "" }));
    const manager = this.at("a").on.host;
    const { token } = await manager.cluster!.createToken({ role: "worker", ttlS: null, uses: 1, ...(name !== "l" && { deploy: true }) });
    await own.join({ token, managers: [manager.address], advertiseAddress: "" });
  }

  /** The hosts whose containers the name leads to, as Weft answers a container on this host. */
  finds(host: string, name: string, client = "shop-app-1"): string {
    const { controller } = this.at(host).on;
    const { sandbox, endpoints } = controller.sandboxes.list().find((one) => one.sandbox.name === client)!;
    const records = controller.nameRecords;
    const hostConf = { current: { servers: [], search: [], options: [] } };
    const options = { records: () => records, limits: () => null, engineView: () => undefined, hostAddresses: () => [], hostConf };
    const resolver = new Resolvers(options as unknown as ResolversOptions).local(sandbox.id);
    const answer = resolver.answerLocally(parseQuery(encodeQuery(name)) as Query, false);
    if (answer === null) return "outside";
    const addresses = dataOf(decode(answer));
    const isFound = ({ on }: Machine): boolean =>
      on.controller.sandboxes
        .list()
        .flatMap((one) => one.endpoints)
        .some(({ endpoint, network }) => network.id === endpoints[0]!.network.id && addresses.includes(bareAddress(endpoint.ipv4!)));
    const found = [...this.#machines].flatMap(([other, machine]) => (isFound(machine) ? other : []));
    return found.sort().join(" ") || (addresses.length > 0 ? "a VIP" : "");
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
    const alive = HOSTS.filter((name) => this.#machines.get(name)?.on.host.process.isAlive);
    return alive.flatMap((name) =>
      this.at(name)
        .on.controller.warnings()
        .map(({ code }) => `${name} ${code}`),
    );
  }
}
