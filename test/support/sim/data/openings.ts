// How a seeded story begins. The openings take turns, so that a few seeds already get to all situations that the rules are about.
import type { Random } from "../../random.ts";
import { HOSTS } from "../data-stories.ts";
import { HostFacts, ID, MANAGER, OTHER_ID } from "./host-facts.ts";

export const SITES = ["db app:site", "db:checked app:site"];
export const PLAIN = ["db app"];
export const BALANCED = ["db:vault app", "db:service app"];
export const ANY = [...SITES, ...PLAIN, ...PLAIN, ...BALANCED, "db:vault=false app", "db=true app"];

const STRANGERS = ["db app", "db app:other", "db app blog", "db app:lan blog"];

export interface Opening {
  /** The production's Compose file is one of these. */
  readonly files: readonly string[];
  /** Whether that has an id. Absent: this is left to chance, like the next two. */
  readonly hasId?: boolean;
  /** What host c has instead of the production's files. */
  readonly stranger?: "same id" | "other id" | "no id";
  /** A host that runs the project before it joins. */
  readonly alone?: string;
  /** X and Y are the manager and a worker, in either order. A plain `up` starts the whole file, DB is its `db`, and REST the others. */
  readonly steps: string;
}

export const OPENINGS: readonly Opening[] = [
  { files: PLAIN, steps: "X up, Y share, Y up, a backup, X stop db, a move shop/db Y" },
  { files: SITES, hasId: true, stranger: "same id", steps: "X up, Y share, Y up, c up" },
  { files: ANY, steps: "b up & c up, X up" },
  { files: ANY, steps: "Y share, X up DB, Y up, l up" },
  { files: ANY, stranger: "other id", steps: "X up, c up, l share, l up" },
  { files: SITES, hasId: false, steps: `X up, Y share, Y up, X id ${ID}, a snapshot` },
  { files: ANY, alone: "c", stranger: "no id", steps: "X up, l share, l up REST" },
  { files: SITES, steps: "X up, Y share, Y up REST, X down, Y down, c up, Y up" },
  { files: ANY, steps: "l up & Y up, X up" },
  { files: [...SITES, ...PLAIN], alone: "b", steps: "a up, b down, b up" },
  { files: ANY, steps: "X up REST, Y share, c share, Y up & c up" },
  { files: BALANCED, alone: "a", steps: "b up, c share, c up" },
];

export interface Beginning {
  readonly hosts: readonly HostFacts[];
  readonly steps: readonly string[];
}

export function drawBeginning(dice: Random, opening: Opening): Beginning {
  const file = dice.pick(opening.files).split(" ");
  const hosts = new Map(HOSTS.map((name) => [name, new HostFacts(name, file)]));
  const id = (opening.hasId ?? dice.chance(0.5)) ? ID : undefined;
  const stranger = opening.stranger ?? dice.pick(["same id", "other id", "no id", undefined, undefined, undefined, undefined] as const);
  if (stranger !== undefined) Object.assign(hosts.get("c")!, { isStranger: true, file: dice.pick(STRANGERS).split(" ") });
  const joins = [...hosts.values()].flatMap(({ name, isStranger, up }) => {
    const ownId = isStranger ? { "same id": id, "other id": OTHER_ID, "no id": undefined }[stranger!] : id;
    const isAlone = name === opening.alone || (["c", "l"].includes(name) && dice.chance(0.15));
    const start = name !== MANAGER && dice.chance(0.3) ? up.replace(" up ", " bridge ") : up;
    return [...(ownId === undefined ? [] : [`${name} id ${ownId}`]), ...(isAlone ? [start] : []), `${name} join`];
  });
  const [x = "", y = ""] = dice.pick(["ab", "ba"]);
  const steps = opening.steps
    .replaceAll("X", x)
    .replaceAll("Y", y)
    .replace(/(\w) up(?=,| &|$)/g, (_, name: string) => hosts.get(name)!.up)
    .replaceAll("DB", file[0]!)
    .replaceAll("REST", file.slice(1).join(" "));
  return { hosts: [...hosts.values()], steps: [...joins, `${MANAGER} waits`, ...steps.split(", ")] };
}
