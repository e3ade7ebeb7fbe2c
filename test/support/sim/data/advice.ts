// Turns the commands that a message names into the steps of a story (../data-stories.ts), as far as its reader would take them.
//
// A command that it doesn't know fails the test, so new advice has to be added here.
import type { Shown } from "../../diagnostics.ts";
import { type HostFacts, LAPTOP, MANAGER } from "./host-facts.ts";
import type { Model } from "./model.ts";
import { runs } from "./sights.ts";

/** The messages that their reader has to be able to end. */
export const CODES = ["second-copy", "project-waiting", "project-other", "project-not-joined", "project-not-separated"];

/** The steps for the commands between backquotes in a refusal, or in what a command has said on this host. */
export const stepsIn = (host: string, text: string): string[] =>
  Array.from(text.matchAll(/`((?:weft|docker) [^`]*)`/g), ([, command = ""]) => stepFor(host, command));

function stepFor(host: string, command: string): string {
  const [, choice] = /^weft project (share|separate) shop$/.exec(command) ?? [];
  if (choice !== undefined) return `${host} ${choice}`;
  const [, move] = /^weft project (move shop(?:\/db)? \w)$/.exec(command) ?? [];
  if (move !== undefined) return `${MANAGER} ${move}`;
  if (["docker stop shop-db-1", "docker compose stop db"].includes(command)) return `${host} stop db`;
  if (command === "weft project apply --network shop_default --new-subnet") return `${host} recreate`;
  throw new Error(`the simulation can't run the advice "${command}"`);
}

/** Changes the label in the files of the reader and the owner, and recreates their containers. */
function relabel(host: HostFacts, owner: HostFacts): string[] {
  return [owner, host].map(({ name, file }) => `${name} up ${file[0]!.replace(/=.*/, "")}=true`);
}

/** Users know whose files they have. They don't give the data to a laptop, nor to a stranger while its owner serves. */
function stepsFor(model: Model, host: HostFacts, { kind, text }: Shown["steps"][number]): string[] {
  const owner = model.owner!;
  if (kind !== "command") return model.takesPart(owner) && host.name !== LAPTOP ? relabel(host, owner) : [];
  const step = stepFor(host.name, text);
  // On Docker's bridge, the command also converts the network.
  if (step.endsWith(" share") && host.network === "bridge") return [step, `${host.name} recreate`];
  if (!step.includes(" move ")) return [step];
  if (host.name === LAPTOP || (host.isStranger && owner.isJoined && model.takesPart(owner))) return [];
  return [...(owner.isJoined && runs(owner.sight, "db") ? [`${owner.name} stop db`] : []), step];
}

/** Each way out that the message offers, as its steps. */
export function waysOut(model: Model, host: HostFacts, { remedy, steps }: Shown): string[][] {
  const ways = steps.map((step) => stepsFor(model, host, step)).filter((way) => way.length > 0);
  const [, name] = /^start db on (\w)\./.exec(remedy) ?? [];
  const owner = name === undefined ? undefined : model.at(name);
  const mayStart = owner !== undefined && model.membershipOf(owner) === "member" && (owner.spans || owner.network === "none");
  return mayStart ? [[`${name} up ${owner.file[0]}`], ...ways] : ways;
}
