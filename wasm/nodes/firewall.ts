// firewall: lets sandboxes with limits send only where their rules allow it (firewall/judge).
//
// in   all frames of domains with such a sandbox
// out  lb, l2-forward; port-output (errors, and resets of connections that are forbidden by now); vxlan-encap (errors for other hosts)
// not  here: members of services, since a VIP is an address like others; names, which the resolver turns into rules before it answers
//
import { NODE_FIREWALL, NODE_L2_FORWARD, NODE_LB, NODE_PORT_OUTPUT, NODE_VXLAN_ENCAP } from "../shared/nodes";
import { FROM_UNDERLAY } from "../core/packet";
import { clear, forward, packetAt, waiting } from "../core/vector";
import { passes } from "../firewall/judge";
import * as domains from "../tables/bridge-domain";

export function firewall(): void {
  const n = waiting(NODE_FIREWALL);
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_FIREWALL, i);
    const isForLb = domains.at(packet.domain).hadVips != 0;
    const onward = isForLb ? NODE_LB : NODE_L2_FORWARD;
    const toSender = (packet.flags & FROM_UNDERLAY) != 0 ? NODE_VXLAN_ENCAP : NODE_PORT_OUTPUT;
    if (passes(packet, NODE_PORT_OUTPUT, toSender, onward, isForLb)) forward(onward, packet);
  }
  clear(NODE_FIREWALL);
}
