// Whether an allowlist admits one peer, for users who ask. The engine decides the same by the rules of rules.ts and open-names.ts.
import { parseAddress } from "../net/address.ts";
import { containsAddress, parsePrefix } from "../net/prefix.ts";
import { placeOf } from "./rules.ts";
import { type Allowed, allowedFor, allowsAllLookups, type Ports } from "./words.ts";

export interface ListedPeer {
  /** Null: it is neither a sandbox nor a service. */
  readonly station: { readonly names: readonly string[] } | null;
  readonly addresses: readonly string[];
  /** A name on the internet whose addresses nobody has looked up. */
  readonly name?: string;
}

/** `number` is 0 for a protocol without ports. Null: any port will do. */
export type ListedPort = { readonly protocol: string; readonly number: number } | null;

export const coversPort = ({ protocol, first, last }: Ports, port: ListedPort): boolean =>
  port === null || ((protocol === "any" || protocol === port.protocol) && first <= port.number && port.number <= last);

/** `inside`: the subnets that aren't on the internet. */
export function isListed(
  allowed: readonly Allowed[],
  { station, addresses, name: outside }: ListedPeer,
  port: ListedPort,
  inside: readonly string[],
): boolean {
  const within = (text: string): boolean => addresses.some((address) => containsAddress(parsePrefix(text), parseAddress(address)));
  return allowed.some((one) => {
    if (!coversPort(one, port)) return false;
    if (one.kind === "prefix") return within(one.prefix);
    if (outside !== undefined) return allowsAllLookups(one) || allowedFor([one], outside, false).length > 0;
    if (one.kind === "internet")
      return !inside.some((prefix) => addresses.some((text) => containsAddress(parsePrefix(prefix), placeOf(text))));
    return (station?.names ?? []).some((name) => allowedFor([one], name.toLowerCase(), true).length > 0);
  });
}
