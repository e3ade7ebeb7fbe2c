// Finds out whether a firewall on this host drops what a peer sends to a port. The peer can't tell: it gets no answer, whether its
// packets arrive or not.
//
// Only a definite drop counts. So a closed port may be missed, but an open one is never reported.
import { formatRange, type Protocol } from "../net/port-spec.ts";
import { isIpv6 } from "../net/text.ts";
import { chainText, type Firewalls, iptablesOf, isForFamily, targetsOf } from "./walker/firewalls.ts";
import { addressIs, firstPacket, GATEWAY_NAME, interfaceIs, type Match, numberIs, oneOf, type Packet } from "./walker/packet.ts";
import type { BaseChain } from "./walker/rule.ts";
import { type Path, walk } from "./walker/walk.ts";

export interface Datagram {
  /** Absent: any host, so a port that is open for some counts as open. */
  readonly from?: string;
  readonly to: string;
  /** Where it arrives. Absent: on any interface that may lead to other hosts. */
  readonly interfaceName?: string | undefined;
  readonly port: number;
  /** For the command: how many ports it opens, beginning with `port`. Default: 1. */
  readonly count?: number;
  /** Default: UDP. */
  readonly protocol?: Protocol;
  /** The address or subnet for which the command opens the port. Default: all. */
  readonly only?: string;
}

export interface ShutPort {
  /** "chain INPUT of the nftables table ip filter" */
  readonly by: string;
  /** The command that opens it, in the language of the program that configured the firewall. */
  readonly command: string;
}

/** Makes firewalld's permanent rules effective. */
export const RELOAD_FIREWALLD = "firewall-cmd --reload";

/** Docker and Weft accept everything from their own bridges, but no other host is behind these. */
const mayLeadOutside = (name: string): Match => (name === "lo" || name === "docker0" || GATEWAY_NAME.test(name) ? false : null);

/** The first packet to a port of this host. */
export const arriving = ({ from, to, interfaceName, port, protocol = "udp" }: Datagram): Packet => ({
  ...firstPacket(isIpv6(to) ? 6 : 4, protocol),
  ...(from !== undefined && { source: addressIs(from) }),
  ...(to !== "0.0.0.0" && { destination: addressIs(to) }),
  in: interfaceName === undefined ? mayLeadOutside : interfaceIs(interfaceName),
  // A `notrack` rule at an earlier hook may have exempted it from conntrack.
  state: (value) => (value === "untracked" ? null : value === "new"),
  destinationType: oneOf("local"),
  // Clients send from high ports, and so do tunnels (RFC 7348 section 5).
  sourcePort: (value) => (Number(value) < 1024 ? false : null),
  port: numberIs(port),
});

/** Returns the first chain that drops the datagram; null: it arrives, as far as is known. */
export async function shutPort(datagram: Datagram, firewalls: Firewalls): Promise<ShutPort | null> {
  for (const chain of await firewalls("input")) {
    if (!isForFamily(chain, isIpv6(datagram.to) ? 6 : 4)) continue;
    const { verdict, path } = await walk(chain, arriving(datagram));
    if (verdict === "drop") return { by: chainText(chain), command: await opening(datagram, chain, path) };
  }
  return null;
}

/** ufw appends a new rule, so an earlier one that denies the client would still win. `path`: to the rule that drops it. */
export const ufwVerb = (path: Path): string => (/ufw6?-user-/.test(path.at(-1)?.chain ?? "") ? "prepend allow" : "allow");

/**
 * Returns the zone in which firewalld judges the datagram. The zones of sources come first, so it is the last one that the datagram may
 * enter. Undefined: the rules name none.
 */
async function zoneOf(datagram: Datagram, chain: BaseChain): Promise<string | undefined> {
  let zone: string | undefined;
  const rules: BaseChain["rules"] = (name) => {
    zone = /^filter_IN_(?!policy_)(.+)_allow$/.exec(name)?.[1] ?? zone;
    return chain.rules(name);
  };
  await walk({ ...chain, rules }, arriving(datagram));
  return zone;
}

/** The command that lets the datagram pass this chain of the input hook. `path`: to the rule that drops it. */
export async function opening(datagram: Datagram, chain: BaseChain, path: Path): Promise<string> {
  const { to, port: first, count = 1, protocol = "udp", only } = datagram;
  const { table, name } = chain;
  const range = formatRange({ first, last: first + count - 1 });
  const port = iptablesOf(chain) === null ? range : range.replace("-", ":");
  const [ip, family] = isIpv6(to) ? ["ip6", "ipv6"] : ["ip", "ipv4"];
  const iptables = iptablesOf(chain);
  const rich = `--add-rich-rule='rule family=${family} source address=${only} port port=${port} protocol=${protocol} accept'`;
  if (table === "inet firewalld") {
    const zone = await zoneOf(datagram, chain);
    const inZone = zone === undefined ? "" : `--zone=${zone} `;
    return `firewall-cmd --permanent ${inZone}${only ? rich : `--add-port=${port}/${protocol}`} && ${RELOAD_FIREWALLD}`;
  }
  if ((await targetsOf(chain)).some((target) => /^ufw6?-/.test(target)))
    return `ufw ${ufwVerb(path)} ${only ? `from ${only} to any port ${port} proto ${protocol}` : `${port}/${protocol}`}`;
  if (iptables !== null) return `${iptables} -I INPUT ${only ? `-s ${only} ` : ""}-p ${protocol} --dport ${port} -j ACCEPT`;
  return `nft insert rule ${table} ${name} ${only ? `${ip} saddr ${only} ` : ""}${protocol} dport ${port} accept`;
}
