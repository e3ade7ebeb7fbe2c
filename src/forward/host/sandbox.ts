// The sandbox of a laptop's session. It starts closed, and is then opened for its grant's targets, or else for the network's subnets
// without this host's addresses, which an overlay only has once the sandbox exists.

import { randomBytes } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import type { ApiClient } from "../../api/client.ts";
import type { Network__Output } from "../../api/generated/weft/v1/Network.ts";
import type { Sandbox__Output } from "../../api/generated/weft/v1/Sandbox.ts";
import { forbidden, notFound, WeftError } from "../../base/errors.ts";
import { refuseShortId } from "../../base/references.ts";
import { compareText } from "../../base/text.ts";
import { addressBits, parseAddress } from "../../net/address.ts";
import { formatPrefix, parsePrefix, prefixOf, prefixWithout } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import { processOf } from "../../netns/process.ts";
import { GRANT_LABEL, LAPTOP_LABEL, ORIGIN_LABEL, SERVES_LABEL } from "../../records/laptops.ts";
import { isSessionOf, type SessionRequest } from "../grant.ts";
import { END_SIGNAL, type Name } from "../protocol.ts";
import { allPortsOf, egressWord } from "../targets.ts";

/** The greatest weight. The other members keep theirs, so the engine falls back to them at once. */
const WEIGHT = 65_535;
/** For each grant. */
const SESSIONS_MAX = 8;
const [END_MS, POLL_MS] = [1000, 20];
/** On other networks, the subnet has the host's neighbours. */
const GRANTED_DRIVERS = ["bridge", "overlay"];

/** Returns the reference if it is a name, which may be Docker's or a project's, and otherwise the name that users know. */
export const nameFor = ({ id, name, displayName, project }: Network__Output, reference: string): string =>
  id.startsWith(reference) && reference !== project ? displayName || name : reference;

/** Weft doesn't know a project on one of Docker's own networks. */
function withDriverHint(error: unknown): never {
  const isUnknown = error instanceof WeftError && error.facts.missing === "object";
  throw isUnknown ? notFound(`${error.message}. A Compose project must be up, and its network needs \`driver: weft\``) : error;
}

/** Throws unless a laptop can use the network. `isGrant`: the rules are stricter, and the name can't be the beginning of an id. */
export async function usableNetwork(client: ApiClient, reference: string, isGrant: boolean): Promise<Network__Output> {
  const network = (await client.call("network", "Inspect", { network: reference }).catch(withDriverHint)).network!;
  const { driver, role } = network;
  const name = nameFor(network, reference);
  if (isGrant && name !== reference) throw notFound(`network ${reference} not found: a grant needs the network's name`);
  refuseShortId("network", reference, network);
  if (role !== "NETWORK_ROLE_USER" || network.configOnly)
    throw forbidden(
      `sandboxes have no names on network ${name}: use one from \`weft network create\`, or a Compose network with Weft's driver`,
    );
  if (isGrant && !GRANTED_DRIVERS.includes(driver))
    throw forbidden(`network ${name} has the driver ${driver}, where a grant would reach other machines: use a bridge or an overlay`);
  return network;
}

/** If the user has named a Compose project: the names of its networks other than `main`, such as one that only its database is on. */
export async function otherNetworks(client: ApiClient, main: Network__Output, reference: string): Promise<string[]> {
  if (reference !== main.project) return [];
  const { networks } = await client.call("network", "List", {});
  return networks
    .filter(({ id, project, driver }) => id !== main.id && project === main.project && GRANTED_DRIVERS.includes(driver))
    .map(({ name }) => name);
}

/** A sandbox or service that is on several of the networks is listed once. */
export async function namesOn(client: ApiClient, ...networks: readonly string[]): Promise<Name[]> {
  const [first = [], ...rest] = await Promise.all(
    networks.map(async (network) => (await client.call("network", "ListNames", { network })).names),
  );
  const keyOf = ({ name, isService }: Name): string => `${isService} ${name}`;
  const known = new Set(first.map(keyOf));
  return [...first, ...rest.flat().filter((one) => !known.has(keyOf(one)) && known.add(keyOf(one)))];
}

/** Reports whether something other than the user's sessions has the name. A laptop would get its connections and its rights. */
export const isTaken = (user: string, names: readonly Name[]): boolean =>
  names.some(({ name, aliases, isService }) => {
    const hasName = [name, ...aliases].some((one) => one.toLowerCase() === user);
    return hasName && (isService || !isSessionOf(user, name));
  });

export const takenError = (user: string, network: string): Error =>
  forbidden(`a sandbox or service on network ${network} is called ${user}, too: make the grant with another name`);

/** The user's sessions on this host, oldest first. */
export async function sessionsOf(client: ApiClient, user: string): Promise<Sandbox__Output[]> {
  const { sandboxes } = await client.call("sandbox", "List", { filters: [`label=${LAPTOP_LABEL}=${user}`] });
  return sandboxes.filter(({ engine }) => engine === "").sort((a, b) => compareText(a.createdAt + a.id, b.createdAt + b.id));
}

/** Kills the forwarder and removes the sandbox, unless somebody else has done that. */
export async function removeSession(client: ApiClient, { id }: Pick<Sandbox__Output, "id">): Promise<void> {
  try {
    await client.call("sandbox", "Remove", { sandbox: id, force: true });
  } catch (error) {
    if (!(error instanceof WeftError) || error.code !== "NOT_FOUND") throw error;
  }
}

