// What to do if new containers would differ from the present ones. A deploy is only printed if the files are those that the project runs
// with, and the difference doesn't seem to come from this shell's user or variables.
import { existsSync } from "node:fs";
import { basename } from "node:path";
import type { WeftError } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { isSamePath } from "../allowlists/started.ts";
import type { Compose } from "./compose.ts";
import type { Config } from "./config.ts";
import type { Difference } from "./differences.ts";
import { type Container, serviceOf } from "./docker.ts";
import { driverSettings } from "./override.ts";
import { isWeftsFile, type Project, startedWith } from "./project.ts";
import { byHand, convertLine, refusal, updateLines } from "./refusal.ts";
import type { Goal, Scope } from "./scope.ts";

export interface Differing {
  readonly project: Project;
  readonly goal: Goal;
  readonly compose: Compose;
  readonly config: Config;
  readonly scope: Scope;
  readonly found: readonly Difference[];
}

const ON_PURPOSE =
  "If you have changed this on purpose, deploy the project as you usually do, with --force-recreate, and convert it again.";

/** Returns the variables that the differing services use, and that aren't set. Empty: there are none, or this Compose can't tell. */
function unsetVariables({ compose, found }: Differing): Promise<string[]> {
  const names = found.map(({ container }) => serviceOf(container));
  return compose.unsetVariables(({ services }) => names.map((name) => services[name])).catch(() => []);
}

function shellAdvice({ project, goal, found }: Differing, unset: readonly string[]): string[] {
  const home = found.find((one) => one.home !== undefined)?.home;
  const line = convertLine(project.name, goal);
  return [
    ...(unset.length > 0 ? [`These services use variables that aren't set now: ${unset.join(", ")}.`] : []),
    "If the project was started from another shell, recreating its containers from this one may lose data or open ports.",
    ...(home === undefined
      ? [`Run this command as the user who starts it, with the same variables, as in \`${unset[0] ?? "NAME"}=VALUE ${line}\`.`]
      : [`It was started with the home folder ${home}. Run this command as that user, or:`, `  sudo HOME=${shellWord(home)} ${line}`]),
    ON_PURPOSE,
  ];
}

/** Returns a file that Weft has read, although the project was started without it, such as an override for development. */
function unusedFile({ project, compose }: Differing): string | undefined {
  const started = startedWith(project.containers.at(-1)!).files;
  return compose.invocation.files.find((path) => existsSync(path) && !started.some((one) => isSamePath(one, path)) && !isWeftsFile(path));
}

function unusedFileAdvice({ project, goal }: Differing, unused: string): string[] {
  const options = startedWith(project.containers.at(-1)!).files.map((one) => `-f ${shellWord(one)}`);
  return [
    `Weft has read ${basename(unused)}, but the project was started without it. To convert it as it runs:`,
    `  ${convertLine(project.name, goal)} ${options.join(" ")}`,
    ON_PURPOSE,
  ];
}

function updateAdvice({ project, goal, compose, config, scope, found }: Differing): string[] {
  // A sidecar would keep the namespace of a container that is gone.
  const isNeeded = (one: Container): boolean =>
    found.some(({ container }) => serviceOf(container) === serviceOf(one) || one.HostConfig.NetworkMode === `container:${container.Id}`);
  const names = compose.invocation.files.filter(existsSync).map((path) => basename(path));
  const update = [
    `Weft has read ${names.join(" and ")}. If you start it with other files or variables, pass them: -f FILE, or NAME=VALUE weft ...`,
    "To deploy the changes instead, run this, and then convert again:",
    ...updateLines(compose.commandLine, scope.containers.filter(isNeeded)),
  ];
  // With another driver in the files, `up` would stop the project, and then fail or lose its fixed addresses.
  const isHalfApplied = driverSettings(config, new Map(scope.networks.map(({ key, from }) => [key, from]))).length > 0;
  return [...(isHalfApplied ? [] : update), ...byHand(project, goal)];
}

async function adviceFor(differing: Differing): Promise<string[]> {
  const unused = unusedFile(differing);
  if (unused !== undefined) return unusedFileAdvice(differing, unused);
  const unset = await unsetVariables(differing);
  const mayLose = unset.length > 0 || differing.found.some(({ kind }) => kind === "loss");
  return mayLose ? shellAdvice(differing, unset) : updateAdvice(differing);
}

export async function differenceRefusal(differing: Differing): Promise<WeftError> {
  const reasons = new Set(differing.found.map(({ container, what }) => `${serviceOf(container)}: ${what}`));
  return refusal(differing.project, ["new containers wouldn't be the same as the present ones", ...reasons], await adviceFor(differing));
}
