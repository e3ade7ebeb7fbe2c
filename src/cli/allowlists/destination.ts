// Chooses the file that `weft policy suggest --write` amends, and reads the project's files.
import { statSync } from "node:fs";
import { dirname, join } from "node:path";
import { orNull, WeftError } from "../../base/errors.ts";
import { SERVES_HOST } from "../../base/platform.ts";
import { shellWord } from "../../base/shell-word.ts";
import { someOf } from "../../base/text.ts";
import type { ComposeStart } from "../../records/compose-start.ts";
import { callersPath, HAS_CALLER } from "../callers-files.ts";
import { Compose, ComposeError, type Resolved } from "../compose/compose.ts";
import { Docker } from "../compose/docker.ts";
import { needsLastFile } from "../compose/drafts.ts";
import { fileListOf } from "../compose/file-list.ts";
import { defaultFiles, exists, isSamePath } from "../compose/files.ts";
import { type Invocation, invocationOf, visibleStart } from "../compose/invocation.ts";
import { scheduledJobs } from "../compose/profiles.ts";
import { findProject, othersUsing } from "../compose/project.ts";
import { type Target, type TargetFacts, targetAt, targetsOf, whyNoOverride } from "../compose/targets.ts";
import {
  documentsOf,
  type Files,
  filesIn,
  hasOnlyWeftSettings,
  variableFiles,
  variablesIn,
  withVariables,
} from "../compose/without-compose.ts";
import type { Environment } from "../docker-programs.ts";
import { UsageError } from "../errors.ts";
import { filesAt } from "../policy-files.ts";
import type { CliHost } from "../session.ts";
import type { Changes } from "./check.ts";
import { changesIn, changesOfConfig } from "./compose-files.ts";
import { type Project, shortName } from "./project.ts";

export interface Destination {
  readonly target: Target;
  /** The override, in case the main file was chosen and can't take the lists, as for an included or anchored service. */
  readonly fallback: Target | undefined;
  /** The files that exist. */
  readonly invocation: Invocation;
  /** Null: there is no Compose, or it can't load the files. */
  readonly resolved: Resolved | null;
  /** As they are written, the later overriding the earlier. */
  readonly files: Files;
  /** What they have for Weft. */
  readonly changes: Changes;
  /** The containers' labels have told the project's files. */
  readonly isKnown: boolean;
  /** The other projects that read the target. */
  readonly sharedWith: readonly string[];
  readonly warnings: readonly string[];
}

const writeLine = (project: string, file: string): string => `\`weft policy suggest ${project} --write ${shellWord(file)}\``;

/** Null: there is no Compose. */
async function resolvedBy({ services }: Project, invocation: Invocation, env: Environment): Promise<Resolved | ComposeError | null> {
  if (SERVES_HOST) return null;
  try {
    const compose = await Compose.find(invocation, services[0]?.composeVersion ?? "", env);
    return await compose.resolve(services.map(({ name }) => shortName(name)));
  } catch (error) {
    if (error instanceof ComposeError) return error;
    if (error instanceof WeftError) return null;
    throw error;
  }
}

/** Empty: there are none, or Docker can't be asked. */
async function othersReading(name: string, { path, list }: Target, env: Environment): Promise<string[]> {
  try {
    return othersUsing(await findProject(await Docker.find(env), name), list?.envFile ?? path);
  } catch (error) {
    if (error instanceof WeftError) return [];
    throw error;
  }
}

/** Throws if COMPOSE_FILE keeps Compose from reading the file. `given` true: the override in the current folder. */
function requireListed(given: string | true, env: Environment): void {
  const folder = given === true ? "." : dirname(given);
  const list = fileListOf({ folder, envFiles: [] }, env);
  if (list !== null && (given === true || !list.files.some((one) => isSamePath(one, given))))
    throw new UsageError(
      `COMPOSE_FILE is ${list.files.join(list.separator)}, so Compose reads no other file: name the last of these with --write FILE`,
    );
}

/** For a project whose labels name no files that this process sees. The main file beside the target stands for them. */
function guessedFiles(given: string | true): { readonly path: string; readonly files: string[] } {
  const [main, override] = defaultFiles(given === true ? "." : dirname(given)) ?? [];
  const path = given === true ? override : join(given);
  const files = [...new Set([main, path])].filter((one): one is string => one !== undefined && exists(one));
  if (SERVES_HOST && !HAS_CALLER && files.length === 0)
    throw new UsageError(
      "the daemon's container doesn't see your files: in the project's folder, replace `weft` with `docker run --rm -v /run/weft:/run/weft -v \"$PWD:/w\" -w /w weft`",
    );
  if (path === undefined || files.length === 0 || statSync(callersPath(files.at(-1)!)).isDirectory())
    throw new UsageError(
      `found no Compose file at ${path ?? (HAS_CALLER ? "." : process.cwd())}: run this in the project's folder, or name its file with --write FILE`,
    );
  return { path, files };
}

