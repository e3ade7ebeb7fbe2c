// New texts for a project's files. Compose judges each draft before anything is written: only Weft's own settings and the networks' drivers
// may differ from the present files.
import { basename } from "node:path";
import { forbidden } from "../../base/errors.ts";
import type { Compose, Resolved } from "./compose.ts";
import { apartFromWeft, type Config } from "./config.ts";
import { type Setting, type Written, withSettings } from "./editing/set.ts";
import type { Splice } from "./editing/splices.ts";
import { withEntry } from "./file-list.ts";
import { exists, readAnyText, readText, writeText } from "./files.ts";
import type { Target } from "./targets.ts";

export interface Draft {
  /** The project's files afterwards. */
  readonly files: readonly string[];
  /** The new texts by their paths, in the order in which they are written. One may be that of .env. Null: the file is removed. */
  readonly texts: Readonly<Record<string, string | null>>;
}

/** A draft that adds settings to one file. */
export interface Amendment extends Draft {
  readonly target: Target;
  readonly splices: readonly Splice[];
  readonly written: readonly Written[];
}

/** `folder`: the project's. `base`: the text to amend, if not the file's. */
export function amendment(folder: string, target: Target, settings: readonly Setting[], base?: string): Amendment {
  const { path, files, list } = target;
  const { text, splices, written } = withSettings(basename(path), base ?? readText(path) ?? "", settings);
  const listed = list?.envFile ? { [list.envFile]: withEntry(readAnyText(list.envFile)!, list, folder, path) } : {};
  return { files, texts: { [path]: text, ...listed }, target, splices, written };
}

/** Returns what Compose makes of a draft. Throws if it refuses the draft, or if other settings would change too. */
export async function judged({ compose, config, services }: Resolved, { files, texts }: Draft): Promise<Config> {
  const sources = files.map((path) => (typeof texts[path] === "string" ? { text: texts[path] } : path));
  const next = await compose.config(sources, services);
  if (apartFromWeft(next.config) !== apartFromWeft(config)) throw forbidden("other settings would change too");
  await requireListed(compose, { files, texts });
  return next.config;
}

/** Has Compose read a new text of .env. It must name exactly the draft's files. */
async function requireListed(compose: Compose, { files, texts }: Draft): Promise<void> {
  const { chosenBy } = compose.invocation;
  if (typeof chosenBy === "string" || compose.isFirst) return;
  const text = texts[chosenBy.envFile!];
  if (typeof text !== "string") return;
  const listed = (await compose.variablesWith(chosenBy.envFile!, text, ["COMPOSE_FILE"])).get("COMPOSE_FILE") ?? "";
  const names = (paths: readonly string[]): string => paths.map((path) => basename(path)).join(", ");
  if (names(listed.split(chosenBy.separator)) !== names(files))
    throw forbidden(`COMPOSE_FILE in ${chosenBy.envFile} wouldn't list ${names(files)}`);
}

/** Reports whether the last file has other settings than Weft's, so that the project would be another without it. */
export async function needsLastFile({ compose, config, services }: Resolved): Promise<boolean> {
  const without = await compose.config(compose.invocation.files.slice(0, -1), services).catch(() => null);
  return without === null || apartFromWeft(without.config) !== apartFromWeft(config);
}

export function writeDraft({ files, texts }: Draft): void {
  for (const [path, text] of Object.entries(texts)) writeText(path, text, files.find(exists)!);
}
