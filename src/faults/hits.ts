// What a fault affects: the sandboxes that its selectors select, as the ports of their endpoints.
import { compareText } from "../base/text.ts";
import { tryParseAddress } from "../net/address.ts";
import { HOST, isSelected, type PlacedStation as Placed } from "../policy/stations.ts";
import { labelWords } from "../records/compose-references.ts";
import type { Selector } from "../records/policies.ts";

export interface PlacedStation extends Placed {
  /** An external machine, with the bridge domain from which it is reached. */
  readonly outside?: { readonly domain: string; readonly address: string };
}

/** Selects all sandboxes on a host: "host:db-1". */
export const OF_HOST = "host:";

/** Adds the names that only faults have: each sandbox can be selected by its host. `self`: this host's name. */
export function withHosts(all: readonly Placed[], self: string): PlacedStation[] {
  // If a sandbox has the host's name, the sandbox is meant.
  const isTaken = all.some(({ gateway, station }) => gateway === undefined && station.names.includes(HOST.names[0]!));
  return all.map((one) => {
    const { gateway, elsewhere, station } = one;
    const names = gateway === undefined ? [...station.names, OF_HOST + (elsewhere?.host ?? self)] : isTaken ? [] : station.names;
    return { ...one, station: { ...station, names } };
  });
}

/** Adds the external machines that selectors name by address, behind each gateway of this host. */
export function withOutside({ from, to }: Ends, all: readonly PlacedStation[]): readonly PlacedStation[] {
  const named = new Set([...from, ...to].flatMap(({ name = "" }) => (tryParseAddress(name) === null ? [] : name)));
  if (named.size === 0) return all;
  for (const { station } of all) for (const name of station.names) named.delete(name);
  const outside = [...named].flatMap((address) =>
    all.flatMap(({ network, gateway }): PlacedStation[] => {
      if (gateway === undefined) return [];
      return [{ station: { ...HOST, names: [address] }, network, endpoint: null, outside: { domain: gateway, address } }];
    }),
  );
  return [...all, ...outside];
}

export interface Ends {
  /** The senders of the affected packets. */
  readonly from: readonly Selector[];
  /** Their receivers. */
  readonly to: readonly Selector[];
}

export interface Side {
  readonly network: string;
  readonly name: string;
  readonly sends: boolean;
  readonly receives: boolean;
}

/** A sandbox on another host. */
export interface RemoteHit extends Side {
  readonly place: NonNullable<PlacedStation["elsewhere"]>;
}

/** An external machine. */
export interface OutsideHit extends Side {
  readonly place: NonNullable<PlacedStation["outside"]>;
}

export interface Hits {
  /** Names of sandboxes, sorted. */
  readonly from: readonly string[];
  readonly to: readonly string[];
  /** Which of these names belong to other hosts' sandboxes, with the hosts' names. */
  readonly hosts: Readonly<Record<string, string>>;
  /** Other hosts with affected sandboxes that can talk to the other side: names by id. */
  readonly nodes: ReadonlyMap<string, string>;
  readonly remote: readonly RemoteHit[];
  readonly outside: readonly OutsideHit[];
  /** Ports by id. */
  readonly sends: ReadonlySet<string>;
  readonly receives: ReadonlySet<string>;
  /** The sandbox's name for each of these ports. */
  readonly names: ReadonlyMap<string, string>;
}

export const nameOf = ({ station }: PlacedStation): string => station.names[0]!;
export const namesOf = (stations: readonly PlacedStation[]): string[] => [...new Set(stations.map(nameOf))].sort(compareText);
const portsOf = (stations: readonly PlacedStation[]): Set<string> => new Set(stations.flatMap(({ endpoint }) => endpoint ?? []));

export const selected = (selectors: readonly Selector[], all: readonly PlacedStation[]): PlacedStation[] =>
  all.filter(({ station }) => selectors.some((selector) => isSelected(selector, station)));

