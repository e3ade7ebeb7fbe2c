// Chooses the file that gets Weft's lines. Every start of the project must read it: a start without them puts the project back on Docker's
// bridge, or drops its allowlists. But the labels are the same after `up` and after `-f compose.yaml up`, which ignores the override.
//
//   the files are                         Weft edits
//   the main file alone                   that file. If git tracks it, the user chooses between it and a new override
//   it and an override with settings      the override
//   those of -f                           the last one
//   those of COMPOSE_FILE in .env         an override, which it appends to that list
//
// A project with a scheduled job gets no new file. Docker keeps the list of files with a registered job, and after a change to it, `up`
// fails until the user has run `down`.
import { join } from "node:path";
import type { Environment } from "../docker-programs.ts";
import { type FileList, isOverrideName, WEFTS_OVERRIDE } from "./file-list.ts";
import { defaultFiles, exists, isReadOnly, readAnyText } from "./files.ts";
import { isTracked } from "./git.ts";
import type { Invocation } from "./invocation.ts";
import { findStartCommand } from "./start-commands.ts";

export interface Target {
  readonly path: string;
  /** The project's files, with this one. */
  readonly files: readonly string[];
  /** Set if this list must get it as a new entry. */
  readonly list?: FileList;
  readonly isTracked: boolean;
  /** Weft only edits it if the user chooses it. */
  readonly needsConsent: boolean;
  /** A start with -f would ignore it, and nothing shows that the project's starts read it. */
  readonly mayBeIgnored: boolean;
}

export interface Targets {
  /** The best first. */
  readonly choices: readonly Target[];
  /** What starts the project without an override, such as a unit. Null: Weft knows of nothing. */
  readonly startedBy: string | null;
  /** Set if this job rules out a new override. */
  readonly scheduledJob?: string;
}

/** Says why the project can't get a new override, to follow "because". Null: Weft knows no reason. */
export function whyNoOverride({ startedBy, scheduledJob }: Targets): string | null {
  if (scheduledJob !== undefined) return `Compose would refuse the job ${scheduledJob} after a new file, if that job is registered`;
  return startedBy === null ? null : `${startedBy} starts the project without an override`;
}

export interface TargetFacts {
  readonly env: Environment;
  /** The default override has other settings than Weft's, so the project's starts must read it. */
  readonly needsOverride: boolean;
  /** A project in another folder runs with the main file too. */
  readonly isMainShared: boolean;
  /** What is already known to start the project without its override. */
  readonly startedBy: string | null;
  /** One of the project's jobs with a schedule, in any profile. Weft can't tell whether it is registered. */
  readonly scheduledJob?: string | undefined;
}

/** What `convert --undo` leaves of a file that only had Weft's lines. Compose refuses an empty one. */
export const PLACEHOLDER = "# Left by `weft project convert --undo`. You can remove it, unless a command names it with -f.\nservices: {}\n";

export async function targetAt(path: string, { files }: Invocation, env: Environment): Promise<Target> {
  return {
    path,
    files: files.includes(path) ? files : [...files, path],
    isTracked: await isTracked(path, env),
    needsConsent: false,
    mayBeIgnored: false,
  };
}

async function inDefaultFiles(invocation: Invocation, facts: TargetFacts): Promise<Targets> {
  const [mainPath, overridePath] = defaultFiles(invocation.folder)!;
  const main = await targetAt(mainPath, invocation, facts.env);
  const override = await targetAt(overridePath, invocation, facts.env);
  const mains = isReadOnly(mainPath) ? [] : [{ ...main, needsConsent: main.isTracked }];
  if (facts.needsOverride && facts.startedBy === null) return { choices: [override, ...(main.isTracked ? [] : mains)], startedBy: null };
  const startedBy = facts.startedBy ?? (await findStartCommand(invocation, [mainPath], facts.env));
  if (startedBy !== null) return { choices: mains, startedBy };
  const { scheduledJob } = facts;
  if (scheduledJob !== undefined && !invocation.files.includes(overridePath)) return { choices: mains, startedBy, scheduledJob };
  return { choices: [...(facts.isMainShared ? [] : mains), { ...override, mayBeIgnored: true }], startedBy };
}

async function inFileList(invocation: Invocation, list: FileList, { env, scheduledJob }: TargetFacts): Promise<Targets> {
  const last = await targetAt(invocation.files.at(-1)!, invocation, env);
  if (isOverrideName(last.path) && !last.isTracked) return { choices: [last], startedBy: null };
  const startedBy = await findStartCommand(invocation, invocation.files, env);
  const isFree = (path: string): boolean => !invocation.files.includes(path) && (!exists(path) || readAnyText(path) === PLACEHOLDER);
  const usual = defaultFiles(invocation.folder)?.[1] ?? join(invocation.folder, "compose.override.yaml");
  const path = [usual, join(invocation.folder, WEFTS_OVERRIDE)].find(isFree);
  if (startedBy !== null || path === undefined) return { choices: [last], startedBy };
  if (scheduledJob !== undefined) return { choices: [last], startedBy, scheduledJob };
  return { choices: [{ ...(await targetAt(path, invocation, env)), list, mayBeIgnored: true }], startedBy };
}

export async function targetsOf(invocation: Invocation, facts: TargetFacts): Promise<Targets> {
  const { chosenBy, files } = invocation;
  if (chosenBy === "default") return await inDefaultFiles(invocation, facts);
  if (chosenBy !== "option") return await inFileList(invocation, chosenBy, facts);
  return { choices: [await targetAt(files.at(-1)!, invocation, facts.env)], startedBy: null };
}
