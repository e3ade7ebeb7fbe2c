// The environment variables of programs in sandboxes.
//
//   -e NAME=value          sets a variable
//   -e NAME                uses the caller's value. If the caller has none, the program doesn't get the variable
//   --env-from FILE        has lines NAME=value and NAME, and comments that start with #. As in Docker, the value is everything after
//                          the first "=", including quotes and backslashes
//
// Files are read before -e, whatever their order on the command line. The last value of a name wins.
//
// Programs also inherit the caller's variables. With --user, they only get a few harmless ones, as with sudo: shells hold keys and tokens,
// and the other user is often one that shouldn't see them.

import type { Command } from "commander";
import type { Sandbox__Output } from "../api/generated/weft/v1/Sandbox.ts";
import { MIB, readUpTo } from "../base/limited-input.ts";
import { decodeText, textLines } from "../base/text-input.ts";
import { SANDBOX_ID_VARIABLE } from "../netns/process.ts";
import { callersPath, callersVariables } from "./callers-files.ts";
import { collect } from "./command.ts";
import { type EnvFromFlags, envFilesOf, envFromOption } from "./env-from.ts";
import { UsageError } from "./errors.ts";
import type { User } from "./user.ts";

export interface EnvironmentFlags extends EnvFromFlags {
  readonly env?: readonly string[];
}

const NAME_RULE = `write NAME=value on one line; for a value with several lines, use -e NAME="$(cat FILE)"`;

type Caller = Readonly<Record<string, string | undefined>>;

export function environmentOptions(command: Command): Command {
  command.option(
    "-e, --env <name[=value]>",
    "set an environment variable; without a value, copy it from your environment; repeatable",
    collect,
  );
  return envFromOption(command, "read environment variables from a file, like Docker's --env-file; repeatable");
}

/** Returns the variables in the API's form. Throws UsageError, with Docker's messages. */
export function environment(flags: EnvironmentFlags, own: Caller): string[] {
  const caller = callersVariables(own);
  return [...envFilesOf(flags).flatMap((path) => readEnvFile(path, caller)), ...(flags.env ?? []).map((text) => given(text, caller))];
}

function given(text: string, caller: Caller): string {
  if (text === "" || text.startsWith("="))
    throw new UsageError(
      `invalid argument "${text}" for "-e, --env" flag: invalid environment variable: ${text}: write NAME=value or NAME`,
    );
  const value = text.includes("=") ? undefined : caller[text];
  return value === undefined ? text : `${text}=${value}`;
}

const ENV_FILE_BYTES_MAX = 8 * MIB;

function readEnvFile(path: string, caller: Caller): string[] {
  let bytes: Buffer | null;
  try {
    bytes = readUpTo(callersPath(path), ENV_FILE_BYTES_MAX);
  } catch (error) {
    throw new UsageError(unreadable(path, error as NodeJS.ErrnoException));
  }
  if (bytes === null)
    throw new UsageError(
      `invalid env file (${path}): it has more than ${ENV_FILE_BYTES_MAX / MIB} MiB, and Linux passes less to a program`,
    );
  try {
    return parseEnvFile(bytes, caller);
  } catch (error) {
    throw new UsageError(`invalid env file (${path}): ${(error as Error).message}`);
  }
}

/** Returns Docker's message for a file that can't be read, and adds what to do. */
function unreadable(path: string, { code, message }: NodeJS.ErrnoException): string {
  const remedy = "--env-from takes a file with lines NAME=value or NAME";
  if (code === "ENOENT") return `open ${path}: no such file or directory: ${remedy}`;
  if (code === "ENOTDIR") return `open ${path}: not a directory: ${remedy}`;
  if (code === "EACCES") return `open ${path}: permission denied: make it readable for the user who runs weft`;
  if (code === "EISDIR") return `invalid env file (${path}): read ${path}: is a directory: ${remedy}`;
  return `open ${path}: ${message}`;
}

/** Skips names for which the caller has no value. Errors name the line's number instead of its text, which may be a secret. */
export function parseEnvFile(bytes: Uint8Array, caller: Caller): string[] {
  const found: string[] = [];
  for (const [at, whole] of textLines(decodeText(bytes)).entries()) {
    const line = whole.trimStart();
    if (line === "" || line.startsWith("#")) continue;
    const name = line.split("=", 1)[0]!;
    const refused = (reason: string): Error => new Error(`line ${at + 1}: ${reason}`);
    if (name === "") throw refused("no variable name before the =: write NAME=value or NAME");
    if (/^export\s/.test(name)) throw refused(`variable '${name}' contains whitespaces: leave out "export"`);
    if (/\s/.test(name)) throw refused(`the variable's name contains whitespaces: ${NAME_RULE}`);
    if (line.includes("\0")) throw refused("the variable contains a NUL byte, which no program can receive");
    if (line.includes("=")) found.push(line);
    else if (caller[name] !== undefined) found.push(`${name}=${caller[name]}`);
  }
  return found;
}

/** Returns the value that the sandbox or the command gives a variable; undefined: neither sets it. */
export const environmentValue = (sandbox: Sandbox__Output, added: readonly string[], name: string): string | undefined =>
  [...sandbox.environment, ...added].findLast((text) => text.startsWith(`${name}=`))?.slice(name.length + 1);

const HARMLESS = /^(PATH|TERM|COLORTERM|NO_COLOR|TZ|LANG|LANGUAGE|LC_[A-Z]+|no_proxy|NO_PROXY)$/;
const PROXY = /^((https?|all)_proxy|(HTTPS?|ALL)_PROXY)$/;

/** Returns the variables that a program has before those of its sandbox. `user` undefined: it runs as the caller. */
export function inheritedEnvironment(caller: Caller, user: User | undefined): Record<string, string> {
  const all = Object.entries(caller).filter((entry): entry is [string, string] => entry[1] !== undefined);
  if (user === undefined) return Object.fromEntries(all);
  // A proxy's URL may contain a password.
  const kept = all.filter(([name, value]) => HARMLESS.test(name) || (PROXY.test(name) && !value.includes("@")));
  return { ...Object.fromEntries(kept), HOME: user.home ?? "/", ...(user.name === null ? {} : { USER: user.name, LOGNAME: user.name }) };
}

/** Returns the variables that a program gets in addition to the inherited ones. `added` can't replace those that name the sandbox. */
export function sandboxEnvironment(sandbox: Sandbox__Output, added: readonly string[] = []): Record<string, string> {
  const variables = new Map(Object.entries(sandbox.linkEnvironment));
  for (const text of [...sandbox.environment, ...added]) {
    const at = text.indexOf("=");
    if (at < 0) variables.delete(text);
    else variables.set(text.slice(0, at), text.slice(at + 1));
  }
  return Object.fromEntries([...variables, ["WEFT_SANDBOX", sandbox.name], [SANDBOX_ID_VARIABLE, sandbox.id]]);
}
