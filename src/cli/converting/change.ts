// Decides what a conversion writes into the project's files, and where.
import { basename, resolve } from "node:path";
import { orNull } from "../../base/errors.ts";
import { givesNetAdmin } from "../../net/capabilities.ts";
import type { Resolved } from "../compose/compose.ts";
import { escaped, isWeftKey, networkKeysOf, networksIn } from "../compose/config.ts";
import { type Container, networksOf, serviceOf } from "../compose/docker.ts";
import { needsLastFile } from "../compose/drafts.ts";
import type { Setting } from "../compose/editing/set.ts";
import { ownValue } from "../compose/editing/source.ts";
import { defaultFiles, isSamePath, readText } from "../compose/files.ts";
import { othersUsing } from "../compose/project.ts";
import { type Targets, targetAt, targetsOf } from "../compose/targets.ts";
import { type Change, draftChange, NoConsent } from "./drivers/drafting.ts";
import { parseEdits, stillPresent } from "./drivers/edits.ts";
import { COPIES, MASQUERADE, masqueradeSetting, ownerSetting } from "./drivers/settings.ts";
import { mayEditTracked } from "./questions.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import type { NetworkChange, Scope } from "./scope.ts";
import { commandFor } from "./wish.ts";

export interface FileChange extends Change {
  /** Why networks can't have `weft.ports.masquerade`, by their keys. */
  readonly obstacles: ReadonlyMap<string, string>;
}

const valueInFile = (path: string, keys: readonly string[]): unknown => orNull(() => ownValue(path, readText(path) ?? "", keys));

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
function replacedSettings({ project }: Request, { config }: Resolved, { networks }: Scope): Setting[] {
  return networks.flatMap(({ id, key, name, to, isKept }) => {
    if (!isKept || to.driver !== "weft") return [];
    const options = Object.entries(project.networks.find(({ Id }) => Id === id)?.Options ?? {}).filter(([option]) => isWeftKey(option));
    const owners = project.containers.filter((one) => networksOf(one).includes(name) && one.Config.Labels?.[COPIES] === "false");
    return [
      ...options.map(([option, value]): Setting => [["networks", key, "driver_opts", option], escaped(value)]),
      ...[...new Set(owners.map(serviceOf))].filter((service) => service in config.services).map(ownerSetting),
    ];
  });
}

/** The services with data that get an owner. */
function ownedServices({ wish, facts }: Request, { config }: Resolved, { networks }: Scope): string[] {
  const owned = (wish.goal === "cluster" ? facts.withData : []).filter((name) => {
    const service = config.services[name];
    const spans = service !== undefined && networkKeysOf(service).some((key) => networks.some((one) => one.key === key && !one.isKept));
    return spans && service.labels?.[COPIES] === undefined;
  });
  return owned.sort();
}

function consentRefusal({ project, wish }: Request, { compose }: Resolved, startedBy: string): Error {
  const [main, override] = defaultFiles(compose.invocation.folder)!;
  const why = `${startedBy} starts it without an override, and git tracks ${basename(main)}`;
  const advice = [
    "To let Weft edit that file, run this, and commit the change:",
    `  ${commandFor(project.name, { ...wish, files: [main] })}`,
    `Or run this, and make sure that every start reads ${basename(override)} too:`,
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
  const toWeft = scope.networks.filter(({ key, to, isKept }) => !isKept && to.driver === "weft" && !networksIn(config).get(key)?.internal);
  const obstacles = new Map<string, string>();
  for (const network of toWeft) {
    const obstacle = await request.masqueradeObstacle(network);
    if (obstacle !== null) obstacles.set(network.key, obstacle);
  }
  const optionOf = ({ key }: NetworkChange): string | undefined => networksIn(config).get(key)?.driver_opts?.[MASQUERADE];
  const masqueraded = toWeft.filter((one) => !obstacles.has(one.key) && (optionOf(one) ?? String(one.from.driver === "bridge")) === "true");
  const withVpn = masqueraded.filter((one) => hasVpn(one, scope.containers));
  const { choices, startedBy } = await targetsFor(request, resolved, scope).catch(refused);
  const own = parseEdits(facts.conversion?.edits).filter(({ path }) => compose.invocation.files.some((one) => isSamePath(one, path)));
  const change = await draftChange({
    resolved,
    targets: choices,
    wanted: new Map(scope.networks.map((one) => [one.key, one.to])),
    settings: [
      ...replacedSettings(request, resolved, scope),
      ...withVpn.map(({ key }) => masqueradeSetting(key)),
      ...ownedServices(request, resolved, scope).map(ownerSetting),
    ],
    optional: masqueraded.filter((one) => !withVpn.includes(one)).map(({ key }) => masqueradeSetting(key)),
    unmasqueraded: [...obstacles.keys()],
    edits: stillPresent(own, valueInFile),
    mayEdit: async (target) => ask !== null && (await mayEditTracked(ask, target, startedBy)),
  }).catch((error) => (error instanceof NoConsent ? Promise.reject(consentRefusal(request, resolved, startedBy!)) : refused(error)));
  return { ...change, obstacles };
}
