// How a seeded story begins. The openings take turns, so that a few seeds already get to all situations that the rules are about.
import type { Random } from "../../random.ts";
import { HOSTS } from "../data-stories.ts";
import { HostFacts, MANAGER, Model } from "./model.ts";

const SITES = ["db app:site", "db app:site", "db:checked app:site"];
const PLAIN = ["db app"];
const ANY = [...SITES, ...PLAIN, ...PLAIN, "db:vault app", "db:service app", "db:vault=false app"];

/** Each differs from all other files in a way that Weft can see. */
const NAMESAKE = "db app blog";
const OTHER_SITE = "db app:lan blog";

interface Opening {
  /** The project's Compose file is one of these. */
  readonly files: readonly string[];
  /** The file of an unrelated project on host c. Absent: that is left to chance. */
  readonly namesake?: string;
  /** A worker that runs the project before it joins. Others may do so too. */
  readonly alone?: string;
  /** X and Y are the manager and a worker, in either order. `up` without services starts the whole file, and REST is all but `db`. */
  readonly steps: string;
}

const OPENINGS: readonly Opening[] = [
  { files: SITES, steps: "X up, Y up, X down, Y down, Y up" },
  { files: PLAIN, steps: "X up db, Y up app, Y up, X rm db" },
  { files: [...SITES, ...PLAIN], alone: "b", steps: "a up, b down, b up" },
  { files: PLAIN, namesake: NAMESAKE, steps: "X up, c up, c stop db" },
  { files: SITES, namesake: NAMESAKE, steps: "X up, Y up REST, X down, c up, X up" },
  { files: ["db:vault=false app"], steps: "l up, X up & Y up" },
  { files: ANY, namesake: OTHER_SITE, alone: "c", steps: "X up, l up" },
  { files: ["db:checked app:site", "db:service app", "db:vault app"], steps: "X up, Y up" },
  { files: [...SITES, ...PLAIN], steps: "X up, Y up REST, X down, Y down, Y up" },
];

export interface Beginning {
  readonly model: Model;
  readonly steps: readonly string[];
}

/** `turn` chooses the opening. */
export function drawBeginning(dice: Random, turn: number): Beginning {
  const opening = OPENINGS[turn % OPENINGS.length]!;
  const file = dice.pick(opening.files).split(" ");
  const namesake = opening.namesake ?? dice.pick([NAMESAKE, OTHER_SITE, undefined, undefined, undefined, undefined]);
  const hosts = new Map(HOSTS.map((name) => [name, new HostFacts("shop", file)]));
  if (namesake !== undefined) hosts.set("c", new HostFacts("blog", namesake.split(" ")));
  const whole = (name: string): string => hosts.get(name)!.file.join(" ");
  const joins = HOSTS.flatMap((name) => {
    const isAlone = name === opening.alone || (["c", "l"].includes(name) && dice.chance(0.15));
    const before = isAlone ? [`${name} ${dice.pick(["up", "up", "bridge"])} ${whole(name)}`] : [];
    return [...before, `${name} join`];
  });
  const order = dice.pick(["ab", "ba"]);
  const steps = opening.steps
    .replaceAll("X", order[0]!)
    .replaceAll("Y", order[1]!)
    .replace(/(\w) up(?=,| &|$)/g, (step, name: string) => `${step} ${whole(name)}`)
    .replace("REST", file.slice(1).join(" "));
  return { model: new Model(hosts), steps: [...joins, `${MANAGER} waits`, ...steps.split(", ")] };
}
