// Which packets were dropped on watched networks: from whom, to whom and why. Equal drops are one record with a count, so a sender that
// repeats itself leaves room for others.
//
//   dropAt ─> │ source, receiver, port, reason: n packets │ ... DROP_LOG ─> host, which reads and empties it each second
//
// in   IP packets to one receiver, from ethernet-input on: the nodes before it know neither network nor addresses
// not  here: ARP and neighbour discovery that was answered, which is no loss; what the kernel refuses to send, for which only the port is
//      known
//
// @ts-nocheck: AssemblyScript's decorators
import {
  DROP_RECORD_DOMAIN, DROP_RECORD_FROM, DROP_RECORD_IS_ANSWER, DROP_RECORD_LENGTH, DROP_RECORD_PACKETS, DROP_RECORD_PORT,
  DROP_RECORD_PROTOCOL, DROP_RECORD_REASON, DROP_RECORD_RECEIVER, DROP_RECORD_SOURCE,
} from "../shared/abi";
import { DROP_PROXY_CONSUMED } from "../shared/counters";
import { DROP_INDEX, DROP_INDEX_LENGTH, DROP_LOG, DROP_LOG_LENGTH } from "../shared/layout";
import { DROP_LOG_MAX } from "../shared/limits";
import { NODE_ESP_ENCRYPT, NODE_UNDERLAY_OUTPUT } from "../shared/nodes";
import * as ethernet from "../wire/ethernet";
import * as vxlan from "../wire/vxlan";
import * as table from "./hash-table";
import { mix64 } from "./mix";
import { Packet } from "./packet";
import { DESTINATION, highOf, lowOf, SOURCE } from "./rewrite";
import * as transport from "./transport";
import * as watch from "./watch";

/** The first port that Linux assigns to programs that don't ask for a particular port. */
const CHOSEN_PORT: u32 = 32768;

@unmanaged class DropRecord {
  sourceLow: u64;
  sourceHigh: u64;
  receiverLow: u64;
  receiverHigh: u64;
  packets: u64;
  place: u64; // port, domain, from, protocol, reason
  isAnswer: u64;
  unused: u64;
}

if (offsetof<DropRecord>() != DROP_RECORD_LENGTH) ERROR("DropRecord must be 64 bytes");
if (offsetof<DropRecord>("receiverLow") != DROP_RECORD_RECEIVER) ERROR("receiverLow is not at DROP_RECORD_RECEIVER");
if (offsetof<DropRecord>("packets") != DROP_RECORD_PACKETS) ERROR("packets is not at DROP_RECORD_PACKETS");
if (offsetof<DropRecord>("place") != DROP_RECORD_PORT) ERROR("place is not at DROP_RECORD_PORT");
if (offsetof<DropRecord>("isAnswer") != DROP_RECORD_IS_ANSWER) ERROR("isAnswer is not at DROP_RECORD_IS_ANSWER");
// The extra record is where the next drop is composed.
if ((DROP_LOG_MAX + 1) * DROP_RECORD_LENGTH > DROP_LOG_LENGTH) ERROR("DROP_LOG outgrows its region");

@unmanaged class IndexEntry {
  record: u16; // its number + 1, 0: free

  @inline get isFree(): bool {
    return this.record == 0;
  }

  @inline holds(one: DropRecord): bool {
    if (this.record == 0) return false;
    const own = at(this.record - 1);
    return own.place == one.place && own.isAnswer == one.isAnswer && own.sourceHigh == one.sourceHigh &&
      own.receiverHigh == one.receiverHigh && own.sourceLow == one.sourceLow && own.receiverLow == one.receiverLow;
  }

  @inline home(slots: u32): u32 {
    return homeOf(at(this.record - 1), slots);
  }

  @inline moved(_from: u32, _to: u32): void {}
}

const SLOTS: u32 = DROP_INDEX_LENGTH / 2;
if (DROP_LOG_MAX * 2 > DROP_INDEX_LENGTH / 2) ERROR("DROP_INDEX would be more than half full");

let noted: u32 = 0;
let unlisted: u32 = 0;

@inline function at(record: u32): DropRecord {
  return changetype<DropRecord>(<usize>DROP_LOG + <usize>(record * DROP_RECORD_LENGTH));
}

@inline function homeOf(one: DropRecord, slots: u32): u32 {
  const hash = mix64(one.sourceHigh ^ one.place, one.receiverHigh) ^ mix64(one.sourceLow, one.receiverLow);
  return <u32>((hash >> 32) * <u64>slots >> 32);
}

/** Logs a packet and its followers that `node` drops. The caller has checked `watch.armed`. */
export function note(node: u32, packet: Packet, reason: u32): void {
  if (packet.l3 == 0 || !watch.watches(packet.domain) || reason == <u32>DROP_PROXY_CONSUMED) return;
  // Plain frames already have a header from vxlan-encap.
  const isWrapped = packet.gso == 0 && (node == NODE_ESP_ENCRYPT || node == NODE_UNDERLAY_OUTPUT);
  const frame = <usize>packet.offset + (isWrapped ? vxlan.LENGTH : 0);
  if (ethernet.isMulticast(frame)) return;
  const packets = <u32>packet.followers + 1;
  const one = at(noted);
  compose(one, packet, frame + packet.l3, reason);
  const entry = table.search<IndexEntry, DropRecord>(DROP_INDEX, SLOTS, homeOf(one, SLOTS), one);
  if (entry.isFree) {
    if (noted == <u32>DROP_LOG_MAX) {
      unlisted += packets;
      return;
    }
    entry.record = <u16>++noted;
  }
  at(entry.record - 1).packets += packets;
}

function compose(one: DropRecord, packet: Packet, ip: usize, reason: u32): void {
  const record = changetype<usize>(one);
  memory.fill(record, 0, DROP_RECORD_LENGTH);
  store<u64>(record, lowOf(ip, SOURCE), DROP_RECORD_SOURCE);
  store<u64>(record, highOf(ip, SOURCE), DROP_RECORD_SOURCE + 8);
  store<u64>(record, lowOf(ip, DESTINATION), DROP_RECORD_RECEIVER);
  store<u64>(record, highOf(ip, DESTINATION), DROP_RECORD_RECEIVER + 8);
  store<u16>(record, packet.domain, DROP_RECORD_DOMAIN);
  store<u16>(record, packet.port, DROP_RECORD_FROM);
  store<u8>(record, <u8>reason, DROP_RECORD_REASON);
  if (!transport.read(ip, packet.length - packet.l3)) return;
  store<u8>(record, <u8>transport.protocol(), DROP_RECORD_PROTOCOL);
  if (transport.isLaterFragment() || !transport.hasPorts(transport.protocol())) return;
  const isAnswer = transport.source() < CHOSEN_PORT && transport.destination() >= CHOSEN_PORT;
  store<u16>(record, <u16>(isAnswer ? transport.source() : transport.destination()), DROP_RECORD_PORT);
  store<u8>(record, <u8>isAnswer, DROP_RECORD_IS_ANSWER);
}

/** How many records there are. */
export function count(): u32 {
  return noted;
}

/** Empties the log. Returns how many packets didn't fit into it. */
export function clear(): u32 {
  const missing = unlisted;
  noted = 0;
  unlisted = 0;
  memory.fill(DROP_INDEX, 0, DROP_INDEX_LENGTH);
  return missing;
}
