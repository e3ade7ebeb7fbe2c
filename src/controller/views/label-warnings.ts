// Tells the user about labels of containers that don't do what they seem to, and passes on the warnings of their engines' plugins.

import { nearest } from "../../base/nearest.ts";
import { DOMAIN_LABEL, isPod, OPTION_LABELS, readOptions, SERVICE_LABEL, wantsOptions, wantsService } from "../../projects/labels.ts";
import { labelKeys } from "../../records/policies.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import { BANDWIDTH_LABEL, SETTING_LABELS } from "../../records/settings.ts";
import { labelWarning, type ViewContext } from "../state/context.ts";
import { enginesOf } from "../state/engines.ts";
import { LIMIT_OPTIONS } from "./engine-words.ts";
import { optionFlags, optionsWithoutSleep, unmetOptions } from "./service-labels.ts";

type Records = Pick<ViewContext, "state" | "features" | "warnings" | "cluster">;

export const labelWarnings = (context: Records, sandbox: SandboxRecord): string[] =>
  sandbox.engine === undefined
    ? []
    : [
        ...ofDoubtful(context, sandbox),
        ...ofLists(sandbox),
        ...ofUnknown(context, sandbox),
        ...ofOptions(context, sandbox),
        ...ofService(context, sandbox),
        ...enginesOf(context).plugins.flatMap((one) => one.containerWarnings?.(sandbox) ?? []),
      ];

/** What the engines' plugins say about the host. */
export const pluginWarnings = (context: Records): string[] => enginesOf(context).plugins.flatMap((one) => one.hostWarnings());

export const allLabelWarnings = (context: Records): string[] =>
  [...context.state.sandboxes.values()].flatMap((sandbox) => labelWarnings(context, sandbox));

/** Images have many labels, so only Weft's own are named, and those that a policy uses. */
function ofDoubtful({ state }: Records, { id, name, labels, doubtful }: SandboxRecord): string[] {
  if (doubtful === undefined) return [];
  const used = usedByPolicies({ state }, id);
  const isOwn = (key: string): boolean => isWefts(key) && ![BANDWIDTH_LABEL, ...LIMIT_OPTIONS].includes(key);
  const keys = Object.keys(doubtful.labels).filter((key) => (isOwn(key) || used.includes(key)) && !Object.hasOwn(labels, key));
  if (keys.length === 0) return [];
  const shown = keys.sort().slice(0, KEYS_MAX).join(", ");
  return [
    `labels of container ${name} can restrict it but grant it nothing, because they may come from its image, which has the same labels or was removed: ${shown}; recreate the container from an image without them, or with other values`,
  ];
}

const KEYS_MAX = 10;

/** An image's author may choose the text, which ends up in terminals. */
const isWefts = (key: string): boolean => /^weft\.[\w.-]{1,40}$/.test(key);

const usedByPolicies = ({ state }: Pick<Records, "state">, id: Id): string[] =>
  state.endpointsOfSandbox(id).flatMap(({ networkId }) => labelKeys(state.networks.get(networkId)?.policies ?? []));

const KNOWN_LABELS: readonly string[] = [DOMAIN_LABEL, SERVICE_LABEL, ...OPTION_LABELS, ...SETTING_LABELS];

function ofUnknown(context: Records, sandbox: SandboxRecord): string[] {
  const unknown = Object.keys(sandbox.labels).filter((key) => isWefts(key) && ![...KNOWN_LABELS, ...LIMIT_OPTIONS].includes(key));
  if (unknown.length === 0 || isPod(sandbox)) return [];
  const used = usedByPolicies(context, sandbox.id);
  return unknown
    .filter((key) => !used.includes(key))
    .slice(0, KEYS_MAX)
    .map((key) => {
      const meant = nearest(key, KNOWN_LABELS, key.length / 4);
      return `container ${sandbox.name} has the unknown label ${key}: use ${meant ?? `one of ${KNOWN_LABELS.join(", ")}`}`;
    });
}

function ofOptions({ state, warnings, cluster }: Records, sandbox: SandboxRecord): string[] {
  if (!wantsOptions(sandbox)) return [];
  const { id, name, labels } = sandbox;
  const { texts, mistakes } = readOptions(labels);
  const service = state.services.get(sandbox.service?.id ?? "");
  const idle = optionsWithoutSleep(texts, service);
  const lines = [
    ...[...mistakes].map(([label, reason]) => `the label ${label} of container ${name} has no effect: ${reason}`),
    ...(labels["weft.sleep"] ? [] : idle).map(
      (label) => `the label ${label} of container ${name} has no effect: add weft.sleep, such as 10m`,
    ),
  ];
  if (service === undefined || warnings.has(labelWarning(id))) return lines;
  const unmet = Object.entries(unmetOptions(service, texts)).filter(([label]) => !idle.includes(label));
  if (unmet.length === 0) return lines;
  const command = `\`weft service update ${optionFlags(Object.fromEntries(unmet), "update").join(" ")} ${service.name}\``;
  const where = service.cluster && cluster?.self?.isManager === false ? " on a manager" : "";
  const differing = unmet.map(([label]) => label).join(", ");
  return [
    ...lines,
    `service ${service.name} differs from the labels of container ${name} (${differing}): run ${command}${where}, or change the labels`,
  ];
}

function ofService(context: Records, sandbox: SandboxRecord): string[] {
  const service = enginesOf(context).refusedContainers.get(sandbox.id);
  if (service === undefined || wantsService(sandbox) || context.state.serviceByName(service) !== undefined) return [];
  return [
    `the label ${SERVICE_LABEL} of container ${sandbox.name} has no effect, because there is no service ${service}: create it, or add a label that creates it, such as weft.health=tcp:PORT`,
  ];
}

const ofLists = ({ name, labels, doubtful }: SandboxRecord): string[] =>
  LIMIT_OPTIONS.filter((key) => Object.hasOwn({ ...doubtful?.labels, ...labels }, key)).map(
    (key) => `the label ${key} doesn't limit container ${name}: ${key} is a network option, so create its network with -o ${key}=LIST`,
  );
