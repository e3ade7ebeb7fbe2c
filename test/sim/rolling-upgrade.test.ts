// Two managers and a worker of the real version 0.7.0 are upgraded one by one, with the cluster's rows in a file or in etcd. Users keep
// working on all hosts, and the managers are killed while they finish the upgrade.

import { describe, expect, it } from "vitest";
import { FORMAT_KEY, type ServiceRow } from "../../src/cluster/rows.ts";
import { upgradeStateOf } from "../../src/cluster/upgrade-status.ts";
import { parseDomains } from "../../src/net/domain.ts";
import { CLUSTER_ROWS_PREFIX } from "../../src/store/keys.ts";
import { FORMAT } from "../../src/store/migrations/index.ts";
import { partOf } from "../../src/store/part.ts";
import type { Put } from "../../src/store/store.ts";
import { sentences } from "../support/diagnostics.ts";
import { MemoryStore } from "../support/fakes/memory-store.ts";
import { random } from "../support/random.ts";
import { sample } from "../support/sample.ts";
import { type ControlledHost, startControlled } from "../support/sim/cluster-controllers.ts";
import { SimHost, World } from "../support/sim/cluster-world.ts";
import type { Version } from "../support/sim/data-stories.ts";
import { earlierVersion } from "../support/sim/earlier-hosts.ts";
import { upgradedStore } from "../support/sim/upgraded-store.ts";

type Code = Pick<Version, "SimHost" | "startControlled">;

const PREVIOUS: Code = await earlierVersion();
const TODAY: Code = { SimHost, startControlled };
/** Like the releases before 0.7.0, it lacks words of that one, and has no rule for who may deploy. */
const TOO_OLD: Code = {
  ...PREVIOUS,
  SimHost: class extends PREVIOUS.SimHost {
    readonly features = [];
  },
};
const ETCD = { endpoints: ["https://192.0.2.99:2379"], authorityFile: "", certificateFile: "", keyFile: "" };
const ON_SHOP = { networks: [{ network: "shop" }] };
const DUMMY_USER = "(needs a newer Weft)";
const [LEADER, STANDBY, WORKER, NEWCOMER] = [1, 2, 3, 4];
const ALL = [LEADER, STANDBY, WORKER];
const SETTLED_MS = 8000;

class Story {
  readonly world: World;
  readonly #hosts = new Map<number, ControlledHost>();
  /** The state directories from before the upgrade. */
  readonly #copies = new Map<number, MemoryStore>();
  readonly #sandboxes: string[] = [];
  readonly #domains = ["shop.example.com"];

  constructor(seed: number) {
    this.world = new World(random(seed));
  }

  /** Three hosts and a network. */
  static async found(seed: number, code: Code, isShared: boolean): Promise<Story> {
    const story = new Story(seed);
    const { host, controller } = await story.start(LEADER, code);
    await story.do(host.cluster!.init({ advertiseAddress: "", ...(isShared && { store: ETCD }) }));
    await story.join(STANDBY, code, "manager");
    await story.join(WORKER, code);
    await story.do(controller.networks.create({ name: "shop", driver: "overlay" }));
    return story;
  }

  /** The same with 0.7.0, a service and sandboxes. */
  static async begin(seed: number, isShared = false): Promise<Story> {
    const story = await Story.found(seed, PREVIOUS, isShared);
    const { controller } = story.at(LEADER);
    await story.do(controller.services.create({ name: "web", ...ON_SHOP, domains: parseDomains("shop.example.com,from=lan") }));
    await story.work();
    return story;
  }

  at(number: number): ControlledHost {
    return this.#hosts.get(number)!;
  }

  async do<T>(work: Promise<T>): Promise<T> {
    const result = await this.world.finish("a step", work);
    await this.world.time.pass(500);
    return result;
  }

  async start(number: number, code: Code, directory?: MemoryStore): Promise<ControlledHost> {
    const before = this.#hosts.get(number);
    before?.host.crash();
    const host = new code.SimHost(this.world, number);
    const equipment = before === undefined ? {} : { namespaces: before.namespaces };
    const started = await this.world.finish("a start", code.startControlled(host, this.world.random.bytes, directory, false, equipment));
    this.#hosts.set(number, started);
    return started;
  }

  async join(number: number, code: Code, role: "manager" | "worker" = "worker", through = LEADER): Promise<void> {
    const leader = this.at(through).host;
    const { token } = await this.do(leader.cluster!.createToken({ role, ttlS: null, uses: 1 }));
    const { host } = await this.start(number, code);
    await this.do(host.cluster!.join({ token, managers: [leader.address], advertiseAddress: "" }));
  }

