// What the firewall reads from the headers of ICMP and TCP.
//
// @ts-nocheck: AssemblyScript's decorators
import { IP_PROTOCOL_ICMP, IP_PROTOCOL_ICMPV6, IP_PROTOCOL_TCP } from "../shared/protocol";
import * as icmp from "../wire/icmp";
import * as icmpv6 from "../wire/icmpv6";
import * as tcp from "../wire/tcp";
import { Packet } from "../core/packet";
import * as transport from "../core/transport";

@inline export function isIcmp(protocol: u32): bool {
  return protocol == <u32>IP_PROTOCOL_ICMP || protocol == <u32>IP_PROTOCOL_ICMPV6;
}

/** Reports whether the ICMP message at `message` is an error. */
@inline export function isError(protocol: u32, message: usize): bool {
  const type = icmp.type(message);
  return protocol == <u32>IP_PROTOCOL_ICMP ? icmp.isError(type) : icmpv6.isError(type);
}

/** The ports of the packet that `transport` has read. Echo requests and replies use their identifier instead, which both have in common. */
export function portsOf(ip: usize, length: u32): u32 {
  if (!isIcmp(transport.protocol()) || transport.offset() + icmp.LENGTH > length) return transport.ports();
  const identifier: u32 = load<u16>(ip + transport.offset(), icmp.IDENTIFIER);
  return identifier | (identifier << 16);
}

@inline export function tcpFlagsOf(packet: Packet): u32 {
  return packet.l4 != 0 && <u32>packet.protocol == <u32>IP_PROTOCOL_TCP ? tcp.flags(<usize>packet.offset + packet.l4) : 0;
}
