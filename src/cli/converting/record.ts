// What converting tells the daemon, and asks it about a network's options and the project's id. After an upgrade, the daemon may still be
// of a version that has none of these calls. It then remembers nothing.

import type { CheckFirewallRequest } from "../../api/generated/weft/v1/CheckFirewallRequest.ts";
import type { CheckFirewallResponse__Output } from "../../api/generated/weft/v1/CheckFirewallResponse.ts";
import type { CheckPortsRequest } from "../../api/generated/weft/v1/CheckPortsRequest.ts";
import type { ClosingPorts__Output } from "../../api/generated/weft/v1/ClosingPorts.ts";
import type { KeepRulesRequest } from "../../api/generated/weft/v1/KeepRulesRequest.ts";
import { WeftError } from "../../base/errors.ts";
import type { CliSession } from "../session.ts";

export interface Conversion {
  /** Docker's names of the networks that converting has moved to Weft. The daemon warns if one of them is on the bridge. */
  readonly networks: readonly string[];
  /** The absolute path of the file that got the driver. Empty: none did. */
  readonly file: string;
  /** The JSON for `--undo`, up to 256 KiB, which the daemon doesn't read. It may be empty. */
  readonly edits: string;
  /** The oldest version of Compose among the replaced containers. Empty: it is unknown. */
  readonly composeVersion: string;
}

/** Rethrows all errors but that of a daemon without the call. */
function ifOlderDaemon(error: unknown): null {
  if (error instanceof WeftError && error.facts.missing === "call") return null;
  throw error;
}

/** Null: this host remembers no conversion of the project. */
export async function readConversion(session: CliSession, project: string): Promise<Conversion | null> {
  const answer = await session.client.call("project", "GetConversion", { name: project }).catch(ifOlderDaemon);
  return answer?.conversion ?? null;
}

/** Reports whether the daemon closes one of the project's containers, because its allowlist has no Weft network. */
export async function isClosed(session: CliSession, project: string): Promise<boolean> {
  return (await session.client.call("project", "GetConversion", { name: project }).catch(ifOlderDaemon))?.closed ?? false;
}

/** Resolves once the record would survive a crash. Null forgets it. `keepClosed`: see SetConversionRequest. */
export async function recordConversion(
  session: CliSession,
  project: string,
  conversion: Conversion | null,
  keepClosed = false,
): Promise<void> {
  const message = conversion && { ...conversion, networks: [...conversion.networks] };
  await session.client.call("project", "SetConversion", { name: project, conversion: message, keepClosed }).catch(ifOlderDaemon);
}

/** Tells the daemon what is about to be recreated, so that what is from before an upgrade keeps its rules. */
export async function keepRules(session: CliSession, request: KeepRulesRequest): Promise<void> {
  await session.client.call("project", "KeepRules", request).catch(ifOlderDaemon);
}

/** Asks which firewall rules depend on what a network loses. Null: the daemon is too old to say. */
export function checkFirewall(session: CliSession, request: CheckFirewallRequest): Promise<CheckFirewallResponse__Output | null> {
  return session.client.call("project", "CheckFirewall", request).catch(ifOlderDaemon);
}

/** Asks which published ports the firewall would close. A daemon that is too old names none. */
export async function checkPorts(session: CliSession, request: CheckPortsRequest): Promise<ClosingPorts__Output[]> {
  return (await session.client.call("project", "CheckPorts", request).catch(ifOlderDaemon))?.closing ?? [];
}

/** See CheckProjectIdResponse in proto/weft/v1/project.proto. */
export interface IdAnswer {
  readonly id: string;
  readonly whyNone: string;
  readonly refusal: string;
}

const WITHOUT_IDS: IdAnswer = { id: "", whyNone: "this host's daemon still runs an older Weft: restart it", refusal: "" };

/** Asks which id the project may get on this host. */
export async function checkId(session: CliSession, project: string): Promise<IdAnswer> {
  return (await session.client.call("project", "CheckId", { name: project }).catch(ifOlderDaemon)) ?? WITHOUT_IDS;
}

/** The versions before `weft.ports.masquerade`. */
const WITHOUT_OPTION = /^0\.[0-5]\./;

/**
 * Returns why the network can't be created with `weft.ports.masquerade`, to follow "because", and null if it can. `name`: Docker's.
 * `isForCluster`: it gets `ipam: { driver: weft }`. Call this before the network is removed, because its other options matter.
 */
export async function masqueradeObstacle(
  session: CliSession,
  network: { readonly project: string; readonly name: string; readonly isForCluster: boolean },
): Promise<string | null> {
  const { client } = session;
  const request = { project: network.project, network: network.name, forCluster: network.isForCluster };
  const answer = await client.call("project", "CheckMasquerade", request).catch(ifOlderDaemon);
  if (answer !== null) return answer.obstacle || null;
  // Only a cluster could be in the way of a daemon that knows the option.
  const { version } = await client.call("node", "Version", {});
  const { state } = await client.call("cluster", "Status", {});
  return state === "alone" && !WITHOUT_OPTION.test(version) ? null : "this host's daemon still runs an older Weft";
}
