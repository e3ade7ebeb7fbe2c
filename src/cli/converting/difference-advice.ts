// What to do if new containers would differ from the present ones. A deploy is only printed if the files are those that the project runs
// with, and the difference doesn't seem to come from this shell's user or variables.
import { basename } from "node:path";
import type { WeftError } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { deployedServices, deployLines } from "../compose/commands.ts";
import type { Resolved } from "../compose/compose.ts";
import type { Difference } from "../compose/differences/differences.ts";
import { type Container, serviceOf } from "../compose/docker.ts";
import { needsLastFile } from "../compose/drafts.ts";
import { isSamePath } from "../compose/files.ts";
import { startedWith } from "../compose/project.ts";
import { driverSettings } from "./drivers/settings.ts";
import { byHand, refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import type { Scope } from "./scope.ts";
import { commandFor } from "./wish.ts";

export interface Differing {
  readonly request: Request;
  readonly resolved: Resolved;
  readonly scope: Scope;
  readonly found: readonly Difference[];
}

const ON_PURPOSE =
  "If you have changed this on purpose, deploy the project as you usually do, with --force-recreate, and run this command again.";

/** Returns the variables that the differing services use, and that aren't set. Empty: there are none, or this Compose can't tell. */
function unsetVariables({ resolved, found }: Differing): Promise<string[]> {
  const names = found.map(({ container }) => serviceOf(container));
  return resolved.compose.unsetVariables(({ services }) => names.map((name) => services[name])).catch(() => []);
}

function shellAdvice({ request, found }: Differing, unset: readonly string[]): string[] {
  const home = found.find((one) => one.home !== undefined)?.home;
  const line = commandFor(request.project.name, request.wish);
  const values = (unset.length > 0 ? unset : ["NAME"]).map((name) => `${name}=VALUE`);
  const example = [...(request.env.SUDO_USER === undefined ? [] : ["sudo"]), ...values].join(" ");
  return [
    ...(unset.length > 0 ? [`These services use variables that aren't set now: ${unset.join(", ")}.`] : []),
    "If the project was started from another shell, recreating its containers from this one may lose data or open ports.",
    ...(home === undefined
      ? [`Run this command as the user who starts it, with the same variables, as in \`${example} ${line}\`.`]
      : [`It was started with the home folder ${home}. Run this command as that user, or:`, `  sudo HOME=${shellWord(home)} ${line}`]),
  ];
}

/** The advice if Weft has read a file that the project was started without, such as an override for development. Null: it hasn't. */
async function unusedFileAdvice({ request: { project, wish }, resolved }: Differing): Promise<string[] | null> {
  const { files } = startedWith(project.containers.at(-1)!);
  const last = resolved.compose.invocation.files.at(-1)!;
  if (files.length === 0 || files.some((one) => isSamePath(one, last)) || !(await needsLastFile(resolved))) return null;
  return [
    `Weft has read ${basename(last)}, but the project was started without it. To take it as it runs:`,
    `  ${commandFor(project.name, { ...wish, files })}`,
  ];
}

async function updateAdvice({ request, resolved: { compose, config }, scope, found }: Differing): Promise<string[]> {
  // A sidecar would keep the namespace of a container that is gone.
  const isNeeded = (one: Container): boolean =>
    found.some(({ container }) => serviceOf(container) === serviceOf(one) || one.HostConfig.NetworkMode === `container:${container.Id}`);
  const names = compose.invocation.files.map((path) => basename(path));
  return [
    `Weft has read ${names.join(" and ")}. If you start it with other files or variables, pass them: -f FILE, or NAME=VALUE weft ...`,
    "To deploy the changes instead, run this, and then this command again:",
    ...deployLines(await compose.commandLine(), deployedServices(config, scope.containers.filter(isNeeded)), true).map(
      (line) => `  ${line}`,
    ),
    ...(request.wish.goal === "files" ? [] : byHand(request)),
  ];
}

/** The advice if a provider may have set a differing service's variables. Compose only passes them on with its dependencies. */
function providerAdvice({ request, resolved: { config }, found }: Differing): string[] | null {
  const awaited = found.flatMap(({ container }) => Object.keys(config.services[serviceOf(container)]!.depends_on ?? {}));
  const provided = awaited.find((name) => config.services[name]?.provider !== undefined);
  if (provided === undefined) return null;
  return [`The provider of ${provided} may have set variables, and Weft doesn't run providers.`, ...byHand(request)];
}

async function adviceFor(differing: Differing): Promise<string[]> {
  const { request, resolved, scope, found } = differing;
  // With other network settings in the files, `up` would stop the project, and then fail or lose its fixed addresses.
  const isHalfApplied =
    scope.networks.some(({ changes }) => changes.length > 0) ||
    driverSettings(resolved.config, new Map(scope.networks.map(({ key, from }) => [key, from]))).length > 0;
  const onPurpose = isHalfApplied
    ? "If you have changed this on purpose, take the new network settings out of the files, deploy the rest, and put them back."
    : ON_PURPOSE;
  const unused = await unusedFileAdvice(differing);
  if (unused !== null) return [...unused, onPurpose];
  const unset = await unsetVariables(differing);
  const ofProvider = unset.length === 0 ? providerAdvice(differing) : null;
  if (ofProvider !== null) return ofProvider;
  if (unset.length > 0 || found.some(({ kind }) => kind === "loss")) return [...shellAdvice(differing, unset), onPurpose];
  return isHalfApplied ? [onPurpose, ...byHand(request)] : await updateAdvice(differing);
}

export async function differenceRefusal(differing: Differing): Promise<WeftError> {
  const reasons = new Set(differing.found.map(({ container, what }) => `${serviceOf(container)}: ${what}`));
  const isCertain = differing.found.some(({ kind }) => kind !== "unknown");
  const first = `new containers ${isCertain ? "wouldn't" : "might not"} be the same as the present ones`;
  return refusal(differing.request.project, [first, ...reasons], await adviceFor(differing));
}
