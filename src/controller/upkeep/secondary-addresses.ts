// Follows the MACs and addresses that programs add in sandboxes on macvlan and ipvlan networks. Those that could take the host's own
// traffic are refused here, and plan/secondary-addresses.ts decides about the rest. A MAC then has to be held on the parent. Each
// refusal is a warning.

import { isDeepStrictEqual } from "node:util";
import { diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import type { Parent } from "../../drivers/driver.ts";
import { parseAddress } from "../../net/address.ts";
import { containsAddress, parseInterfaceAddress } from "../../net/prefix.ts";
import type { Hold, MacHolder } from "../../netns/mac-holder.ts";
import { otherIpvlanAddresses } from "../../netns/other-ipvlans.ts";
import type { Station, StationReader, WatchedInterface } from "../../netns/stations.ts";
import type { AddressInfo, LinkInfo, Native } from "../../ports/native.ts";
import type { EndpointRecord, Id } from "../../records/records.ts";
import { settleRest } from "../apply/settle.ts";
import { viewEndpoint } from "../plan/endpoints.ts";
import { LAN_WARNINGS, lanWarningKey, parentOf } from "../plan/lan.ts";
import { addressesOf } from "../plan/policies.ts";
import { type Secondaries, secondariesOf } from "../plan/secondary-addresses.ts";
import type { Context } from "../state/context.ts";
import { endpointOwner } from "../state/declared.ts";

/** For each endpoint. */
const CLAIMS_MAX = 64;
const SUBJECT = " further";

const isMac = (claim: string): boolean => /^(\w\w:){5}\w\w$/.test(claim);

/** Call this when endpoints, networks, the host's addresses or the reader's interfaces have changed. Calls must not overlap. */
export async function followSecondaries(
  context: Context,
  reader: StationReader,
  holder: Pick<MacHolder, "hold">,
  host: Pick<Native, "links" | "addresses">,
): Promise<void> {
  const { state, warnings } = context;
  const stations = await reader.read(watchedInterfaces(context));
  const added = [...stations].map(([id, station]) => [id, addedBy(context, state.endpoints.get(id), station)] as const);
  const [links, addresses] = added.some(([, all]) => all.length > 0) ? await Promise.all([host.links(null), host.addresses(null)]) : [];
  const hasAddresses = added.some(([, all]) => all.some((claim) => !isMac(claim)));
  const elsewhere = hasAddresses ? await otherIpvlanAddresses(host) : new Set<string>();

  const { claims } = context.further;
  const refusals = new Map<Id, Secondaries["refused"]>();
  const allowed = new Map<Id, string[]>();
  for (const [id, all] of added) {
    const endpoint = state.endpoints.get(id);
    if (endpoint === undefined || all.length === 0) continue;
    const parent = parentOf(context, state.networks.get(endpoint.networkId)!)!;
    const own: string[] = [];
    for (const claim of all) {
      const reason =
        own.length === CLAIMS_MAX
          ? say`an interface can have at most ${CLAIMS_MAX} additional addresses: ${remedy`remove some`}`
          : elsewhere.has(claim)
            ? say`an ipvlan interface of another program on this host has it: ${remedy`choose another`}`
            : objection(claim, endpoint, parent, links!, addresses!);
      if (reason === null) own.push(claim);
      else refusals.set(id, { claim, reason });
    }
    if (own.length > 0) allowed.set(id, own);
  }
  const hadClaims = claims.size > 0;
  replace(claims, allowed);
  if (hadClaims || claims.size > 0) await settleRest(context);
  for (const [id, refused] of await holdMacs(context, holder, links ?? [])) refusals.set(id, refused);

  for (const key of warnings.keys()) if (key.startsWith(LAN_WARNINGS) && key.endsWith(SUBJECT)) warnings.delete(key);
  for (const id of new Set([...claims.keys(), ...refusals.keys()])) {
    const endpoint = state.endpoints.get(id);
    if (endpoint === undefined) continue;
    const refused = refusals.get(id) ?? secondariesOf(context, endpoint).refused;
    if (refused === undefined) continue;
    const { network } = viewEndpoint(context, endpoint);
    const lanAddressRefused = diagnostic("lan-address-refused", endpoint.name);
    const warning = lanAddressRefused`the LAN can't reach ${refused.claim} of ${endpoint.name} on network ${network.name}, because ${refused.reason}`;
    warnings.set(lanWarningKey(network.id, id + SUBJECT), warning);
  }
}

/** Entries that stay keep their place, because the earlier of two claims wins. */
function replace(map: Map<Id, readonly string[]>, next: ReadonlyMap<Id, readonly string[]>): void {
  for (const id of map.keys()) if (!next.has(id)) map.delete(id);
  for (const [id, own] of next) if (!isDeepStrictEqual(own, map.get(id))) map.set(id, own);
}

/** Holds the MACs that nothing else speaks against, and grants them. The others must have been withdrawn. Returns the refusals. */
async function holdMacs(
  context: Context,
  holder: Pick<MacHolder, "hold">,
  links: readonly LinkInfo[],
): Promise<Map<Id, Secondaries["refused"]>> {
  const wanted = [...context.further.claims.keys()].flatMap((id) => {
    const endpoint = context.state.endpoints.get(id);
    const port = context.declared.get(endpointOwner(id))?.declaration.ports?.find((one) => one.id === id);
    if (endpoint === undefined || port?.kind !== "tap" || port.addresses !== undefined) return [];
    const parent = parentOf(context, viewEndpoint(context, endpoint).network)!;
    const isBridged = port.macvlan === "bridge" && parent.vid === 0;
    return secondariesOf(context, endpoint).granted.map((mac) => ({
      ...{ id, mac },
      holds: placesOf(parent, links).map((interfaceName): Hold => ({ interfaceName, mac, isBridged })),
    }));
  });
  const { held } = context.further;
  const keep = (kept: typeof wanted): void => {
    const next = new Map<Id, string[]>();
    for (const { id, mac } of kept) next.getOrInsert(id, []).push(mac);
    replace(held, next);
  };
  // Another change must not grant a MAC while it is being released.
  keep(wanted.filter(({ id, mac }) => held.get(id)?.includes(mac)));
  const before = new Map(held);
  const reasons = await holder.hold(wanted.flatMap(({ holds }) => holds));
  const outcomes = wanted.map((one) => ({ ...one, reason: one.holds.flatMap((hold) => reasons.get(hold) ?? [])[0] }));
  keep(outcomes.filter(({ reason }) => reason === undefined));
  if (!isDeepStrictEqual(before, new Map(held))) await settleRest(context);
  return new Map(outcomes.flatMap(({ id, mac, reason }) => (reason === undefined ? [] : [[id, { claim: mac, reason: say`${reason}` }]])));
}

/** The host's interfaces whose macvlan interfaces get the same frames as the parent's stations. */
export function placesOf({ interfaceName, vid }: Pick<Parent, "interfaceName" | "vid">, links: readonly LinkInfo[]): string[] {
  if (vid === 0) return [interfaceName];
  const trunk = links.find(({ name }) => name === interfaceName);
  return links.filter((link) => link.vid === vid && link.trunk === trunk?.index).map(({ name }) => name);
}

/** Virtual machines have no interface in their namespace, and a sandbox in mode passthru gets all frames anyway. */
function watchedInterfaces(context: Context): Map<Id, WatchedInterface> {
  const { state, declared } = context;
  const networks = [...state.networks.values()].filter((network) => parentOf(context, network) !== null);
  const watched = new Map<Id, WatchedInterface>();
  for (const { id } of networks.flatMap((network) => state.endpointsOfNetwork(network.id))) {
    const port = declared.get(endpointOwner(id))?.declaration.ports?.find((one) => one.id === id);
    if (port?.kind === "tap" && port.namespacePath !== null && port.macvlan !== "passthru")
      watched.set(id, { namespacePath: port.namespacePath, interfaceName: port.interfaceName, mac: port.mac });
  }
  return watched;
}

/** What the station has that the engine doesn't know from the endpoint. It knows the IPv6 addresses that follow from the MAC. */
function addedBy(context: Context, endpoint: EndpointRecord | undefined, { macs, addresses }: Station): string[] {
  if (endpoint === undefined) return [];
  const { driver, network } = viewEndpoint(context, endpoint);
  if (!driver.parentOf?.(network)?.sharesMac) return [...new Set(macs)].filter((mac) => mac !== endpoint.mac);
  const mac = BigInt(`0x${endpoint.mac!.replaceAll(":", "")}`) ^ 0x020000000000n;
  const identifier = ((mac >> 24n) << 40n) | (0xfffen << 24n) | (mac & 0xffffffn);
  const known = [...addressesOf(endpoint), ...endpoint.requested.linkLocal];
  return [...new Set(addresses)].filter((text) => !known.includes(text) && BigInt.asUintN(64, parseAddress(text).value) !== identifier);
}

/** Null: the claim takes nothing from the host. On ipvlan, the packets that the host is asked to route have the sandboxes' MAC too. */
function objection(claim: string, endpoint: EndpointRecord, parent: Parent, links: LinkInfo[], addresses: AddressInfo[]): Phrase | null {
  const holder = links.find(({ mac }) => mac === claim)?.name ?? addresses.find(({ address }) => address === claim)?.interfaceName;
  if (holder !== undefined) return say`this host has it on ${holder}: ${remedy`choose another`}`;
  if (parent.vid !== 0 || isMac(claim)) return null;
  const ofParent = addresses.flatMap((one) => (one.interfaceName === parent.interfaceName ? `${one.address}/${one.prefixLength}` : []));
  const subnets = [endpoint.ipv4 ?? [], endpoint.ipv6 ?? [], "fe80::1/64", ofParent]
    .flat()
    .map((text) => parseInterfaceAddress(text).prefix);
  return subnets.some((subnet) => containsAddress(subnet, parseAddress(claim)))
    ? null
    : say`it is outside the subnets of the sandbox and of ${parent.interfaceName}: ${remedy`choose one in them, or use a macvlan network`}`;
}
