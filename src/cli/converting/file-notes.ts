// What the user must know of the lines that converting writes, or can't write.
import { basename } from "node:path";
import type { Compose } from "../compose/compose.ts";
import { networksIn, weftSettingsOf } from "../compose/config.ts";
import { runningWeftSettings } from "../compose/differences/waiting.ts";
import { networksOf, serviceOf } from "../compose/docker.ts";
import type { Written } from "../compose/editing/set.ts";
import { defaultFiles, exists, isSamePath } from "../compose/files.ts";
import { othersUsing } from "../compose/project.ts";
import { PLACEHOLDER } from "../compose/targets.ts";
import type { Change } from "./drivers/drafting.ts";
import { MASQUERADE } from "./drivers/settings.ts";
import type { Prepared } from "./prepare.ts";
import type { Request } from "./request.ts";
import { commandFor, plainWish } from "./wish.ts";

function settingNotes({ path, value, replaced }: Written): string[] {
  const owner = `The ${path[0] === "networks" ? "network" : "service"} ${path[1]}`;
  const key = path.at(-1)!;
  if (key === MASQUERADE)
    return [`${owner} gets ${key}: "${value}", so that its containers see the clients of their ports as on the bridge.`];
  return replaced?.includes("$") ? [`${owner} gets ${key}: ${value} instead of ${replaced}.`] : [];
}

/** Says what the user must do so that later deploys keep the change. */
export function lastingNotes({ change, compose }: { readonly change: Change | null; readonly compose: Compose }): string[] {
  if (!change?.amendment) return [];
  const { path, isTracked, mayBeIgnored, list } = change.amendment.target;
  const name = basename(path);
  if (isTracked) return [`Git tracks ${name}: commit the change, or a deploy from git undoes it.`];
  if (!mayBeIgnored)
    return path === compose.invocation.files[0] ? [`If an update replaces ${name}, run this command again before you deploy it.`] : [];
  const how = list === undefined ? "" : `Weft adds ${name} to COMPOSE_FILE. `;
  return [`${how}A script or unit that starts the project with -f must also name ${name}, or it breaks the project.`];
}

/** The other projects that read a file which changes. */
export const sharingProjects = ({ change }: Prepared, { project }: Request): string[] => [
  ...new Set(Object.keys(change?.texts ?? {}).flatMap((path) => othersUsing(project, path))),
];

export function sharingNotes(prepared: Prepared, request: Request): string[] {
  const lines = sharingProjects(prepared, request).map((name) => `  ${commandFor(name, plainWish(request.wish.goal))}`);
  return lines.length === 0
    ? []
    : ["Other projects read the same files, and their next deploy would change their networks unchecked. Before that, run:", ...lines];
}

/** Names the labels and options of Weft that containers have, and that the next deploy would take away. */
export function lostSettingNotes({ config, scope }: Prepared, { project }: Request): string[] {
  const kept = scope?.networks.filter(({ isKept, to }) => isKept && to.driver === "weft") ?? [];
  const lost = project.containers.flatMap((one) => {
    const service = config.services[serviceOf(one)];
    if (service === undefined || !kept.some(({ name }) => networksOf(one).includes(name))) return [];
    const lacking = Object.entries(runningWeftSettings(one)).filter(([key]) => !(key in weftSettingsOf(service)));
    // A domain's options may have a password.
    return lacking.map(([key, value]) => `  ${serviceOf(one)}: ${key}${key === "weft.domain" ? "" : `: ${JSON.stringify(value)}`}`);
  });
  return lost.length === 0
    ? []
    : ["But the files lack these settings, which a deploy would end. Add them to the services' labels first:", ...new Set(lost)];
}

/** Warns if the user may mean the files in the current folder, such as those of a new release. */
export function folderNotes({ compose }: Prepared, { project, wish }: Request): string[] {
  const { folder } = compose.invocation;
  const here = (defaultFiles(".") ?? []).filter(exists);
  if (wish.files.length > 0 || here.length === 0 || isSamePath(".", folder)) return [];
  return [
    `Weft has read the files in ${folder}. If this folder has its next version, run \`${commandFor(project.name, { ...wish, files: here })}\`.`,
  ];
}

export function fileNotes(prepared: Prepared, request: Request): string[] {
  const { change } = prepared;
  const emptied = Object.entries(change?.texts ?? {}).flatMap(([path, text]) => (text === PLACEHOLDER ? basename(path) : []));
  return [
    ...folderNotes(prepared, request),
    ...(change?.amendment?.written ?? []).flatMap(settingNotes),
    ...lastingNotes(prepared),
    ...emptied.map((name) => `${name} stays without settings, because a start command may name it.`),
    ...sharingNotes(prepared, request),
  ];
}

/** Names the changes that may close published ports. */
export function closingNotes({ scope, portNotes = [] }: Prepared): string[] {
  const ofSettings = (scope?.networks ?? []).flatMap(({ name, portChanges }) =>
    portChanges.map((one) => `Published ports on ${name} may close with this change, so Weft doesn't check them (${one}).`),
  );
  return [...ofSettings, ...portNotes];
}

/** Names the networks whose containers will see other clients than on the bridge. */
export function clientNotes({ config, plan, scope, change }: Prepared): string[] {
  return plan.networks.flatMap(({ key, name, from, to }) => {
    const { internal, driver_opts: options } = networksIn(config).get(key) ?? {};
    const obstacle = change?.obstacles.get(key);
    const hasPorts = scope?.containers.some(
      (one) => networksOf(one).includes(name) && Object.keys(one.HostConfig.PortBindings ?? {}).length > 0,
    );
    const isNew = to.driver === "weft" && (from.driver === "bridge" || obstacle !== undefined);
    if (!isNew || internal || options?.[MASQUERADE] !== undefined || !hasPorts) return [];
    const difference = `On ${name}, containers of other networks that call a published port keep their address, instead of showing as the gateway`;
    const remedy = `add ${MASQUERADE}: "true" to its driver_opts, and run \`weft project apply\``;
    return [
      `${difference}${obstacle === undefined ? `. For an app that trusts its gateway, ${remedy}` : `. ${MASQUERADE} would change that, but ${obstacle}`}.`,
    ];
  });
}
