// Tells a seeded story of project `shop`, and checks the invariants after each step.
import assert from "node:assert/strict";
import type { WeftError } from "../../../../src/base/errors.ts";
import type { Shown } from "../../diagnostics.ts";
import { type Random, random } from "../../random.ts";
import { serviceIn } from "../data-stories.ts";
import { CODES, stepsIn, waysOut } from "./advice.ts";
import { type HostFacts, LAPTOP, MANAGER } from "./host-facts.ts";
import { checkInvariants } from "./invariants.ts";
import { Model, type Step } from "./model.ts";
import { drawBeginning, OPENINGS } from "./openings.ts";
import { RecordedStory } from "./recorded-story.ts";
import { look } from "./sights.ts";
import { drawSteps, restoreOf } from "./steps.ts";

const DRAWS = 24;
/** More advice than this at the end of a story goes in circles. */
const ADVICE_MAX = 16;

interface Message extends Shown {
  readonly host: HostFacts;
}

/** A step, and what the model has said before it was taken. */
interface Attempt extends Step {
  readonly createsNetwork: boolean;
  readonly addsContainers: boolean;
  /** The words of the refusal that the manual demands. */
  readonly due: string | undefined;
}

class Simulation {
  readonly #dice: Random;
  readonly #model: Model;
  readonly #story = new RecordedStory();
  readonly #beginning: readonly string[];

