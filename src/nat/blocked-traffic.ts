// Asks one base chain whether it drops a network's new connections in general. Rules for single ports or servers don't count, so a
// firewall that opens only these is closed. One that may accept the traffic, as for some uplinks or the members of a set, is open.
import { bareAddress, isIpv6 } from "../net/text.ts";
import { addressIs, firstPacket, GATEWAY_NAME, interfaceIs, oneOf, type Packet, UNNAMED } from "./walker/packet.ts";
import type { BaseChain } from "./walker/rule.ts";
import { isNotUnderstood, type Path, walk } from "./walker/walk.ts";

export interface Traffic {
  readonly entrance: string;
  /** The gateway of the destination, which is in the sources' network. Null: it is outside, so behind none of `gateways`. */
  readonly exit: string | null;
  readonly gateways: readonly string[];
  /** The sources, with one subnet for each family. */
  readonly subnets: readonly string[];
}

export interface Drop {
  readonly path: Path;
  /** False: a rule that Weft doesn't understand may accept the traffic. */
  readonly isCertain: boolean;
}

function packetOf({ entrance, exit, gateways }: Traffic, subnet: string): Packet {
  const address = bareAddress(subnet);
  return {
    ...firstPacket(isIpv6(address) ? 6 : 4, "tcp"),
    in: interfaceIs(entrance),
    out: exit !== null ? interfaceIs(exit) : (name) => (gateways.includes(name) || GATEWAY_NAME.test(name) ? false : null),
    source: addressIs(address),
    destination: exit !== null ? addressIs(address) : UNNAMED,
    destinationType: oneOf("unicast"),
    sourcePort: UNNAMED,
    port: UNNAMED,
    originalPort: UNNAMED,
  };
}

/** Null: the traffic may pass. A firewall that has just never been opened for one of the families counts as open. */
export async function dropOf(chain: BaseChain, traffic: Traffic): Promise<Drop | null> {
  const drops: Drop[] = [];
  for (const packet of traffic.subnets.map((subnet) => packetOf(traffic, subnet))) {
    const { verdict, path } = await walk(chain, packet, (step) => (isNotUnderstood(step) ? false : null));
    if (verdict === "drop") drops.push({ path, isCertain: (await walk(chain, packet)).verdict === "drop" });
  }
  const namesFamily = ({ path }: Drop): boolean => path.some(({ rule }) => rule.conditions.some(({ field }) => field === "family"));
  return drops.find(namesFamily) ?? (drops.length === traffic.subnets.length ? drops[0]! : null);
}
