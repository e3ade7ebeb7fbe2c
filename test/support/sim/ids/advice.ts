// Turns the commands and labels that a message names into the steps of a story, as far as its reader would take them.
import type { Shown } from "../../diagnostics.ts";
import { stepFor } from "../data/advice.ts";
import { MANAGER } from "../data/model.ts";
import { runs } from "../data/sights.ts";
import { type HostFacts, ID, type Model } from "./model.ts";

/** The messages that their reader has to be able to end. The note `project-separate` on a laptop may stay. */
export const CODES = [
  "second-copy",
  "project-waiting",
  "project-id-missing",
  "project-other",
  "project-clash",
  "project-not-joined",
  "project-not-separated",
  "project-uses-cluster",
];

/** Users know whose files they have. They don't use the production's data for a namesake, nor give that data to a staging copy. */
function stepsFor(model: Model, host: HostFacts, { kind, text }: Shown["steps"][number]): string[] {
  const { name, deployment } = host;
  if (text === "weft project convert --cluster") return [`${name} id ${ID}`];
  // These are for a copy that should have the cluster's id, or replace the cluster's project.
  if (["weft project apply", "weft project rm shop"].includes(text)) return [];
  // with-id.test.ts has the label for real copies.
  if (kind !== "command") return [];
  if (text.startsWith("weft project move ")) {
    if (deployment !== "production") return [];
    const owner = model.owner!;
    const stop = owner.isJoined && runs(owner.sight, "db") ? [`${owner.name} stop db`] : [];
    // A waiting copy is told to do this next.
    const join = host.sight!.spans ? [] : [`${name} recreate`];
    return [...stop, `${MANAGER} move shop/db ${name}`, ...join];
  }
  const step = stepFor(name, text);
  return deployment === "namesake" && step.endsWith(" share") ? [] : [step];
}

/** Each way out that the message offers, as its steps. */
export function waysOut(model: Model, host: HostFacts, { remedy, steps }: Shown): string[][] {
  const ways = steps.map((step) => stepsFor(model, host, step)).filter((way) => way.length > 0);
  const [, owner] = /^start db on (\w)\./.exec(remedy) ?? [];
  return owner === undefined ? ways : [[`${owner} up ${model.at(owner).file[0]}`], ...ways];
}