/** Ends another process's session. Its forwarder gets a moment to reset its connections, which a kill would close as if complete. */
export async function endSession(client: ApiClient, sandbox: Sandbox__Output): Promise<void> {
  const { pid = 0, state } = sandbox.program ?? {};
  if (state === "running" && pid > 0) {
    try {
      process.kill(pid, END_SIGNAL);
      for (let waitedMs = 0; waitedMs < END_MS && processOf(pid) !== null; waitedMs += POLL_MS) await pause(POLL_MS);
    } catch {
      // It has just ended.
    }
  }
  await removeSession(client, sandbox);
}

/** The network's subnets without the addresses of this host and of other devices. */
export function allowedOn({ network, gatewayIpv4, gatewayIpv6 }: Sandbox__Output["endpoints"][number]): string[] {
  const { ipam, hostAddresses } = network!;
  const reserved = ipam.flatMap(({ gateway, auxAddresses }) => [gateway, ...Object.values(auxAddresses)]);
  const holes = [gatewayIpv4, gatewayIpv6, ...hostAddresses, ...reserved]
    .filter((text) => text !== "")
    .map((text) => parseAddress(bareAddress(text)))
    .map((address) => prefixOf(address, addressBits(address.family)));
  return ipam.flatMap(({ subnet }) => prefixWithout(parsePrefix(subnet), holes)).map(formatPrefix);
}

export const reachable = ({ endpoints }: Sandbox__Output, networks: readonly string[]): string[] =>
  endpoints.filter(({ network }) => networks.includes(network!.name)).flatMap(allowedOn);

/** The allowlist of a grant with targets. Null: it has none. The forwarder hands connections on to the other members of its service. */
export function grantedEgress({ network, service, targets }: SessionRequest): string[] | null {
  if (targets === undefined) return null;
  const words = [...targets, ...(service === null ? [] : [allPortsOf(service)])].map((target) => egressWord(target, network));
  return words.length === 0 ? ["none"] : [...new Set(words)];
}

/** `service` is only set if the sandbox becomes its member. */
export interface SandboxRequest extends SessionRequest {
  /** The key of what it may serve. */
  readonly serves?: string | undefined;
  /** See `otherNetworks`. */
  readonly others?: readonly string[];
  /** See `ORIGIN_LABEL`. */
  readonly origin: string;
}

/**
 * Reports whether the request replaces a session that has its user's name. Many laptops have the login name root or ubuntu, so the origin
 * must be the same too. A laptop whose address has changed needs no replacement, because its silent session has stopped serving.
 */
export function replaces({ service, serves, origin }: SandboxRequest, earlier: Pick<Sandbox__Output, "service" | "labels">): boolean {
  const isOwn = earlier.labels[ORIGIN_LABEL] === origin;
  return isOwn && (earlier.service === service || earlier.labels[SERVES_LABEL] === serves);
}

async function create(client: ApiClient, request: SandboxRequest, isGrant: boolean): Promise<Sandbox__Output> {
  const { user, network, others = [], service, serves, origin } = request;
  const { sandbox } = await client.call("sandbox", "Create", {
    name: `${user}-${randomBytes(2).toString("hex")}`,
    attachments: [network, ...others].map((one) => ({ network: one, aliases: [user] })),
    labels: {
      [LAPTOP_LABEL]: user,
      ...(isGrant && { [GRANT_LABEL]: user }),
      ...(serves && { [SERVES_LABEL]: serves, [ORIGIN_LABEL]: origin }),
    },
    ...{ egress: ["none"], removeOnExit: true, supervisor: processOf(process.pid), argv: ["weft", "forward"] },
    ...(service !== null && { service, serviceWeight: WEIGHT }),
  });
  return sandbox!;
}

/** Returns the session's sandbox, which is drained if it is a member. It replaces the user's earlier session that serves the same. */
export async function openSandbox(client: ApiClient, request: SandboxRequest, isGrant: boolean): Promise<Sandbox__Output> {
  const { user, network, others = [], service, serves } = request;
  const replace = async (own?: string): Promise<void> => {
    for (const earlier of serves === undefined ? [] : await sessionsOf(client, user)) {
      if (earlier.id === own) break;
      if (replaces(request, earlier)) await endSession(client, earlier);
    }
  };
  const checkCount = async (own?: string): Promise<void> => {
    const sessions = isGrant ? await sessionsOf(client, user) : [];
    if (sessions.length >= SESSIONS_MAX && !sessions.slice(0, SESSIONS_MAX).some(({ id }) => id === own))
      throw forbidden(
        `${user} has ${SESSIONS_MAX} sessions, the maximum for a grant: end one, or wait a minute if their laptop is offline`,
      );
  };
  await replace();
  await checkCount();
  const created = await create(client, request, isGrant);
  try {
    // Several logins may have passed the first steps together.
    await replace(created.id);
    await checkCount(created.id);
    const { sandbox } = await client.call("sandbox", "Inspect", { sandbox: created.id });
    const egress = grantedEgress(request) ?? reachable(sandbox!, [network, ...others]);
    const changes = { sandbox: created.id, egress, availability: service === null ? "" : "drain" };
    return (await client.call("sandbox", "Update", changes)).sandbox!;
  } catch (error) {
    await removeSession(client, created);
    throw error;
  }
}
