// Tells a server that is down from one that an allowlist lacks. The engine drops the connections to both, because a name only opens an
// address while its server is there. Only the second is a refusal, about which the user must decide.

import { listeningAt } from "../../nat/listeners.ts";
import type { Diagnosis } from "../../net/diagnosis.ts";
import { isPrivateName } from "../../net/domain.ts";
import type { Protocol } from "../../net/port-spec.ts";
import { asEnforced } from "../../policy/audit.ts";
import { allowedAs } from "../../policy/led-names.ts";
import { coversPort } from "../../policy/listed.ts";
import type { Allowed } from "../../policy/words.ts";
import type { EndpointRecord, Id, SandboxRecord } from "../../records/records.ts";
import { listsOf, opensPort } from "../plan/allowlists.ts";
import { isInside } from "../plan/dns-rebinding.ts";
import { doorServices } from "../plan/door-ports.ts";
import { viewEndpoint, viewEndpoints } from "../plan/endpoints.ts";
import { gatewaysOf, servicesAt } from "../plan/own-sites.ts";
import { stationNetwork } from "../plan/policies.ts";
import { closedAddresses } from "../plan/spare-rules.ts";
import { allowlistsOf } from "../state/allowlists.ts";
import type { ApplyContext, ViewContext } from "../state/context.ts";
import { stepsAt } from "./explain.ts";

export type AbsenceContext = Pick<
  ViewContext,
  "attached" | "cluster" | "drivers" | "features" | "grandfathering" | "names" | "openNames" | "overShare" | "spares" | "state"
> &
  Pick<ApplyContext, "clock">;

export interface WantedPort {
  readonly protocol: Protocol | "other";
  readonly number: number;
}

export interface Absence extends Diagnosis {
  /** Whether the server is a site of this host. Otherwise it is a neighbour, whose address another container may have by now. */
  readonly isSite: boolean;
}

/** The name that the sandbox's programs have for the address, because its list may contain it. */
export function nameFor(context: AbsenceContext, id: Id, address: string): string | undefined {
  const { names, openNames, state } = context;
  const { askedNames } = allowlistsOf(context);
  const sandbox = state.sandboxes.get(id);
  const given = sandbox === undefined ? [] : (names.extraHosts?.(sandbox) ?? []);
  const found = askedNames.of(id, address) ?? given.find((one) => one.address === address)?.name;
  // These survive the daemon.
  return found ?? openNames.of(id).find((one) => one.address === address && (one.isLocal || !isInside(context, address)))?.name;
}

/** For a connection that the endpoint's lists don't allow. Null: they lack its server. */
export function absentServer(context: AbsenceContext, endpoint: EndpointRecord, address: string, wanted: WantedPort): Absence | null {
  const sandbox = context.state.sandboxes.get(endpoint.sandboxId ?? "");
  if (sandbox === undefined || !isInside(context, address) || closedAddresses(context, endpoint).includes(address)) return null;
  const isOfHost = context.attached.addresses.includes(address) || gatewaysOf(context, sandbox.id).includes(address);
  const site = isOfHost ? absentSite(context, sandbox, endpoint, address, wanted) : undefined;
  if (site !== undefined)
    return { cause: "no answer", text: `${site} is allowed, but this host doesn't serve it at the moment`, isSite: true };
  const neighbour = formerHolder(context, sandbox, endpoint, address, wanted);
  if (neighbour !== undefined) return { cause: "no answer", text: `${neighbour} is allowed, but no longer has ${address}`, isSite: false };
  return null;
}

/** The listed neighbour that had the address before it was stopped or recreated. Its clients try there until they notice. */
function formerHolder(
  context: AbsenceContext,
  sandbox: SandboxRecord,
  endpoint: EndpointRecord,
  address: string,
  wanted: WantedPort,
): string | undefined {
  const asked = nameFor(context, sandbox.id, address);
  const former = asked === undefined ? [] : [asked, ...allowlistsOf(context).neighbourNames.synonymsOf(sandbox.id, asked)];
  // The engine reports with a delay, in which the neighbour may have returned.
  const present = namesOfHolders(context, sandbox, [address]);
  const isListed = (name: string): boolean => opensPort(context, sandbox, viewEndpoint(context, endpoint), name, wanted);
  // A policy drops traffic to every unused address, so its verdict only counts while a neighbour has the address.
  if (present.length > 0 && isRefusedByPolicy(context, endpoint, address, wanted)) return undefined;
  return [...former, ...present].find(isListed);
}

/** All names of the sandbox's neighbours that have these addresses now. */
export function namesOfHolders(context: AbsenceContext, sandbox: SandboxRecord, addresses: readonly string[]): string[] {
  const stations = viewEndpoints(context, sandbox).flatMap(({ network }) => stationNetwork(context, network).stations());
  const holders = stations.filter((station) => station.addresses.some((address) => addresses.includes(address)));
  return holders.flatMap(({ names }) => names.map((name) => name.toLowerCase()));
}

const isRefusedByPolicy = (context: AbsenceContext, endpoint: EndpointRecord, address: string, wanted: WantedPort): boolean =>
  stepsAt(context, endpoint, "egress", address, wanted).some(({ by, isAllowed }) => !isAllowed && by.startsWith("policy "));

/** The listed site that the sandbox has called at this host's address. While a site is down, public DNS servers answer for it. */
function absentSite(
  context: AbsenceContext,
  sandbox: SandboxRecord,
  endpoint: EndpointRecord,
  address: string,
  wanted: WantedPort,
): string | undefined {
  const lists = listsOf(context, asEnforced(sandbox), viewEndpoint(context, endpoint));
  const opens = (allowed: readonly Allowed[], name: string): boolean => {
    const forAll = isPrivateName(name) ? [] : allowed.filter(({ kind }) => kind === "internet");
    return [...allowedAs(allowed, name, false), ...forAll].some((ports) => coversPort(ports, wanted));
  };
  const asked = allowlistsOf(context).askedNames.all(sandbox.id, address);
  const listed = asked.filter((name) => name.includes(".") && lists.every(({ allowed }) => opens(allowed, name)));
  if (listed.length === 0 || isRefusedByPolicy(context, endpoint, address, wanted)) return undefined;
  return hasServerBesidesDoor(context, address, wanted, listed) ? undefined : listed[0];
}

/** Reports whether another program than Weft's sites may answer at the host's port, such as the user's own proxy. No name opens that. */
export function hasServerBesidesDoor(
  context: AbsenceContext,
  address: string,
  { protocol, number }: WantedPort,
  names: readonly string[],
): boolean {
  if (protocol !== "tcp" && protocol !== "udp") return true;
  const { state } = context;
  const sites = [...doorServices(context), ...names.flatMap((name) => servicesAt(context, name))];
  const owner = state.ports.findConflict({ protocol, hostAddress: address, hostPort: number, port: number, count: 1 })?.owner;
  if (owner !== undefined) return !sites.some(({ id }) => id === owner || id === state.sandboxes.get(owner)?.service?.id);
  const listening = listeningAt(process.pid, protocol);
  return listening?.some((one) => one.port === number && [address, "0.0.0.0", "::"].includes(one.address)) ?? true;
}
