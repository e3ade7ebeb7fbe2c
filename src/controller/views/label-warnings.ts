// Tells the user about labels of containers that don't do what they seem to, and passes on the warnings of their engines' plugins.
import { labelKeys } from "../../records/policies.ts";
import type { SandboxRecord } from "../../records/records.ts";
import { BANDWIDTH_LABEL } from "../../records/settings.ts";
import type { ViewContext } from "../state/context.ts";
import { LIMIT_OPTIONS } from "./engine-words.ts";

type Records = Pick<ViewContext, "state" | "engineWarnings">;

export const labelWarnings = (context: Records, sandbox: SandboxRecord): string[] =>
  sandbox.engine === undefined
    ? []
    : [...ofDoubtful(context, sandbox), ...ofLists(sandbox), ...context.engineWarnings.flatMap((one) => one.ofContainer(sandbox))];

export const allLabelWarnings = (context: Records): string[] => [
  ...context.engineWarnings.flatMap((one) => one.ofHost()),
  ...[...context.state.sandboxes.values()].flatMap((sandbox) => labelWarnings(context, sandbox)),
];

/** Images have many labels, so only Weft's own are named, and those that a policy uses. */
function ofDoubtful({ state }: Records, { id, name, labels, doubtful }: SandboxRecord): string[] {
  if (doubtful === undefined) return [];
  const used = state.endpointsOfSandbox(id).flatMap(({ networkId }) => labelKeys(state.networks.get(networkId)?.policies ?? []));
  // The image's author chooses the text, which ends up in terminals.
  const isOwn = (key: string): boolean => /^weft\.[\w.-]{1,40}$/.test(key) && ![BANDWIDTH_LABEL, ...LIMIT_OPTIONS].includes(key);
  const keys = Object.keys(doubtful.labels).filter((key) => (isOwn(key) || used.includes(key)) && !Object.hasOwn(labels, key));
  if (keys.length === 0) return [];
  const shown = keys.sort().slice(0, KEYS_MAX).join(", ");
  return [
    `labels of container ${name} grant nothing, and only close and limit it, because its image has the same ones or is gone: ${shown}; create the container again from an image without them, or with other values`,
  ];
}

const KEYS_MAX = 10;

const ofLists = ({ name, labels, doubtful }: SandboxRecord): string[] =>
  LIMIT_OPTIONS.filter((key) => Object.hasOwn({ ...doubtful?.labels, ...labels }, key)).map(
    (key) => `the label ${key} doesn't limit container ${name}: ${key} is an option of networks, so create its network with -o ${key}=LIST`,
  );
