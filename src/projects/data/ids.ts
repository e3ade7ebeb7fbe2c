// Reads the id that a project has on this host (records/project-ids.ts).

import { invalidArgument, type WeftError } from "../../base/errors.ts";
import { ID_LABEL, ID_RULE, isValidId } from "../../records/project-ids.ts";
import { sorted } from "./hosts.ts";

/** Returns the id that the values of a project's labels give it. Compose writes an empty value for a variable that isn't set. */
export function idOrMistake(project: string, values: readonly string[]): string | undefined | WeftError {
  const ids = sorted(values.map((value) => value.trim()).filter(Boolean));
  const invalid = ids.find((id) => !isValidId(id));
  if (invalid !== undefined)
    return invalidArgument(`invalid ${ID_LABEL} ${JSON.stringify(invalid.slice(0, 80))} in project ${project}: use ${ID_RULE}`);
  if (ids.length > 1)
    return invalidArgument(`project ${project} has the ids ${ids.join(" and ")}: give ${ID_LABEL} the same value on all its networks`);
  return ids[0];
}
