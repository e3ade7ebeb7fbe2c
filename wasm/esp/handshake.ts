// Lists the messages of handshakes in a batch (src/datapath/handshakes/envelope.ts draws one). The host checks them where they were
// received, before the run. The list has room for all datagrams of a batch, so forgeries can't take the place of a real message.
//
// @ts-nocheck: AssemblyScript's decorators
import { HANDSHAKE_BUFFER, HANDSHAKE_OFFSET, HANDSHAKE_RECORD_LENGTH } from "../shared/abi";
import { AEAD_OPS } from "../shared/aead";
import { HANDSHAKES, HANDSHAKES_LENGTH } from "../shared/layout";
import {
  HANDSHAKE_CLASSIC_LENGTH, HANDSHAKE_CLASSIC_VERSION, HANDSHAKE_HYBRID_LENGTH, HANDSHAKE_HYBRID_VERSION, HANDSHAKE_SPI_MIN,
} from "../shared/protocol";
import * as esp from "../wire/esp";

const FIRST = 8;
if (FIRST + AEAD_OPS * HANDSHAKE_RECORD_LENGTH > HANDSHAKES_LENGTH) ERROR("HANDSHAKES outgrows its region");

/** Reports whether the `length` bytes at `p` have the form of a handshake's message, or of a part of one. */
export function isMessage(p: usize, length: u32): bool {
  if (length != <u32>HANDSHAKE_CLASSIC_LENGTH && length != <u32>HANDSHAKE_HYBRID_LENGTH) return false;
  const version = length == <u32>HANDSHAKE_CLASSIC_LENGTH ? <u32>HANDSHAKE_CLASSIC_VERSION : <u32>HANDSHAKE_HYBRID_VERSION;
  return esp.spi(p) >= <u32>HANDSHAKE_SPI_MIN && esp.sequence(p) == 0 && <u32>load<u8>(p + esp.LENGTH) == version;
}

/** Empties the list at the start of a batch. */
@inline export function clear(): void {
  store<u32>(HANDSHAKES, 0);
}

/** Adds the message at `offset`. Its sender's address is before `buffer`. */
export function add(buffer: u32, offset: u32): void {
  const count = load<u32>(HANDSHAKES);
  const record = <usize>HANDSHAKES + FIRST + <usize>count * HANDSHAKE_RECORD_LENGTH;
  store<u32>(record, buffer, HANDSHAKE_BUFFER);
  store<u32>(record, offset, HANDSHAKE_OFFSET);
  store<u32>(HANDSHAKES, count + 1);
}
