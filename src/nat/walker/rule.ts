// Other programs' firewall rules in one form, whether nft or iptables has listed them.

/** What a rule can ask about a packet, with a pattern for each program's words. "Original" means before DNAT. */
export const FIELDS = [
  { field: "in", nft: "iif(?:name)?", iptables: "-i" },
  { field: "out", nft: "oif(?:name)?", iptables: "-o" },
  { field: "isBridged", nft: null, iptables: "--physdev-is-bridged" },
  { field: "packetType", nft: "(?:meta )?pkttype", iptables: "--pkt-type" },
  { field: "family", nft: "meta nfproto", iptables: null },
  { field: "source", nft: "ip6? saddr", iptables: "-s|--src-range" },
  { field: "destination", nft: "ip6? daddr", iptables: "-d|--dst-range" },
  { field: "destinationType", nft: "fib daddr type", iptables: "--dst-type" },
  { field: "protocol", nft: "meta l4proto|ip protocol|ip6 nexthdr", iptables: "-p|--ctproto" },
  { field: "sourcePort", nft: "(?:tcp|udp|th) sport", iptables: "--sports?" },
  { field: "port", nft: "(?:tcp|udp|th) dport", iptables: "--dports?" },
  { field: "eitherPort", nft: null, iptables: "--ports" },
  { field: "tcpFlags", nft: null, iptables: "--tcp-flags" },
  { field: "state", nft: "ct state|ct status", iptables: "--ctstate|--state" },
  { field: "direction", nft: null, iptables: "--ctdir" },
  { field: "originalDestination", nft: null, iptables: "--ctorigdst" },
  { field: "originalPort", nft: "ct original proto-dst", iptables: "--ctorigdstport" },
] as const;
export type Field = (typeof FIELDS)[number]["field"];

export interface Condition {
  /** Null: Weft doesn't understand the condition. */
  readonly field: Field | null;
  readonly isNegated: boolean;
  /** The field has to match one of them. They are spelt as in nft: `br-*`, `10.0.0.0/8`, `80-90`, `new`, `@set`. */
  readonly values: readonly string[];
}

export const NOT_UNDERSTOOD: Condition = { field: null, isNegated: false, values: [] };

export interface Rule {
  readonly conditions: readonly Condition[];
  /** A reject is a "drop". "continue": it only counts, logs or marks. "unknown": it may do anything, as a queue to a program does. */
  readonly action: "accept" | "drop" | "return" | "jump" | "goto" | "continue" | "unknown";
  /** The chain of a jump or goto. */
  readonly target?: string;
}

/** A chain at which the kernel begins. A packet has to pass all base chains of its hook. */
export interface BaseChain {
  /** "ip filter" */
  readonly table: string;
  readonly name: string;
  readonly policy: "accept" | "drop";
  /** Returns the rules of any chain in the same table. */
  readonly rules: (chain: string) => Promise<readonly Rule[]>;
}
