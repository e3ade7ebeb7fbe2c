// Finds the labels whose time has no unit. `weft.sleep: "10"` means ten seconds, although most users would mean minutes.
import { label, type Phrase, remedy, say } from "../base/phrase.ts";
import { type Labels, readOptions, SLEEP, WAKE_TIMEOUT } from "./labels.ts";

/** Returns a sentence with a remedy for each such label. */
export function missingUnits(labels: Labels): Phrase[] {
  const { texts } = readOptions(labels);
  return ([SLEEP, WAKE_TIMEOUT] as const).flatMap((key) => {
    const [, number, rest = ""] = /^([\d.]+)(,.*)?$/.exec(texts[key] ?? "") ?? [];
    if (number === undefined) return [];
    const advice = remedy`write ${label(key, `${number}s${rest}`)} for seconds, or use m for minutes`;
    return [say`the time "${number}" in the label ${key} needs a unit: ${advice}`];
  });
}