  constructor(seed: number) {
    this.#dice = random(seed);
    const { hosts, steps } = drawBeginning(this.#dice, OPENINGS[seed % OPENINGS.length]!);
    this.#model = new Model(hosts);
    this.#beginning = steps;
  }

  run(): Promise<void> {
    return this.#story.explaining(async () => {
      await this.#takeAll(this.#beginning);
      for (let count = 0; count < DRAWS; count++) await this.#takeAll(drawSteps(this.#dice, this.#model));
      await this.#end();
      await this.#checkSecrets();
    });
  }

  async #takeAll(steps: readonly string[]): Promise<void> {
    const model = this.#model;
    for (const step of steps) {
      if (step === "advice") await this.#followAdvice();
      else if (step !== "restore if possible") await this.#take(step);
      else if (model.mayGoBackTo("backup")) await this.#takeAll(restoreOf(model.at(MANAGER)).split(", "));
    }
  }

  #plan(text: string): Attempt {
    const [name = "", verb = "", ...words] = text.split(" ");
    const step = { host: this.#model.at(name), verb, words };
    const { host } = step;
    // A changed label stays in the file.
    if (verb === "up" && words[0]!.startsWith("db")) host.file = host.file.with(0, words[0]!);
    const addsContainers = ["up", "bridge", "recreate"].includes(verb);
    return { ...step, addsContainers, createsNetwork: this.#model.createsNetwork(step), due: this.#model.willDo(step) };
  }

  /** `moment`: a step, or several with "&" between them. */
  async #take(moment: string): Promise<void> {
    const model = this.#model;
    const attempts = moment.split(" & ").map((text) => this.#plan(text));
    const refusal = await this.#story.attempt(moment);
    const hasFailed = ({ host, verb, words }: Attempt): boolean => {
      const running = this.#story.at(host.name).compose.runningOf("shop");
      return attempts.length === 1 || (verb === "up" && words.some((word) => !running.includes(serviceIn(word))));
    };
    const refused = refusal === undefined ? [] : attempts.filter(hasFailed);
    assert.ok(refusal === undefined || refused.length > 0, `7: refused with "${refusal?.message}"`);
    const done = attempts.filter((one) => !refused.includes(one));
    for (const attempt of done) model.did(attempt);
    this.#look();
    model.follow();
    for (const attempt of done) this.#checkSuccess(attempt);
    // The story only has the first of several refusals.
    if (refusal !== undefined) this.#checkRefusal(refused[0]!, refusal, attempts.length > 1);
    if (refused.length > 0) return await this.#afterRefusals(refused, refusal!);
    checkInvariants(model);
    model.learn();
  }

  #look(): void {
    const model = this.#model;
    for (const name of this.#story.alive) model.at(name).sight = look(this.#story, name, (other) => model.reaches(name, other));
    if (!model.at(MANAGER).isAlive || !model.at(MANAGER).isJoined) return;
    const cluster = this.#story.at(MANAGER).on.host.cluster!;
    const rows = [...cluster.otherNodes(), ...cluster.networks()!, ...cluster.services()!.map(({ service }) => service)];
    const drained = model.hosts.map(({ isDrained }) => isDrained);
    model.inventory = [...rows.map(({ id }) => id), ...cluster.networkClaims!.claimants("shop_default"), ...drained].join();
  }

  /** 1. A start that needs a choice is refused, and any other gets the right network. */
  #checkSuccess({ host, verb, createsNetwork, due }: Attempt): void {
    const model = this.#model;
    if (!model.isInTouch(host)) return;
    assert.equal(due, undefined, `1: \`${verb}\` on ${host.name} isn't refused with "${due}"`);
    const membership = model.membershipOf(host);
    const network = { free: "cluster", member: "cluster", separate: "host-only", other: "host-only", waiting: "none" }[membership];
    if (createsNetwork) assert.equal(host.network, network, `1: ${host.name} is "${membership}", but its network is "${host.network}"`);
  }

  /** 7. No restart is refused. A new container is, but only by the rules, without a manager, or on a drained host. */
  #checkRefusal({ host, createsNetwork, addsContainers, due }: Attempt, { code, message }: WeftError, isRace: boolean): void {
    const model = this.#model;
    const mustChoose = createsNetwork && model.membershipOf(host) === "waiting";
    const words = due ?? (isRace && mustChoose ? "once you choose" : undefined);
    const isExcused = (code === "UNAVAILABLE" && !model.isInTouch(host)) || (message.includes('"drain"') && host.isDrained);
    assert.ok((words !== undefined && message.includes(words)) || (addsContainers && isExcused), `7: refused with "${message}"`);
  }

  /** 8. The users remove what hasn't started. Each command in the error lets it start. */
  async #afterRefusals(refused: readonly Attempt[], { message }: WeftError): Promise<void> {
    const { host, verb, words } = refused[0]!;
    if (verb === "share") return;
    await this.#take(refused.map((one) => this.#story.tidyingOn(one.host.name)).join(" & "));
    if (!message.includes("once you choose") || !this.#model.isWhole || this.#dice.chance(0.3)) return;
    const choices = stepsIn(host.name, message);
    assert.deepEqual(choices, [`${host.name} share`, `${host.name} separate`], `8: "${message}" names other commands`);
    await this.#take(this.#dice.pick([...choices, choices[0]!]));
    await this.#take(verb === "up" ? `${host.name} up ${words.join(" ")}` : host.up);
    assert.ok(host.isUp, `8: the advice in "${message}" doesn't start the project`);
  }

  #messages(): Message[] {
    return this.#model.hosts.flatMap((host) => host.sight!.messages.flatMap((one) => (CODES.includes(one.code) ? { ...one, host } : [])));
  }

  /** 8. Takes one way out of one message, with what its commands say in turn. The message has to go. */
  async #followAdvice(): Promise<void> {
    const model = this.#model;
    const messages = this.#messages();
    if (!model.isWhole || !model.isSure || messages.length === 0) return;
    const message = this.#dice.pick(messages);
    const { host, code, text, remedy } = message;
    const ways = waysOut(model, host, message);
    assert.ok(ways.length > 0, `8: ${host.name} names nothing that its user would do in "${text}: ${remedy}"`);
    for (const step of this.#dice.pick(ways)) {
      await this.#take(step);
      if (/ (share|separate)$/.test(step)) await this.#takeAll(stepsIn(host.name, this.#story.said.join("\n")));
    }
    const remains = host.sight!.messages.some((one) => one.code === code && one.text === text);
    assert.ok(!remains, `8: following the advice hasn't ended "${text}: ${remedy}" on ${host.name}`);
  }

  /** Everything recovers, and the users follow the advice until there is none. */
  async #end(): Promise<void> {
    const model = this.#model;
    for (const host of model.hosts) if (host.isCut) await this.#take(`${host.name} mend`);
    for (const host of model.hosts) if (!host.isAlive) await this.#take(`${host.name} reboot`);
    for (const host of model.hosts) if (host.isSilent) await this.#take(`${host.name} lists`);
    await this.#take(`${MANAGER} waits`);
    for (const host of model.hosts) if (host.isDrained) await this.#take(`${MANAGER} activate ${host.name}`);
    // No living server knows of the last move.
    if (!model.isSure) return;
    for (let count = 0; count < ADVICE_MAX && this.#messages().length > 0; count++) await this.#followAdvice();
    assert.deepEqual(this.#messages(), [], "8: the advice goes in circles");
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

export const simulate = (seed: number): Promise<void> => new Simulation(seed).run();
