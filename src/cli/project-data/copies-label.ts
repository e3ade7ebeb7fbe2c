// Finds the file that sets a service's label weft.copies. Compose only prints the value that wins, so a user who edits compose.yaml doesn't
// learn that the override has another one.
import { relative } from "node:path";
import { orNull } from "../../base/errors.ts";
import type { Compose } from "../compose/compose.ts";
import { documentsOf, filesIn, lastValue } from "../compose/without-compose.ts";
import type { StartingService } from "./request.ts";

export const COPIES_LABEL = "weft.copies";

export interface LabelInFile {
  readonly Value: string;
  /** Relative to the current folder. Empty: it comes from `extends`, `include` or the image. */
  readonly File: string;
}

export interface CopiesLabel extends LabelInFile {
  /** The other values in the project's files, which have no effect. */
  readonly Hidden: readonly LabelInFile[];
}

const isSameValue = (a: string, b: string): boolean => a.trim().toLowerCase() === b.trim().toLowerCase();

/** In the order of the files. Each is read alone, or `!override` would remove an earlier value. */
async function valuesInFiles(compose: Compose, service: string): Promise<LabelInFile[]> {
  const written = compose.invocation.files.flatMap((path): LabelInFile[] => {
    const value = orNull(() => lastValue(documentsOf(filesIn([path])), ["services", service, "labels", COPIES_LABEL]));
    return value === undefined || value === null ? [] : [{ Value: String(value), File: relative(".", path) }];
  });
  const withVariables = written.map(({ Value }) => Value).filter((text) => text.includes("$"));
  if (withVariables.length === 0) return written;
  const resolved = await compose.interpolated(withVariables);
  return written.map(({ Value, File }) => ({ Value: resolved.get(Value) ?? Value, File }));
}

/** Null: the service doesn't have the label. */
export async function copiesLabelOf(compose: Compose, { name, labels }: StartingService): Promise<CopiesLabel | null> {
  const value = labels[COPIES_LABEL];
  if (value === undefined) return null;
  const inFiles = await valuesInFiles(compose, name);
  const last = inFiles.at(-1);
  return {
    Value: value,
    File: last !== undefined && isSameValue(last.Value, value) ? last.File : "",
    Hidden: inFiles.filter(({ Value }) => Value !== "" && !isSameValue(Value, value)),
  };
}
