// A host that may not deploy never gets a project's visitors or checks logins, unless it was admitted at the upgrade. Hosts publish
// whatever they like while administrators change services and permissions, and managers crash. Every revision of the store
// is checked, without the product's functions.

import { describe, expect, it } from "vitest";
import { WeftError } from "../../src/base/errors.ts";
import { asPublished } from "../../src/cluster/deploy.ts";
import { Manager, type ManagerOptions } from "../../src/cluster/manager/manager.ts";
import type { ManagerLink } from "../../src/cluster/protocol.ts";
import { Replica } from "../../src/cluster/replica.ts";
import type { EndpointRow, NodeRow } from "../../src/cluster/rows.ts";
import type { ServiceRecord } from "../../src/records/records.ts";
import type { Json } from "../../src/store/store.ts";
import { endpointRow, hostRequest, overlayRecord, TestCluster } from "../support/fakes/cluster.ts";
import { memberOf, serviceRow, site } from "../support/fakes/deploy-cluster.ts";
import { random } from "../support/random.ts";
import { World } from "../support/sim/cluster-world.ts";
import { SimProcess } from "../support/sim/sim-process.ts";

const FIRST = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.WEFT_SIMULATIONS ?? 4) }, (_, n) => FIRST + n);
const NETWORK = overlayRecord("shop");
const SERVICES = ["shop-web", "shop-db", "blog-web", "login", "api"];

class Story {
  readonly world: World;
  readonly hosts: NodeRow[] = [];
  /** The store, one revision after another. */
  readonly rows = new Replica();
  /** What each host has, by the endpoint's id. */
  readonly published = new Map<string, EndpointRow>();
  /** "NODE SERVICE". Null: the managers haven't been upgraded. */
  admitted: Set<string> | null = null;
  /** The hosts that an administrator has ever given a permission or a duty. */
  readonly trusted = new Set<string>();
  readonly violations: string[] = [];
  readonly counts = { withheld: 0, admitted: 0, restored: 0 };
  /** Whether the rows still have to be turned into those of a release without the rule. */
  isBeforeUpgrade = true;
  readonly #managers: { manager: Manager; process: SimProcess }[] = [];
  readonly #busy = new Set<Promise<unknown>>();
  readonly #isShared: boolean;
  #options!: ManagerOptions;
  #lives = 0;

  constructor(seed: number) {
    this.world = new World(random(seed));
    this.#isShared = seed % 2 === 0;
  }

  #place(process: SimProcess) {
    return { store: this.world.etcd.open("", process), timers: this.world.time.timersOf(process), isStoreShared: this.#isShared };
  }

