// Decides what a conversion writes into the project's files, and where.

import { basename, resolve } from "node:path";
import { givesNetAdmin } from "../../net/capabilities.ts";
import { ID_LABEL } from "../../records/project-ids.ts";
import type { Resolved } from "../compose/compose.ts";
import { escaped, isWeftKey, networksIn } from "../compose/config.ts";
import { type Container, networksOf } from "../compose/docker.ts";
import { needsLastFile } from "../compose/drafts.ts";
import type { Setting } from "../compose/editing/set.ts";
import { defaultFiles } from "../compose/files.ts";
import { scheduledJobs } from "../compose/profiles.ts";
import { othersUsing } from "../compose/project.ts";
import { type Targets, targetAt, targetsOf, whyNoOverride } from "../compose/targets.ts";
import { type Change, draftChange, NoConsent } from "./drivers/drafting.ts";
import { presentEdits, valueInFile } from "./drivers/edits.ts";
import { idSetting, MASQUERADE, masqueradeSetting } from "./drivers/settings.ts";
import { mayEditTracked } from "./questions.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import { type NetworkChange, type Scope, spans } from "./scope.ts";
import { commandFor } from "./wish.ts";

export interface FileChange extends Change {
  /** Why networks can't have `weft.ports.masquerade`, by their keys. */
  readonly obstacles: ReadonlyMap<string, string>;
}

/** A converted network is on the bridge again, although the override still has its driver. */
function hasIgnoredOverride({ facts: { conversion } }: Request, { compose }: Resolved, { networks }: Scope): boolean {
  const [main, override] = compose.invocation.files;
  const hasDriver = (path: string, key: string): boolean => valueInFile(path, ["networks", key, "driver"]) === "weft";
  const returned = networks.filter(({ name, from }) => from.driver === "bridge" && conversion?.networks.includes(name));
  return override !== undefined && returned.some(({ key }) => hasDriver(override, key) && !hasDriver(main!, key));
}

async function targetsFor(request: Request, resolved: Resolved, scope: Scope): Promise<Targets> {
  const { project, wish, env } = request;
  const { invocation } = resolved.compose;
  if (wish.files.length > 0) return { choices: [await targetAt(resolve(wish.files.at(-1)!), invocation, env)], startedBy: null };
  const override = defaultFiles(invocation.folder)?.[1] ?? "";
  return await targetsOf(invocation, {
    env,
    needsOverride: invocation.chosenBy === "default" && invocation.files.length > 1 && (await needsLastFile(resolved)),
    isMainShared: othersUsing(project, invocation.files[0]!).some((one) => !othersUsing(project, override).includes(one)),
    startedBy: hasIgnoredOverride(request, resolved, scope) ? "its last deploy" : null,
    scheduledJob: scheduledJobs(resolved.config)[0],
  });
}

/** A container that sets its own routes may answer other projects' addresses through a tunnel, so its ports depend on the option. */
function hasVpn({ name }: NetworkChange, containers: readonly Container[]): boolean {
  return containers.some((one) => {
    const { Privileged, CapAdd, PortBindings } = one.HostConfig;
    const setsRoutes = Privileged || (CapAdd ?? []).some(givesNetAdmin);
    return setsRoutes && Object.keys(PortBindings ?? {}).length > 0 && networksOf(one).includes(name);
  });
}

/** What an update has taken out of the files, although networks that stay have it. */
function replacedSettings({ project }: Request, { networks }: Scope): Setting[] {
  return networks.flatMap(({ id, key, to, isKept }) => {
    if (!isKept || to.driver !== "weft") return [];
    const live = project.networks.find(({ Id }) => Id === id);
    const liveId = live?.Labels?.[ID_LABEL] ?? "";
    const options = Object.entries(live?.Options ?? {}).filter(([option]) => isWeftKey(option));
    return [
      ...options.map(([option, value]): Setting => [["networks", key, "driver_opts", option], escaped(value)]),
      ...(liveId === "" ? [] : [idSetting(key, liveId)]),
    ];
  });
}

function consentRefusal({ project, wish }: Request, { compose }: Resolved, targets: Targets): Error {
  const [main, override] = defaultFiles(compose.invocation.folder)!;
  const why = `${whyNoOverride(targets)}, and git tracks ${basename(main)}`;
  const otherwise = targets.scheduledJob === undefined ? "Or" : "Or, if none of its jobs is registered,";
  const advice = [
    "To let Weft edit that file, run this, and commit the change:",
    `  ${commandFor(project.name, { ...wish, files: [main] })}`,
    `${otherwise} run this, and make sure that every start reads ${basename(override)} too:`,
    `  ${commandFor(project.name, { ...wish, files: [main, override] })}`,
  ];
  return refusal(project, [why], advice);
}

/** `refused`: throws for the reason why no file can be changed. */
export async function fileChange(
  request: Request,
  resolved: Resolved,
  scope: Scope,
  refused: (error: unknown) => never,
): Promise<FileChange> {
  const { facts, ask } = request;
  const { config, compose } = resolved;
  // A network that has both drivers already keeps its options.
  const moved = scope.networks.filter(({ from, isKept }) => !isKept && !spans(from));
  const toWeft = moved.filter(({ key, to }) => to.driver === "weft" && !networksIn(config).get(key)?.internal);
  const obstacles = new Map<string, string>();
  for (const network of toWeft) {
    const obstacle = await request.masqueradeObstacle(network);
    if (obstacle !== null) obstacles.set(network.key, obstacle);
  }
  const optionOf = ({ key }: NetworkChange): string | undefined => networksIn(config).get(key)?.driver_opts?.[MASQUERADE];
  const masqueraded = toWeft.filter((one) => !obstacles.has(one.key) && (optionOf(one) ?? String(one.from.driver === "bridge")) === "true");
  const withVpn = masqueraded.filter((one) => hasVpn(one, scope.containers));
  const targets = await targetsFor(request, resolved, scope).catch(refused);
  const change = await draftChange({
    resolved,
    targets: targets.choices,
    wanted: new Map(scope.networks.map((one) => [one.key, one.to])),
    settings: [...replacedSettings(request, scope), ...withVpn.map(({ key }) => masqueradeSetting(key))],
    optional: masqueraded.filter((one) => !withVpn.includes(one)).map(({ key }) => masqueradeSetting(key)),
    unmasqueraded: [...obstacles.keys()],
    edits: presentEdits(facts.conversion?.edits, compose.invocation.files),
    mayEdit: async (target) => ask !== null && (await mayEditTracked(ask, target, whyNoOverride(targets))),
  }).catch((error) => (error instanceof NoConsent ? Promise.reject(consentRefusal(request, resolved, targets)) : refused(error)));
  return { ...change, obstacles };
}
