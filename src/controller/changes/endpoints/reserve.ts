// Reserves and stores new endpoints: their addresses, MACs and interface names are reserved before the endpoints are in the store. All
// endpoints of a request are reserved, stored in one commit, and released together if any step fails.

import { join } from "node:path";
import { systemClock } from "../../../base/clock.ts";
import { forbidden } from "../../../base/errors.ts";
import { shortId } from "../../../base/text.ts";
import { withDhcpRoutes } from "../../../drivers/dhcp-routes.ts";
import { randomMac } from "../../../net/mac.ts";
import { bareAddress } from "../../../net/text.ts";
import { isDoor } from "../../../records/doors.ts";
import { hasAdvertisedIpv6 } from "../../../records/ipv6.ts";
import {
  type EndpointRecord,
  type Id,
  isServedByEngine,
  type MachineCard,
  type NetworkRecord,
  type SandboxRecord,
} from "../../../records/records.ts";
import { isEgress, isProgram } from "../../../records/roles.ts";
import { endpointKey } from "../../../store/keys.ts";
import type { Put } from "../../../store/store.ts";
import { checkEndpoint, linkLocalInUse, refuseUsedLinkLocal, requestedInterfaceName } from "../../checks/endpoint-request.ts";
import type { PlannedEndpoint } from "../../checks/modes.ts";
import type { EndpointView } from "../../plan/endpoints.ts";
import { freeInterfaceName } from "../../plan/interfaces.ts";
import { lanOf } from "../../plan/lan.ts";
import { commit, put, type Revert } from "../../state/commit.ts";
import { type Context, newId } from "../../state/context.ts";
import { featureState } from "../../state/features.ts";
import { lastAddressesOf } from "../../state/last-addresses.ts";
import { isClaimed } from "../../state/reservations.ts";
import type { AttachRequest } from "../../types.ts";
import { heldNetwork } from "../../views/networks.ts";
import { requestAddresses, takeLeased } from "./addresses.ts";
import { DHCP, DHCP_PATIENCE_MS, leaseAddresses, releaseLease, stationOf, storedLease, usesDhcp } from "./dhcp.ts";
import { requestForDoor } from "./door-addresses.ts";
import { ownerOfSandbox, takeKept } from "./kept.ts";
import { lastingMac } from "./lasting-mac.ts";

/** MAC and link-local addresses of endpoints that aren't stored yet: "<network id or link> <address>". */
const reservationsOf = featureState(() => new Set<string>());

/** An endpoint whose addresses are reserved, but which isn't stored yet. */
export interface ReservedEndpoint {
  readonly view: EndpointView;
  readonly puts: readonly Put[];
  /** Ends the reservation after the endpoint was stored. The endpoint then holds the addresses. */
  confirm(): void;
  /** Releases the addresses if the endpoint won't be stored. */
  release(): Promise<void>;
}

/** Reserves all planned endpoints, or none. The caller holds the sandbox and (shared) the networks. */
export async function reserveEndpoints(
  context: Context,
  sandbox: SandboxRecord,
  planned: readonly PlannedEndpoint[],
  interfaceNames: Set<string>,
): Promise<ReservedEndpoint[]> {
  const reserved: ReservedEndpoint[] = [];
  try {
    for (const { request, network } of planned) {
      const current = heldNetwork(context, network.id, request.network);
      reserved.push(
        await lastAddressesOf(context).reuse(current.id, sandbox.id, request, (withAddresses) =>
          reserveEndpoint(context, sandbox, current, withAddresses, interfaceNames, request),
        ),
      );
    }
    return reserved;
  } catch (error) {
    for (const { release } of reserved) await release();
    throw error;
  }
}

/**
 * `interfaceNames`: names in use in the sandbox's namespace; the new one is added. `original`: the request as the user made it, without the
 * addresses that `request` inherits from the sandbox's last endpoint there.
 */
