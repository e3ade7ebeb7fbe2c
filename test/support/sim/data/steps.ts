// Draws what the users of a story and their surroundings do next.
import type { Random } from "../../random.ts";
import { serviceIn } from "../data-stories.ts";
import { type HostFacts, ID, LAPTOP, MANAGER, OTHER_ID } from "./host-facts.ts";
import type { Model } from "./model.ts";

export type Choice = readonly [weight: number, isPossible: boolean, steps: string];

/** Picks the steps of a possible choice, by its weight. */
export function draw(dice: Random, choices: readonly Choice[]): string[] {
  return dice.pick(choices.flatMap(([weight, isPossible, steps]) => Array<string>(isPossible ? weight : 0).fill(steps))).split(", ");
}

export const drawHost = (dice: Random): string => dice.pick(["a", "a", "b", "b", "b", "c", "c", LAPTOP]);

/** A reinstalled host gets the files of the one that it replaces. */
const reinstall = ({ name, id }: HostFacts): string => `${name} reinstall, ${name} id ${id ?? ""}`.trim();

export const restoreOf = (manager: HostFacts): string => `${reinstall(manager)}, ${MANAGER} restore`;

/** Returns one or more steps. The simulation itself carries out "advice" and "restore if possible". */
export function drawSteps(dice: Random, model: Model): string[] {
  const host = model.at(drawHost(dice));
  const ofLiving = host.isAlive ? [...ofCompose(dice, model, host), ...ofWeft(dice, model, host)] : [];
  const steps = draw(dice, [...ofTrouble(model, host), ...ofRestores(dice, model), ...ofLiving]);
  const isStirring = steps.some((step) => /\b(join|crash|restart|reboot|restore|rollback|cut|mend)/.test(step));
  // The model has to know who was first.
  return isStirring && (model.owner === undefined || dice.chance(0.8)) ? [...steps, `${MANAGER} waits`] : steps;
}

const hasManager = (model: Model): boolean => model.isCurrent(model.at(MANAGER)) && !model.at(MANAGER).isCut;

/** Users only give the data to a server that has the production's files, and hasn't left the project. */
function mayOwn(model: Model, host: HostFacts): boolean {
  const isServer = host.name !== LAPTOP && !host.isStranger;
  return isServer && model.owner !== undefined && model.takesPart(host) && host.id === (model.project!.id && host.id);
}

function ofTrouble(model: Model, host: HostFacts): Choice[] {
  const { name } = host;
  // Members that can't talk would each take their first `db` for the owner.
  const mayFail = host.isAlive && (model.project === undefined || model.owner !== undefined);
  const replace = `${name} crash, ${MANAGER} expel ${name}, ${reinstall(host)}, ${name} join`;
  return [
    [1, mayFail, `${name} crash`],
    [model.project === undefined ? 6 : 1, mayFail && !host.isCut, `${name} cut`],
    [16, host.isCut, `${name} mend`],
    [host.isAlive ? 1 : 12, true, `${name} reboot`],
    [1, mayFail, `${name} restart`],
    [12, host.isAlive && host.isSilent, `${name} lists`],
    [1, hasManager(model) && model.owner !== undefined && !host.isDrained, `${MANAGER} drain ${name}`],
    [30, hasManager(model) && host.isDrained, `${MANAGER} activate ${name}`],
    [host === model.owner ? 2 : 1, hasManager(model) && name !== MANAGER && !host.isCut, replace],
    [model.isStirred ? 12 : 1, true, `${MANAGER} waits`],
  ];
}

function ofRestores(dice: Random, model: Model): Choice[] {
  const manager = model.at(MANAGER);
  const heir = dice.pick(model.hosts);
  const save = dice.pick(["backup", "snapshot"]);
  const restore = restoreOf(manager);
  const move = `${MANAGER} move shop/db ${heir.name} force`;
  const isMovable = hasManager(model) && mayOwn(model, heir) && heir !== model.owner;
  const mayGoBack = model.owner !== undefined && !manager.isCut;
  return [
    [1, hasManager(model) && model.owner !== undefined, `${MANAGER} ${save}`],
    [4, isMovable, `${MANAGER} ${save}, ${move}`],
    [4, isMovable, `${MANAGER} ${save}, ${move}, ${save === "backup" ? restore : `${MANAGER} rollback`}`],
    [4, mayGoBack && model.mayGoBackTo("backup"), restore],
    [3, mayGoBack && model.mayGoBackTo("backup"), `${restore}, ${manager.up}`],
    [6, mayGoBack && model.mayGoBackTo("snapshot"), `${MANAGER} rollback`],
    // The backup is older than the project.
    [6, model.isWhole && model.project === undefined, `${MANAGER} backup, ${heir.up}, ${heir.name} down, restore if possible`],
  ];
}

function ofCompose(dice: Random, model: Model, host: HostFacts): Choice[] {
  const { name, up } = host;
  const [db = "", ...rest] = host.file;
  const other = dice.pick(model.hosts.filter((one) => one !== host));
  // Otherwise nothing would show which of them was first.
  const mayRace = model.isWhole && (model.project !== undefined || [host, other].every(({ choice }) => choice !== "share"));
  const mayEdit = model.isWhole && model.isSure && model.owner !== undefined && host.network !== "bridge";
  return [
    [host.isUp ? 4 : 14, true, up],
    [3, true, `${name} up ${rest.join(" ")}`],
    [2, true, `${name} up ${db}`],
    [1, host.network === "none", up.replace(" up ", " bridge ")],
    [2, host.isUp, `${name} stop ${serviceIn(dice.pick(host.file))}`],
    [2, host.isUp, `${name} start`],
    [2, host.has("db"), `${name} rm db`],
    [3, host.isUp, `${name} down`],
    [2, host.isUp, `${name} down, ${up}`],
    [2, model.isWhole && host.isUp, `a down, b down, c down, ${up}`],
    [model.project === undefined ? 20 : 2, mayRace, `${up} & ${other.up}`],
    [1, mayRace && model.owner !== undefined, `${up} & ${other.name} down`],
    [1, mayEdit && host.has("db"), `${name} up ${db.replace(/=.*/, "")}=${dice.pick(["true", "false"])}`],
    [2, mayEdit && !host.isStranger && host.id === undefined, `${name} id ${ID}`],
    [2, mayEdit && name === "c" && host.id !== OTHER_ID && !model.project!.owners.includes(host), `${name} id ${OTHER_ID}`],
  ];
}

function ofWeft(dice: Random, model: Model, host: HostFacts): Choice[] {
  const { name } = host;
  const { owner } = model;
  const isMovable = hasManager(model) && mayOwn(model, host);
  const move = `${MANAGER} move shop/db ${name}`;
  const isWaiting = model.membershipOf(host) === "waiting";
  // What these commands do depends on the project's id and owner.
  const isInformed = model.isCurrent(host) && model.isSure;
  return [
    [2, isMovable && model.isSure && model.isInTouch(owner!), `${owner?.name} stop db, ${move}`],
    [1, isMovable, `${move} force`],
    [1, isMovable && model.isWhole, `${move} force & ${dice.pick(model.hosts).up}`],
    [isWaiting ? 6 : 1, isInformed || host.id === undefined, `${name} share`],
    [1, (isInformed || !model.project?.owners.includes(host)) && dice.chance(0.5), `${name} separate`],
    [2, model.isWhole && model.project !== undefined, `a down, b down, c down, l down, ${MANAGER} waits, ${MANAGER} forget`],
    [5, true, "advice"],
  ];
}
