// `weft policy suggest --write`: chooses the files to read, amends one, and says how to apply it.
import { existsSync } from "node:fs";
import { shellWord } from "../../base/shell-word.ts";
import type { ComposeStart } from "../../records/compose-start.ts";
import { callersPath } from "../callers-files.ts";
import type { Environment } from "../docker-programs.ts";
import { UsageError } from "../errors.ts";
import { filesAt } from "../policy-files.ts";
import type { CliHost } from "../session.ts";
import { amended, defaultFiles, pathsFor } from "./amend.ts";
import type { Deployment } from "./apply.ts";
import type { Changes } from "./check.ts";
import { changesIn, type Files } from "./compose-files.ts";
import { replaceFile } from "./editing.ts";
import type { Suggestion } from "./override.ts";
import type { Project } from "./project.ts";
import { startWith, visibleStart } from "./started.ts";
import { summary, usageOf } from "./summary.ts";

/** The file that gets the lists. */
export interface Destination {
  readonly target: string;
  /** All files to read, the later overriding the earlier. */
  readonly files: Files;
  /** What these have for Weft. */
  readonly changes: Changes;
  /** How to start the project with the target. Null: it is unknown which files it runs with. */
  readonly start: ComposeStart | null;
}

/** `given` true: the override in the current folder. */
export async function destinationOf(project: Project, given: string | true, host: CliHost): Promise<Destination> {
  const last = given === true && defaultFiles(".") === null ? visibleStart(project.layout.start, ".")?.files.at(-1) : undefined;
  if (last !== undefined)
    throw new UsageError(`this folder has no default Compose file: run \`weft policy suggest ${project.name} --write ${shellWord(last)}\``);
  const { target, paths } = pathsFor(given, host.env);
  const read = (some: readonly string[]): Promise<Files> => filesAt(some, host);
  const running = visibleStart(project.layout.start, target);
  const start = running && (await startWith(running, { project: project.name, target, isDefault: given === true, read }));
  const files = await read(start?.files.filter((path) => existsSync(callersPath(path))) ?? paths);
  return { target, files, changes: changesIn(files, host.env).changes, start };
}

/** Null: Docker or Compose can't be asked. */
export type ExamineDeployment = (project: string, start: ComposeStart, env: Environment) => Promise<Deployment | null>;

export interface Writer {
  readonly env: Environment;
  readonly examine: ExamineDeployment;
}

/** Returns what to print. `override`: the suggestion as a file of its own. */
export async function write(project: Project, to: Destination, suggestion: Suggestion, override: string, by: Writer): Promise<string> {
  const { target, files, start } = to;
  const text = await amended(target, files, suggestion, override, by.env);
  if (text !== null) replaceFile(target, text, files[0]![0]);
  const deployment = start && (await by.examine(project.name, start, by.env));
  return summary(project.name, target, text !== null, suggestion, { ...usageOf(project, target, files, start), deployment });
}