async function reserveEndpoint(
  context: Context,
  sandbox: Pick<SandboxRecord, "id" | "name" | "engine" | "machine" | "container" | "labels">,
  network: NetworkRecord,
  request: AttachRequest,
  interfaceNames: Set<string>,
  original: AttachRequest,
): Promise<ReservedEndpoint> {
  const { state } = context;
  const driver = context.drivers.get(network.driver);
  const { options, linkLocal, links, mac: requestedMac } = checkEndpoint(context, { request, network, driver });
  if (state.endpointsOfSandbox(sandbox.id).some(({ networkId }) => networkId === network.id)) {
    throw forbidden(
      `endpoint with name ${sandbox.name} already exists in network ${network.name}: sandbox ${sandbox.name} is attached to it`,
    );
  }
  const { mac, hostMacs, lease, byDhcp, giveBack, done } = await takeAddresses(context, sandbox, network, {
    request,
    original,
    requestedMac,
  });
  const reservation = (address: string): string => `${driver.linkOf?.(network) ?? network.id} ${address}`;
  let endpoint: EndpointRecord;
  try {
    const takenMacs = checkLink(context, network, linkLocal, reservation);
    const id = newId(context);
    // Docker 28 chooses a MAC for each container by itself.
    const isMacChosen = requestedMac !== null && !isServedByEngine(sandbox);
    const draft = { id, ipv4: lease.ipv4, ipv6: lease.ipv6, mac, isMacChosen, takenMacs, hostMacs };
    const created = driver.createEndpoint(network, draft, context.host);
    const { interfacePrefix, mtuBytes } = driver.join(network, { ...lease, ...(byDhcp && { dhcp: byDhcp.leased }) });
    const interfaceName =
      interfacePrefix === null
        ? null
        : (requestedInterfaceName(options, interfaceNames) ?? freeInterfaceName(interfacePrefix, interfaceNames));
    if (interfaceName !== null) interfaceNames.add(interfaceName);
    endpoint = {
      id,
      networkId: network.id,
      sandboxId: sandbox.id,
      name: isEgress(network) ? `gateway_${shortId(sandbox.id)}` : sandbox.name,
      mac: created.mac,
      ipv4: lease.ipv4,
      ipv6: lease.ipv6,
      requested: {
        ipv4: byDhcp !== null ? null : ifRequested(original.ipv4, lease.ipv4),
        ipv6: ifRequested(original.ipv6, lease.ipv6),
        linkLocal,
      },
      aliases: [...(request.aliases ?? [])],
      links,
      interfaceName,
      gwPriority: request.gwPriority ?? 0,
      driverOptions: { ...request.driverOptions },
      driverState: byDhcp === null ? created.driverState : withDhcpRoutes(created.driverState, byDhcp.leased.routes),
      service: null,
      ...(byDhcp && { dhcp: storedLease(byDhcp.leased) }),
      ...(request.cniNetwork === undefined ? {} : { cniNetwork: request.cniNetwork }),
      ...(sandbox.machine === undefined || isEgress(network) ? {} : { card: cardOf(context, sandbox, id, interfaceName!, mtuBytes) }),
    };
  } catch (error) {
    await giveBack();
    throw error;
  }
  const reservations = [...(endpoint.mac === null ? [] : [endpoint.mac]), ...linkLocal].map(reservation);
  for (const text of reservations) reservationsOf(context).add(text);
  const confirm = (): void => {
    done();
    for (const text of reservations) reservationsOf(context).delete(text);
  };
  return {
    view: { endpoint, network, driver },
    puts: [put(endpointKey(endpoint.id), endpoint), ...lease.puts],
    confirm,
    release: async () => {
      confirm();
      await giveBack();
    },
  };
}

/** Throws if another endpoint on the link has or has reserved one of the link-local addresses. Returns the MACs that aren't free there. */
function checkLink(
  context: Context,
  network: NetworkRecord,
  linkLocal: readonly string[],
  reservation: (address: string) => string,
): Set<string> {
  for (const address of linkLocal) {
    if (reservationsOf(context).has(reservation(address))) throw linkLocalInUse(address, network, "a sandbox that is joining");
  }
  const neighbours = endpointsOnLink(context, network);
  refuseUsedLinkLocal(linkLocal, network, neighbours);
  const takenMacs = new Set(neighbours.flatMap((neighbour) => neighbour.mac ?? []));
  for (const text of reservationsOf(context)) {
    if (text.startsWith(reservation(""))) takenMacs.add(text.slice(reservation("").length));
  }
  return takenMacs;
}

interface TakenAddresses {
  /** Null: the driver chooses it. */
  readonly mac: string | null;
  /** The MACs of the host's interfaces, if the endpoint shares a link with them. */
  readonly hostMacs: ReadonlySet<string>;
  readonly lease: Awaited<ReturnType<typeof requestAddresses>>;
  /** Null: the addresses are from IPAM. */
  readonly byDhcp: Awaited<ReturnType<typeof leaseAddresses>> | null;
  giveBack(): Promise<void>;
  /** Call this when the endpoint is stored. */
  done(): void;
}

