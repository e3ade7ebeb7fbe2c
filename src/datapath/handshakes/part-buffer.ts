// One peer's buffer for the part of a hybrid message that waits for the other. It has a fixed size, and only gets parts with a valid MAC.
//
// These may be replays. So a part only displaces one that has waited for less than a second if it has a later time. Nor does an earlier
// part complete a message, which would take it to the replayer's address.
import { HANDSHAKE_HYBRID_LENGTH } from "../../../wasm/shared/protocol.ts";
import { type HandshakeMessage, hybridMessageIn, isOtherPart, timeOf } from "./envelope.ts";

export const PART_PROTECTED_MS = 1000;

export class PartBuffer {
  readonly #part = new Uint8Array(HANDSHAKE_HYBRID_LENGTH);
  /** Null: the buffer is empty. */
  #arrivedMs: number | null = null;

  /** Reports whether the datagram claims to be the missing part. */
  awaits(datagram: Uint8Array): boolean {
    return this.#arrivedMs !== null && isOtherPart(this.#part, datagram) && timeOf(datagram) >= timeOf(this.#part);
  }

  /** Takes an authentic part, and returns the message that it completes. That empties the buffer, so each answer costs two datagrams. */
  add(part: Uint8Array, nowMs: number): HandshakeMessage | null {
    if (this.awaits(part)) {
      this.#arrivedMs = null;
      return hybridMessageIn(this.#part, part);
    }
    const isProtected = this.#arrivedMs !== null && nowMs - this.#arrivedMs < PART_PROTECTED_MS;
    if (!isProtected || timeOf(part) > timeOf(this.#part)) {
      this.#part.set(part);
      this.#arrivedMs = nowMs;
    }
    return null;
  }
}
