// Congestion marks across the tunnel (RFC 6040). The outer IP header gets the inner one's ECN field, and marks that routers set there are
// copied back into the inner header.
//
//     inner      outer: Not-ECT   ECT(0)    ECT(1)    CE          figure 4
//     Not-ECT           Not-ECT   Not-ECT   Not-ECT   dropped
//     ECT(0)            ECT(0)    ECT(0)    ECT(1)    CE
//     ECT(1)            ECT(1)    ECT(1)    ECT(1)    CE
//     CE                CE        CE        CE        CE
//
// Frames without an IP header have no ECN field. They are sent as Not-ECT and accepted with any outer field.
//
// @ts-nocheck: AssemblyScript's decorators
import { ETHERTYPE_IPV4, ETHERTYPE_IPV6 } from "../shared/protocol";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import { Packet } from "./packet";

const NOT_CAPABLE: u32 = 0;
const ECT_1: u32 = 1;
const ECT_0: u32 = 2;
const EXPERIENCED: u32 = 3;

/** The ECN field for the outer header of a frame that enters a tunnel. */
@inline export function outerEcn(packet: Packet): u32 {
  if (packet.l3 == 0) return NOT_CAPABLE;
  const ip = <usize>packet.offset + packet.l3;
  if (<u32>packet.ethertype == <u32>ETHERTYPE_IPV4) return ipv4.ecn(ip);
  return <u32>packet.ethertype == <u32>ETHERTYPE_IPV6 ? ipv6.ecn(ip) : NOT_CAPABLE;
}

/** Copies the outer header's field, `packet.ecn`, into the inner one. Reports false if the packet must be dropped. */
export function takeMark(packet: Packet): bool {
  const outer: u32 = packet.ecn;
  const isIpv4 = <u32>packet.ethertype == <u32>ETHERTYPE_IPV4;
  if (packet.l3 == 0 || (!isIpv4 && <u32>packet.ethertype != <u32>ETHERTYPE_IPV6)) return true;
  const ip = <usize>packet.offset + packet.l3;
  const inner = isIpv4 ? ipv4.ecn(ip) : ipv6.ecn(ip);
  if (inner == NOT_CAPABLE) return outer != EXPERIENCED;
  if (outer == inner || (outer != EXPERIENCED && !(outer == ECT_1 && inner == ECT_0))) return true;
  if (isIpv4) ipv4.setEcn(ip, outer);
  else ipv6.setEcn(ip, outer);
  return true;
}
