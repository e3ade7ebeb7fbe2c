// Draws what the users of a project with an id and their surroundings do next.
import type { Random } from "../../random.ts";
import { LAPTOP, MANAGER } from "../data/model.ts";
import { type Choice, draw } from "../data/steps.ts";
import { serviceIn } from "../data-stories.ts";
import { type HostFacts, ID, type Model, OTHER_ID } from "./model.ts";

const up = ({ name, file }: HostFacts): string => `${name} up ${file.join(" ")}`;

/** A reinstalled host gets the files of the one that it replaces. */
const copyFiles = ({ name, id }: HostFacts): string => `${name} id ${id ?? ""}`.trim();

/** Returns one or more steps. The simulation itself carries out "advice", "c stages" and "a forgets". */
export function drawSteps(dice: Random, model: Model): string[] {
  const host = model.at(dice.pick(["a", "a", "b", "b", "b", "c", "c", LAPTOP]));
  const ofLiving = host.isAlive ? [...ofCompose(dice, model, host), ...ofWeft(dice, model, host)] : [];
  const steps = draw(dice, [...ofTrouble(model, host), ...ofRestores(dice, model), ...ofLiving]).split(", ");
  const isStirring = steps.some((step) => / (join|crash|restart|reboot|restore|rollback|cut|mend)/.test(step));
  return isStirring && dice.chance(0.8) ? [...steps, `${MANAGER} waits`] : steps;
}

const hasManager = (model: Model): boolean => model.isCurrent(model.at(MANAGER)) && !model.at(MANAGER).isCut;

/** Users only give the data to a host that has the production's files, and hasn't left the project. */
function mayOwn(model: Model, host: HostFacts): boolean {
  const isServer = host.name !== LAPTOP && host.deployment === "production";
  return isServer && model.membershipOf(host) === "member" && (host.sight!.spans || !host.isUp);
}

function ofTrouble(model: Model, host: HostFacts): Choice[] {
  const { name } = host;
  const isWorker = name !== MANAGER;
  const replace = `${name} crash, ${MANAGER} expel ${name}, ${name} reinstall, ${copyFiles(host)}, ${name} join`;
  return [
    [1, host.isAlive, `${name} crash`],
    [1, host.isAlive && !host.isCut, `${name} cut`],
    [16, host.isCut, `${name} mend`],
    [host.isAlive ? 1 : 12, true, `${name} reboot`],
    [1, host.isAlive, `${name} restart`],
    [12, host.isAlive && host.isSilent, `${name} lists`],
    [host === model.owner ? 2 : 1, hasManager(model) && isWorker && !host.isCut, replace],
    [model.isStirred ? 12 : 1, true, `${MANAGER} waits`],
  ];
}

function ofRestores(dice: Random, model: Model): Choice[] {
  const manager = model.at(MANAGER);
  const heir = dice.pick(model.hosts);
  const save = dice.pick(["backup", "snapshot"]);
  const restore = `${MANAGER} reinstall, ${copyFiles(manager)}, ${MANAGER} restore`;
  const move = `${MANAGER} move shop/db ${heir.name} force`;
  const isMovable = hasManager(model) && mayOwn(model, heir) && heir !== model.owner;
  return [
    [1, hasManager(model), `${MANAGER} ${save}`],
    [4, isMovable, `${MANAGER} ${save}, ${move}`],
    [4, isMovable, `${MANAGER} ${save}, ${move}, ${save === "backup" ? restore : `${MANAGER} rollback`}`],
    [4, model.mayGoBackTo("backup") && !manager.isCut, restore],
    [3, model.mayGoBackTo("backup") && !manager.isCut, `${restore}, ${up(manager)}`],
    [6, model.mayGoBackTo("snapshot") && !manager.isCut, `${MANAGER} rollback`],
  ];
}

function ofCompose(dice: Random, model: Model, host: HostFacts): Choice[] {
  const { name } = host;
  const [db = "", ...rest] = host.file;
  const isProduction = host.deployment === "production";
  const other = dice.pick(model.hosts.filter((one) => one !== host));
  const mayRecreate = model.isCurrent(host) && model.isSure && !model.at(MANAGER).isCut;
  const mayLeave = mayRecreate && name === "c" && host !== model.owner && host.choice === undefined;
  return [
    [host.isUp ? 4 : 14, true, up(host)],
    [3, isProduction, `${name} up ${rest.join(" ")}`],
    [2, isProduction, `${name} up ${db}`],
    [2, host.isUp, `${name} stop ${serviceIn(dice.pick(host.file))}`],
    [2, host.isUp, `${name} start`],
    [2, host.has("db"), `${name} rm db`],
    [3, host.isUp, `${name} down`],
    [2, host.isUp, `${name} down, ${up(host)}`],
    [2, model.isWhole && host.isUp, `a down, b down, c down, ${up(host)}`],
    [3, model.isWhole, `${up(host)} & ${dice.pick([up(other), `${other.name} down`])}`],
    [4, mayRecreate && isProduction && host.id === undefined, `${name} id ${ID}`],
    [2, mayLeave && host.id === ID && host.deployment === "staging", `${name} id ${OTHER_ID}`],
    [2, mayLeave && isProduction && !host.hasBeenMember && host.file.includes("app:site"), `${name} stages`],
  ];
}

function ofWeft(dice: Random, model: Model, host: HostFacts): Choice[] {
  const { name } = host;
  const owner = model.owner!;
  const isMovable = hasManager(model) && mayOwn(model, host);
  const mayChoose = host.isUp && !model.ownersFor(host).includes(host);
  const isPlain = model.hosts.every(({ id }) => id !== undefined);
  return [
    [2, isMovable && model.isSure && model.isInTouch(owner), `${owner.name} stop db, ${MANAGER} move shop/db ${name}`],
    [1, isMovable, `${MANAGER} move shop/db ${name} force`],
    [1, isMovable && model.isWhole, `${MANAGER} move shop/db ${name} force & ${up(dice.pick(model.hosts))}`],
    [1, mayChoose && host.deployment === "production", `${name} share`],
    [1, mayChoose && dice.chance(0.5), `${name} separate`],
    [2, model.isWhole && model.isSure && isPlain && mayOwn(model, host) && !host.hasOwnData, `${name} forgets`],
    [5, true, "advice"],
  ];
}
