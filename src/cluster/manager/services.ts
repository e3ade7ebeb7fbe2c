// Services of the whole cluster. A host chooses a new service's addresses as it does for its own endpoints. With the service's row they
// become the service's, and remain when that host leaves.
//
// Names, domains and published ports are unique among all services, and each name leads to one service on a network. No single row can
// ensure that, so each change writes one common guard row.

import { addressInUse, alreadyExists, notFound, unavailable, type WeftError } from "../../base/errors.ts";
import { canonicalAddress } from "../../net/address.ts";
import { bareAddress } from "../../net/text.ts";
import { takenDomain } from "../../records/domains.ts";
import { portsOverlap, textOf } from "../../records/published-ports.ts";
import type { EndpointRecord, PublishedPort, ServiceRecord } from "../../records/records.ts";
import type { Json } from "../../store/store.ts";
import type { ServiceChange } from "../protocol.ts";
import type { Replica } from "../replica.ts";
import {
  ADDRESS_PREFIX,
  addressKey,
  type NodeId,
  type NodeRow,
  networkGuard,
  networkKey,
  nodeKey,
  SERVICES_GUARD,
  type ServiceRow,
  serviceKey,
} from "../rows.ts";
import type { Ledger } from "./ledger.ts";
import { forgottenMarks, markGone, markOf } from "./removal-marks.ts";
import { isSameRow } from "./same-row.ts";

/** `member` returns the calling host's row, and throws if it was removed. */
export async function changeService(ledger: Ledger, member: () => NodeRow, { before, after }: ServiceChange): Promise<void> {
  const { id, name } = (after ?? before)!.service;
  const key = serviceKey(id);
  await ledger.change(() => {
    const caller = member();
    const current = ledger.replica.services.get(id) ?? null;
    const done = { checks: [key], puts: [], deletes: [], result: undefined };
    // A client repeats the call if the answer was lost.
    if (isSameRow(key, current, after)) return done;
    if (!isSameRow(key, current, before)) {
      throw current === null
        ? notFound(`service ${name} was removed from the cluster`)
        : unavailable(`service ${name} has just changed on another host: try again`);
    }
    const refusal = serviceRefusal({ before, after }, ledger.replica);
    if (refusal !== undefined) throw refusal;
    const addresses = new Set((after?.vips ?? []).flatMap(keysOf));
    for (const address of addresses) refuseTaken(ledger, address, caller.id, id);
    const networks = new Set((after?.vips ?? []).map(({ networkId }) => networkId));
    for (const network of networks) {
      if (!ledger.replica.networks.has(network))
        throw notFound(`a network of service ${name} was removed from the cluster: choose another`);
    }
    const puts: [string, Json][] = [
      ...(after === null ? [] : ([[key, after as unknown as Json]] as [string, Json][])),
      ...Array.from(addresses, (address): [string, Json] => [address, { node: id }]),
      ...Array.from(networks, (network): [string, Json] => [networkGuard(network), null]),
      [SERVICES_GUARD, null],
      ...(after === null ? [markGone(ledger, id)] : []),
    ];
    const released = [...ledger.ownedBy(id)].filter((address) => !addresses.has(address));
    return {
      checks: [key, SERVICES_GUARD, nodeKey(caller.id), ...addresses, ...Array.from(networks, networkKey)],
      puts,
      deletes: after === null ? [key, ...released, ...forgottenMarks(ledger)] : [...released, ...markOf(ledger, id)],
      result: undefined,
    };
  });
}

const keysOf = ({ networkId, ipv4, ipv6 }: EndpointRecord): string[] =>
  [ipv4, ipv6].flatMap((text) => (text === null ? [] : [addressKey(networkId, canonicalAddress(bareAddress(text)))]));

/** Throws if neither the service nor the calling host has the address. */
function refuseTaken({ replica }: Ledger, key: string, caller: NodeId, service: string): void {
  const [network = "", address = ""] = key.slice(ADDRESS_PREFIX.length).split("/");
  const holder = replica.addressesOf(network).get(address);
  if (holder === undefined || holder === caller || holder === service) return;
  throw addressInUse(`Address already in use: ${holderName(replica, holder)} has ${address}; choose another, or omit it to get a free one`);
}

/** The host or service that has an address, in words. */
export function holderName({ nodes, services }: Ledger["replica"], holder: string): string {
  const service = services.get(holder);
  return service === undefined ? `host ${nodes.get(holder)?.name ?? holder}` : `service ${service.service.name}`;
}

/**
 * Why the changed service conflicts: another service already has one of its names, ports or domains. The host that makes the change has
 * checked this too, but another host may make a change at the same time.
 */
export function serviceRefusal({ before, after }: ServiceChange, { services }: Pick<Replica, "services">): WeftError | undefined {
  if (after === null) return undefined;
  const others = [...services.values()].filter(({ service }) => service.id !== after.service.id);
  const records = others.map(({ service }) => service);
  return (
    takenName(after, others) ??
    takenPort(before?.service.ports ?? [], after.service, others) ??
    takenDomain(before?.service ?? null, after.service, records)
  );
}

function takenName({ service, vips }: ServiceRow, others: readonly ServiceRow[]): WeftError | undefined {
  const namesOf = ({ name, aliases }: ServiceRow["service"]): string[] => [name, ...aliases].map((one) => one.toLowerCase());
  const names = new Set(namesOf(service));
  const networks = new Set(vips.map(({ networkId }) => networkId));
  for (const other of others) {
    if (other.service.name === service.name) {
      return alreadyExists(
        `name conflicts with an existing object: service ${service.name} already exists: choose another name, or remove that service`,
      );
    }
    const taken = other.vips.some(({ networkId }) => networks.has(networkId)) && namesOf(other.service).find((name) => names.has(name));
    if (taken) return alreadyExists(`name ${taken} is taken on a network of service ${service.name}: service ${other.service.name} has it`);
  }
  return undefined;
}

/** A port that both services had before the change is allowed, so each of them can still be changed. */
function takenPort(before: readonly PublishedPort[], { name, ports }: ServiceRecord, others: readonly ServiceRow[]): WeftError | undefined {
  if (ports.length === 0) return undefined;
  for (const { service } of others) {
    for (const theirs of service.ports) {
      const overlaps = (port: PublishedPort): boolean => portsOverlap(port, theirs);
      if (!ports.some(overlaps) || before.some(overlaps)) continue;
      return addressInUse(
        `port ${textOf(theirs)} can't be published for service ${name}, because service ${service.name} uses it: choose another port`,
      );
    }
  }
  return undefined;
}
