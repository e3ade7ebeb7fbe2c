// Addresses in place of names. A fault takes those of machines outside and of this host, because packets to them cross this host's gateway
// of a network. With any other address it would have no effect, so the error names the word to use.
import { addressRange, tryParseAddress } from "../net/address.ts";
import { containsAddress, parsePrefix } from "../net/prefix.ts";

/** `count` ports of a sandbox starting at `port`, which clients reach starting at `hostPort`. */
export interface PublishedPorts {
  readonly protocol: string;
  readonly hostPort: number;
  readonly port: number;
  readonly count: number;
}

/** What has an address on a network. */
export interface Holder {
  /** "gateway": this host. "host": another host of the cluster. "service": leads to its members. Everything else is a sandbox. */
  readonly kind: string;
  readonly name: string;
  readonly address: string;
  readonly network: { readonly id: string; readonly name: string } | null;
  /** The names of the services that it is a member of. */
  readonly services: readonly string[];
  /** The ports that it publishes. */
  readonly ports?: readonly PublishedPorts[];
}

/** What this host knows about addresses. */
export interface Addresses {
  readonly holders: readonly Holder[];
  readonly networks: readonly { readonly id: string; readonly name: string; readonly ipam: readonly { readonly subnet: string }[] }[];
  /** Reports whether it is one of this host's own. */
  isOwn(address: string): boolean;
}

export const NO_ADDRESSES: Addresses = { holders: [], networks: [], isOwn: () => false };

const RANGES: Readonly<Record<string, string>> = {
  loopback: "is a loopback address, so its packets never leave the sandbox",
  unspecified: "isn't the address of a machine",
  multicast: "has many receivers",
  broadcast: "has many receivers",
};

/** Returns what has an address, unless it is this host. */
export const holderOf = (address: string, { holders }: Addresses): Holder | undefined =>
  holders.find((one) => one.address === address && one.kind !== "gateway");

/**
 * Returns why a fault can't affect an address that nothing has. Null: it can. `routed`: the networks whose sandboxes use this host as their
 * gateway.
 */
export function refusalOf(text: string, { holders, networks, isOwn }: Addresses, routed: ReadonlySet<string>): string | null {
  const address = tryParseAddress(text)!;
  const range = addressRange(address);
  const remedy = "use a sandbox, the address of a machine outside, or `host`";
  // 169.254.169.254 is a server in many clouds.
  if (range === "linkLocal" && address.family === 6) return `${text} is a link-local address, which is only valid on one link: ${remedy}`;
  if (range in RANGES) return `${text} ${RANGES[range]}: ${remedy}`;
  if (isOwn(text) || holders.some((one) => one.address === text)) return null;
  const network = networks.find(
    ({ id, ipam }) => routed.has(id) && ipam.some(({ subnet }) => containsAddress(parsePrefix(subnet), address)),
  );
  return network === undefined ? null : `no sandbox has the address ${text} on network ${network.name}: ${remedy}`;
}
