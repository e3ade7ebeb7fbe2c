// Turns the commands and labels that a message names into the steps of a story (../data-stories.ts).
//
// It reads the message as its user does. A command that it doesn't know fails the test, so new advice has to be added here.
import type { Shown } from "../../diagnostics.ts";
import { LAPTOP, MANAGER, type Model } from "./model.ts";
import { runs } from "./sights.ts";

/** The messages about data, all of which have to be curable. */
export const CODES = [
  "second-copy",
  "data-split",
  "copies-undecided",
  "copies-differ",
  "data-moved",
  "project-clash",
  "project-not-joined",
  "project-not-separated",
  "project-uses-cluster",
  "project-separate",
];

/** The steps for the commands between backquotes in a refusal, or in what a command has said on this host. */
export const stepsIn = (host: string, text: string): string[] =>
  Array.from(text.matchAll(/`((?:weft|docker) [^`]*)`( there)?/g), ([, command = "", there]) =>
    there ? [] : stepFor(host, command),
  ).flat();

/** The step for one command on this host. */
export function stepFor(host: string, command: string): string {
  const [, choice] = /^weft project (share|separate) shop$/.exec(command) ?? [];
  if (choice !== undefined) return `${host} ${choice}`;
  const [, move] = /^weft project (move shop\/db \w)$/.exec(command) ?? [];
  if (move !== undefined) return `${MANAGER} ${move}`;
  if (command === "weft project rm shop") return `${MANAGER} forget`;
  if (["docker stop shop-db-1", "docker compose stop db"].includes(command)) return `${host} stop db`;
  if (command === "docker compose rm -sf db") return `${host} rm db`;
  if (command === "weft project apply --network shop_default --new-subnet") return `${host} recreate`;
  throw new Error(`the simulation can't run the advice "${command}"`);
}

/** Changes the label in the files of the reader, the owner and all servers that have `db`, and recreates that container. */
function relabel(model: Model, reader: string, value: string): string[] {
  const hosts = model.named((host, name) => name === reader || host === model.ownerFacts || (host.has("db") && name !== LAPTOP));
  return hosts.map((name) => `${name} up ${model.at(name).file[0]!.replace(/=.*/, "")}=${value}`);
}

/** Each way out that the message offers, as its steps. */
export function waysOut(model: Model, host: string, { text, remedy, steps }: Shown): string[][] {
  const { owner } = model.at(host).sight!;
  return steps.map(({ kind, text: step }): string[] => {
    if (kind !== "command") return relabel(model, host, /"(true|false)"/.exec(step)![1]!);
    const [, outdated] = /also runs on (.*), whose version/.exec(text) ?? [];
    if (outdated !== undefined) return outdated.split(/, | and /).map((other) => stepFor(other, step));
    if (!step.includes(" move ")) return [stepFor(host, step)];
    if (remedy.includes("take the other one down")) return [`${owner} down`, `${MANAGER} move shop/db ${host}`, `${host} share`];
    const mustStop = /stop the other|stop it on/.test(remedy) && runs(model.hosts.get(owner ?? "")?.sight, "db");
    const stop = mustStop ? [`${owner} stop db`] : [];
    return [...stop, stepFor(host, step), ...(remedy.includes("instead, first") ? relabel(model, host, "false") : [])];
  });
}
