// Sessions of ESP between two other hosts, whose datagrams this host passes on as they are. It has no key for them, and finds the receiver
// by the SPI, which the sender has chosen at random.
import {
  RELAY_BYTES,
  RELAY_LENGTH,
  RELAY_PACKETS,
  RELAY_RECEIVER,
  RELAY_SENDER,
  RELAY_SPI,
  RELAY_SPI_MASK,
} from "../../../wasm/shared/abi.ts";
import { RELAYS } from "../../../wasm/shared/layout.ts";
import { RELAY_MAX } from "../../../wasm/shared/limits.ts";
import { SPI_MIN } from "../../../wasm/shared/protocol.ts";
import { addressInUse, invalidArgument } from "../../base/errors.ts";
import { addressBytes, addressWords, readAddress } from "../address-codec.ts";
import { associations } from "./associations.ts";
import { checkRange } from "./checks.ts";
import { addressRow } from "./row.ts";
import { type EngineTable, type Entries, entriesOf, type IndexRange, type Region, type Table } from "./table.ts";

export const RELAY_SET = 30;
const RELAY_DELETE = 31;

/** The bits that differ between the SPIs of one session. */
const KEY_BITS = ~RELAY_SPI_MASK >>> 0;

export const RELAY_INDEXES: IndexRange = { plural: "sessions that are passed on", limit: RELAY_MAX };
export const RELAY_REGION: Region = { start: RELAYS, entryBytes: RELAY_LENGTH, indexes: RELAY_INDEXES };

/** Datagrams of one session between two other hosts, which this host relays unchanged. */
export interface RelayDeclaration {
  /** The SPI without the key's index: bits 29 and 30 are 0 (src/keys/handshake/spis.ts draws an SPI). Unique on the host. */
  readonly spi: number;
  /**
   * The peers, by their VTEPs' addresses on this host. While either has no current association, nothing is relayed. A datagram must come
   * from the place where the sender's ESP is sent.
   */
  readonly sender: string;
  readonly receiver: string;
}

interface KnownEntries extends Entries {
  all<T extends object>(table: Table<string, T>): Iterable<T>;
}

export interface RelayCalls {
  /** The sender's address is at ARGUMENTS, and the receiver's in the last four numbers. Relay 0 is never used. */
  relaySet(relay: number, spi: number, a: number, b: number, c: number, d: number): number;
  relayDelete(relay: number): void;
}

const engineTable: EngineTable<RelayCalls> = {
  name: "session that is passed on",
  setCode: RELAY_SET,
  deleteCode: RELAY_DELETE,
  keyWords: 1,
  set: (engine, a, b, c, d, e, f) => engine.relaySet(a, b, c, d, e, f),
  delete: (engine, a) => engine.relayDelete(a),
  readBack: {
    regions: [RELAY_REGION],
    rowsAt(relays, at, index) {
      const spi = relays.getUint32(at + RELAY_SPI, true);
      if (spi === 0) return [];
      return [addressRow(RELAY_SET, [index, spi, ...readAddress(relays, at + RELAY_RECEIVER)], readAddress(relays, at + RELAY_SENDER))];
    },
  },
};

export const relays: Table<"relays", RelayDeclaration, RelayCalls> = {
  name: "relays",
  noun: "session that is passed on",
  indexes: RELAY_INDEXES,
  check({ spi, sender, receiver }) {
    checkRange(spi, SPI_MIN, 2 ** 32 - 1, "SPI");
    if ((spi & KEY_BITS) !== 0) throw invalidArgument(`SPI ${spi} has the bits of a key's index: clear bits 29 and 30`);
    for (const address of [sender, receiver]) addressBytes(address);
    if (sender === receiver) throw invalidArgument(`SPI ${spi} would be passed on from ${sender} to itself: name two peers`);
  },
  key: ({ spi }) => String(spi),
  conflict: (existing, { spi, sender }) =>
    addressInUse(`SPI ${spi} is taken by the session from ${existing.sender} to ${existing.receiver}; ${sender} needs another`),
  rows: ({ spi, sender, receiver }, { index }) => [
    addressRow(RELAY_SET, [index(RELAY_INDEXES, String(spi)), spi, ...addressWords(receiver)], addressWords(sender)),
  ],
  engineTables: [engineTable],
};

/**
 * Throws if one of the sessions is new and its SPI belongs to a key of this host: datagrams with such SPIs are never relayed. A key added
 * later isn't refused: it has precedence, and the sender notices that nobody answers.
 */
export function checkSpis(sessions: readonly RelayDeclaration[], known: KnownEntries): void {
  const added = sessions.filter((session) => known.get(relays, relays.key(session)) === undefined);
  if (added.length === 0) return;
  const inbound = [...known.all(associations)].filter(({ direction }) => direction === "in");
  const holders = new Map(inbound.map(({ id, spi }) => [(spi & RELAY_SPI_MASK) >>> 0, id]));
  for (const { spi, sender } of added) {
    const holder = holders.get(spi);
    if (holder !== undefined) throw addressInUse(`SPI ${spi} is taken by security association ${holder}; ${sender} needs another`);
  }
}

/** What was relayed for each entry of the region, by its index. */
export function* relayFigures(region: DataView): Generator<{ readonly index: number; readonly packets: bigint; readonly bytes: bigint }> {
  for (const [at, index] of entriesOf(region, RELAY_LENGTH)) {
    if (region.getUint32(at + RELAY_SPI, true) === 0) continue;
    yield { index, packets: region.getBigUint64(at + RELAY_PACKETS, true), bytes: region.getBigUint64(at + RELAY_BYTES, true) };
  }
}
