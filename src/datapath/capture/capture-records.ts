// Records of the engine's capture ring; wasm/shared/abi.ts has their layout. The engine has no clock: the worker writes the time at
// which the batch arrived into the records of its frames.
import * as abi from "../../../wasm/shared/abi.ts";
import { swap16 } from "../../net/internet-checksum.ts";

export interface CaptureRecord {
  readonly port: number;
  readonly domain: number;
  /** DIRECTION_RX or DIRECTION_TX, from the port's view. */
  readonly direction: number;
  readonly timeNs: bigint;
  /** Null: `bytes` is an Ethernet frame. Otherwise it is the payload of a datagram, and this is what is known about the outer headers. */
  readonly datagram: DatagramRecord | null;
  readonly bytes: Uint8Array;
  /** The length before the snap length was applied. */
  readonly originalLength: number;
}

/** Addresses in their 16-byte form. */
export interface DatagramRecord {
  readonly remoteAddress: Uint8Array;
  readonly remotePort: number;
  /** Zero if only the host knows it. */
  readonly localAddress: Uint8Array;
  /** Which of the port's transmit sockets sent the datagram. */
  readonly socket: number;
  /** The folded sum of the whole payload. */
  readonly sum: number;
}

/** Finds the records. Stops at one with inconsistent lengths, because the length leads to the next record. */
function* offsets(view: DataView): Generator<number> {
  let at = 0;
  while (at + abi.CAPTURE_HEADER_LENGTH <= view.byteLength) {
    const record = view.getUint32(at + abi.CAPTURE_RECORD, true);
    const headers = isDatagram(view, at) ? abi.CAPTURE_DATAGRAM_HEADER_LENGTH : abi.CAPTURE_HEADER_LENGTH;
    if (at + record > view.byteLength || headers + view.getUint32(at + abi.CAPTURE_LENGTH, true) > record) return;
    yield at;
    at += record;
  }
}

const isDatagram = (view: DataView, at: number): boolean => view.getUint32(at + abi.CAPTURE_KIND, true) === abi.CAPTURE_DATAGRAM;

/** Writes the time into the records of a batch. */
export function stampCapture(records: Uint8Array<ArrayBuffer>, timeNs: bigint): void {
  const view = new DataView(records.buffer, records.byteOffset, records.byteLength);
  for (const at of offsets(view)) view.setBigUint64(at + abi.CAPTURE_TIME_NS, timeNs, true);
}

export function* captureRecords(records: Uint8Array): Generator<CaptureRecord> {
  const view = new DataView(records.buffer, records.byteOffset, records.byteLength);
  const address = (at: number): Uint8Array => records.subarray(at, at + 16);
  for (const at of offsets(view)) {
    const datagram = isDatagram(view, at)
      ? {
          remoteAddress: address(at + abi.CAPTURE_REMOTE_ADDRESS),
          remotePort: view.getUint16(at + abi.CAPTURE_REMOTE_PORT, true),
          localAddress: address(at + abi.CAPTURE_LOCAL_ADDRESS),
          socket: view.getUint16(at + abi.CAPTURE_SOCKET, true),
          sum: swap16(view.getUint16(at + abi.CAPTURE_SUM, true)),
        }
      : null;
    const from = at + (datagram === null ? abi.CAPTURE_HEADER_LENGTH : abi.CAPTURE_DATAGRAM_HEADER_LENGTH);
    yield {
      port: view.getUint16(at + abi.CAPTURE_PORT, true),
      direction: view.getUint16(at + abi.CAPTURE_DIRECTION, true),
      domain: view.getUint32(at + abi.CAPTURE_DOMAIN, true),
      timeNs: view.getBigUint64(at + abi.CAPTURE_TIME_NS, true),
      datagram,
      bytes: records.subarray(from, from + view.getUint32(at + abi.CAPTURE_LENGTH, true)),
      originalLength: view.getUint32(at + abi.CAPTURE_ORIGINAL, true),
    };
  }
}
