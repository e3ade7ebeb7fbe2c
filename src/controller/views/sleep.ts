// What src/sleep needs to know about services whose members sleep: who these members are, who calls them, and whom a call has to wake.
import type { Said } from "../../base/phrase.ts";
import { compareText } from "../../base/text.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import { type Diagnostic, diagnostic, label, remedy, say } from "../../diagnostics/diagnostic.ts";
import { formatAddress, parseAddress } from "../../net/address.ts";
import { isOwnAddress } from "../../net/own-addresses.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import type { Labels } from "../../projects/labels.ts";
import { missingUnits } from "../../projects/time-units.ts";
import { ipv6Of } from "../../records/ipv6.ts";
import { laptopOf } from "../../records/laptops.ts";
import { NO_PORT } from "../../records/published-ports.ts";
import type { Id, MemberState, PublishedPort, SandboxRecord, ServiceRecord, SleepMode, SleepSettings } from "../../records/records.ts";
import { viewEndpoint, viewEndpoints } from "../plan/endpoints.ts";
import { sharesWithPeers } from "../plan/host-endpoints.ts";
import { awayOn } from "../plan/host-paths.ts";
import { membersElsewhere, statusHere } from "../plan/member-states.ts";
import { publishLabel } from "../plan/publications.ts";
import { returnNetworks } from "../plan/return-routes.ts";
import { wakersOf } from "../plan/wakers.ts";
import type { ViewContext } from "../state/context.ts";
import { takenTexts } from "./service-labels.ts";

/** The key of the sandbox's Sleeper. */
export const kindOf = ({ machine, engine, asleep }: SandboxRecord): string =>
  machine === undefined ? (asleep?.container?.engine ?? engine ?? "program") : "machine";

/** Virtual machines always pause, because Weft couldn't start them again. */
export const modeOf = ({ machine }: SandboxRecord, { way: mode }: SleepSettings): SleepMode => (machine === undefined ? mode : "pause");

/** Why the member can't sleep; null: it can. */
function whyNoSleep(context: ViewContext, sandbox: SandboxRecord, settings: SleepSettings): Said | null {
  const [sleeper, mode] = [context.sleepers.get(kindOf(sandbox)), modeOf(sandbox, settings)];
  if (sleeper === undefined) return `the daemon has no connection to ${kindOf(sandbox)}`;
  return sleeper.whyNoSleep(sandbox, mode) ?? (mode === "stop" ? whyNoLending(context, sandbox) : null);
}

/** Says why the member stays awake; null: it may sleep. Being the last one on a network is no mistake of the user's, so that is a note. */
export function staysAwake(context: ViewContext, sandbox: SandboxRecord, settings: SleepSettings): Diagnostic | null {
  const { state, members, sleepers } = context;
  const { name } = sandbox;
  const reason = whyNoSleep(context, sandbox, settings);
  if (reason !== null) return diagnostic("sleep-prevented", name)`member ${name} stays awake: ${reason}`;
  if (modeOf(sandbox, settings) === "pause") return null;
  const isStopping = (other: Id): boolean =>
    members.isFallingAsleep(other) && state.services.get(state.sandboxes.get(other)?.service?.id ?? "")?.sleep?.way !== "pause";
  const network = sleepers.get(kindOf(sandbox))?.keptNetwork?.(sandbox, isStopping);
  if (network === undefined) return null;
  const note = diagnostic("sleep-keeps-network", name);
  return note`member ${name} stays awake as the last running container on network ${network}, which a prune would otherwise remove: ${remedy`to let it sleep, run another container there, or ${ADD_PAUSE}`}`;
}

/** The ports that a container would lose when it stops. */
export const portsToLend = ({ sleepers }: Pick<ViewContext, "sleepers">, sandbox: SandboxRecord): readonly PublishedPort[] => {
  if (sandbox.engine === undefined) return [];
  const own = sandbox.ports.filter(({ hostPort }) => hostPort !== NO_PORT);
  return own.length > 0 ? own : (sleepers.get(kindOf(sandbox))?.containers?.hostPorts(sandbox) ?? []);
};

