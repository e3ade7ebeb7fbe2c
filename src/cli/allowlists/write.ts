// `weft policy suggest --write`: chooses the files to read, amends one, and says how to apply it.
import { existsSync } from "node:fs";
import type { ComposeStart } from "../../records/compose-start.ts";
import { callersPath } from "../callers-files.ts";
import type { Environment } from "../docker-programs.ts";
import { filesAt } from "../policy-files.ts";
import type { CliHost } from "../session.ts";
import { amended, pathsFor } from "./amend.ts";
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
  const { target, paths } = pathsFor(given, host.env);
  const read = (some: readonly string[]): Promise<Files> => filesAt(some, host);
  const running = visibleStart(project.layout.start, target);
  const start = running && (await startWith(running, { project: project.name, target, isDefault: given === true, read }));
  const files = await read(start?.files.filter((path) => existsSync(callersPath(path))) ?? paths);
  return { target, files, changes: changesIn(files, host.env).changes, start };
}

/** Returns the mounts, secrets and variables that containers would lose in a deploy. Null: Docker or Compose can't tell. */
export type FindLosses = (project: string, start: ComposeStart, env: Environment) => Promise<string[] | null>;

export interface Writer {
  readonly env: Environment;
  readonly findLosses: FindLosses;
}

/** Returns what to print. `override`: the suggestion as a file of its own. */
export async function write(project: Project, to: Destination, suggestion: Suggestion, override: string, by: Writer): Promise<string> {
  const { target, files, start } = to;
  const text = await amended(target, files, suggestion, override, by.env);
  if (text !== null) replaceFile(target, text);
  const losses = start && (await by.findLosses(project.name, start, by.env));
  return summary(project.name, target, text !== null, suggestion, { ...usageOf(project, target, files, start), losses });
}
