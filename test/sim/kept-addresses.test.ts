// Containers on a cluster's network, with random starts, stops, recreations, reboots, drains and a lost manager:
//
//   a restart depends neither on a manager nor on Docker's API
//   no container gets an address that is kept for another name
import { expect, it } from "vitest";
import { bareAddress } from "../../src/net/text.ts";
import { type Random, random } from "../support/random.ts";
import { DAY_MS, type EngineHost, KeptCluster } from "../support/sim/kept-hosts.ts";

/** `npm run nightly` begins elsewhere each time, and goes on for longer. */
const FIRST = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.WEFT_SIMULATIONS ?? 1) }, (_, n) => FIRST + n);
const STEPS = 150;
const NAMES = ["web", "db", "cache", "job", "proxy", "mail"];

class Story {
  readonly site: KeptCluster;
  readonly dice: Random;
  /** The last addresses, by "HOST NAME". */
  readonly kept = new Map<string, readonly string[]>();
  /** Who has last had an address. */
  readonly lastOwners = new Map<string, string>();
  readonly inactive = new Set<EngineHost>();
  restartsWithoutManager = 0;

  constructor(site: KeptCluster, dice: Random) {
    this.site = site;
    this.dice = dice;
  }

  get hasManager(): boolean {
    return this.site.manager.host.process.isAlive;
  }

  /** Starts them at the same time. */
  async start(worker: EngineHost, names: readonly string[]): Promise<void> {
    // New names come last, because older Dockers may give them the spares of others.
    const known = names.filter((name) => this.kept.has(`${worker.name} ${name}`));
    for (const group of [known, names.filter((name) => !known.includes(name))]) {
      const isNamed = worker.kind !== "docker 28" || (group.length === 1 && !worker.isApiSilent);
      await this.site.finish(Promise.all(group.map((name) => this.#start(worker, name, isNamed))));
    }
    await this.site.finish(worker.review());
  }

  async #start(worker: EngineHost, name: string, isNamed: boolean): Promise<void> {
    const key = `${worker.name} ${name}`;
    const before = this.kept.get(key);
    const remembered = this.#rememberedOf(worker, key);
    const addresses = await worker.start(name).catch(({ message }: Error) => {
      expect(before, `${key} has run before, and is refused: ${message}`).toBeUndefined();
      expect(!this.hasManager || this.inactive.has(worker), message).toBe(true);
      worker.containers.delete(name);
      return null;
    });
    if (addresses === null) return;
    for (const [other, theirs] of this.kept) {
      if (other !== key) for (const address of addresses) expect(theirs, `${key} has an address of ${other}`).not.toContain(address);
    }
    // It may return to the addresses that other hosts know.
    if (before !== undefined && isNamed) expect([before, remembered], key).toContainEqual(addresses);
    if (before !== undefined && !this.hasManager) this.restartsWithoutManager++;
    this.kept.set(key, addresses);
    for (const address of addresses) this.lastOwners.set(address, key);
  }

  /** The addresses of the container that other hosts know, as long as its host reaches no manager. */
  #rememberedOf({ controlled: { controller, host } }: EngineHost, key: string): readonly string[] | undefined {
    const rows = controller.engines.lacksManager() ? host.cluster!.publishedOn(controller.networks.inspect("shop").network.id) : [];
    const published = rows.map(({ ipv4, ipv6 }) => [ipv4, ipv6].map((one) => bareAddress(one ?? "")));
    return published.find((addresses) => addresses.every((one) => this.lastOwners.get(one) === key));
  }

  async reboot(worker: EngineHost): Promise<void> {
    const running = [...worker.containers].flatMap(([name, { run }]) => (run === null ? [] : name));
    await this.site.reboot(worker);
    worker.isApiSilent = true;
    await this.start(worker, running);
    worker.isApiSilent = false;
    await this.site.cluster.world.time.pass(6000);
  }

  async passDay(): Promise<void> {
    this.site.skippedMs += DAY_MS;
    for (const worker of this.site.workers) {
      await this.site.finish(worker.review());
      for (const name of NAMES) {
        const container = worker.containers.get(name);
        // Only Docker lists its stopped containers.
        if (container === undefined || (worker.kind === "podman" && container.run === null)) this.kept.delete(`${worker.name} ${name}`);
      }
    }
  }

  /** Asks for a kept address on another host. */
  async intrude(): Promise<void> {
    if (!this.hasManager || this.kept.size === 0) return;
    const [ipv4 = ""] = this.dice.pick([...this.kept.values()]);
    const created = this.site.manager.controller.sandboxes.create({ name: "intruder", networks: [{ network: "shop", ipv4 }] });
    await expect(this.site.finish(created)).rejects.toThrow(/already in use/);
  }

  async step(): Promise<void> {
    const { site, dice } = this;
    const [worker, name, what] = [dice.pick(site.workers), dice.pick(NAMES), dice.below(100)];
    const exists = worker.containers.has(name);
    if (what < 45) {
      // A start, a restart or a recreation.
      if (exists) await site.finish(what < 15 ? worker.remove(name) : worker.stop(name));
      if (dice.chance(0.5)) await site.finish(worker.review());
      if (!worker.containers.has(name)) worker.create(name);
      await this.start(worker, [name]);
    } else if (what < 60) {
      if (exists) await site.finish(what < 53 ? worker.stop(name) : worker.remove(name));
      await site.finish(worker.review());
    } else if (what < 66) {
      const all = [...worker.containers.keys()];
      for (const one of all) await site.finish(worker.stop(one));
      await this.start(worker, all);
    } else if (what < 76) await this.reboot(worker);
    else if (what < 84) {
      if (this.hasManager) site.manager.host.crash();
      else await site.startManager();
    } else if (what < 91) {
      if (!this.hasManager) return;
      const availability = dice.pick(["active", "pause", "drain"] as const);
      await site.setAvailability(worker, availability);
      if (availability === "active") this.inactive.delete(worker);
      else this.inactive.add(worker);
    } else if (what < 93) await this.passDay();
    else await this.intrude();
    await site.cluster.world.time.pass(dice.pick([0, 0, 5, 300, 3000]));
  }
}

it.each(SEEDS)("containers restart with their own addresses, whatever happens (seed %i)", { timeout: 120_000 }, async (seed) => {
  const site = await KeptCluster.of(["docker 29", "docker 28", "podman"]);
  const story = new Story(site, random(seed));
  for (let step = 0; step < STEPS; step++) await story.step();
  expect(story.restartsWithoutManager).toBeGreaterThan(0);

  // Nothing is left a day after the last container.
  if (!story.hasManager) await site.startManager();
  for (const worker of site.workers) {
    for (const name of [...worker.containers.keys()]) await site.finish(worker.remove(name));
    await site.finish(worker.review());
  }
  await site.cluster.compare();
  await story.passDay();
  expect(await site.claimed()).toEqual([]);
});
