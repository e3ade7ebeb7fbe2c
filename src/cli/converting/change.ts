// Decides what a conversion writes into the project's files, and where.

import { basename, resolve } from "node:path";
import { givesNetAdmin } from "../../net/capabilities.ts";
import { ID_LABEL } from "../../records/project-ids.ts";
import type { Resolved } from "../compose/compose.ts";
import { driversOf, escaped, isWeftKey, networksIn } from "../compose/config.ts";
import { type Container, networksOf, serviceOf } from "../compose/docker.ts";
import { needsLastFile } from "../compose/drafts.ts";
import type { Setting } from "../compose/editing/set.ts";
import { defaultFiles } from "../compose/files.ts";
import { scheduledJobs } from "../compose/profiles.ts";
import { othersUsing } from "../compose/project.ts";
import { type Target, type Targets, targetAt, targetsOf, whyNoOverride } from "../compose/targets.ts";
import { type Change, draftChange, NoConsent } from "./drivers/drafting.ts";
import { presentEdits, valueInFile } from "./drivers/edits.ts";
import { COPIES, downgradeSetting, idSetting, MASQUERADE, masqueradeSetting, ownerSetting } from "./drivers/settings.ts";
import type { Identity } from "./identity.ts";
import { impliesCopies, ownerSettings } from "./owners.ts";
import { mayEditTracked } from "./questions.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import { type NetworkChange, type Scope, spans } from "./scope.ts";
import { commandFor } from "./wish.ts";

export interface FileChange extends Change {
  /** Why networks can't have `weft.ports.masquerade`, by their keys. */
  readonly obstacles: ReadonlyMap<string, string>;
  /** The services that lose the `weft.copies` from converting, because it hides the user's own. */
  readonly unowned: readonly string[];
}

/** What is known before the files' change. */
interface Decided extends Pick<FileChange, "unowned"> {
  readonly scope: Scope;
  readonly identity: Identity;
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

/** What an update has taken out of the files, although networks that stay and their containers have it. */
function replacedSettings({ project, wish }: Request, { config }: Resolved, { networks }: Scope): Setting[] {
  return networks.flatMap(({ id, key, name, to, isKept }) => {
    if (!isKept || to.driver !== "weft") return [];
    const live = project.networks.find(({ Id }) => Id === id);
    const liveId = live?.Labels?.[ID_LABEL] ?? "";
    const labelOf = (service: string): Setting =>
      liveId !== "" && impliesCopies(config.services[service]!) ? downgradeSetting(service) : ownerSetting(service);
    const options = Object.entries(live?.Options ?? {}).filter(([option]) => isWeftKey(option));
    const owners = project.containers.filter((one) => networksOf(one).includes(name) && one.Config.Labels?.[COPIES] === "false");
    return [
      ...options.map(([option, value]): Setting => [["networks", key, "driver_opts", option], escaped(value)]),
      ...[...new Set(owners.map(serviceOf))].filter((service) => service in config.services).map(labelOf),
      // --cluster writes the id anyway.
      ...(liveId !== "" && wish.goal !== "cluster" ? [idSetting(key, liveId)] : []),
    ];
  });
}

/** What --cluster writes besides the drivers. */
function clusterSettings({ wish, facts }: Request, { config }: Resolved, { scope, identity }: Decided): Setting[] {
  if (wish.goal !== "cluster") return [];
  const ids = identity.id === "" ? [] : scope.networks.filter(({ to }) => spans(to)).map(({ key }) => idSetting(key, identity.id));
  const recreated = scope.networks.filter(({ isKept }) => !isKept).map(({ key }) => key);
  return [...ids, ...ownerSettings(config, identity, facts.withData, recreated)];
}

/** If the files have all drivers already, the id belongs beside them. */
function besideDrivers(choices: readonly Target[], { config }: Resolved, { networks }: Scope): readonly Target[] {
  if (!networks.every(({ key, from, to }) => spans(from) && spans(to) && spans(driversOf(networksIn(config).get(key))))) return choices;
  const hasDrivers = ({ path }: Target): boolean =>
    networks.every(({ key }) => valueInFile(path, ["networks", key, "ipam", "driver"]) === "weft");
  return [...choices.filter(hasDrivers), ...choices.filter((one) => !hasDrivers(one))];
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
  decided: Decided,
  refused: (error: unknown) => never,
): Promise<FileChange> {
  const { facts, ask } = request;
  const { config, compose } = resolved;
  const { scope, unowned } = decided;
  // A network that only gets its id keeps its options.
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
    targets: besideDrivers(targets.choices, resolved, scope),
    wanted: new Map(scope.networks.map((one) => [one.key, one.to])),
    settings: [
      ...replacedSettings(request, resolved, scope),
      ...withVpn.map(({ key }) => masqueradeSetting(key)),
      ...clusterSettings(request, resolved, decided),
    ],
    optional: masqueraded.filter((one) => !withVpn.includes(one)).map(({ key }) => masqueradeSetting(key)),
    unmasqueraded: [...obstacles.keys()],
    unowned,
    edits: presentEdits(facts.conversion?.edits, compose.invocation.files),
    mayEdit: async (target) => ask !== null && (await mayEditTracked(ask, target, whyNoOverride(targets))),
  }).catch((error) => (error instanceof NoConsent ? Promise.reject(consentRefusal(request, resolved, targets)) : refused(error)));
  return { ...change, obstacles, unowned };
}
