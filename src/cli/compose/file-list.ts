// The variable COMPOSE_FILE, which lists a project's files. Compose then reads no default override.
import { basename, isAbsolute, join, relative } from "node:path";
import { forbidden, orNull } from "../../base/errors.ts";
import { callersVariables } from "../callers-files.ts";
import type { Environment } from "../docker-programs.ts";
import { variableFiles, variablesIn, variablesInFile } from "./without-compose.ts";

export interface FileList {
  readonly files: readonly string[];
  /** The file that sets the variable, usually .env. Null: the shell does. */
  readonly envFile: string | null;
  readonly separator: string;
}

/** The name of a new override, if the default one is taken. */
export const WEFTS_OVERRIDE = "compose.weft.yaml";

export const isOverrideName = (path: string): boolean => /\.override\.ya?ml$/.test(path) || basename(path) === WEFTS_OVERRIDE;

/** Null: the variable isn't set. Throws if a file with variables can't be read. */
export function fileListOf(
  { folder, envFiles }: { readonly folder: string; readonly envFiles: readonly string[] },
  env: Environment,
): FileList | null {
  const paths = variableFiles(folder, envFiles);
  const { COMPOSE_FILE: list, COMPOSE_PATH_SEPARATOR: given } = variablesIn(paths, env);
  if (!list) return null;
  const separator = given || ":";
  const isFromShell = callersVariables(env).COMPOSE_FILE !== undefined;
  return {
    files: list.split(separator).map((one) => (isAbsolute(one) ? one : join(folder, one))),
    envFile: isFromShell ? null : paths.findLast((path) => orNull(() => variablesInFile(path).COMPOSE_FILE))!,
    separator,
  };
}

/** The value follows the first group, and is the second, third or fourth. In Latin-1, a byte order mark is three characters. */
const ASSIGNMENT =
  /^((?:\ufeff|\xef\xbb\xbf)?[ \t]*(?:export[ \t]+)?COMPOSE_FILE[ \t]*=[ \t]*)(?:"([^"\r\n]*)"|'([^'\r\n]*)'|(.*?)(?=[ \t]+#|[ \t]*$))/gm;

/** Returns the text of the variables' file with another value. Its quotes and comments stay. */
function withValue(text: string, change: (value: string) => string): string {
  const last = [...text.matchAll(ASSIGNMENT)].at(-1);
  if (last === undefined) throw forbidden("COMPOSE_FILE isn't set in the form COMPOSE_FILE=FILES");
  const [, head, double, single, bare] = last;
  const value = double ?? single ?? bare!;
  const start = last.index + head!.length + (bare === undefined ? 1 : 0);
  return text.slice(0, start) + change(value) + text.slice(start + value.length);
}

/** `path`: a file in the project's folder. */
export const withEntry = (text: string, { separator }: FileList, folder: string, path: string): string =>
  withValue(text, (value) => `${value}${separator}${relative(folder, path)}`);

/** The reverse of `withEntry`. */
export const withoutEntry = (text: string, { separator }: FileList, folder: string, path: string): string =>
  withValue(text, (value) =>
    value
      .split(separator)
      .filter((one) => one !== relative(folder, path))
      .join(separator),
  );