/** The advice for a member that can't be stopped. */
export const ADD_PAUSE = say`add pause to the service's sleep setting, as in ${label("weft.sleep", "10m,pause")}`;

function whyNoLending(context: ViewContext, sandbox: SandboxRecord): Said | null {
  const { state, cluster, drivers, egress } = context;
  const service = sandbox.service?.id;
  if (service === undefined || portsToLend(context, sandbox).length === 0) return null;
  if (cluster?.membersOf(service).length)
    return say`clients of its own published ports could wake a member on another host: ${remedy`publish them with ${publishLabel(portsToLend(context, sandbox))} instead, or ${ADD_PAUSE}`}`;
  const served = state.endpointsOfService(service).map(({ networkId }) => networkId);
  const isReached = returnNetworks(context, sandbox).some(({ network }) => {
    const driver = drivers.get(network.driver);
    const mayJoin = egress === true && driver.admitsHosts?.(network) === true && !sharesWithPeers(context, network);
    return served.includes(network.id) && (mayJoin || driver.translation?.(network) !== undefined);
  });
  if (isReached) return null;
  return say`clients of its published ports couldn't wake it, because this host isn't on its networks: ${remedy`${ADD_PAUSE}`}`;
}

/** `members`: those on this host. */
export function sleepWarnings(context: ViewContext, service: ServiceRecord, members: readonly SandboxRecord[]): Diagnostic[] {
  const { name, sleep, health, ports } = service;
  if (sleep === undefined) return [];
  const [warn, advice] = [diagnostic("sleep-host-port", name), remedy`publish it without that mode`];
  const closing = ports
    .filter(({ hostMode }) => hostMode)
    .map(({ hostPort }) => warn`port ${hostPort} has mode=host, so it is closed while the members sleep: ${advice}`);
  const awake = members.flatMap((sandbox) => {
    const isAwake = context.members.state(sandbox, health) === "serving" && laptopOf(sandbox) === null;
    return (isAwake ? staysAwake(context, sandbox, sleep) : null) ?? [];
  });
  // A stopped container's labels are only known from its service.
  const labels: Labels = Object.assign({}, takenTexts(service), ...members.map((sandbox) => sandbox.labels));
  const withoutUnit = missingUnits(labels).map(
    (mistake) => diagnostic("sleep-unit-missing", name)`Weft refuses new containers of service ${name}, because ${mistake}`,
  );
  return [...closing, ...awake, ...withoutUnit];
}

export interface SleepyMember {
  readonly sandbox: SandboxRecord;
  /** Null: it is asleep, but has no service any more whose members sleep. */
  readonly settings: SleepSettings | null;
  /** Whether other hosts send it connections. */
  readonly isShared: boolean;
  /** Its addresses, with their bridge domains. */
  readonly places: readonly { readonly domain: string; readonly address: string }[];
}

/** The sandboxes of this host that are asleep, or whose service lets them sleep. */
export function sleepyMembers(context: ViewContext): SleepyMember[] {
  const { state } = context;
  return [...state.sandboxes.values()].flatMap((sandbox) => {
    const service = state.services.get(sandbox.service?.id ?? "");
    if ((service?.sleep === undefined && sandbox.asleep === undefined) || laptopOf(sandbox) !== null) return [];
    const places = viewEndpoints(context, sandbox).flatMap(({ driver, network, endpoint }) => {
      const domain = driver.domain?.(network, endpoint);
      const addresses = [endpoint.ipv4, ipv6Of(sandbox, endpoint)].filter((text) => text !== null);
      return domain === undefined ? [] : addresses.map((text) => ({ domain, address: bareAddress(text) }));
    });
    return { sandbox, settings: service?.sleep ?? null, isShared: service?.cluster === true, places };
  });
}

export function memberState({ state, members }: ViewContext, sandbox: SandboxRecord): MemberState {
  return members.state(sandbox, state.services.get(sandbox.service?.id ?? "")?.health ?? null);
}

/** Without a manager, other hosts wouldn't learn that the member sleeps, and would still send it connections. */
export function maySleep(context: ViewContext, { sandbox, settings, isShared }: SleepyMember): boolean {
  return settings !== null && (!isShared || context.cluster?.isConnected === true) && staysAwake(context, sandbox, settings) === null;
}

