// Tells a seeded story of project `shop`, and checks the invariants after each step. A failure lists the steps for `DataStory.tell`.
import assert from "node:assert/strict";
import { WeftError } from "../../../../src/base/errors.ts";
import type { Shown } from "../../diagnostics.ts";
import { type Random, random } from "../../random.ts";
import { DataStory, HOSTS, type Version } from "../data-stories.ts";
import { CODES, stepsIn, waysOut } from "./advice.ts";
import { checkInvariants } from "./invariants.ts";
import { LAPTOP, MANAGER, type Model } from "./model.ts";
import { drawBeginning } from "./openings.ts";
import { look } from "./sights.ts";
import { drawSteps } from "./steps.ts";

const DRAWS = 20;
/** More advice than this at the end of a story goes in circles. */
const ADVICE_MAX = 16;

class Simulation {
  readonly #dice: Random;
  readonly #model: Model;
  readonly #story: DataStory;
  readonly #beginning: readonly string[];
  readonly #hasUpgrades: boolean;
  readonly #told: string[] = [];

  constructor(seed: number, earlier: Version | undefined) {
    this.#dice = random(seed);
    const { model, steps } = drawBeginning(this.#dice, seed);
    this.#model = model;
    this.#beginning = steps;
    this.#hasUpgrades = earlier !== undefined;
    this.#story = new DataStory(earlier && Object.fromEntries(HOSTS.map((name) => [name, earlier])));
  }

  async run(): Promise<void> {
    try {
      await this.#takeAll(this.#beginning);
      for (let count = 0; count < DRAWS; count++) await this.#takeAll(drawSteps(this.#dice, this.#model));
      await this.#end();
    } catch (error) {
      throw new Error(`${(error as Error).message}\nafter these steps: ${this.#told.join(", ")}`, { cause: error });
    }
  }

  async #takeAll(steps: readonly string[]): Promise<void> {
    for (const step of steps) await (step === "advice" ? this.#followAdvice() : this.#take(step));
  }

  /** `moment`: a step, or several with "&" between them. */
  async #take(moment: string): Promise<void> {
    const model = this.#model;
    const steps = moment.split(" & ").map((step) => step.split(" "));
    const told = this.#hasUpgrades ? moment.replaceAll(" restart", " upgrade") : moment;
    this.#told.push(told);
    for (const [name = "", verb = "", ...words] of steps) model.willDo(name, verb, words);
    const refusal = await this.#story.tell(told).catch((error: unknown) => {
      if (error instanceof WeftError) return error;
      throw error;
    });
    if (refusal !== undefined) return await this.#afterRefusal(steps, refusal);
    for (const [name = "", verb = "", ...words] of steps) model.did(name, verb, words);
    this.#look();
    checkInvariants(model);
    model.learn();
  }

  #look(): void {
    const model = this.#model;
    for (const name of this.#story.alive)
      model.saw(
        name,
        look(this.#story, name, (other) => model.reaches(name, other)),
      );
  }

  /** 7. No restart is refused. A new container is, but only without a manager, on a drained host, or for another domain. */
  async #afterRefusal(steps: readonly (readonly string[])[], refusal: WeftError): Promise<void> {
    const model = this.#model;
    const isForDomain = refusal.message.includes("but this copy asks for") && model.at("c").deployment !== "shop";
    const hasReason = (name: string): boolean =>
      (isForDomain && !model.at(name).sight!.spans) ||
      (refusal.code === "UNAVAILABLE" && !model.isInTouch(name)) ||
      (refusal.message.includes('"drain"') && model.at(name).isDrained);
    const refused = steps.flatMap(([name = ""]) => (this.#unstarted(name).length > 0 ? name : []));
    assert.ok(refused.some(hasReason), `7: refused with "${refusal.message}"`);
    const [name = ""] = refused;
    if (isForDomain && steps.length === 1 && this.#dice.chance(0.7)) {
      const [choice = "", recreate = ""] = stepsIn(name, refusal.message);
      this.#told.push(choice);
      await this.#story.tell(choice);
      model.did(name, "separate", []);
      await this.#take(recreate);
      return assert.ok(model.at(name).isUp, `8: the advice in "${refusal.message}" doesn't start the project`);
    }
    // The users remove what hasn't started.
    const isAll = (other: string): boolean => this.#unstarted(other).length === this.#story.at(other).compose.containersOf("shop").length;
    await this.#take(
      refused.map((other) => (isAll(other) ? `${other} down` : `${other} rm ${this.#unstarted(other).join(" ")}`)).join(" & "),
    );
  }

  /** The services whose containers have never run. */
  #unstarted(name: string): string[] {
    const containers = this.#story.at(name).compose.containersOf("shop");
    return containers.flatMap(({ service, hasRun }) => (hasRun ? [] : service));
  }

  #messages(): (readonly [host: string, message: Shown])[] {
    const model = this.#model;
    return model
      .named((_, name) => model.isCurrent(name))
      .flatMap((name) => model.at(name).sight!.messages.flatMap((one) => (CODES.includes(one.code) ? [[name, one] as const] : [])));
  }

  /** 8. Takes one way out of one message, with what its commands say in turn. The message has to go. */
  async #followAdvice(): Promise<void> {
    const model = this.#model;
    const messages = this.#messages();
    const isWhole = HOSTS.every((name) => model.isInTouch(name) && !model.at(name).isSilent && !model.at(name).isDrained);
    if (!isWhole || messages.length === 0) return;
    const [host, message] = this.#dice.pick(messages);
    const ways = waysOut(model, host, message);
    assert.ok(ways.length > 0, `8: ${host} names no command in "${message.text}"`);
    const sensible = ways.filter((way) => way.every((step) => this.#isSensible(step)));
    if (sensible.length === 0) return;
    for (const step of this.#dice.pick(sensible)) {
      await this.#take(step);
      const [name = "", verb = ""] = step.split(" ");
      if (verb === "share" || verb === "separate") await this.#takeAll(stepsIn(name, this.#story.said.join("\n")));
    }
    const remains = model.at(host).sight!.messages.some(({ text }) => text === message.text);
    assert.ok(!remains, `8: following the advice hasn't ended "${message.text}: ${message.remedy}" on ${host}`);
  }

  /** Users know which deployment is theirs. */
  #isSensible(step: string): boolean {
    const model = this.#model;
    const [name = "", verb = "", , target = ""] = step.split(" ");
    const isOwners = (host: string): boolean => (model.ownerFacts?.deployment ?? "shop") === model.at(host).deployment;
    if (step.includes("=")) return isOwners(name) && model.at(name).sight!.spans;
    if (verb === "move") return isOwners(target);
    return verb !== "share" || isOwners(name);
  }

  /** Everything recovers and is upgraded, and the users follow the advice until there is none. */
  async #end(): Promise<void> {
    const model = this.#model;
    const each = (verb: string, hosts: readonly string[]): string[] => hosts.map((name) => `${name} ${verb}`);
    await this.#takeAll(
      each(
        "mend",
        model.named(({ isCut }) => isCut),
      ),
    );
    await this.#takeAll(
      each(
        "reboot",
        model.named(({ isAlive }) => !isAlive),
      ),
    );
    if (this.#hasUpgrades) await this.#takeAll(each("restart", HOSTS));
    await this.#takeAll([
      ...each(
        "lists",
        model.named(({ isSilent }) => isSilent),
      ),
      `${MANAGER} waits`,
    ]);
    await this.#takeAll(model.named(({ isDrained }) => isDrained).map((name) => `${MANAGER} activate ${name}`));
    for (let count = 0; count < ADVICE_MAX && this.#messages().length > 0; count++) await this.#followAdvice();
    await this.#checkSecrets();
  }

  /** 6. The manager's private keys, among them that of the cluster's CA, are on no other host. */
  async #checkSecrets(): Promise<void> {
    const keysOn = async (name: string): Promise<string[]> =>
      JSON.stringify(await this.#story.at(name).on.store.list("")).match(/BEGIN [A-Z ]*PRIVATE KEY-+[^-]+/g) ?? [];
    const secrets = await keysOn(MANAGER);
    assert.ok(secrets.length > 0, "6: the manager's keys aren't where the simulation looks");
    for (const name of ["b", "c", LAPTOP])
      assert.ok(!(await keysOn(name)).some((key) => secrets.includes(key)), `6: ${name} has a manager's key`);
  }
}

/** `earlier`: the version with which the hosts begin. Each restart of a daemon is then an upgrade. */
export const simulate = (seed: number, earlier?: Version): Promise<void> => new Simulation(seed, earlier).run();

/** `npm run nightly` begins elsewhere each time, and goes on for longer. */
export function seeds(count: number): number[] {
  const first = Number(process.env.WEFT_FUZZ_SEED ?? 1);
  return Array.from({ length: Number(process.env.WEFT_SIMULATIONS ?? count) }, (_, n) => first + n);
}