/** Takes the endpoint's addresses from IPAM or a DHCP server. Both may need its MAC. */
async function takeAddresses(
  context: Context,
  sandbox: Pick<SandboxRecord, "id" | "name" | "engine" | "machine" | "container" | "labels">,
  network: NetworkRecord,
  {
    request,
    original,
    requestedMac,
  }: { readonly request: AttachRequest; readonly original: AttachRequest; readonly requestedMac: string | null },
): Promise<TakenAddresses> {
  const { ipam } = context;
  const driver = context.drivers.get(network.driver);
  const hasAddresses = driver.addressSpace !== null;
  const isByDhcp = usesDhcp(context, sandbox, network, original);
  const untilMs = systemClock.monotonicMs() + (isByDhcp ? DHCP_PATIENCE_MS : 0);
  const chooseMac = async (): Promise<string | null> => {
    if (isByDhcp || hasAdvertisedIpv6(network))
      return driver.onlyMac?.(network) ?? (await lastingMac(context, network, sandbox.name, untilMs));
    return hasAddresses && (await ipam.requiresMac(network.id)) ? randomMac(context.randomBytes) : null;
  };
  const mac = requestedMac ?? (await chooseMac());
  const isOnHostLink = mac !== null && driver.linkOf !== undefined;
  const hostMacs = new Set(isOnHostLink ? (await context.namespaces.hostLinks()).map((link) => link.mac) : []);
  const wanted = { ipv4: request.ipv4 || null, ipv6: request.ipv6 || null, mac };
  const take = isServedByEngine(sandbox)
    ? takeLeased
    : isDoor(sandbox) && !original.ipv4 && !original.ipv6
      ? requestForDoor
      : requestAddresses;
  const station = isByDhcp ? stationOf(context, network, mac!, sandbox.name) : null;
  const preferred = { ipv4: request.ipv4 === DHCP ? undefined : request.ipv4, ipv6: wanted.ipv6 };
  const byDhcp = station && (await leaseAddresses(context, network, station, preferred, untilMs));
  const owner = byDhcp === null && isClaimed(context, network) ? ownerOfSandbox(sandbox) : null;
  const kept = owner && (await takeKept(context, network, owner, wanted));
  const done = (): void => kept?.done();
  const lease = byDhcp ?? kept ?? (hasAddresses ? await take(context, network, wanted) : { ipv4: null, ipv6: null, puts: [] });
  const giveBack = async (): Promise<void> => {
    done();
    await ipam.releaseAddresses(network.id, lease);
    if (byDhcp !== null) await context.dhcp!.release(station!, byDhcp.leased);
  };
  return { mac, hostMacs, lease, byDhcp, giveBack, done };
}

/** The NIC that attaches a virtual machine to a network with this MTU. */
function cardOf(
  context: Context,
  sandbox: Pick<SandboxRecord, "machine" | "labels">,
  endpointId: Id,
  interfaceName: string,
  networkMtuBytes: number,
): MachineCard {
  const { folder, ownerUid, mtuBytes, hasTaps } = sandbox.machine!;
  return {
    path: join(folder, `${interfaceName}.datagram`),
    ...(hasTaps ? { tap: `vm-${shortId(endpointId)}` } : {}),
    ...(isProgram(sandbox) && context.machines?.hasPrograms ? { hasOffloads: true } : {}),
    ownerUid,
    mtuBytes: Math.min(mtuBytes, networkMtuBytes),
  };
}

/** The leased address without its prefix length, if the user requested it. */
const ifRequested = (requested: string | undefined, leased: string | null): string | null =>
  requested && leased ? bareAddress(leased) : null;

/** The endpoints on the network and on other networks that share its link, where MACs and link-local addresses must be unique. */
function endpointsOnLink({ state, drivers }: Pick<Context, "state" | "drivers">, network: NetworkRecord): readonly EndpointRecord[] {
  const driver = drivers.get(network.driver);
  const link = driver.linkOf?.(network);
  if (link === undefined) return state.endpointsOfNetwork(network.id);
  const networks = [...state.networks.values()].filter((one) => one.driver === network.driver && driver.linkOf?.(one) === link);
  return networks.flatMap(({ id }) => state.endpointsOfNetwork(id));
}

/** Stores reserved endpoints together with `puts`, or releases them. */
export async function storeEndpoints(
  context: Pick<Context, "state" | "store">,
  reserved: readonly ReservedEndpoint[],
  puts: readonly Put[],
): Promise<Revert> {
  let revert: Revert;
  try {
    revert = await commit(context, [...puts, ...reserved.flatMap((one) => one.puts)]);
  } catch (error) {
    for (const { release } of reserved) await release();
    throw error;
  }
  for (const { confirm } of reserved) confirm();
  return revert;
}

/**
 * Releases the addresses of endpoints that were deleted from the store. All at the same time: an address that waits for another network's
 * slow plugin would look leaked to the reconciliation (upkeep/pools.ts) and be released twice.
 */
export async function releaseAddresses(
  context: Pick<Context, "dhcp" | "drivers" | "ipam" | "features">,
  endpoints: readonly EndpointView[],
): Promise<void> {
  for (const { network, endpoint, driver } of endpoints)
    if (endpoint.mac !== null && driver.parentOf?.(network)) lanOf(context).probe?.left(endpoint.mac);
  await Promise.all(
    endpoints.flatMap(({ network, endpoint }) => [
      context.ipam.releaseAddresses(network.id, endpoint),
      releaseLease(context, network, endpoint),
    ]),
  );
}
