// Compares the file that `--write` amends with those that the project runs with, and finds Compose's options for them. Without these
// options, a printed command would deploy the folder's default files, which may be those for development.
import { type BigIntStats, existsSync, statSync } from "node:fs";
import { basename, dirname, isAbsolute, join, relative } from "node:path";
import { orNull } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import type { ComposeStart } from "../../records/compose-start.ts";
import { callersPath } from "../callers-files.ts";
import { UsageError } from "../errors.ts";
import { defaultFiles } from "./amend.ts";
import { documentsOf, type Files, fieldsOf } from "./compose-files.ts";

const exists = (path: string): boolean => existsSync(callersPath(path));
const statOf = (path: string): BigIntStats | null => orNull(() => statSync(callersPath(path), { bigint: true }));

/** Reports whether two paths lead to the same file or folder, which needn't exist yet. */
export function isSamePath(a: string, b: string): boolean {
  const one = statOf(a);
  const other = statOf(b);
  if (one && other) return one.dev === other.dev && one.ino === other.ino;
  return !one && !other && basename(a) === basename(b) && dirname(a) !== a && isSamePath(dirname(a), dirname(b));
}

/** Returns the paths as if the project's folder were at `folder`. */
function movedTo(folder: string, start: ComposeStart): ComposeStart {
  const moved = (path: string): string => {
    const inner = relative(start.folder, path);
    return isAbsolute(path) && !inner.startsWith("..") ? join(folder, inner) : path;
  };
  return { folder, files: start.files.map(moved), envFiles: start.envFiles.map(moved) };
}

/** Returns the options that make a command in the current folder use these files. It needs none for the folder's default files. */
export function composeOptions(start: ComposeStart): string[] {
  const { folder, files, envFiles } = isSamePath(".", start.folder) ? movedTo(".", start) : start;
  const usual = folder === "." ? (defaultFiles(".") ?? []).filter(exists) : [];
  const isUsual = files.length === usual.length && files.every((one, at) => isSamePath(one, usual[at]!));
  const hasOwnVariables = envFiles.some((one) => !isSamePath(one, join(folder, ".env")));
  return [
    ...(isSamePath(dirname(files[0]!), folder) ? [] : [`--project-directory ${shellWord(folder)}`]),
    ...(isUsual ? [] : files.map((one) => `-f ${shellWord(one)}`)),
    ...(hasOwnVariables ? envFiles.map((one) => `--env-file ${shellWord(one)}`) : []),
  ];
}

/** Reports whether the files give their services nothing but Weft's labels and options, as one that Weft has written does. */
export function hasOnlyWeftSettings(files: Files): boolean {
  const areWefts = (fields: unknown): boolean => Object.keys(fieldsOf(fields)).every((key) => key.startsWith("weft."));
  const isPlainEndpoint = (endpoint: unknown): boolean =>
    Object.entries(fieldsOf(endpoint)).every(([key, value]) => key === "driver_opts" && areWefts(value));
  return documentsOf(files).every(({ root }) => {
    const { include, services } = fieldsOf(root);
    return (
      include === undefined &&
      Object.values(fieldsOf(services)).every((service) => {
        const { labels, networks, ...others } = fieldsOf(service);
        return Object.keys(others).length === 0 && areWefts(labels) && Object.values(fieldsOf(networks)).every(isPlainEndpoint);
      })
    );
  });
}

/**
 * Returns the project's files as this process can open them. Where it doesn't see the project's folder, as in a container or on a laptop,
 * the target's folder or the current one stands for it. Null: the files are unknown, or aren't all there.
 */
export function visibleStart(start: ComposeStart | null | undefined, target: string): ComposeStart | null {
  if (!start?.files.length) return null;
  const folders = exists(start.folder) ? [isSamePath(".", start.folder) ? "." : start.folder] : [".", dirname(target)];
  for (const folder of folders) {
    const moved = movedTo(folder, start);
    // `convert --undo` may have removed the override.
    const files = moved.files.filter((one) => exists(one) || one !== defaultFiles(folder)?.[1]);
    if (files.length > 0 && files.every(exists)) return { ...moved, files };
  }
  return null;
}

export interface Writing {
  readonly project: string;
  readonly target: string;
  /** The user hasn't named the target. */
  readonly isDefault: boolean;
  read(paths: readonly string[]): Promise<Files>;
}

/** Adds the target to the project's files. Throws if the target has other settings, which would be deployed with the lists. */
export async function startWith(start: ComposeStart, { project, target, isDefault, read }: Writing): Promise<ComposeStart> {
  if (isDefault && !isSamePath(".", start.folder))
    throw new UsageError(`project ${project} was started in ${start.folder}, and not with this folder's files: run this command there`);
  const files = start.files.map((one) => (isSamePath(one, target) ? target : one));
  if (files.includes(target)) return { ...start, files };
  if (exists(target) && !hasOnlyWeftSettings(await read([target]))) {
    const named = `weft policy suggest ${project} --write ${shellWord(files.at(-1)!)}`;
    throw new UsageError(
      `project ${project} runs with ${files.join(" and ")}, so applying ${target} would also deploy its other settings: run \`${named}\`, or deploy ${target} first`,
    );
  }
  return { ...start, files: [...files, target] };
}
