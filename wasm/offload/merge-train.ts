// Merges a train (core/train) for a TAP. The result is the same as if each of its packets had been offered (offload/aggregates).
//
// ethernet-input has already compared most headers of a train. So once one of its TCP segments has joined an aggregate, only the fields
// that may differ within a train are compared for the next ones. Most traffic of an encrypted network takes this path.
//
// in   gro: the first packet, with its followers
// not  here: the first two segments of an aggregate, the one that closes it, UDP, and checksums that must be verified. `offer` takes these
//
// @ts-nocheck: AssemblyScript's decorators
import { GRO_SEGMENTS_MAX } from "../shared/limits";
import { ETHERTYPE_IPV4, IP_PROTOCOL_TCP } from "../shared/protocol";
import * as ipv4 from "../wire/ipv4";
import * as tcp from "../wire/tcp";
import { tx } from "../core/counters";
import { NEEDS_CHECKSUM, Packet, SIZE } from "../core/packet";
import { follower } from "../core/train";
import { Aggregate } from "./aggregate";
import { offer } from "./aggregates";
import { hasGoodIpv4Checksum, hasSameOptions, IP_LENGTH_MAX } from "./merging";
import { addPayload } from "./super-frame";

/** Offers a packet and its followers to `leader.toPort`. `takesUdp`: the port accepts UDP super-frames. */
export function offerTrain(leader: Packet, takesUdp: bool): void {
  const followers: u32 = leader.followers;
  leader.followers = 0;
  const isSimple = <u32>leader.protocol == <u32>IP_PROTOCOL_TCP && (leader.flags & NEEDS_CHECKSUM) != 0;
  offer(leader, takesUdp);
  for (let n: u32 = 1; n <= followers; n++) {
    const packet = follower(leader, n);
    const aggregate = offer(packet, takesUdp);
    if (isSimple && aggregate !== null) n += joinNext(aggregate, packet, followers - n);
  }
}

/** Adds up to `left` packets of the train that come after `last`, which has just joined. Returns how many. */
function joinNext(aggregate: Aggregate, last: Packet, left: u32): u32 {
  const l3: usize = last.l3;
  const l4: usize = last.l4;
  const headers: u32 = last.payload;
  const model = <usize>last.offset + l4;
  const isIpv4 = <u32>last.ethertype == <u32>ETHERTYPE_IPV4;
  const size = aggregate.size;
  const segments = aggregate.segments;
  const step: u32 = aggregate.step;
  const fitting = (IP_LENGTH_MAX - (headers - <u32>l3) - aggregate.bytes) / size;
  const most = min(left, min(fitting, GRO_SEGMENTS_MAX - 1 - segments));
  let identification: u32 = aggregate.identification;
  let sequence = aggregate.sequence;
  let count: u32 = 0;
  for (; count < most; count++) {
    const frame: usize = changetype<Packet>(changetype<usize>(last) + SIZE * (<usize>count + 1)).offset;
    if (tcp.sequence(frame + l4) != sequence || !hasSameFields(model, frame + l4, <usize>headers - l4)) break;
    if (isIpv4) {
      const next = (identification + step) & 0xffff;
      if (ipv4.identification(frame + l3) != next || !hasGoodIpv4Checksum(frame + l3)) break;
      identification = next;
    }
    addPayload(aggregate, <u32>frame + headers, size, segments + count);
    sequence += size;
  }
  aggregate.segments = segments + count;
  aggregate.bytes += count * size;
  aggregate.sequence = sequence;
  aggregate.identification = <u16>identification;
  tx(last, count);
  return count;
}

/** Compares two TCP headers of `length` bytes, except for ports, sequence number and checksum. */
@inline function hasSameFields(a: usize, b: usize, length: usize): bool {
  return load<u64>(a, 8) == load<u64>(b, 8) && hasSameOptions(a, b, length);
}
