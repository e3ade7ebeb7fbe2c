// Trains: consecutive packets from another host that have the same headers, as the segments of a super-frame do. Each node would treat them
// alike, so only the first one crosses the graph:
//
//   underlay ─> │ 0 │ 1 │ 2 │ 3 │ ─> ethernet-input ─> │ 0, followers: 3 │ ─> ... lb ─> l2-forward ─> │ 0 │ 1 │ 2 │ 3 │
//
// After l2-forward, each continues by itself, with the first one's descriptor, and the MACs and addresses that lb has given it. A train for
// a TAP stays together until gro merges it (offload/merge-train). If the first one is dropped, all are, and their sender gets one error.
//
// in   ethernet-input: each packet from the underlay, in order. The descriptors of a train are neighbours in the pool
// out  l2-forward, gro: `follower`
// not  here: checksums, sequence numbers and TCP options, which only gro compares. While there are captures or traces, ethernet-input makes
//      no trains, since these show each packet at each node
//
// @ts-nocheck: AssemblyScript's decorators
import { ETHERTYPE_IPV4, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../shared/protocol";
import * as ethernet from "../wire/ethernet";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as tcp from "../wire/tcp";
import * as udp from "../wire/udp";
import { FROM_UNDERLAY, NEEDS_CHECKSUM, Packet, SIZE } from "./packet";
import { DESTINATION, highOf, lowOf, setAddress, SOURCE } from "./rewrite";

const L4_IN_IPV4: u32 = ethernet.LENGTH + ipv4.LENGTH;
const L4_IN_IPV6: u32 = ethernet.LENGTH + ipv6.LENGTH;

/** The last packet accepted by ethernet-input, if it came from the underlay and has a transport header. */
let last: Packet | null = null;
/** What its checksum field would hold if the sender's kernel had left the sum to hardware. NO_SUM: flags tell whether it did. */
let unfinished: u32 = 0;

/** Never equals a checksum field. */
export const NO_SUM: u32 = 0x10000;

/** Ends the train. */
@inline export function end(): void {
  last = null;
}

/** Lets the next packets join this packet, which ethernet-input has accepted. `unfinishedSum` is that of core/checksum, or NO_SUM. */
@inline export function begin(packet: Packet, unfinishedSum: u32): void {
  if ((packet.flags & FROM_UNDERLAY) == 0 || packet.l4 == 0) return;
  last = packet;
  unfinished = unfinishedSum;
}

/** Reports whether the packet belongs to the train, and adds it if so. The packet isn't classified yet. */
@inline export function joins(packet: Packet): bool {
  const leader = last;
  if (leader === null) return false;
  // Packets of other flows mostly have different ports, and cost no more than this test.
  const l4: usize = leader.l4;
  if (load<u32>(<usize>leader.offset + l4) != load<u32>(<usize>packet.offset + l4)) return false;
  if (!isNext(leader, packet) || !mayLead(leader) || !hasSameHeaders(leader, packet)) return false;
  leader.followers++;
  return true;
}

@inline function mayLead(packet: Packet): bool {
  const frame: usize = packet.offset;
  const l4: u32 = packet.l4;
  if (<u32>packet.l3 != ethernet.LENGTH || ethernet.isMulticast(frame)) return false;
  if (l4 != (<u32>packet.ethertype == <u32>ETHERTYPE_IPV4 ? L4_IN_IPV4 : L4_IN_IPV6)) return false;
  if (<u32>packet.protocol == <u32>IP_PROTOCOL_UDP) return true;
  // lb must see flags that open or close a connection.
  return <u32>packet.protocol == <u32>IP_PROTOCOL_TCP && isData(frame + l4);
}

@inline function isData(header: usize): bool {
  return (tcp.flags(header) | tcp.PSH) == (tcp.ACK | tcp.PSH);
}

@inline function isNext(leader: Packet, packet: Packet): bool {
  const a = changetype<usize>(leader);
  const b = changetype<usize>(packet);
  return (
    b == a + SIZE * (<usize>leader.followers + 1) &&
    load<u64>(a, offsetof<Packet>("length")) == load<u64>(b, offsetof<Packet>("length")) && // and the flags, which a leader with an
    // unfinished checksum or a fragment has more of
    load<u64>(a, offsetof<Packet>("domain")) == load<u64>(b, offsetof<Packet>("domain")) && // port, VTEP, toPort
    leader.ecn == packet.ecn
  );
}

@inline function hasSameHeaders(leader: Packet, packet: Packet): bool {
  const a: usize = leader.offset;
  const b: usize = packet.offset;
  const l4: usize = leader.l4;
  // MACs, ethertype and the first two bytes of IP.
  if (load<u64>(a) != load<u64>(b) || load<u64>(a, 8) != load<u64>(b, 8)) return false;
  if (<u32>l4 == L4_IN_IPV4) {
    // Length; fragment, TTL and protocol.
    if (load<u16>(a, 16) != load<u16>(b, 16) || load<u32>(a, 20) != load<u32>(b, 20)) return false;
  } else if (load<u64>(a, 14) != load<u64>(b, 14)) {
    return false;
  }
  if (!hasSameAddresses(a, b, <u32>l4)) return false;
  if (<u32>leader.protocol == <u32>IP_PROTOCOL_UDP) {
    return udp.datagramLength(a + l4) == udp.datagramLength(b + l4) && udp.checksumRaw(b + l4) != unfinished;
  }
  return tcp.headerLength(a + l4) == tcp.headerLength(b + l4) && isData(b + l4) && tcp.checksumRaw(b + l4) != unfinished;
}

@inline function hasSameAddresses(a: usize, b: usize, l4: u32): bool {
  if (l4 == L4_IN_IPV4) return load<u64>(a, 26) == load<u64>(b, 26);
  return !v128.any_true(v128.or(v128.xor(v128.load(a, 22), v128.load(b, 22)), v128.xor(v128.load(a, 38), v128.load(b, 38))));
}

/** Follower `n` of a packet, starting at 1, as if it had crossed the graph itself. `leader.followers` is already 0. */
export function follower(leader: Packet, n: u32): Packet {
  const from = changetype<usize>(leader);
  const to = from + SIZE * <usize>n;
  const packet = changetype<Packet>(to);
  const offset = packet.offset;
  v128.store(to, v128.load(from));
  v128.store(to, v128.load(from, 16), 16);
  v128.store(to, v128.load(from, 32), 32);
  packet.offset = offset;
  const a: usize = leader.offset;
  const b: usize = offset;
  store<u64>(b, load<u64>(a));
  store<u32>(b, load<u32>(a, 8), 8);
  if (!hasSameAddresses(a, b, packet.l4)) {
    adopt(a, packet, SOURCE);
    adopt(a, packet, DESTINATION);
  }
  return packet;
}

/** Gives the packet an address of the frame `from`. */
function adopt(from: usize, packet: Packet, source: bool): void {
  const low = lowOf(from + ethernet.LENGTH, source);
  const high = highOf(from + ethernet.LENGTH, source);
  const frame: usize = packet.offset;
  const ip = frame + ethernet.LENGTH;
  if (low == lowOf(ip, source) && high == highOf(ip, source)) return;
  setAddress(ip, source, low, high, frame + packet.l4, packet.protocol, (packet.flags & NEEDS_CHECKSUM) != 0);
}