/** The files that the project runs with, and the named one if that exists. */
function withNamedFile(name: string, start: ComposeStart, path: string): Invocation {
  const files = start.files.map((one) => (isSamePath(one, path) ? path : one));
  return { ...start, name, files: files.includes(path) || !exists(path) ? files : [...files, path], chosenBy: "option" };
}

const hasLists = (path: string): boolean => orNull(() => JSON.stringify(documentsOf(filesIn([path]))).includes("weft.egress")) !== false;

/** The override, unless the project's starts may not read it: then the file that converting has chosen, or would choose. */
async function usualTarget(
  project: Project,
  invocation: Invocation,
  facts: Pick<TargetFacts, "env" | "needsOverride" | "scheduledJob">,
): Promise<Pick<Destination, "target" | "fallback">> {
  const targets = await targetsOf(invocation, { ...facts, isMainShared: false, startedBy: null });
  const { choices } = targets;
  const override = choices.find(({ path }) => invocation.chosenBy === "default" && path !== invocation.files[0]);
  const converted = choices.find(({ path }) => isSamePath(path, project.layout.conversion?.file ?? ""));
  const target = override !== undefined && (converted === undefined || hasLists(override.path)) ? override : (converted ?? choices[0]);
  if (target !== undefined && (target === override || !target.isTracked))
    return { target, fallback: target === override ? undefined : override };
  const path = target?.path ?? invocation.files[0]!;
  const reason = whyNoOverride(targets);
  const why = reason === null ? "" : `, because ${reason}`;
  throw new UsageError(
    `the lists belong in ${path}${why}, but ${target === undefined ? "it is read-only" : "git tracks it"}: to edit it anyway, run ${writeLine(project.name, path)}`,
  );
}

/** Returns the files to read. `path`: the one to amend, or null if Weft is to choose it. */
function filesToRead(
  name: string,
  start: ComposeStart | null,
  given: string | true,
  env: Environment,
): { invocation: Invocation; path: string | null } {
  if (start === null) {
    requireListed(given, env);
    const { path, files } = guessedFiles(given);
    return { path, invocation: { name, folder: dirname(path), files, envFiles: [], chosenBy: "option" } };
  }
  if (given !== true) {
    if (!start.files.some((one) => isSamePath(one, given))) requireListed(given, env);
    return { path: join(given), invocation: withNamedFile(name, start, join(given)) };
  }
  if (!isSamePath(".", start.folder))
    throw new UsageError(`project ${name} was started in ${start.folder}, and not with this folder's files: run this command there`);
  return { path: null, invocation: invocationOf(name, start, env) };
}

/** `given` true: Weft chooses the file, in the current folder. */
export async function destinationOf(project: Project, given: string | true, host: CliHost): Promise<Destination> {
  const { env } = host;
  const { name } = project;
  const start = visibleStart(project.layout.start, [".", given === true ? "." : dirname(given)]);
  const { invocation, path } = filesToRead(name, start, given, env);
  const files = await filesAt(invocation.files, host);
  const answer = await resolvedBy(project, invocation, env);
  const resolved = answer instanceof ComposeError ? null : answer;
  const warnings =
    answer instanceof ComposeError ? [`Weft has read the files without Compose, which hasn't checked them. ${answer.message}`] : [];
  const last = invocation.files.at(-1)!;
  const isUnused = start !== null && !start.files.some((one) => isSamePath(one, last));
  const mustTell = files.length > 1 && (isUnused || invocation.chosenBy === "default");
  const needsLast = mustTell && (resolved === null ? !hasOnlyWeftSettings(files.slice(-1)) : await needsLastFile(resolved));
  if (isUnused && needsLast)
    throw new UsageError(
      `project ${name} runs with ${start.files.join(" and ")}, so applying ${last} would also deploy its other settings: run ${writeLine(name, start.files.at(-1)!)}, or deploy ${last} first`,
    );
  const facts = { env, needsOverride: needsLast, scheduledJob: resolved === null ? undefined : scheduledJobs(resolved.config)[0] };
  const { target, fallback } =
    path === null ? await usualTarget(project, invocation, facts) : { target: await targetAt(path, invocation, env) };
  const sharedWith = start === null ? [] : await othersReading(name, target, env);
  if (path === null && sharedWith.length > 0)
    throw new UsageError(
      `${someOf(sharedWith)} would get these lists too, and may need others. For a file of this project's own, which its starts must then name with -f, run ${writeLine(name, `compose.${name}.yaml`)}. To share them, run ${writeLine(name, target.list === undefined ? target.path : last)}`,
    );
  const interpolated = (text: string): string =>
    withVariables(text, () => variablesIn(variableFiles(invocation.folder, invocation.envFiles), env));
  const { changes } = resolved === null ? changesIn(documentsOf(files), interpolated) : changesOfConfig(resolved.config);
  return { target, fallback, invocation, resolved, files, changes, isKnown: start !== null, sharedWith, warnings };
}