  async upgrade(number: number): Promise<void> {
    const { host } = this.at(number);
    host.crash();
    this.#copies.set(number, new MemoryStore(host.store));
    await this.start(number, TODAY, await upgradedStore(host.store));
  }

  /** `puts`: what the state directory gets first. */
  async goBack(number: number, puts: readonly Put[] = []): Promise<void> {
    await this.#copies.get(number)!.commit({ puts });
    await this.start(number, PREVIOUS, this.#copies.get(number));
    await this.world.time.pass(30_000);
  }

  /** Each manager changes the service, whose domains give it a dummy password under 0.7.0, and each host starts a sandbox. */
  async work(): Promise<void> {
    await this.world.time.pass(SETTLED_MS);
    for (const number of [LEADER, STANDBY, LEADER]) {
      const name = `site${this.#domains.length}.example.com`;
      await this.do(this.at(number).controller.services.update("web", { domainAdd: parseDomains(`${name},from=lan`) }));
      this.#domains.push(name);
    }
    for (const number of ALL) {
      const name = `app${this.#sandboxes.length}`;
      await this.do(this.at(number).controller.sandboxes.create({ name, ...ON_SHOP }));
      this.#sandboxes.push(name);
    }
  }

  /** Lets each manager die within its next commits and calls, and starts it again. */
  async killManagers(): Promise<void> {
    for (const number of [LEADER, STANDBY]) this.at(number).host.process.lastsFor = this.world.random.below(12);
    await this.world.time.pass(SETTLED_MS);
    for (const number of [LEADER, STANDBY]) await this.start(number, TODAY, this.at(number).host.store);
  }

  rowsOn(number: number) {
    return partOf(this.at(number).host.store, CLUSTER_ROWS_PREFIX).list("");
  }

  async expectWhole(): Promise<void> {
    await this.world.time.pass(SETTLED_MS);
    for (const number of ALL) {
      const { host, controller } = this.at(number);
      const { state, warnings } = host.cluster!.status();
      expect([state, sentences(warnings)], host.name).toEqual(["following", []]);
      const { service } = await this.do(controller.services.inspect("web"));
      expect(service.domains!.map(({ name }) => name).sort(), host.name).toEqual(this.#domains.toSorted());
      if (host instanceof SimHost) expect(service.passwords, host.name).toBeUndefined();
      const network = host.cluster!.networks()!.find(({ name }) => name === "shop")!;
      const rows = [...host.cluster!.endpointsOf(network.id), ...host.cluster!.publishedOn(network.id)];
      expect(rows.map(({ name }) => name).sort(), host.name).toEqual(this.#sandboxes.toSorted());
    }
  }

  notes(number: number): string[] {
    return sentences(this.at(number).host.cluster!.status().notes);
  }
}

const ORDERS = ["123", "321", "213", "132", "231", "312"];

describe.each([
  ["a file", false],
  ["etcd", true],
])("with the rows in %s", (_, isShared) => {
  it.each(sample(3, ORDERS))("hosts that are upgraded in the order %s lose nothing", async (order) => {
    const story = await Story.begin(Number(process.env.WEFT_FUZZ_SEED ?? 0) + Number(order), isShared);
    const numbers = Array.from(order, Number);
    expect(JSON.stringify(await story.rowsOn(LEADER))).toContain(DUMMY_USER);
    for (const number of numbers.slice(0, -1)) {
      await story.upgrade(number);
      await story.work();
      await story.expectWhole();
      expect(upgradeStateOf(await story.rowsOn(number)).isFinished).toBe(false);
    }
    const manager = numbers.find((number) => number !== WORKER)!;
    expect(story.notes(manager)).toEqual([expect.stringContaining(`waits for host${numbers.at(-1)}:`)]);
    await story.upgrade(numbers.at(-1)!);
    await story.killManagers();
    await story.work();
    await story.expectWhole();
    for (const number of ALL) {
      const rows = await story.rowsOn(number);
      expect([upgradeStateOf(rows).isFinished, rows.find(({ key }) => key === FORMAT_KEY)?.value]).toEqual([true, FORMAT]);
      expect(JSON.stringify(await story.at(number).host.store.list(""))).not.toContain(DUMMY_USER);
      expect(story.notes(number)).toEqual([]);
    }
  });

  it.each([LEADER, WORKER])("host %i is accepted when it goes back before the end", async (number) => {
    const story = await Story.begin(1, isShared);
    for (const upgraded of [LEADER, WORKER]) await story.upgrade(upgraded);
    await story.expectWhole();
    await story.goBack(number);
    await story.work();
    await story.expectWhole();
    expect(story.at(number).host).not.toBeInstanceOf(SimHost);
  });
});

it("lets a manager of 0.7.0 take over in between, which refuses older hosts", async () => {
  const story = await Story.begin(1);
  await story.upgrade(LEADER);
  await story.work();
  await story.do(story.at(STANDBY).host.cluster!.recover(true));
  await story.world.time.pass(30_000);
  await story.work();
  await story.expectWhole();
  await expect(story.join(NEWCOMER, TOO_OLD, "worker", STANDBY)).rejects.toThrow("all its hosts need Weft 0.7.0 or later");
});

it.each([
  ["a file", false, [LEADER, WORKER, STANDBY]],
  ["a file", false, [WORKER, STANDBY, LEADER]],
  ["etcd", true, [STANDBY, WORKER, LEADER]],
])("makes a cluster of older hosts whole again, with the rows in %s", async (_, isShared, order) => {
  const story = await Story.found(1, TOO_OLD, isShared);
  await story.do(story.at(WORKER).controller.sandboxes.create({ name: "kept", ...ON_SHOP }));
  await expect(story.join(NEWCOMER, TODAY)).rejects.toThrow(/manager (host\d) has Weft \S+ with protocol 0, .* upgrade Weft on manager \1/);
  expect(sentences(story.at(NEWCOMER).host.cluster!.status().warnings)).toEqual([expect.stringContaining("upgrade Weft on manager host")]);
  for (const number of order) {
    await story.upgrade(number);
    await story.world.time.pass(SETTLED_MS);
  }
  await story.world.time.pass(SETTLED_MS);
  for (const number of [...ALL, NEWCOMER])
    expect(story.at(number).host.cluster!.status()).toMatchObject({ state: "following", warnings: [], notes: [] });
  const rows = await story.rowsOn(LEADER);
  expect([upgradeStateOf(rows).isFinished, JSON.stringify(rows)]).toEqual([true, expect.stringContaining('"name":"kept"')]);
});

it("refuses +private until the end, and 0.7.0 afterwards", async () => {
  const story = await Story.begin(1);
  const cell = { name: "cell", driver: "overlay", options: { "weft.egress": "*.corp.example+private" } };
  const create = () => story.do(story.at(STANDBY).controller.networks.create(cell));
  await story.upgrade(STANDBY);
  await story.world.time.pass(SETTLED_MS);
  await expect(create()).rejects.toThrow("upgrade Weft on host1, host3");
  for (const number of [LEADER, WORKER]) await story.upgrade(number);
  await story.world.time.pass(SETTLED_MS);
  await create();

  const refusal = /host4 has Weft \S+ with protocol 1, .* the cluster needs protocol 2: upgrade Weft on host host4/;
  await expect(story.join(NEWCOMER, PREVIOUS)).rejects.toThrow(refusal);
  await story.goBack(WORKER);
  expect(story.at(WORKER).host.cluster!.status().state).toBe("cut-off");
  expect(story.world.logged).toContainEqual(expect.stringMatching(/^\S+ host3 .* upgrade Weft on host host3/));
  expect(story.at(LEADER).host.cluster!.status().warnings).toMatchObject([{ code: "host-too-old" }]);

  // A manager of 0.7.0 refuses such rows by itself, as it would find them in etcd.
  await story.goBack(LEADER, await story.at(LEADER).host.store.list(`${CLUSTER_ROWS_PREFIX}meta/needs`));
  const { host } = story.at(LEADER);
  expect(sentences(host.cluster!.status().warnings)).toEqual([expect.stringContaining("all its hosts need Weft 0.8.0 or later")]);
});

it("restores a backup of 0.7.0, and 0.7.0 restores today's only from before the end", async () => {
  const story = await Story.begin(1);
  const backup = async (): Promise<Buffer> => (await story.do(story.at(LEADER).host.cluster!.backup())).document;
  const documents = [await backup()];
  for (const number of ALL) {
    await story.upgrade(number);
    await story.world.time.pass(SETTLED_MS);
    documents.push(await backup());
  }
  const restore = async (code: Code, document: Buffer): Promise<ControlledHost> => {
    const alone = new Story(1);
    const restored = await alone.start(NEWCOMER, code);
    await alone.do(restored.host.cluster!.restore({ document, force: true, advertiseAddress: "" }));
    return restored;
  };
  const [{ service }] = (await restore(TODAY, documents[0]!)).host.cluster!.services() as [ServiceRow];
  expect([service.name, Object.hasOwn(service, "passwords")]).toEqual(["web", false]);
  expect((await restore(PREVIOUS, documents[1]!)).host.cluster!.services()).toHaveLength(1);
  await expect(restore(PREVIOUS, documents.at(-1)!)).rejects.toThrow(`the backup has format ${FORMAT}`);
});