/** Corrects names that only differ in case from those of sandboxes, as in DNS. */
export function spelled<Request extends Ends>(request: Request, all: readonly PlacedStation[]): Request {
  const names = new Set(all.flatMap(({ station }) => station.names));
  const spell = (selector: Selector): Selector => {
    const { name } = selector;
    if (name === undefined || names.has(name)) return selector;
    return { ...selector, name: [...names].find((one) => one.toLowerCase() === name.toLowerCase()) ?? name };
  };
  return { ...request, from: request.from.map(spell), to: request.to.map(spell) };
}

/** Returns a function that reports whether a sandbox can exchange packets with one of these, other than itself. */
export function talksTo(all: readonly PlacedStation[]): (one: PlacedStation) => boolean {
  const names = new Map<string, Set<string>>();
  for (const one of all) names.getOrInsert(one.network, new Set()).add(nameOf(one));
  return (one) => {
    const there = names.get(one.network);
    return there !== undefined && (there.size > 1 || !there.has(nameOf(one)));
  };
}

/** The currently selected sandboxes. */
export function hitsOf({ from, to }: Ends, inside: readonly PlacedStation[]): Hits {
  const all = withOutside({ from, to }, inside);
  const [senders, receivers] = [selected(from, all), selected(to, all)];
  const both = new Set([...senders, ...receivers]);
  const [sending, receiving] = [new Set(senders), new Set(receivers)];
  const sideOf = (one: PlacedStation): Side => ({
    ...{ network: one.network, name: nameOf(one) },
    ...{ sends: sending.has(one), receives: receiving.has(one) },
  });
  const remote = [...both].flatMap((one) => (one.elsewhere === undefined ? [] : { ...sideOf(one), place: one.elsewhere }));
  const outside = [...both].flatMap((one) => (one.outside === undefined ? [] : { ...sideOf(one), place: one.outside }));
  const hosts = new Map<string, Set<string>>();
  for (const { name, place } of remote) hosts.getOrInsert(name, new Set()).add(place.host);
  const meeting = [...senders.filter(talksTo(receivers)), ...receivers.filter(talksTo(senders))];
  return {
    ...{ from: namesOf(senders), to: namesOf(receivers), sends: portsOf(senders), receives: portsOf(receivers), remote, outside },
    names: new Map([...both].flatMap((one) => (one.endpoint === null ? [] : [[one.endpoint, nameOf(one)]]))),
    hosts: Object.fromEntries([...hosts].map(([name, some]) => [name, [...some].sort(compareText).join(", ")])),
    nodes: new Map(meeting.flatMap(({ elsewhere }) => (elsewhere === undefined ? [] : [[elsewhere.node, elsewhere.host]]))),
  };
}

/** The names of the selected sandboxes on other hosts that can exchange packets with the other side's on the host with this id. */
export function partnersOf({ from, to }: Ends, all: readonly PlacedStation[], node: string): string[] {
  const isThere = ({ elsewhere }: PlacedStation): boolean => elsewhere?.node === node;
  const facing = (side: readonly PlacedStation[], other: readonly PlacedStation[]): PlacedStation[] =>
    side.filter((one) => !isThere(one)).filter(talksTo(other.filter(isThere)));
  const senders = selected(from, all);
  const receivers = selected(to, all);
  return namesOf([...facing(senders, receivers), ...facing(receivers, senders)]);
}

/** "api", "app=web" */
export const textOf = ({ name, labels = {}, expressions = [] }: Selector): string =>
  [...(name ? [name] : []), ...labelWords(labels), ...expressions.map(({ key }) => key)].join(" ");

/** Reports whether two of the selected sandboxes can exchange packets. */
export function doTalk(ends: Ends, inside: readonly PlacedStation[]): boolean {
  const all = withOutside(ends, inside);
  return selected(ends.from, all).some(talksTo(selected(ends.to, all)));
}
