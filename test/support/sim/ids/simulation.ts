// Tells a seeded story of project `shop` with an id, and checks the invariants after each step. A failure lists the steps for
// `DataStory.tell`.
import assert from "node:assert/strict";
import { WeftError } from "../../../../src/base/errors.ts";
import type { Shown } from "../../diagnostics.ts";
import { type Random, random } from "../../random.ts";
import { stepsIn } from "../data/advice.ts";
import { LAPTOP, MANAGER } from "../data/model.ts";
import { look, type Sight } from "../data/sights.ts";
import { DataStory, serviceIn } from "../data-stories.ts";
import { CODES, waysOut } from "./advice.ts";
import { checkInvariants, checkSameAnswers } from "./invariants.ts";
import type { HostFacts, Model } from "./model.ts";
import { type Beginning, drawBeginning, stagingOf } from "./openings.ts";
import { drawSteps } from "./steps.ts";

const DRAWS = 24;
/** More advice than this at the end of a story goes in circles. */
const ADVICE_MAX = 16;

interface Message extends Shown {
  readonly host: HostFacts;
}

class Simulation {
  readonly #dice: Random;
  readonly #beginning: Beginning;
  readonly #model: Model;
  readonly #story: DataStory;
  readonly #told: string[] = [];

  constructor(seed: number) {
    this.#dice = random(seed);
    this.#beginning = drawBeginning(this.#dice, seed);
    this.#model = this.#beginning.model;
    this.#story = new DataStory();
  }

  async run(): Promise<void> {
    const { first, owner, next } = this.#beginning;
    try {
      await this.#takeAll(first);
      this.#beginWith(this.#model.at(owner));
      await this.#takeAll(next);
      for (let count = 0; count < DRAWS; count++) await this.#takeAll(drawSteps(this.#dice, this.#model));
      await this.#end();
    } catch (error) {
      throw new Error(`${(error as Error).message}\nafter these steps: ${this.#told.join(", ")}`, { cause: error });
    }
  }

  /** From here on, the id has to be in effect. */
  #beginWith(owner: HostFacts): void {
    this.#model.decide(owner);
    checkInvariants(this.#model);
    this.#model.learn();
  }

