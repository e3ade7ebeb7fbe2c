// A poller with its own memory. The test reads and writes descriptors in place of the engine.

import type { Poller, PollerLayout } from "../../../src/ports/native.ts";
import { native } from "../../../src/ports/native.ts";
import * as abi from "../../../wasm/shared/abi.ts";

const POLLED_MS = 0x100;
const PEERS = 0x1000;
const KNOWN = 0x1800;
const RX_RING = 0x2000;
const TX_RING = 0x4000;
const IOVECS = 0x8000;
const PAYLOAD = 0x20000;
const ARENA = 0x100000;
const MEMORY_LENGTH = 0x400000;

export const RIG_LAYOUT: PollerLayout = {
  rxRing: RX_RING,
  rxRingCount: 256,
  txRing: TX_RING,
  txRingCount: 256,
  iovecs: IOVECS,
  iovecCount: 4096,
  arena: ARENA,
  arenaBytes: MEMORY_LENGTH - ARENA,
  headroomBytes: 64,
  tailroomBytes: 64,
  perTap: 64,
  perUnderlay: 16,
  batchBytes: 1048576,
  polledMs: POLLED_MS,
  known: KNOWN,
};

export interface Received {
  port: number;
  segment: number;
  flags: number;
  bytes: Buffer;
  /** 16 bytes as hex, only for underlay ports. */
  sender: string;
  senderPort: number;
  local: string;
}

export interface Sending {
  port: number;
  /** One per iovec. */
  parts: Uint8Array[];
  socket?: number;
  segment?: number;
  /** 16 bytes as hex. */
  destination?: string;
  destinationPort?: number;
}

export class PollerRig {
  readonly poller: Poller = new (native().Poller)();
  readonly memory: Uint8Array;
  readonly view: DataView;
  readonly #passedOver: Received[] = [];

  constructor(buffer: ArrayBuffer | SharedArrayBuffer = new ArrayBuffer(MEMORY_LENGTH), layout: PollerLayout = RIG_LAYOUT) {
    this.memory = new Uint8Array(buffer);
    this.view = new DataView(buffer);
    this.poller.attach(this.memory, layout);
  }

  /** Returns the result of one poll. */
  receive(timeoutMs: number): Received[] {
    const count = this.poller.poll(timeoutMs);
    return Array.from({ length: count }, (_, index) => {
      const at = RX_RING + index * abi.RX_DESCRIPTOR_LENGTH;
      const offset = this.view.getUint32(at + abi.RX_OFFSET, true);
      const address = (from: number): string => Buffer.from(this.memory.slice(from, from + 16)).toString("hex");
      return {
        port: this.view.getUint16(at + abi.RX_PORT, true),
        segment: this.view.getUint16(at + abi.RX_SEGMENT, true),
        flags: this.view.getUint32(at + abi.RX_FLAGS, true),
        bytes: Buffer.from(this.memory.slice(offset, offset + this.view.getUint32(at + abi.RX_LENGTH, true))),
        sender: address(offset + abi.RX_SENDER_ADDRESS),
        senderPort: this.view.getUint16(offset + abi.RX_SENDER_PORT, true),
        local: address(offset + abi.RX_LOCAL_ADDRESS),
      };
    });
  }

  /** Returns the first arrival accepted by `wanted`, out of those skipped earlier and those of the next 2 s. Keeps the rest. */
  receiveUntil(wanted: (received: Received) => boolean): Received {
    const endMs = Date.now() + 2000;
    for (;;) {
      const index = this.#passedOver.findIndex(wanted);
      const [found] = index < 0 ? [] : this.#passedOver.splice(index, 1);
      if (found !== undefined) return found;
      if (Date.now() > endMs) throw new Error("nothing wanted was received within 2 s");
      this.#passedOver.push(...this.receive(100));
    }
  }

  /** Returns the next `count` arrivals on `port`. */
  receiveFrom(port: number, count: number): Received[] {
    return Array.from({ length: count }, () => this.receiveUntil((received) => received.port === port));
  }

  /** Sends everything in one flush, and returns the errno of each descriptor. Checks that `refused` matches the result of flush. */
  send(sendings: Sending[]): number[] {
    let payload = PAYLOAD;
    let iovec = 0;
    sendings.forEach((sending, index) => {
      const first = iovec;
      for (const part of sending.parts) {
        this.memory.set(part, payload);
        this.setIovec(iovec, payload, part.length);
        payload += part.length;
        iovec += 1;
      }
      const destination = sending.destination === undefined ? 0 : PEERS + index * 16;
      if (sending.destination !== undefined) this.memory.set(Buffer.from(sending.destination, "hex"), destination);
      this.setDescriptor(index, { ...sending, iovec: first, iovecs: sending.parts.length, destinationOffset: destination });
    });
    const refused = this.poller.flush(sendings.length);
    const errnos = sendings.map((_, index) => this.errno(index));
    if (errnos.filter((errno) => errno !== 0).length !== refused) throw new Error(`flush answered ${refused}, marked ${errnos}`);
    return errnos;
  }

  setIovec(index: number, offset: number, bytes: number): void {
    this.view.setUint32(IOVECS + index * abi.IOVEC_LENGTH + abi.IOVEC_OFFSET, offset, true);
    this.view.setUint32(IOVECS + index * abi.IOVEC_LENGTH + abi.IOVEC_BYTES, bytes, true);
  }

  setDescriptor(
    index: number,
    fields: {
      port: number;
      iovec: number;
      iovecs: number;
      socket?: number;
      segment?: number;
      destinationOffset?: number;
      destinationPort?: number;
    },
  ): void {
    const at = TX_RING + index * abi.TX_DESCRIPTOR_LENGTH;
    this.view.setUint16(at + abi.TX_PORT, fields.port, true);
    this.view.setUint16(at + abi.TX_SOCKET, fields.socket ?? 0, true);
    this.view.setUint32(at + abi.TX_IOVEC, fields.iovec, true);
    this.view.setUint32(at + abi.TX_IOVECS, fields.iovecs, true);
    this.view.setUint32(at + abi.TX_SEGMENT, fields.segment ?? 0, true);
    this.view.setUint32(at + abi.TX_DESTINATION, fields.destinationOffset ?? 0, true);
    this.view.setUint16(at + abi.TX_DESTINATION_PORT, fields.destinationPort ?? 0, true);
    // An empty descriptor is skipped. All others must be marked.
    this.view.setUint16(at + abi.TX_ERRNO, fields.iovecs === 0 ? 0 : 0xffff, true);
  }

  errno(index: number): number {
    return this.view.getUint16(TX_RING + index * abi.TX_DESCRIPTOR_LENGTH + abi.TX_ERRNO, true);
  }
}
