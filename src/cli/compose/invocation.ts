// Finds the files and options with which a project runs. Compose writes the folder and the files into each container's labels, but not
// whether they were the default ones or came from -f.
import { isAbsolute, join, relative } from "node:path";
import type { ComposeStart } from "../../records/compose-start.ts";
import type { Environment } from "../docker-programs.ts";
import { type FileList, fileListOf, isOverrideName } from "./file-list.ts";
import { areSamePaths, defaultFiles, exists, isDefaultOverride, isSamePath } from "./files.ts";

/** Compose's options that choose a project. */
export interface Invocation {
  readonly name: string;
  readonly folder: string;
  readonly files: readonly string[];
  readonly envFiles: readonly string[];
  /** What has chosen the files: Compose's defaults or an equal -f, another -f, or COMPOSE_FILE in a file of variables. */
  readonly chosenBy: "default" | "option" | FileList;
  /** Its containers have the names of Compose 1, such as shop_db_1, which later versions only give with --compatibility. */
  readonly hasOldNames?: boolean;
}

/** Returns the paths as if the project's folder were at `folder`. */
export function movedTo<T extends Pick<Invocation, "folder" | "files" | "envFiles">>(folder: string, start: T): T {
  const moved = (path: string): string => {
    const inner = relative(start.folder, path);
    return isAbsolute(path) && !inner.startsWith("..") ? join(folder, inner) : path;
  };
  return { ...start, folder, files: start.files.map(moved), envFiles: start.envFiles.map(moved) };
}

/** The user may have removed the default override since, which is no error. */
function withoutLostOverride({ folder, files }: ComposeStart): string[] {
  return files.filter((one) => exists(one) || !isDefaultOverride(folder, one));
}

/**
 * Returns the project's files as this process can open them. Where it doesn't see the project's folder, as in a container or on a laptop,
 * one of `folders` stands for it. Null: the files are unknown, or aren't all there.
 */
export function visibleStart(start: ComposeStart | null | undefined, folders: readonly string[]): ComposeStart | null {
  if (!start?.files.length) return null;
  for (const folder of exists(start.folder) ? [isSamePath(".", start.folder) ? "." : start.folder] : folders) {
    const moved = movedTo(folder, start);
    const files = withoutLostOverride(moved);
    if (files.length > 0 && files.every(exists)) return { ...moved, files };
  }
  return null;
}

/** Reports whether the list has the project's files, and at most an override that was added since its start. */
function isListOf({ files }: FileList, started: readonly string[]): boolean {
  return areSamePaths(files, started) || (isOverrideName(files.at(-1)!) && areSamePaths(files.slice(0, -1), started));
}

/** Default files and COMPOSE_FILE are taken as they are today, because the user or Weft may have added an override since the start. */
export function invocationOf(name: string, start: ComposeStart, env: Environment): Invocation {
  const files = withoutLostOverride(start);
  const list = fileListOf(start, env);
  if (list?.envFile && isListOf(list, files)) return { ...start, name, files: list.files, chosenBy: list };
  const usual = list === null ? (defaultFiles(start.folder) ?? []) : [];
  if (files.length > 0 && areSamePaths(files, usual.slice(0, files.length)))
    return { ...start, name, files: usual.filter(exists), chosenBy: "default" };
  return { ...start, name, files, chosenBy: "option" };
}
