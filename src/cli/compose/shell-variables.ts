// The variables that a project's files take from Weft's own environment. The user's shell may lack them, as after `DATA=/srv weft ...` or
// with sudo, and Compose would then use a default: an empty folder, or a port on all addresses. So a printed command names each one, in a
// form that stops the shell if it isn't set. It shows no value, which may be a password.
import { userInfo } from "node:os";
import { orNull } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { callersVariables, HAS_CALLER } from "../callers-files.ts";
import type { Environment } from "../docker-programs.ts";
import { isSamePath } from "./files.ts";
import type { Invocation } from "./invocation.ts";
import { documentsOf, fieldsOf, filesIn, variableFiles, variablesInFile } from "./without-compose.ts";

/** The variables in a part of the files that isn't resolved yet. */
export function variablesNamedIn(part: unknown): string[] {
  const text = JSON.stringify(part ?? null).replaceAll("$$", "");
  return [...new Set(Array.from(text.matchAll(/\$\{?([A-Za-z_]\w*)/g), ([, name]) => name!))];
}

/** Also those that a service or a secret takes by their name, and HOME for a path with ~. */
function variablesUsedBy(root: unknown): string[] {
  const { services, secrets, configs } = fieldsOf(root);
  const passed = Object.values(fieldsOf(services)).flatMap((one) =>
    Object.entries(fieldsOf(fieldsOf(one).environment)).flatMap(([name, value]) => (value === null || value === undefined ? name : [])),
  );
  const copied = [secrets, configs].flatMap((all) => Object.values(fieldsOf(all)).flatMap((one) => fieldsOf(one).environment ?? []));
  return [...variablesNamedIn(root), ...passed, ...copied.map(String), ...(/["-]~\//.test(JSON.stringify(root)) ? ["HOME"] : [])];
}

/**
 * Returns the words that go before Compose's name in a printed command. `unresolved`: the files as Compose has merged them, with those of
 * `include` and `extends`.
 */
export function shellPrefix({ folder, files, envFiles }: Omit<Invocation, "chosenBy">, own: Environment, unresolved?: unknown): string[] {
  const env = callersVariables(own);
  const roots = orNull(() => documentsOf(filesIn(files)).map(({ root }) => root)) ?? [];
  const values = orNull(() => variableFiles(folder, envFiles).map(variablesInFile)) ?? [];
  const used = new Set([...[...roots, unresolved ?? null].flatMap(variablesUsedBy), ...variablesNamedIn(values)]);
  const isSudo = env.SUDO_USER !== undefined;
  const hasOtherHome = isSudo || (!HAS_CALLER && env.HOME !== orNull(() => userInfo().homedir));
  const guarded = [...used].filter((name) => /^\w+$/.test(name) && env[name] !== undefined && !["HOME", "PWD"].includes(name)).sort();
  return [
    ...(used.has("HOME") && env.HOME !== undefined && hasOtherHome ? [`${isSudo ? "sudo " : ""}HOME=${shellWord(env.HOME)}`] : []),
    ...(used.has("PWD") && env.PWD !== undefined && !isSamePath(".", env.PWD) ? [`PWD=${shellWord(env.PWD)}`] : []),
    ...guarded.map((name) => `${name}="\${${name}?export it}"`),
  ];
}
