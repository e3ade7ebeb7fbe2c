// Tells a seeded story of hosts that run project `shop` under the previous release, and are then upgraded one by one.
//
// It has no model of the earlier rules: what apps and visitors got under them is what they have to get afterwards.
import assert from "node:assert/strict";
import { type Random, random } from "../../random.ts";
import { HOSTS, serviceIn, type Version } from "../data-stories.ts";
import { type HostFacts, ID, LAPTOP, MANAGER } from "./host-facts.ts";
import { ANY, BALANCED, drawBeginning, type Opening, PLAIN, SITES } from "./openings.ts";
import { RecordedStory } from "./recorded-story.ts";
import { hasCode, look, runs, type Sight } from "./sights.ts";
import { draw, drawHost } from "./steps.ts";

const OPENINGS: readonly Opening[] = [
  { files: SITES, hasId: false, steps: "X up, Y up, l up" },
  { files: PLAIN, hasId: false, steps: "X up, Y up, c up REST" },
  { files: ANY, hasId: true, stranger: "same id", steps: "X up, Y up, c up, l up REST" },
  { files: BALANCED, hasId: false, steps: "X up, Y up" },
  { files: ANY, hasId: true, stranger: "other id", steps: "X up DB, Y up, c up, l up" },
  { files: ANY, alone: "c", stranger: "no id", steps: "X up, Y up REST" },
  { files: PLAIN, hasId: false, steps: "X up DB, Y up REST, Y up, l up REST" },
];

/** When the owner is upgraded. The two lists' lengths have no common factor, so the seeds get to all pairs. */
const ORDERS = ["first", "last", "while its project is down", "while its host is down"] as const;

const DRAWS = 4;

type Sights = ReadonlyMap<string, Sight>;

function answersIn({ db, app, vip, sites, owner, network }: Sight, hasManager: boolean): object {
  // A daemon that has restarted only has the cluster's backends if a manager answers, and it is on their network.
  const hasBackends = hasManager && network === "cluster";
  const served = sites
    .filter(({ isOfCluster, backends }) => backends.length > 0 && (hasBackends || !isOfCluster))
    .map((site) => ({ ...site, backends: site.backends.toSorted() }))
    .sort((a, b) => a.domain.localeCompare(b.domain) || Number(a.isOfCluster) - Number(b.isOfCluster));
  return { db, app, owner, vip: hasBackends ? vip.toSorted() : [], sites: served };
}

class Upgrade {
  readonly #dice: Random;
  readonly #story: RecordedStory;
  readonly #hosts: readonly HostFacts[];
  readonly #beginning: readonly string[];
  readonly #order: (typeof ORDERS)[number];
  /** What users saw before the first upgrade. */
  #before: Sights = new Map();
  /** Whether a host has been told to choose, and its user has run `separate`. */
  #hasChosen = false;

  constructor(seed: number, earlier: Version) {
    this.#dice = random(seed);
    const { hosts, steps } = drawBeginning(this.#dice, OPENINGS[seed % OPENINGS.length]!);
    this.#hosts = hosts;
    this.#beginning = steps;
    this.#order = ORDERS[seed % ORDERS.length]!;
    this.#story = new RecordedStory(Object.fromEntries(HOSTS.map((name) => [name, earlier])));
  }

  run(): Promise<void> {
    return this.#story.explaining(async () => {
      for (const step of this.#beginning) await this.#takeEarlier(step);
      for (let count = 0; count < DRAWS; count++) for (const step of this.#drawEarlier()) await this.#takeEarlier(step);
      await this.#take(`${MANAGER} waits`);
      this.#before = this.#look();
      await this.#upgradeAll();
      await this.#restartAll();
    });
  }

  #at(name: string): HostFacts {
    return this.#hosts.find((host) => host.name === name)!;
  }

  #look(): Sights {
    const { alive } = this.#story;
    return new Map(alive.map((name) => [name, look(this.#story, name, (other) => alive.includes(other))]));
  }

  async #take(step: string): Promise<void> {
    const refusal = await this.#story.attempt(step);
    assert.equal(refusal, undefined, `refused with "${refusal?.message}"`);
  }

  /** The previous release may refuse what it likes. */
  async #takeEarlier(step: string): Promise<void> {
    const [name = "", verb = ""] = step.split(" ");
    const refusal = await this.#story.attempt(step);
    if (refusal === undefined && (verb === "share" || verb === "separate")) this.#at(name).choice = verb;
    if (refusal !== undefined && ["up", "recreate", "id"].includes(verb)) await this.#take(this.#story.tidyingOn(name));
  }

  #drawEarlier(): string[] {
    const { name, file, up, isStranger } = this.#at(drawHost(this.#dice));
    const { containers, network, owner } = look(this.#story, name, () => true);
    const isUp = containers.size > 0;
    return draw(this.#dice, [
      [4, true, up],
      [2, true, `${name} up ${file.slice(1).join(" ")}`],
      [1, isUp, `${name} stop ${serviceIn(this.#dice.pick(file))}`],
      [1, containers.has("db"), `${name} rm db`],
      [2, isUp, `${name} down, ${up}`],
      [2, isUp && !isStranger, `${name} share, ${name} recreate`],
      [1, isUp && name !== owner, `${name} separate, ${name} recreate`],
      [1, network === "cluster" && !isStranger, `${name} id ${ID}`],
      [1, network === "cluster" && !isStranger && name !== LAPTOP, `${MANAGER} move shop/db ${name} force`],
    ]);
  }