/** The service with this VIP, if its members sleep. */
export function sleepyServiceAt(context: ViewContext, domain: string, vip: string): ServiceRecord | undefined {
  const { state } = context;
  const hasVip = ({ id }: ServiceRecord): boolean =>
    state.endpointsOfService(id).some((endpoint) => {
      if (![endpoint.ipv4, endpoint.ipv6].some((text) => text !== null && bareAddress(text) === vip)) return false;
      const { driver, network } = viewEndpoint(context, endpoint);
      return driver.domain!(network, endpoint) === domain;
    });
  return [...state.services.values()].find((service) => service.sleep !== undefined && hasVip(service));
}

/** Clients on Weft's networks and on its hosts may, including the front door. Others only may if `--wake-by` names them. */
export function mayWake(context: ViewContext, settings: SleepSettings, client: string): boolean {
  const address = parseAddress(client);
  const { subnets, hosts } = wakersOf(context, settings);
  return subnets.some((subnet) => containsAddress(parsePrefix(subnet), address)) || hosts.includes(client) || isOwnAddress(client);
}

/** The subnets of the only visitors that the front door may let through now, because any would wake the service. Null: all. */
export function visitingWakers(context: ViewContext, { id, sleep }: ServiceRecord): string[] | null {
  if (sleep === undefined || sleep.wakeBy.length === 0 || ["0.0.0.0/0", "::/0"].every((all) => sleep.wakeBy.includes(all))) return null;
  const target = wakeTarget(context, id);
  if (target === null || target === "serves") return null;
  const { subnets, hosts } = wakersOf(context, sleep);
  return [...new Set([...subnets, ...hosts])].sort();
}

/** The name of the sandbox that has the address, or else the address itself. */
export function clientName({ state, cluster }: ViewContext, client: string): string {
  const address = parseAddress(client);
  // Stored addresses have one form. Parsing each would be slow, because this runs every second for each busy member.
  const start = `${formatAddress(address)}/`;
  const has = ({ ipv4, ipv6 }: { readonly ipv4: string | null; readonly ipv6: string | null }): boolean =>
    `${address.family === 4 ? ipv4 : ipv6}/`.startsWith(start);
  for (const { id, ipam } of state.networks.values()) {
    if (!ipam.some(({ subnet }) => containsAddress(parsePrefix(subnet), address))) continue;
    const own = state.sandboxes.get(state.endpointsOfNetwork(id).find(has)?.sandboxId ?? "");
    const name = (own ?? cluster?.endpointsOf(id).find(has))?.name;
    if (name !== undefined) return name;
  }
  return client;
}

export interface WakeTarget {
  readonly sandbox: Id;
  /** Null: this host. */
  readonly host: NodeRow | null;
}

/**
 * The member that a call has to wake. All hosts choose the same one, so calls at the same time wake only one. "serves": no member is
 * needed. Null: there is none at the moment.
 */
export function wakeTarget(context: ViewContext, id: Id): WakeTarget | "serves" | null {
  const { state, cluster } = context;
  const service = state.services.get(id);
  if (service === undefined) return null;
  const isAway = awayOn(context);
  const elsewhere = membersElsewhere(context, id).filter(({ rows }) => rows.some(({ node, networkId }) => !isAway(node, networkId)));
  const members = [
    ...state.membersOfService(id).map((sandbox) => statusHere(context, service, sandbox)),
    ...elsewhere.map((one) => one.status),
  ]
    .filter(({ weight }) => weight > 0)
    .sort((a, b) => compareText(a.sandbox.id, b.sandbox.id));
  if (members.some((one) => one.state === "serving")) return "serves";
  const chosen = members.find((one) => one.state === "starting" && one.wokenBy) ?? members.find((one) => one.state === "asleep");
  if (chosen === undefined) return null;
  const host = chosen.isHere ? null : cluster?.node(chosen.hostId ?? "");
  return host === undefined ? null : { sandbox: chosen.sandbox.id, host };
}
