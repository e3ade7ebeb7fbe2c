// Handshakes in a shard: passes the messages that the engine has listed (wasm/esp/handshake.ts) through the filter. This happens in the
// worker, so forgeries cost the main thread nothing. The filter isn't in the engine's memory, and so outlasts a trap.
import {
  HANDSHAKE_BUFFER,
  HANDSHAKE_OFFSET,
  HANDSHAKE_RECORD_LENGTH,
  RX_SENDER_ADDRESS,
  RX_SENDER_PORT,
} from "../../../wasm/shared/abi.ts";
import { HANDSHAKES } from "../../../wasm/shared/layout.ts";
import { readAddress } from "../address-codec.ts";
import { envelopeBytesOf, VERSION_AT } from "../handshakes/envelope.ts";
import { HandshakeFilter } from "../handshakes/filter.ts";
import type { Views } from "../memory.ts";
import type { ExpectedSender, ReceivedHandshake } from "../messages.ts";

/** Length of the list's own header. */
const FIRST = 8;

export class ShardHandshakes {
  readonly #views: Views;
  readonly #nowMs: () => number;
  readonly #filter = new HandshakeFilter();
  #admitted: ReceivedHandshake[] = [];

  constructor(views: Views, nowMs: () => number) {
    this.#views = views;
    this.#nowMs = nowMs;
  }

  get areWaiting(): boolean {
    return this.#admitted.length > 0;
  }

  expect(senders: readonly ExpectedSender[]): void {
    for (const { peer, sender } of senders) this.#filter.expect(peer, sender);
  }

  /** After `espPrepare` and before the run, which may overwrite the senders' addresses: checks the messages of the batch. */
  check(): void {
    const { data, bytes } = this.#views;
    const count = data.getUint32(HANDSHAKES, true);
    if (count === 0) return;
    const nowMs = this.#nowMs();
    for (let i = 0; i < count; i++) {
      const record = HANDSHAKES + FIRST + i * HANDSHAKE_RECORD_LENGTH;
      const buffer = data.getUint32(record + HANDSHAKE_BUFFER, true);
      const offset = data.getUint32(record + HANDSHAKE_OFFSET, true);
      const address = buffer + RX_SENDER_ADDRESS;
      // The engine only lists datagrams that have the length of their version.
      const datagram = bytes.subarray(offset, offset + envelopeBytesOf(bytes[offset + VERSION_AT]!)!);
      const admitted = this.#filter.admit(datagram, nowMs, sourceAt(data, address));
      if (admitted === null) continue;
      this.#admitted.push({
        ...admitted,
        address: readAddress(data, address),
        port: data.getUint16(buffer + RX_SENDER_PORT, true),
      });
    }
  }

  /** Returns the messages that have passed since the last call. */
  take(): ReceivedHandshake[] {
    const admitted = this.#admitted;
    this.#admitted = [];
    return admitted;
  }
}

/** A number for an IPv4 address, or for the /64 of an IPv6 address, because one host can send from all of it. */
function sourceAt(data: DataView, address: number): number {
  const prefix = Math.imul(data.getInt32(address), 0x9e37_79b1) ^ data.getInt32(address + 4);
  return prefix === 0 ? data.getInt32(address + 12) : prefix;
}
