// Labels that start with "weft." but have no effect where a user has put them. For containers, see views/label-warnings.ts.
import { invalidArgument } from "../base/errors.ts";
import { nearest } from "../base/nearest.ts";
import { DOOR_LABEL } from "./doors.ts";
import { LIST_LABELS, misspeltLists } from "./label-spelling.ts";
import { GRANT_LABEL, LAPTOP_LABEL, ORIGIN_LABEL, SERVES_LABEL } from "./laptops.ts";
import { DOCKER_LABEL, PROGRAM_LABEL } from "./roles.ts";
import { SETTING_LABELS } from "./settings.ts";

export type Labelled = "sandbox" | "service" | "network";

const EFFECTIVE: Readonly<Record<Labelled, readonly string[]>> = {
  sandbox: SETTING_LABELS,
  service: SETTING_LABELS,
  network: [DOCKER_LABEL, ...LIST_LABELS],
};

/** Each is named after an option of services. */
const OF_CONTAINERS = ["weft.affinity", "weft.domain", "weft.health", "weft.publish", "weft.sleep", "weft.wake-by", "weft.wake-timeout"];
const OF_WEFT = [DOOR_LABEL, GRANT_LABEL, LAPTOP_LABEL, ORIGIN_LABEL, PROGRAM_LABEL, SERVES_LABEL];

function remedy(kind: Labelled, key: string): string {
  const option = `--${key.slice("weft.".length)}`;
  if (SETTING_LABELS.some((one) => one === key)) return `use ${option} for a sandbox or a service`;
  if (key === "weft.service") return "use --service for a sandbox";
  if (key === DOCKER_LABEL) return "use --docker for a network";
  if (OF_CONTAINERS.includes(key)) return `use ${option}${kind === "service" ? "" : " for a service"}`;
  if (kind === "network") return "pass a network's options with -o";
  const meant = nearest(key, EFFECTIVE[kind], key.length / 4);
  return `use ${meant ?? `one of ${EFFECTIVE[kind].join(", ")}`}`;
}

/** Returns a warning for each. */
export const idleLabels = (kind: Labelled, labels: Readonly<Record<string, string>>): string[] =>
  Object.keys(labels)
    .filter((key) => key.startsWith("weft.") && !OF_WEFT.includes(key) && !EFFECTIVE[kind].includes(key))
    .map((key) => `the label ${key} has no effect on a ${kind}: ${remedy(kind, key)}`);

/**
 * Throws for an allowlist among the labels. It isn't applied, because `weft run` only drops a program's privileges for `--egress`, and a
 * sandbox's labels can't be changed.
 */
export function refuseListLabels(kind: "sandbox" | "service", labels: Readonly<Record<string, string>>): void {
  const [list] = [...LIST_LABELS.filter((key) => key in labels).map((key) => ({ shown: key, meant: key })), ...misspeltLists(labels)];
  if (list === undefined) return;
  const instead = `${list.meant.replace("weft.", "--")}${kind === "service" ? " for its members" : ""}`;
  throw invalidArgument(`the label ${list.shown} would restrict nothing on a ${kind}: remove it, and use ${instead}`);
}