  async #takeAll(steps: readonly string[]): Promise<void> {
    for (const step of steps) {
      const [name = "", verb] = step.split(" ");
      if (step === "advice") await this.#followAdvice();
      else if (verb === "stages") await this.#stage(this.#model.at(name));
      else if (verb === "forgets") await this.#beginAgain(this.#model.at(name));
      else await this.#take(step);
    }
  }

  /** The host's copy gets other domains, and keeps the id. */
  async #stage(host: HostFacts): Promise<void> {
    host.deployment = "staging";
    host.file = stagingOf(this.#dice, host.file);
    await this.#take(`${host.name} up ${host.file.join(" ")}`);
  }

  /** After `share`, a staging copy is told to deploy the same file as the others. */
  async #deployProduction(host: HostFacts): Promise<void> {
    host.deployment = "production";
    host.file = this.#model.at(MANAGER).file;
    await this.#take(`${host.name} up ${host.file.join(" ")}`);
  }

  /** After `weft project rm`, the next host to start `db` owns it. */
  async #beginAgain(host: HostFacts): Promise<void> {
    const downs = this.#model.hosts.map(({ name }) => `${name} down`);
    await this.#takeAll([...downs, `${MANAGER} waits`, `${MANAGER} forget`, `${host.name} up ${host.file.join(" ")}`]);
    this.#beginWith(host);
  }

  /** `moment`: a step, or several with "&" between them. */
  async #take(moment: string): Promise<void> {
    const model = this.#model;
    const steps = moment.split(" & ").map((step) => step.split(" "));
    const [name = "", verb = "", ...words] = steps[0]!;
    const lasting = this.#lastingAnswers(model.at(name), verb);
    this.#told.push(moment);
    const refusal = await this.#story.tell(moment).catch((error: unknown) => {
      if (error instanceof WeftError) return error;
      throw error;
    });
    if (refusal !== undefined) return await this.#afterRefusal(model.at(name), verb, words, refusal);
    for (const step of steps) model.did(step[0]!, step[1]!, step.slice(2));
    this.#look();
    model.hearWitnesses();
    checkSameAnswers(model, lasting);
    checkInvariants(model);
    model.learn();
  }

  /** The sights whose answers this step mustn't change. */
  #lastingAnswers(host: HostFacts, verb: string): Map<string, Sight> {
    const model = this.#model;
    const isHarmless = verb === "lists" || (verb === "id" && host.id === undefined && host.hasBeenMember);
    const isSettled = !model.isStirred && (model.owner === undefined || model.isSure);
    const servers = model.hosts.filter((one) => one.isAlive && one.sight?.spans && one.name !== LAPTOP);
    return new Map(isHarmless && isSettled ? servers.map(({ name, sight }) => [name, sight!]) : []);
  }

  #look(): void {
    const model = this.#model;
    for (const name of this.#story.alive) model.at(name).sight = look(this.#story, name, (other) => model.reaches(name, other));
    if (!model.at(MANAGER).isAlive || !model.at(MANAGER).isJoined) return;
    const cluster = this.#story.at(MANAGER).on.host.cluster!;
    const rows = [...cluster.otherNodes(), ...cluster.networks()!, ...cluster.services()!.map(({ service }) => service)];
    model.inventory = [...rows.map(({ id }) => id), ...cluster.networkClaims!.claimants("shop_default")].join();
  }

  /** 5. No restart is refused. A new container is, but only without a manager, and its user then removes it. */
  async #afterRefusal(host: HostFacts, verb: string, words: readonly string[], refusal: WeftError): Promise<void> {
    const added = words.map(serviceIn).filter((service) => !host.has(service));
    const isExcused = verb === "up" && added.length > 0 && refusal.code === "UNAVAILABLE" && !this.#model.isInTouch(host);
    assert.ok(isExcused, `5: refused with "${refusal.message}"`);
    await this.#take(host.isUp ? `${host.name} rm ${added.join(" ")}` : `${host.name} down`);
  }

  #messages(): Message[] {
    return this.#model.hosts.flatMap((host) => host.sight!.messages.flatMap((one) => (CODES.includes(one.code) ? { ...one, host } : [])));
  }

  /** 6. Takes one way out of one message, with what its commands say in turn. The message has to go. */
  async #followAdvice(): Promise<void> {
    const model = this.#model;
    const messages = this.#messages();
    if (!model.isWhole || !model.isSure || messages.length === 0) return;
    const message = this.#dice.pick(messages);
    const { host, code, text, remedy } = message;
    const ways = waysOut(model, host, message);
    assert.ok(ways.length > 0, `6: ${host.name} names nothing that its user would do in "${text}: ${remedy}"`);
    for (const step of this.#dice.pick(ways)) {
      await this.#take(step);
      if (/ (share|separate)$/.test(step)) await this.#takeAll(stepsIn(host.name, this.#story.said.join("\n")));
    }
    if (host.deployment === "staging" && host.choice === "share") await this.#deployProduction(host);
    const remains = host.sight!.messages.some((one) => one.code === code && one.text === text);
    assert.ok(!remains, `6: following the advice hasn't ended "${text}: ${remedy}" on ${host.name}`);
  }

  /** Everything recovers, and the users follow the advice until there is none. */
  async #end(): Promise<void> {
    const model = this.#model;
    const each = (verb: string, isDue: (host: HostFacts) => boolean): Promise<void> =>
      this.#takeAll(model.hosts.filter(isDue).map(({ name }) => `${name} ${verb}`));
    await each("mend", ({ isCut }) => isCut);
    await each("reboot", ({ isAlive }) => !isAlive);
    await each("lists", ({ isSilent }) => isSilent);
    await this.#take(`${MANAGER} waits`);
    // No living server knows of the last move.
    if (!model.isSure) return;
    for (let count = 0; count < ADVICE_MAX && this.#messages().length > 0; count++) await this.#followAdvice();
    assert.deepEqual(this.#messages(), [], "6: the advice goes in circles");
  }
}

export const simulate = (seed: number): Promise<void> => new Simulation(seed).run();