  async begin(): Promise<void> {
    const process = new SimProcess(() => {});
    this.world.etcd.open("", new SimProcess(() => {})).watch("", (changes) => {
      if (this.admitted === null && !this.isBeforeUpgrade && changes.some(({ key, deleted }) => key === "meta/deploy" && !deleted))
        this.admitted = this.#memberships();
      const rows = changes.map(({ key, value, deleted }) => ({ key, value: deleted ? null : value }));
      const { endpoints } = this.rows.apply({ store: "", revision: changes[0]!.revision, complete: false, rows, ring: null });
      this.counts.restored += endpoints.filter(({ before, after }) => before?.withheld?.member && after?.member).length;
      if (this.admitted !== null) this.check();
    });
    const cluster = await this.world.finish("init", TestCluster.found([NETWORK], this.#place(process)));
    this.#options = cluster.options;
    this.#managers.push({ manager: cluster.manager, process });
    this.hosts.push(cluster.first);
    for (let number = 2; number <= 5; number++)
      this.hosts.push((await this.world.finish("join", cluster.admit(`h${number}`, number))).node);
  }

  #memberships(): Set<string> {
    return new Set(
      Array.from(this.rows.members(), ({ node, member }) => `${node} ${this.rows.services.get(member!.service)?.service.name}`),
    );
  }

  /** Kills the managers, and starts them again. The first time is the upgrade. */
  async restart(): Promise<void> {
    for (const { process } of this.#managers.splice(0)) process.kill();
    this.#busy.clear();
    await this.world.time.pass(1000);
    if (this.isBeforeUpgrade) await this.#removeRule();
    for (let count = this.#isShared ? 2 : 1; count > 0; count--) {
      const process = new SimProcess(() => {});
      const manager = await this.world.finish("the start", Manager.open({ ...this.#options, ...this.#place(process) }));
      this.#managers.push({ manager, process });
    }
    await this.world.time.pass(1000);
  }

  /** Leaves the rows as a release without the rule has stored them. */
  async #removeRule(): Promise<void> {
    const puts = Array.from(this.rows.withheld, ([key, row]) => ({ key, value: asPublished(row) as unknown as Json }));
    const store = this.world.etcd.open("", new SimProcess(() => {}));
    await this.world.finish("the old rows", store.commit({ puts, deletes: ["meta/deploy", "meta/format", "meta/needs"] }));
    await this.world.time.pass(1000);
    this.isBeforeUpgrade = false;
  }

  #link({ id }: NodeRow): ManagerLink {
    return this.world.random.pick(this.#managers).manager.linkFor(id);
  }

  /** Requests overlap, and may be refused. */
  #ask(request: Promise<unknown>): void {
    const done = request.catch((error: Error) => void (error instanceof WeftError || this.violations.push(String(error.stack))));
    this.#busy.add(done);
    void done.then(() => this.#busy.delete(done));
  }

  #restricted(): ServiceRecord[] {
    const all = Array.from(this.rows.services.values(), ({ service }) => service);
    const hasVisitors = ({ project, domains, ports }: ServiceRecord): boolean => Boolean(project && (domains?.length || ports.length));
    return all.filter((one) => hasVisitors(one) || all.some(({ auth }) => auth?.service === one.name));
  }

  #mayDeploy(id: string): boolean {
    const { role, labels } = this.rows.nodes.get(id)!;
    return role === "manager" || labels["weft.deploy"] === "on" || labels["weft.door"] === "on";
  }

  check(): void {
    const restricted = this.#restricted();
    const services = Array.from(this.rows.services.values(), ({ service }) => service);
    for (const { id, name, role } of this.rows.nodes.values())
      if (role !== "manager" && this.#mayDeploy(id) && !this.trusted.has(id))
        this.violations.push(`${name} has given itself the permission`);
    for (const { name, node, member, project, withheld } of this.rows.endpointsOf(NETWORK.id).values()) {
      if (withheld !== undefined) this.counts.withheld++;
      if (this.#mayDeploy(node)) continue;
      const wasAdmitted = (one: ServiceRecord): boolean => this.admitted!.has(`${node} ${one.name}`);
      const service = restricted.find(({ id }) => id === member?.service);
      if (service !== undefined && wasAdmitted(service)) this.counts.admitted++;
      else if (service !== undefined) this.violations.push(`${name} is a member of ${service.name} at revision ${this.rows.revision}`);
      const isOfProject = (one: ServiceRecord): boolean => project !== undefined && one.project === project;
      if (restricted.some(isOfProject) && !services.filter(isOfProject).some(wasAdmitted))
        this.violations.push(`${name} is in project ${project} at revision ${this.rows.revision}`);
    }
  }

  publish(): void {
    const dice = this.world.random;
    const [host, slot] = [dice.pick(this.hosts), dice.below(3)];
    const plain = endpointRow(host, NETWORK, `${host.name}-${slot}`, `10.1.0.${host.number * 10 + slot}/24`, null);
    const service = dice.pick([...this.rows.services.values(), undefined]);
    const claims = {
      ...(service && { member: memberOf(service) }),
      ...(dice.chance(0.6) && { project: dice.pick(["shop", "blog"]), composeName: "web" }),
    };
    const isRemoved = dice.chance(0.1);
    if (isRemoved) this.published.delete(plain.id);
    else this.published.set(plain.id, { ...plain, ...claims });
    const row = { ...plain, ...claims, ...(!this.isBeforeUpgrade && dice.chance(0.1) && { withheld: claims }) };
    this.#ask(
      this.#link(host).publish({ endpoints: isRemoved ? [] : [row], removed: isRemoved ? [plain] : [], complete: false, addresses: [] }),
    );
  }

  changeService(): void {
    const dice = this.world.random;
    const name = dice.pick(SERVICES);
    const before = [...this.rows.services.values()].find(({ service }) => service.name === name) ?? null;
    const port = { protocol: "tcp", hostAddress: null, hostPort: 8000 + SERVICES.indexOf(name), port: 80, count: 1 } as const;
    const after = serviceRow(
      name,
      {
        ...(before && { id: before.service.id }),
        // Labels only give services their project after the upgrade.
        ...(this.admitted !== null && name.includes("-") && { project: name.split("-")[0]! }),
        ...dice.pick([{}, {}, site(name), { ports: [port] }, { ...site(name), auth: { service: "login", port: null, path: "/" } }]),
      },
      ++this.#lives,
    );
    this.#ask(this.#link(this.hosts[0]!).changeService({ before, after: before !== null && dice.chance(0.15) ? null : after }));
  }

  changeHost(): void {
    const dice = this.world.random;
    const host = dice.pick(this.hosts.slice(1, 4));
    // Only managers may.
    this.#ask(this.#link(this.hosts[4]!).updateNode(this.hosts[4]!.id, { deploy: true, labelsAdd: { "weft.deploy": "on" } }));
    const claimed = { deploy: true, labels: { "weft.deploy": "on", "weft.admitted": SERVICES.join() } };
    this.#ask(this.#link(host).describe({ ...hostRequest(host.name, host.number), ...claimed }));
    if (this.isBeforeUpgrade) return;
    const update = dice.pick([
      { deploy: true },
      { deploy: false },
      { deploy: false },
      ...["on", "off", "off"].map((text) => ({ labelsAdd: { "weft.door": text } })),
    ]);
    this.trusted.add(host.id);
    this.#ask(this.#link(this.hosts[0]!).updateNode(host.id, update));
  }

  async run(steps: number): Promise<void> {
    const dice = this.world.random;
    for (let step = 0; step < steps; step++) {
      const what = dice.below(10);
      if (what < 6) this.publish();
      else if (what < 9) this.changeService();
      else this.changeHost();
      await this.world.time.pass(dice.pick([0, 0, 1, 3, 30]));
    }
  }

  /** Lets each host publish all that it has, as it does every minute. Returns whether that has changed the store. */
  async publishAll(): Promise<boolean> {
    await this.world.finish("the requests", Promise.all(this.#busy));
    await this.world.time.pass(1000);
    const { revision } = this.rows;
    for (const host of this.hosts) {
      const endpoints = [...this.published.values()].filter(({ node }) => node === host.id);
      await this.world.finish("the publication", this.#link(host).publish({ endpoints, removed: [], complete: true, addresses: [] }));
    }
    await this.world.time.pass(1000);
    return this.rows.revision !== revision;
  }

  /** The endpoints that have lost their service without a reason. */
  missing(): string[] {
    const restricted = this.#restricted();
    return [...this.published.values()].flatMap(({ id, name, node, member }) => {
      const service = this.rows.services.get(member?.service ?? "")?.service;
      if (service === undefined) return [];
      const isKept = this.admitted!.has(`${node} ${service.name}`) && !this.trusted.has(node);
      const isDue = this.#mayDeploy(node) || isKept || !restricted.includes(service);
      return isDue && this.rows.endpointsOf(NETWORK.id).get(id)?.member === undefined ? name : [];
    });
  }
}

describe("a host that may not deploy", () => {
  it.each(SEEDS)("only gets the visitors that it had at the upgrade (seed %i)", { timeout: 120_000 }, async (seed) => {
    const story = new Story(seed);
    await story.begin();
    await story.run(150);
    for (let round = 0; round < 6; round++) {
      await story.restart();
      story.check();
      await story.run(150);
      // The managers may also die in the middle of requests.
      if (round % 2 === 0) continue;
      await story.publishAll();
      expect(story.missing()).toEqual([]);
      expect(await story.publishAll(), "the same publications change the store again").toBe(false);
    }
    expect(story.violations.slice(0, 5)).toEqual([]);
    expect(Math.min(...Object.values(story.counts)), JSON.stringify(story.counts)).toBeGreaterThan(0);
  });
});
