// What converting tells the daemon, and asks it about a network's options and ports.

import type { CheckFirewallRequest } from "../../api/generated/weft/v1/CheckFirewallRequest.ts";
import type { CheckFirewallResponse__Output } from "../../api/generated/weft/v1/CheckFirewallResponse.ts";
import type { CheckPortsRequest } from "../../api/generated/weft/v1/CheckPortsRequest.ts";
import type { ClosingPorts__Output } from "../../api/generated/weft/v1/ClosingPorts.ts";
import type { KeepRulesRequest } from "../../api/generated/weft/v1/KeepRulesRequest.ts";
import { ifPreviousDaemon } from "../../previous-release/calls.ts";
import type { CliSession } from "../session.ts";
import type { Choice } from "./wish.ts";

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

/** Null: this host remembers no conversion of the project. */
export async function readConversion(session: CliSession, project: string): Promise<Conversion | null> {
  return (await session.client.call("project", "GetConversion", { name: project })).conversion;
}

/** Reports whether the daemon closes one of the project's containers, because its allowlist has no Weft network. */
export async function isClosed(session: CliSession, project: string): Promise<boolean> {
  return (await session.client.call("project", "GetConversion", { name: project })).closed;
}

/** Resolves once the record would survive a crash. Null forgets it. `keepClosed`: see SetConversionRequest. */
export async function recordConversion(
  session: CliSession,
  project: string,
  conversion: Conversion | null,
  keepClosed = false,
): Promise<void> {
  const message = conversion && { ...conversion, networks: [...conversion.networks] };
  await session.client.call("project", "SetConversion", { name: project, conversion: message, keepClosed });
}

/** Tells the daemon what is about to be recreated, so that what is from before an upgrade keeps its rules. */
export async function keepRules(session: CliSession, request: KeepRulesRequest): Promise<void> {
  await session.client.call("project", "KeepRules", request).catch(ifPreviousDaemon);
}

/** Asks which firewall rules depend on what a network loses. */
export function checkFirewall(session: CliSession, request: CheckFirewallRequest): Promise<CheckFirewallResponse__Output> {
  return session.client.call("project", "CheckFirewall", request);
}

/** Asks which published ports the firewall would close. */
export async function checkPorts(session: CliSession, request: CheckPortsRequest): Promise<ClosingPorts__Output[]> {
  return (await session.client.call("project", "CheckPorts", request).catch(ifPreviousDaemon))?.closing ?? [];
}

/** Stores whether this host is a part of the cluster's project. Returns what is left to do. */
export async function storeChoice({ client }: CliSession, name: string, choice: Choice): Promise<string[]> {
  return (await client.call("project", choice === "shared" ? "Share" : "Separate", { name })).warnings;
}

/**
 * Returns why the network can't be created with `weft.ports.masquerade`, to follow "because", and null if it can. `name`: Docker's.
 * `isForCluster`: it gets `ipam: { driver: weft }`. `isShared`: the project is about to be shared. Call this before the network is
 * removed, because its other options matter.
 */
export async function masqueradeObstacle(
  session: CliSession,
  network: { readonly project: string; readonly name: string; readonly isForCluster: boolean; readonly isShared?: boolean },
): Promise<string | null> {
  const request = { project: network.project, network: network.name, forCluster: network.isForCluster, shared: network.isShared ?? false };
  return (await session.client.call("project", "CheckMasquerade", request)).obstacle || null;
}