  /** Docker answers each upgraded daemon some time later. */
  async #upgradeAll(): Promise<void> {
    const owner = this.#before.get(MANAGER)!.owner || MANAGER;
    const others = HOSTS.filter((name) => name !== owner).map((name) => [name, this.#dice.below(1000)] as const);
    const order = others.sort(([, a], [, b]) => a - b).map(([name]) => name);
    const place = this.#order === "first" ? 0 : this.#order === "last" ? order.length : this.#dice.below(HOSTS.length);
    order.splice(place, 0, owner);
    const down =
      this.#order === "while its project is down" ? [owner, ...HOSTS.filter((one) => one !== owner && this.#dice.chance(0.5))] : [];
    for (const name of down) await this.#take(`${name} down`);
    const isOff = this.#order === "while its host is down";
    if (isOff) await this.#take(`${owner} crash`);
    if (isOff || down.length > 0) await this.#take(`${MANAGER} waits`);
    let expected = this.#look();
    for (const name of order) {
      await this.#take(`${name} upgrade`);
      if (isOff && name === owner) {
        await this.#take(`${name} reboot`);
        await this.#take(`${MANAGER} waits`);
        expected = this.#before;
      }
      this.#checkAnswers(expected);
      await this.#take(`${name} lists`);
      if (name === MANAGER || this.#dice.chance(0.3)) await this.#take(`${MANAGER} waits`);
      this.#checkAnswers(expected);
      if (this.#story.alive.length === HOSTS.length && name !== order.at(-1)) await this.#redeploy(expected);
    }
    await this.#bringUp(down);
  }

  /** 4. A member of either version runs `down` and `up` while the others have both. */
  async #redeploy(expected: Sights): Promise<void> {
    const host = this.#at(drawHost(this.#dice));
    const before = expected.get(host.name)!;
    // Under the previous release, these may get another network by that.
    const isPlain = before.network === "cluster" && !before.messages.some(({ code }) => code.startsWith("project-"));
    if (!isPlain || host.name === LAPTOP || ![...before.containers.values()].every(({ isRunning }) => isRunning)) return;
    await this.#take(`${host.name} down`);
    await this.#bringUpOn(host, before);
    const { nodeId } = this.#story.at(host.name).on.host;
    const claims = this.#story.at(MANAGER).on.host.cluster!.projectRows!.claims();
    assert.ok(before.containers.size === 0 || claims.some(({ claim }) => claim.node === nodeId), `4: the claim of ${host.name} is refused`);
    this.#checkAnswers(expected);
  }

  /** 1 and 4. */
  #checkAnswers(expected: Sights): void {
    for (const [name, sight] of this.#look()) {
      const before = expected.get(name)!;
      const [now, then] = [sight, before].map((one) => JSON.stringify(answersIn(one, this.#story.alive.includes(MANAGER))));
      assert.equal(now, then, `1: ${name} has the answers ${now} instead of ${then}`);
      assert.ok(!hasCode(sight, "cluster-record-failed", "record-damaged"), `4: ${name} can't read a record`);
    }
  }

  /** The project goes down on all hosts, and comes up in any order. */
  async #restartAll(): Promise<void> {
    for (const name of HOSTS) await this.#take(`${name} down`);
    await this.#take(`${MANAGER} waits`);
    await this.#bringUp(HOSTS);
  }

  /** 2 and 3. Gives the hosts the containers that they had before the upgrade. */
  async #bringUp(names: readonly string[]): Promise<void> {
    const from = this.#dice.below(HOSTS.length);
    for (const name of [...names.slice(from), ...names.slice(0, from)]) await this.#bringUpOn(this.#at(name), this.#before.get(name)!);
    for (const [name, sight] of this.#look()) {
      const before = this.#before.get(name)!;
      assert.deepEqual(sight.db, before.db, `2: db on ${name} leads to "${sight.db}" instead of "${before.db}"`);
      assert.equal(sight.owner, before.owner ?? sight.owner, `2: ${name} shows the owner "${sight.owner}"`);
      if (!this.#hasChosen && before.owner !== undefined && [before, sight].every(({ network }) => network === "cluster"))
        assert.deepEqual(sight.vip.toSorted(), before.vip.toSorted(), `2: the VIP on ${name} leads to "${sight.vip}"`);
    }
  }

  async #bringUpOn(host: HostFacts, before: Sight): Promise<void> {
    const { name } = host;
    const words = host.file.filter((word) => before.containers.has(serviceIn(word)));
    if (words.length === 0) return;
    const up = `${name} ${before.network === "bridge" ? "bridge" : "up"} ${words.join(" ")}`;
    const refusal = await this.#story.attempt(up);
    if (refusal !== undefined) {
      assert.ok(mayBeAsked(host, before) && refusal.message.includes("once you choose"), `3: refused with "${refusal.message}"`);
      this.#hasChosen = true;
      await this.#take(`${name} separate`);
      await this.#take(up);
    }
    for (const service of before.containers.keys()) if (!runs(before, service)) await this.#take(`${name} stop ${service}`);
  }
}

/** Reports whether the host was neither a member nor separate under the previous release. */
function mayBeAsked({ choice }: HostFacts, before: Sight): boolean {
  if (hasCode(before, "project-waiting")) return true;
  if (before.network === "cluster") return hasCode(before, "project-clash");
  return choice === undefined && !hasCode(before, "project-clash", "project-other", "project-separate");
}

export const simulateUpgrade = (seed: number, earlier: Version): Promise<void> => new Upgrade(seed, earlier).run();
