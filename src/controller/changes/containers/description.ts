// Applies what a container engine reports about a container. Until then, its sandbox has a made-up name.
import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../../../base/errors.ts";
import { withServiceAlias } from "../../../records/compose-references.ts";
import type { ExtraHost, Id, SandboxRecord } from "../../../records/records.ts";
import { SETTING_LABELS } from "../../../records/settings.ts";
import { endpointKey, sandboxKey } from "../../../store/keys.ts";
import { refreshLinkingSandboxes } from "../../apply/sandboxes.ts";
import { settleRest } from "../../apply/settle.ts";
import { followSpares } from "../../apply/spares.ts";
import { commit, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, sandboxLock } from "../../state/locks.ts";
import { checkName } from "../../state/names.ts";
import { refuseTakenName } from "../../views/sandboxes.ts";
import { withFormerServices } from "./renames.ts";

export interface ContainerDescription
  extends Pick<SandboxRecord, "name" | "hostname" | "labels" | "doubtful" | "isProvisional" | "containerCreatedAt" | "composeOutline"> {
  /** Other names that the network's members can use for it. */
  readonly aliases: readonly string[];
  readonly network: Id;
  /** What the engine has added to the container's hosts file. */
  readonly extraHosts?: readonly ExtraHost[];
  readonly exposed?: SandboxRecord["exposed"];
}

/**
 * Returns why the container can't have its name, for example because a sandbox has it; everything else is applied anyway. Null: it has its
 * name, or has ended.
 */
export function describeContainer(context: Context, id: Id, description: ContainerDescription): Promise<string | null> {
  return change(context, id, description, (sandbox, isNameFree) => described(sandbox, description, isNameFree));
}

/**
 * The same while the container joins a network, before it can send anything there. One that can't have its name stays unnamed and closed.
 * One that has been described only gets its aliases, because the earlier description may say more.
 */
export async function identifyContainer(context: Context, id: Id, description: ContainerDescription): Promise<void> {
  await change(context, id, description, (sandbox, isNameFree) => {
    if (!sandbox.isUnnamed) return { ...sandbox, ...(description.isProvisional && { isProvisional: true }) };
    return isNameFree ? described(sandbox, description, true) : null;
  });
}

function described(sandbox: SandboxRecord, description: ContainerDescription, isNameFree: boolean): SandboxRecord {
  const { hostname, labels, doubtful, isProvisional, containerCreatedAt, composeOutline, extraHosts = [], exposed = [] } = description;
  const { isUnnamed: _, doubtful: __, isProvisional: ___, ...known } = sandbox;
  const name = isNameFree ? description.name : sandbox.name;
  // The engine is asked again after each restart of the daemon, and doesn't know about `weft sandbox update`.
  const settings = Object.entries(sandbox.labels).filter(([key]) => SETTING_LABELS.some((one) => one === key));
  return {
    ...{ ...known, name, hostname, labels: { ...labels, ...Object.fromEntries(settings) }, extraHosts: [...extraHosts], exposed },
    ...(doubtful && { doubtful }),
    ...(containerCreatedAt && { containerCreatedAt }),
    ...(composeOutline && { composeOutline }),
    ...(isProvisional && { isProvisional }),
  };
}

/** Stores the result of `next` with the description's aliases, unless it is null. Returns why the container can't have its name. */
async function change(
  context: Context,
  id: Id,
  { name, network, aliases }: ContainerDescription,
  next: (sandbox: SandboxRecord, isNameFree: boolean) => SandboxRecord | null,
): Promise<string | null> {
  const reason = await context.locks.run([exclusive(`sandbox-name/${name}`), exclusive(sandboxLock({ id }))], async () => {
    const sandbox = context.state.sandboxes.get(id);
    if (sandbox === undefined) return null;
    const refused = refusal(context, sandbox, name);
    const changed = next(sandbox, refused === null);
    if (changed === null) return refused;
    const record = await withFormerServices(context, changed);
    const endpoints = context.state.endpointsOfSandbox(id).map((endpoint) => ({
      before: endpoint,
      after: {
        ...endpoint,
        ...(endpoint.name === sandbox.name ? { name: record.name } : {}),
        ...(endpoint.networkId === network ? withServiceAlias(record, context.state.networks.get(network), aliases) : {}),
      },
    }));
    const puts = [
      ...(isDeepStrictEqual(record, sandbox) ? [] : [put(sandboxKey(id), record)]),
      ...endpoints.flatMap(({ before, after }) => (isDeepStrictEqual(after, before) ? [] : [put(endpointKey(after.id), after)])),
    ];
    if (puts.length > 0) await commit(context, puts);
    followSpares(context);
    return refused;
  });
  await settleRest(context);
  await refreshLinkingSandboxes(context, id);
  return reason;
}

/** Sets labels that the container's engine reports later, or that have changed. */
export async function labelContainer(
  context: Context,
  id: Id,
  labels: Readonly<Record<string, string>>,
  more: Partial<Pick<SandboxRecord, "doubtful" | "exposed" | "containerCreatedAt">> = {},
): Promise<void> {
  await context.locks.run([exclusive(sandboxLock({ id }))], async () => {
    const sandbox = context.state.sandboxes.get(id);
    if (sandbox === undefined) return;
    const { isUnnamed: _, awaitsLabels: __, ...known } = sandbox;
    await commit(context, [put(sandboxKey(id), { ...known, ...more, labels: { ...labels } })]);
  });
  await settleRest(context);
}

function refusal(context: Context, sandbox: SandboxRecord, name: string): string | null {
  if (sandbox.name === name) return null;
  try {
    checkName(name, "container name");
    refuseTakenName(context, name);
    return null;
  } catch (error) {
    if (error instanceof WeftError) return error.message;
    throw error;
  }
}
