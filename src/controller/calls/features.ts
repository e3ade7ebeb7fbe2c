// The controller's calls for features that run beside it: faults, domains, the LAN and sleep.

import type { Diagnostic } from "../../diagnostics/diagnostic.ts";
import type { Id, SandboxRecord } from "../../records/records.ts";
import { settleFaults } from "../apply/settle.ts";
import { keepDoorAddresses } from "../changes/endpoints/door-addresses.ts";
import { whileHeld } from "../changes/sandboxes/transient.ts";
import { checkDoorService, closeDoorService, openDoorService } from "../changes/services/door.ts";
import { refuseLeftPorts } from "../changes/services/door-wait.ts";
import { reviewLentPorts } from "../changes/sleep/lent-ports.ts";
import {
  beginSleep,
  countClients,
  fallAsleep,
  finishSleep,
  runningCommand,
  unansweredClient,
  wakeMember,
  wakeTargeted,
} from "../changes/sleep/members.ts";
import { removePlaceholder } from "../changes/sleep/placeholders.ts";
import { noteRefusedClient, refusedClient } from "../changes/sleep/refused.ts";
import { backendsBehind } from "../plan/backends.ts";
import { placedStations } from "../plan/faults.ts";
import { limitedCallers, portCallers } from "../plan/site-callers.ts";
import { standInLists } from "../plan/stand-ins.ts";
import { type Context, sleepWarning } from "../state/context.ts";
import type { DoorHost, Sleeper } from "../types.ts";
import { followBandwidths } from "../upkeep/bandwidth.ts";
import { renewLeases } from "../upkeep/dhcp.ts";
import { probeWith } from "../upkeep/lan-conflicts.ts";
import { followSecondaries } from "../upkeep/secondary-addresses.ts";
import { doorGateways, targetAddress, whyClosed, whyNoLogin } from "../views/closed-domains.ts";
import { discoveringNetworks } from "../views/discovery.ts";
import { listDoorAddresses } from "../views/door-addresses.ts";
import {
  addressesOfService,
  attachedHere,
  closedPlaces,
  doorNetwork,
  doorSandboxes,
  doorService,
  isDoorInUse,
  serviceNamed,
  servicesWithDomains,
  whyUnanswered,
} from "../views/doors.ts";
import { blockedBefore, firewallBefore } from "../views/firewalls.ts";
import { guardedServices } from "../views/inherited-access.ts";
import { clientName, maySleep, mayWake, memberState, sleepyMembers, sleepyServiceAt, visitingWakers, wakeTarget } from "../views/sleep.ts";

/** For `weft fault` (src/faults). */
export const FAULTS = { stations: placedStations, follow: settleFaults };

/** For the front door (src/doors). */
export const DOORS = {
  attach: ({ door }: Context, host: DoorHost): void => void Object.assign(door, { host }),
  isInUse: isDoorInUse,
  servicesWithDomains,
  guardedServices,
  serviceNamed,
  addressesOfService,
  service: doorService,
  network: doorNetwork,
  allNetworks: ({ state }: Context) => [...state.networks.values()],
  /** The warning about a firewall on this host that drops visitors of this port of the door. Sites work without port 80. */
  firewall(context: Context, isShared?: boolean, port = 443): string | null {
    const service = doorService(context, isShared);
    // The proxy's requests come from this host, so rules for single ports don't concern them.
    if (service && context.door.host?.isBehindProxy?.() && blockedBefore(context, service).every((one) => one.port)) return null;
    const only = service && { ...service, ports: service.ports.filter((one) => one.port === port) };
    return only && firewallBefore(context, only) && firewallBefore(context, service);
  },
  /** The warnings about single ports of the cluster's door, or of this host's own. */
  blockedPorts(context: Context, isShared: boolean): Diagnostic[] {
    const service = doorService(context, isShared);
    return service === null ? [] : blockedBefore(context, service).flatMap(({ port, warning }) => (port === undefined ? [] : warning));
  },
  sandboxes: doorSandboxes,
  attached: attachedHere,
  whyUnanswered,
  whyClosed,
  whyNoLogin,
  closedPlaces,
  targetAddress,
  gateways: doorGateways,
  backendsBehind,
  limitedCallers,
  standInLists,
  portCallers,
  visitingWakers,
  whileHeld,
  keepAddresses: keepDoorAddresses,
  listAddresses: listDoorAddresses,
  checkService: checkDoorService,
  refuseLeftPorts,
  openService: openDoorService,
  closeService: closeDoorService,
};

/** What sandboxes have from the host's LAN, and their share of it. */
export const LAN = {
  renewLeases,
  probeWith,
  followSecondaries,
  followBandwidths,
  discoveringNetworks,
  /** Replaces the warnings of discovery in `weft status`. */
  warnOfDiscovery({ warnings }: Context, current: readonly Diagnostic[]): void {
    for (const key of warnings.keys()) if (key.startsWith("discovery ")) warnings.delete(key);
    for (const [at, one] of current.entries()) warnings.set(`discovery ${at}`, one);
  },
};

/** For services whose members sleep (src/sleep). */
export const SLEEP = {
  /** `kind`: "program", "machine", or a container engine. */
  attach: ({ sleepers }: Context, kind: string, sleeper: Sleeper): void => void sleepers.set(kind, sleeper),
  members: sleepyMembers,
  state: memberState,
  maySleep,
  beginSleep,
  fallAsleep,
  finishSleep,
  /** The sandboxes that stand in for stopped containers. */
  placeholders: ({ state }: Context): SandboxRecord[] =>
    [...state.sandboxes.values()].filter(({ asleep }) => asleep?.container !== undefined),
  removePlaceholder,
  reviewLentPorts,
  countClients,
  unansweredClient,
  runningCommand,
  keptAwake: ({ members }: Context, id: Id, by: string): void => members.keptAwake(id, by),
  serviceAt: sleepyServiceAt,
  mayWake,
  refused: noteRefusedClient,
  refusedClient,
  clientName,
  target: wakeTarget,
  wake: wakeMember,
  wakeTargeted,
  /** Shows a warning about the service in `weft status`. Null: there is none any more. */
  warn({ warnings }: Context, service: Id, warning: Diagnostic | null): void {
    if (warning === null) warnings.delete(sleepWarning(service));
    else warnings.set(sleepWarning(service), warning);
  },
};
