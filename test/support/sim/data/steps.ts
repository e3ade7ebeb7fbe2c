// Draws what the users of a story and their surroundings do next.
import type { Random } from "../../random.ts";
import { HOSTS, serviceIn } from "../data-stories.ts";
import { LAPTOP, MANAGER, type Model } from "./model.ts";

export type Choice = readonly [weight: number, isPossible: boolean, steps: string];

/** Picks the steps of a possible choice, by its weight. */
export function draw(dice: Random, choices: readonly Choice[]): string {
  return dice.pick(choices.flatMap(([weight, isPossible, steps]) => Array<string>(isPossible ? weight : 0).fill(steps)));
}

/** Returns one or more steps, or "advice". */
export function drawSteps(dice: Random, model: Model): string[] {
  const name = dice.pick(["a", "a", "b", "b", "b", "c", "c", LAPTOP]);
  const steps = draw(dice, [...ofTrouble(dice, model, name), ...(model.at(name).isAlive ? ofUsers(dice, model, name) : [])]).split(", ");
  const isStirring = steps.some((step) => / (join|crash|restart|reboot|cut|mend)/.test(step));
  return isStirring && dice.chance(0.8) ? [...steps, `${MANAGER} waits`] : steps;
}

function ofTrouble(dice: Random, model: Model, name: string): Choice[] {
  const host = model.at(name);
  const hasManager = model.isInTouch(MANAGER) && !model.at(MANAGER).isCut;
  const isWorker = name !== MANAGER;
  return [
    [1, host.isAlive, `${name} crash`],
    [1, host.isAlive && !host.isCut, `${name} cut`],
    [12, host.isCut, `${name} mend`],
    [host.isAlive ? 1 : 8, true, `${name} reboot`],
    [1, host.isAlive, `${name} restart`],
    [8, host.isAlive && host.isSilent, `${name} lists`],
    [host.isDrained ? 20 : 1, hasManager, `${MANAGER} ${host.isDrained ? "activate" : "drain"} ${name}`],
    [3, hasManager && isWorker && !host.isAlive && !host.isCut, `${MANAGER} expel ${name}, ${name} reinstall, ${name} join`],
    [model.isStirred ? 6 : 1, true, `${dice.pick(HOSTS)} waits`],
  ];
}

function ofUsers(dice: Random, model: Model, name: string): Choice[] {
  const host = model.at(name);
  const [db = "", ...rest] = host.file;
  const up = (other: string): string => `${other} up ${model.at(other).file.join(" ")}`;
  const other = dice.pick(["a", "b", "c"].filter((one) => one !== name));
  const service = serviceIn(dice.pick(host.file));
  // Nobody starts an app without a database unless the same deployment has one, and the namesake is never split.
  const maySplit =
    host.deployment === "shop" &&
    (model.ownerFacts?.deployment ?? "shop") === "shop" &&
    !(model.owner === undefined && model.at("c").deployment !== "shop");
  const canMove = model.isCurrent(MANAGER) && !model.at(MANAGER).isCut && model.owner !== undefined && name !== LAPTOP;
  const isMovable = canMove && host.choice !== "separate" && model.ownerFacts?.deployment === host.deployment;
  const owner = model.hosts.get(model.owner ?? "")?.isAlive && model.owner !== name ? model.owner : undefined;
  const mayLabel = host.deployment === "shop";
  const isEverywhere = model.named(({ isAlive }) => !isAlive).length === 0;
  return [
    [host.isUp ? 4 : 12, true, up(name)],
    [2, !host.isUp && model.at(other).isAlive && !model.at(other).isUp, `${up(name)} & ${up(other)}`],
    [3, maySplit, `${name} up ${rest.join(" ")}`],
    [2, host.deployment === "shop", `${name} up ${db}`],
    [2, host.isUp, `${name} stop ${service}`],
    [2, host.isUp, `${name} start`],
    [2, host.has("db"), `${name} rm db`],
    [3, host.isUp, `${name} down`],
    [2, host.isUp, `${name} down, ${up(name)}`],
    [2, isEverywhere && host.isUp, `a down, b down, c down, ${up(name)}`],
    [2, isMovable && owner !== undefined, `${owner} ${dice.pick(["rm db", "down"])}, ${name} down, ${up(name)}`],
    [1, isMovable && owner !== undefined && model.isInTouch(owner), `${owner} stop db, ${MANAGER} move shop/db ${name}`],
    [1, isMovable, `${MANAGER} move shop/db ${name} force`],
    [1, host.isUp && host.deployment === "shop", `${name} share`],
    [1, host.isUp && dice.chance(0.4), `${name} separate`],
    [1, mayLabel && host.has("db"), `${name} up ${db.replace(/=.*/, "")}=${dice.pick(["true", "false"])}`],
    [4, true, "advice"],
  ];
}
