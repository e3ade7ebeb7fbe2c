// Whether a fault affects anything. Words that select nothing are refused with the word to use, so no test passes without having tested
// anything. If only some of the words have no effect, a note says so.
import { invalidArgument, notFound } from "../base/errors.ts";
import { tryParseAddress } from "../net/address.ts";
import { HOST } from "../policy/stations.ts";
import type { PolicyPorts, Selector } from "../records/policies.ts";
import { type Addresses, holderOf, refusalOf } from "./addresses.ts";
import { type Ends, nameOf, namesOf, OF_HOST, type PlacedStation, selected, talksTo, textOf, withOutside } from "./hits.ts";
import { ANY_PORTS } from "./request.ts";

const isEmpty = ({ name = "", labels = {}, expressions = [] }: Selector): boolean =>
  name === "" && Object.keys(labels).length === 0 && expressions.length === 0;

/** The host, or a machine that sandboxes reach through it. */
const isHost = ({ gateway, outside }: PlacedStation): boolean => gateway !== undefined || outside !== undefined;

/** The message that a selector selects nothing. */
function nobodyText(selector: Selector, { holders }: Addresses): string {
  const { name = "" } = selector;
  if (name.startsWith(OF_HOST))
    return `no host ${name.slice(OF_HOST.length)} has sandboxes on this host's networks: list the hosts with \`weft node ls\``;
  if (name === HOST.names[0] || tryParseAddress(name) !== null) return `no network on this host reaches ${name}`;
  if (holders.some((one) => one.kind === "service" && one.name === name))
    return `service ${name} has no members: start one with \`weft run --service ${name}\``;
  const outside = name.includes(".") ? ". For machines outside, use their addresses, such as 192.0.2.7" : "";
  return `no sandbox or service on a network matches ${textOf(selector)}: list the sandboxes of this host with \`weft ps\`${outside}`;
}

/** Throws if a selector is the address of something that has a name, or of nothing that a fault could affect. */
function checkAddresses({ from, to }: Ends, inside: readonly PlacedStation[], addresses: Addresses): void {
  const names = new Set(inside.flatMap(({ station }) => station.names));
  const routed = new Set(inside.flatMap(({ gateway, network }) => (gateway === undefined ? [] : network)));
  const owners = new Map<string, string>();
  for (const { name: address = "" } of [...from, ...to]) {
    if (tryParseAddress(address) === null || names.has(address)) continue;
    const holder = holderOf(address, addresses);
    const refusal = holder === undefined ? refusalOf(address, addresses, routed) : null;
    if (refusal !== null) throw invalidArgument(refusal);
    if (holder?.kind === "host")
      throw invalidArgument(`${address} is host ${holder.name} itself: use \`${OF_HOST}${holder.name}\` for all of its sandboxes`);
    if (holder !== undefined) owners.set(address, holder.name);
  }
  const [first] = owners;
  if (first === undefined) return;
  const named = (selector: Selector): Selector => ({
    ...selector,
    ...(owners.has(selector.name ?? "") && { name: owners.get(selector.name!)! }),
  });
  const isOwners = `${first[0]} is the address of ${first[1]}`;
  try {
    checkEnds({ from: from.map(named), to: to.map(named) }, inside, addresses);
  } catch (error) {
    throw invalidArgument(`${isOwners}, and ${(error as Error).message}`);
  }
  throw invalidArgument(`${isOwners}: use that name`);
}

/** Throws unless each selector selects something, and two of the selected can exchange packets. */
export function checkEnds({ from, to }: Ends, inside: readonly PlacedStation[], addresses: Addresses): void {
  if (from.length === 0 || to.length === 0 || [...from, ...to].some(isEmpty))
    throw invalidArgument("specify whose packets the fault affects, and their destination: there is no default");
  checkAddresses({ from, to }, inside, addresses);
  const all = withOutside({ from, to }, inside);
  for (const selector of [...from, ...to]) if (selected([selector], all).length === 0) throw notFound(nobodyText(selector, addresses));
  const [senders, receivers] = [selected(from, all), selected(to, all)];
  const elsewhere = [...senders, ...receivers].find((one) => one.elsewhere !== undefined);
  if (elsewhere !== undefined && [...senders, ...receivers].some(isHost))
    throw invalidArgument(
      `\`host\` and addresses are only reached through this host, but ${nameOf(elsewhere)} is on another: use sandboxes on both sides`,
    );
  if (senders.some(talksTo(receivers))) return;
  const [one, other] = [namesOf(senders).join(", "), namesOf(receivers).join(", ")];
  if (one === other) throw invalidArgument(`${one} is on both sides of the fault: use two sandboxes`);
  throw invalidArgument(`${one} and ${other} share no network, so there is no traffic between them to disrupt`);
}

/** Says which words of an effective fault change nothing. */
export function notesOf(
  { from, to, both, ports }: Ends & { readonly both: boolean; readonly ports: PolicyPorts },
  inside: readonly PlacedStation[],
  addresses: Addresses,
): string[] {
  const all = withOutside({ from, to }, inside);
  const [senders, receivers] = [selected(from, all), selected(to, all)];
  const apart = [
    ...from.map((selector) => ({ selector, others: receivers })),
    ...to.map((selector) => ({ selector, others: senders })),
  ].filter(({ selector, others }) => !selected([selector], all).some(talksTo(others)));
  const networks = new Set(receivers.map(({ network }) => network));
  const isGateway = (address: string): boolean =>
    addresses.holders.some((one) => one.kind === "gateway" && one.address === address && networks.has(one.network?.id ?? ""));
  const own = both
    ? []
    : from.flatMap(({ name = "" }) => (tryParseAddress(name) !== null && addresses.isOwn(name) && !isGateway(name) ? name : []));
  return [
    ...apart.map(
      ({ selector, others }) => `nothing changes for ${textOf(selector)}, which isn't on any network of ${namesOf(others).join(", ")}`,
    ),
    ...own.map(
      (name) =>
        `this only affects replies from ${name}, because this host connects to sandboxes from other addresses: use \`host\` for all of them`,
    ),
    ...(senders.some(isHost) ? publishedNotes(ports, receivers, addresses) : []),
  ];
}

/** Clients that use a published port through this host arrive at a different port of the sandbox. */
function publishedNotes(ports: PolicyPorts, receivers: readonly PlacedStation[], { holders }: Addresses): string[] {
  if (ports === ANY_PORTS) return [];
  const endpoints = new Set(receivers.flatMap(({ station }) => station.addresses));
  const ends = holders.filter(({ address }) => endpoints.has(address));
  const services = new Set(ends.flatMap((one) => one.services));
  const publishing = [...ends, ...holders.filter(({ kind, name }) => kind === "service" && services.has(name))];
  const found = publishing.flatMap(({ name, ports: published = [] }) =>
    published.flatMap(({ protocol, hostPort, port, count }) => {
      const isMeant = (ports.protocol === "any" || ports.protocol === protocol) && hostPort <= ports.first && ports.last < hostPort + count;
      if (!isMeant || hostPort === port) return [];
      const [first, last] = [port + ports.first - hostPort, port + ports.last - hostPort];
      const given = ports.first === ports.last ? String(ports.first) : `${ports.first}-${ports.last}`;
      const there = first === last ? String(first) : `${first}-${last}`;
      return `this doesn't affect clients of this host's port ${given}, because their packets arrive at port ${there} of ${name}: use --port ${there}`;
    }),
  );
  return [...new Set(found)];
}
