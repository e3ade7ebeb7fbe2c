// How a seeded story comes to its id. The openings take turns, so that a few seeds already get to all kinds of hosts.
import type { Random } from "../../random.ts";
import { MANAGER } from "../data/model.ts";
import { HOSTS } from "../data-stories.ts";
import { HostFacts, ID, Model, OTHER_ID } from "./model.ts";

const SITES = ["db app:site", "db:checked app:site"];
const PLAIN = ["db app"];
const ANY = [...SITES, ...PLAIN, ...PLAIN, "db:vault=false app"];

/** What host c has instead of the production's files. */
type Stranger = "staging" | "other id" | "no id";

interface Opening {
  /** The production's Compose file is one of these. */
  readonly files: readonly string[];
  readonly stranger?: Stranger;
  /** A worker that runs the project before it joins. */
  readonly alone?: string;
  /** Whether the files only get their id through the steps. */
  readonly lacksId?: boolean;
  /**
   * After these, the id is in effect, and X owns `db`. X and Y are the manager and a worker, in either order. `up` without services starts
   * the whole file, DB is its `db`, and REST the others.
   */
  readonly first: string;
  readonly next: string;
}

const OPENINGS: readonly Opening[] = [
  { files: PLAIN, first: "X up", next: "Y up, a backup, X stop db, a move shop/db Y" },
  { files: SITES, stranger: "staging", first: "X up", next: "Y up, c up" },
  { files: SITES, lacksId: true, first: `X up, Y up, X id ${ID}`, next: "a snapshot" },
  { files: ANY, first: "X up DB", next: "Y up" },
  { files: ANY, stranger: "other id", first: "X up", next: "c up, l up" },
  { files: PLAIN, lacksId: true, first: `X up DB, Y up REST, Y id ${ID}, X id ${ID}`, next: "Y up" },
  { files: SITES, first: "X up, Y up, b restart, b lists, a restart, a lists, a waits", next: "c up" },
  { files: ANY, alone: "c", first: "X up", next: "l up REST" },
  { files: ANY, stranger: "no id", first: "X up", next: "X down, c up" },
  { files: SITES, first: "X up", next: "Y up REST, X down, Y down, Y up, c up" },
];

export interface Beginning {
  readonly model: Model;
  /** The steps until the id is in effect, the host that owns `db` then, and the steps that follow. */
  readonly first: readonly string[];
  readonly owner: string;
  readonly next: readonly string[];
}

/** The production's file with another domain, or without one. */
export const stagingOf = (dice: Random, [db = ""]: readonly string[]): string[] => [db, dice.pick(["app:other", "app:other", "app"])];

function makeStranger(dice: Random, host: HostFacts, stranger: Stranger): void {
  host.deployment = stranger === "staging" ? "staging" : "namesake";
  // With the production's own file, nothing but the id tells them apart.
  host.file =
    stranger === "staging"
      ? stagingOf(dice, host.file)
      : dice.pick([
          ["db", "app"],
          ["db", "app:other", "blog"],
        ]);
}

/** `turn` chooses the opening. */
export function drawBeginning(dice: Random, turn: number): Beginning {
  const opening = OPENINGS[turn % OPENINGS.length]!;
  const file = dice.pick(opening.files).split(" ");
  const model = new Model(HOSTS.map((name) => new HostFacts(name, file)));
  if (opening.stranger !== undefined) makeStranger(dice, model.at("c"), opening.stranger);
  const idOf = (name: string): string | undefined => {
    if (name === "c" && opening.stranger === "other id") return OTHER_ID;
    return opening.lacksId || (name === "c" && opening.stranger === "no id") ? undefined : ID;
  };
  const joins = HOSTS.flatMap((name) => [
    ...(idOf(name) === undefined ? [] : [`${name} id ${idOf(name)}`]),
    ...(name === opening.alone ? [`${name} up ${file.join(" ")}`] : []),
    `${name} join`,
  ]);
  const [x = "", y = ""] = dice.pick(["ab", "ba"]);
  const spelled = (steps: string): string[] =>
    steps
      .replaceAll("X", x)
      .replaceAll("Y", y)
      .replace(/(\w) up(?=,|$)/g, (step, name: string) => `${step} ${model.at(name).file.join(" ")}`)
      .replaceAll("DB", file[0]!)
      .replaceAll("REST", file.slice(1).join(" "))
      .split(", ");
  return { model, first: [...joins, `${MANAGER} waits`, ...spelled(opening.first)], owner: x, next: spelled(opening.next) };
}
