// Sends a TCP super-frame to another Weft as it is. The kernel cuts it into datagrams, with a mark at the beginning of each, and the other
// host's kernel joins them again. So neither engine has to write, read or sum the headers of each segment.
//
//   super-frame    │ headers │ payload ...........................................│
//                      │ copied        ▲ bytes ▲ bytes              ▲ bytes
//                      ▼               ▼ mark  ▼ mark               ▼ mark
//   datagrams      │ first mark, displaced bytes, headers, payload │ mark, payload │ ... │ mark, payload │
//
// Each mark displaces eight bytes of the payload, and the first datagram carries them. So the payload stays in one piece, where native put
// it. Datagrams are as long as those of segments in VXLAN. A super-frame that is too long for one message goes in several parts.
//
// in   a packet with gso set, for a VTEP that accepts whole frames (tables/agreement); its run
// out  messages behind what the run has
// not  here: what the other host does (offload/rejoin)
//
// @ts-nocheck: AssemblyScript's decorators
import { VNET_GSO_TCPV4, VNET_GSO_TCPV6 } from "../shared/abi";
import { COUNTER_WHOLE_FRAMES } from "../shared/counters";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as piece from "../wire/piece";
import * as tcp from "../wire/tcp";
import * as arena from "../core/arena";
import { copy8 } from "../core/bytes";
import { add } from "../core/counters";
import { Packet, SHARED } from "../core/packet";
import * as runs from "../core/runs";
import * as workers from "../core/workers";
import { fit } from "./part";

/** With its outer headers, even IPv6, a message stays below 64 KB. The kernel would fragment longer ones. */
export const MESSAGE_MAX: u32 = 65470;
/** Room for the headers of a frame: two tags, IPv6, and TCP with all options. */
export const HEADERS_MAX: u32 = 128;
const HEAD_MAX: u32 = piece.DISPLACED + piece.PIECES_MAX * piece.LENGTH + HEADERS_MAX;

/** The frame's number. Its upper three bits are the worker's, because two workers may send from the same socket. */
let last: u32 = 0;

/** Reports whether the super-frame can be sent whole. */
@inline export function isWhole(packet: Packet): bool {
  const ip = packet.gso == VNET_GSO_TCPV4 ? ipv4.LENGTH : packet.gso == VNET_GSO_TCPV6 ? ipv6.LENGTH : 0;
  return (
    ip != 0 && (packet.flags & SHARED) == 0 && <u32>packet.segment >= piece.SEGMENT_MIN && <u32>packet.l4 == <u32>packet.l3 + ip &&
    <u32>packet.payload >= <u32>packet.l4 + tcp.LENGTH && packet.length > <u32>packet.payload
  );
}

/** Sends the super-frame, for which `isWhole` is true. If there is no room, changes nothing and reports false. */
export function sendWhole(packet: Packet, run: runs.Run, vni: u32): bool {
  const headers: u32 = packet.payload;
  const size: u32 = packet.segment;
  const payload = packet.length - headers;
  const segments = (payload + size - 1) / size;
  // One more piece than there are segments is enough: each piece has room for a segment, and the first piece's displaced bytes fill less
  // than one more.
  const most = min<u32>(piece.PIECES_MAX - 1, (MESSAGE_MAX - HEAD_MAX) / size);
  const parts = (segments + most - 1) / most;
  const each = (segments + parts - 1) / parts * size;
  let head = arena.scratch(parts * HEAD_MAX);
  if (head == 0) return false;
  for (let from: u32 = 0; from < payload; from += each) {
    sendPart(packet, run, vni, head, from, min(each, payload - from));
    head += HEAD_MAX;
  }
  add(COUNTER_WHOLE_FRAMES, 1);
  return true;
}

/** Sends `length` bytes of the payload, starting at byte `from`. The first datagram begins at `head`, where there is room for it. */
function sendPart(packet: Packet, run: runs.Run, vni: u32, head: usize, from: u32, length: u32): void {
  const payload: u32 = packet.payload;
  const datagram = piece.LENGTH + payload + packet.segment;
  const pieces = (piece.DISPLACED - piece.LENGTH + payload + length + datagram - piece.LENGTH - 1) / (datagram - piece.LENGTH);
  const frame = head + piece.DISPLACED + (pieces - 1) * piece.LENGTH;
  last = (last + 1) & 0x1fff;
  let mark = piece.markOf(last | (workers.own() << 13), vni, pieces);
  store<u64>(head, mark);
  store<u64>(head, 0, piece.LENGTH);
  const shape = piece.headers(head);
  shape.segment = packet.segment;
  shape.l3 = packet.l3;
  shape.l4 = <u8>packet.l4;
  shape.payload = <u8>payload;
  copy8(frame, packet.offset, payload);
  fit(frame, shape, from, length, from + length == packet.length - payload);

  const headLength = <u32>(frame - head) + payload;
  const slice = <usize>packet.offset + payload + from;
  let place = slice + datagram - headLength;
  for (let displaced = head + piece.DISPLACED; displaced < frame; displaced += piece.LENGTH) {
    mark += piece.STEP;
    store<u64>(displaced, load<u64>(place));
    store<u64>(place, mark);
    place += datagram;
  }
  runs.addMessage(run, from == 0 ? 1 : 0, datagram, pieces, <u32>head, headLength, <u32>slice, length);
}
