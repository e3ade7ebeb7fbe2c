// Adds a suggestion to a Compose file. Everything else in it stays, with its comments and variables.
import { existsSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { SERVES_HOST } from "../../base/platform.ts";
import { shellWord } from "../../base/shell-word.ts";
import { yamlValue } from "../../base/yaml.ts";
import { callersPath, HAS_CALLER } from "../callers-files.ts";
import { type Environment, runProgram } from "../docker-programs.ts";
import { UsageError } from "../errors.ts";
import { textOf } from "../policy-files.ts";
import { GATEWAY } from "./bypasses.ts";
import { documentsOf, type Files, fieldsOf, variablesIn } from "./compose-files.ts";
import { editable, printed, setAt, valueAt } from "./editing.ts";
import type { Suggestion } from "./override.ts";
import { shortName } from "./project.ts";

/** In Compose's order. */
const MAIN_FILES = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES = ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/** The files that Compose reads in a folder. The override needn't exist. Null: there is no main file. */
export function defaultFiles(folder: string): [main: string, override: string] | null {
  const first = (names: readonly string[]): string | undefined => names.find((name) => existsSync(callersPath(join(folder, name))));
  const main = first(MAIN_FILES);
  return main === undefined ? null : [join(folder, main), join(folder, first(OVERRIDES) ?? main.replace(".", ".override."))];
}

/** The file to write, and those to read, the later overriding the earlier. `given` true: the override in the current folder. */
export function pathsFor(
  given: string | true,
  env: Readonly<Record<string, string | undefined>>,
): { readonly target: string; readonly paths: string[] } {
  const chosen = variablesIn(given === true ? "." : dirname(given), env).COMPOSE_FILE;
  if (chosen && (given === true || !chosen.includes(basename(given))))
    throw new UsageError(`COMPOSE_FILE is ${chosen}, so Compose reads no other file: name the last of these with --write FILE`);
  const [main, override] = defaultFiles(given === true ? "." : dirname(given)) ?? [];
  const target = given === true ? override : join(given);
  const paths = [...new Set([main, target])].filter((path): path is string => path !== undefined && existsSync(callersPath(path)));
  if (SERVES_HOST && !HAS_CALLER && paths.length === 0)
    throw new UsageError(
      "the daemon's container doesn't see your files: in the project's folder, replace `weft` with `docker run --rm -v /run/weft:/run/weft -v \"$PWD:/w\" -w /w weft`",
    );
  if (target === undefined || paths.length === 0 || statSync(callersPath(paths.at(-1)!)).isDirectory())
    throw new UsageError(
      `found no Compose file at ${target ?? (HAS_CALLER ? "." : process.cwd())}: run this in the project's folder, or name its file with --write FILE`,
    );
  return { target, paths };
}

/** Only Compose knows the services of included files. Null: it can't tell. */
async function servicesByCompose(files: Files, env: Environment): Promise<string[] | null> {
  const options = files.flatMap(([name]) => ["--file", name]);
  const { code, stdout } = await runProgram(["docker", "compose", ...options, "--profile", "*", "config", "--services"], { env });
  return code === 0 ? stdout.split("\n") : null;
}

const lastValue = (documents: readonly { readonly root: unknown }[], path: readonly string[]): unknown =>
  documents.map(({ root }) => valueAt(root, path)).findLast((value) => value !== undefined);

/** Throws if a file after the target sets or removes one of the changed values, so that it would have no effect. */
function requireEffect(target: string, text: string, files: Files, changes: readonly (readonly [string[], unknown])[]): void {
  const at = files.findIndex(([name]) => name === target);
  if (at === -1 || at === files.length - 1) return;
  const documents = documentsOf(files.with(at, [target, Buffer.from(text)]));
  const [path] = changes.find(([one, value]) => !isDeepStrictEqual(lastValue(documents, one), value)) ?? [];
  if (path !== undefined)
    throw new UsageError(`a later file overrides ${path.join(".")} in ${target}: use --write ${shellWord(files.at(-1)![0])}`);
}

/** Returns the new text of `target`, which is among the files if it exists. Null: it needs no change. */
export async function amended(
  target: string,
  files: Files,
  { suggested, gateways }: Suggestion,
  override: string,
  env: Environment,
): Promise<string | null> {
  const documents = documentsOf(files);
  const present = (...path: string[]): unknown => lastValue(documents, path);
  const own = files.find(([name]) => name === target);
  const old = own === undefined ? "" : textOf(...own);
  const document = editable(target, old);
  // A list for a service that no file defines would make Compose refuse the whole project.
  const included = present("include") === undefined ? [] : await servicesByCompose(files, env);
  const changes = suggested.flatMap(({ service, entries, added, places }) => {
    const name = shortName(service.name);
    if (present("services", name) === undefined && included?.includes(name) === false)
      throw new UsageError(
        `${files[0]![0]} has no service ${name}: run this in the project's folder, or remove the container of ${service.name}`,
      );
    return places.flatMap((place): [string[], unknown][] => {
      const path = ["services", name, ...(place === "" ? ["labels"] : ["networks", place, "driver_opts"]), "weft.egress"];
      const text = present(...path) as string | undefined;
      if (text !== undefined && added.length === 0) return [];
      // `none` can't stand beside entries, not even as a variable's default.
      const all =
        text === undefined || added.length === entries.length
          ? entries
          : [text.replace(/[,\s]+$|(?<=\$\{\w+:?-)none(?=\})/g, ""), ...added];
      return [[path, all.join(text?.includes("\n") ? "\n" : ", ")]];
    });
  });
  for (const [name, fields] of Object.entries(fieldsOf(valueAt(yamlValue(override), ["networks"])))) {
    const gateway = ["networks", name, "driver_opts", GATEWAY];
    const lacksGateway = gateways.some(({ key }) => key === name) && present(...gateway) === undefined;
    // For Compose 1, a definition in this file replaces that in the others, so it has to be complete.
    const isComplete = present("networks", name, "driver") === "weft" && (!lacksGateway || document.hasIn(["networks", name]));
    for (const [key, value] of isComplete ? [] : Object.entries(fieldsOf(fields))) {
      if (key !== "driver_opts") changes.push([["networks", name, key], value]);
      else for (const [option, text] of Object.entries(fieldsOf(value))) changes.push([["networks", name, key, option], text]);
    }
    if (lacksGateway) changes.push([gateway, "true"]);
  }
  for (const [path, value] of changes) setAt(document, path, value);
  if (changes.length === 0) return null;
  const text = printed(document, old, own?.[1].includes("\r".charCodeAt(0)) === true);
  requireEffect(target, text, files, changes);
  return text;
}
