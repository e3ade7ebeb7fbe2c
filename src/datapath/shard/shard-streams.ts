// ESP that travels in TCP streams, in a shard. The engine sees one more ESP port, but no socket is behind it: the main thread has the
// streams (../esp-streams.ts). A stream without room refuses datagrams here, so the engine counts them, and no queue grows on the way.
import * as abi from "../../../wasm/shared/abi.ts";
import { IOVECS, RX_ARENA, TX_RING } from "../../../wasm/shared/layout.ts";
import { HEADROOM, RX_BATCH_BYTES, RX_BATCH_MAX, TAILROOM } from "../../../wasm/shared/limits.ts";
import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import { OWN_STREAM_ADDRESS } from "../../net/stream-address.ts";
import { RECORD_HEADER_BYTES, recordsIn, writeRecordHeader } from "../../net/stream-records.ts";
import { addressBytes } from "../address-codec.ts";
import { rxDescriptor, type Views } from "../memory.ts";
import { type Notify, STREAM_HANDED, STREAM_ROOM, type StreamRoom } from "../messages.ts";

/** Short datagrams, such as pings and the sandboxes' TCP ACKs, get extra room, so bulk traffic doesn't crowd them out. */
const SHORT = { bytes: 256, extraRoomBytes: 32 * 1024 } as const;
const MEMBER_IN_ADDRESS = 12;
const ALIGNMENT = 64;
const OWN_ADDRESS = addressBytes(OWN_STREAM_ADDRESS);

export class ShardStreams {
  readonly #views: Views;
  readonly #notify: Notify;
  /** By the number of the host at the other end. */
  readonly #rooms = new Map<number, Int32Array>();

  constructor(views: Views, notify: Notify) {
    this.#views = views;
    this.#notify = notify;
  }

  setRooms(rooms: readonly StreamRoom[]): void {
    for (const { member, counters } of rooms) {
      if (counters === null) this.#rooms.delete(member);
      else this.#rooms.set(member, counters);
    }
  }

  /** Sends the port's transmit descriptors, and empties them so that the poller skips them. Returns how many were refused. */
  send(port: number, filled: number): number {
    const { data } = this.#views;
    const admitted = new Map<number, number[]>();
    let refused = 0;
    for (let i = 0; i < filled; i++) {
      const descriptor = TX_RING + i * abi.TX_DESCRIPTOR_LENGTH;
      if (data.getUint16(descriptor + abi.TX_PORT, true) !== port) continue;
      const member = data.getUint32(data.getUint32(descriptor + abi.TX_DESTINATION, true) + MEMBER_IN_ADDRESS);
      const errno = this.#admit(member, this.#lengthOf(descriptor));
      if (errno === 0) {
        if (!admitted.has(member)) admitted.set(member, []);
        admitted.get(member)!.push(descriptor);
        continue;
      }
      data.setUint16(descriptor + abi.TX_ERRNO, errno, true);
      data.setUint32(descriptor + abi.TX_IOVECS, 0, true);
      refused++;
    }
    for (const [member, descriptors] of admitted) {
      const records = this.#takeRecords(descriptors);
      this.#notify({ notice: "stream-records", member, records }, [records.buffer]);
    }
    return refused;
  }

  #lengthOf(descriptor: number): number {
    return this.#views.data.getUint32(descriptor + abi.TX_LENGTH, true);
  }

  /** Returns 0, or the reason for a refusal. */
  #admit(member: number, length: number): number {
    const counters = this.#rooms.get(member);
    if (counters === undefined) return abi.TX_ERRNO_STREAM_CLOSED;
    const room = Atomics.load(counters, STREAM_ROOM) - Atomics.load(counters, STREAM_HANDED);
    if (room + (length <= SHORT.bytes ? SHORT.extraRoomBytes : 0) <= 0) return abi.TX_ERRNO_STREAM_FULL;
    Atomics.add(counters, STREAM_HANDED, RECORD_HEADER_BYTES + length);
    return 0;
  }

  #takeRecords(descriptors: readonly number[]): Buffer<ArrayBuffer> {
    const { data, bytes } = this.#views;
    const records = Buffer.allocUnsafeSlow(descriptors.reduce((sum, one) => sum + RECORD_HEADER_BYTES + this.#lengthOf(one), 0));
    let at = 0;
    for (const descriptor of descriptors) {
      writeRecordHeader(records, at, this.#lengthOf(descriptor), data.getUint32(descriptor + abi.TX_SEGMENT, true));
      at += RECORD_HEADER_BYTES;
      let iovec = IOVECS + data.getUint32(descriptor + abi.TX_IOVEC, true) * abi.IOVEC_LENGTH;
      for (let left = data.getUint32(descriptor + abi.TX_IOVECS, true); left > 0; left--) {
        const offset = data.getUint32(iovec + abi.IOVEC_OFFSET, true);
        const length = data.getUint32(iovec + abi.IOVEC_BYTES, true);
        records.set(bytes.subarray(offset, offset + length), at);
        at += length;
        iovec += abi.IOVEC_LENGTH;
      }
      data.setUint32(descriptor + abi.TX_IOVECS, 0, true);
    }
    return records;
  }

  /** Fills the receive ring as a poll would, and yields the number of descriptors whenever a batch is complete. */
  *receive(port: number, member: number, records: Uint8Array): Generator<number> {
    const { data, bytes } = this.#views;
    let at = RX_ARENA;
    let count = 0;
    for (const { datagrams, segment } of recordsIn(records)) {
      if (count === RX_BATCH_MAX || at - RX_ARENA >= RX_BATCH_BYTES) {
        yield count;
        at = RX_ARENA;
        count = 0;
      }
      const offset = at + HEADROOM;
      bytes.set(datagrams, offset);
      bytes.set(OWN_ADDRESS, offset + abi.RX_SENDER_ADDRESS);
      data.setUint32(offset + abi.RX_SENDER_ADDRESS + MEMBER_IN_ADDRESS, member);
      bytes.set(OWN_ADDRESS, offset + abi.RX_LOCAL_ADDRESS);
      data.setUint16(offset + abi.RX_SENDER_PORT, ESP_UDP_PORT, true);
      data.setUint8(offset + abi.RX_TOS, 0);
      const descriptor = rxDescriptor(count++);
      data.setUint32(descriptor + abi.RX_OFFSET, offset, true);
      data.setUint32(descriptor + abi.RX_LENGTH, datagrams.length, true);
      data.setUint16(descriptor + abi.RX_PORT, port, true);
      data.setUint16(descriptor + abi.RX_SEGMENT, segment < datagrams.length ? segment : 0, true);
      data.setUint32(descriptor + abi.RX_FLAGS, 0, true);
      at = Math.ceil((offset + datagrams.length + TAILROOM) / ALIGNMENT) * ALIGNMENT;
    }
    if (count > 0) yield count;
  }
}
