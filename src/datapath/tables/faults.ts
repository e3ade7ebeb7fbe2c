// Faults between sandboxes, to test what runs in them, and the sandboxes that each fault affects. They are never stored, and end by
// themselves.
import * as abi from "../../../wasm/shared/abi.ts";
import { FAULT_SIDES, FAULTS } from "../../../wasm/shared/layout.ts";
import { FAULT_DELAY_MAX_MS, FAULT_MAX } from "../../../wasm/shared/limits.ts";
import { IP_PROTOCOL_SCTP, IP_PROTOCOL_TCP, IP_PROTOCOL_UDP } from "../../../wasm/shared/protocol.ts";
import { invalidArgument } from "../../base/errors.ts";
import { checkRange } from "./checks.ts";
import { PORT_INDEXES, ports } from "./ports.ts";
import { ROW_WORDS, type Row, SEVENTH_WORD } from "./row.ts";
import type { EngineTable, IndexRange, Table } from "./table.ts";

const FAULT_SET = 40;
const FAULT_DELETE = 41;
const FAULT_SIDE_SET = 42;
const FAULT_SIDE_DELETE = 43;

const PROTOCOLS = { any: 0, tcp: IP_PROTOCOL_TCP, udp: IP_PROTOCOL_UDP, sctp: IP_PROTOCOL_SCTP } as const;
const PORT_MAX = 65535;

/** Ports that these packed rows take out of faults. Delayed packets for them are sent immediately, so nothing overtakes these. */
export function* portsOfEndingFaults(rows: Uint32Array): Generator<number> {
  for (let at = 0; at < rows.length; at += ROW_WORDS) {
    if (rows[at] === FAULT_SIDE_DELETE) yield rows[at + 1]!;
  }
}

export const FAULT_INDEXES: IndexRange = { plural: "faults", limit: FAULT_MAX };

export interface FaultDeclaration {
  /** Unique on the host. */
  readonly id: string;
  /** Whether it also affects what the receivers send to the senders. */
  readonly both: boolean;
  /** Nothing arrives. */
  readonly cut: boolean;
  /** With `cut`: senders get an error. */
  readonly reject: boolean;
  /** With `cut`: TCP resets pass. */
  readonly reset?: boolean | undefined;
  /** The fraction of packets that are lost, from 0 to 1. */
  readonly loss: number;
  /** How much later the remaining packets arrive. */
  readonly delayMs: number;
  /** Decides which packets are lost. */
  readonly seed: number;
  /** The server's ports. With "any" and all ports from 0 on, packets without ports are affected too. */
  readonly protocol: keyof typeof PROTOCOLS;
  readonly first: number;
  readonly last: number;
  /** When it ends automatically, in the time of `threadsMs`, in whole milliseconds modulo 2^32. */
  readonly endsAtMs: number;
}

/** A port whose sandbox is affected by a fault. */
export interface FaultSideDeclaration {
  readonly fault: string;
  readonly port: string;
  readonly sends: boolean;
  readonly receives: boolean;
  /** A number for the sandbox's name: the same for all faults of the port. */
  readonly name: number;
}

export interface FaultCalls {
  /** The numbers are the fields of an entry (wasm/shared/abi.ts). */
  faultSet(fault: number, kind: number, range: number, endsAtMs: number, loss: number, delayMs: number, seed: number): number;
  /** The fault no longer affects any port. */
  faultDelete(fault: number): void;
}

export interface FaultSideCalls {
  /** `sides`: FAULT_SIDE_*. It is forgotten with the port. */
  faultSideSet(port: number, fault: number, sides: number, name: number): number;
  faultSideDelete(port: number, fault: number): void;
}

const FIELDS = [abi.FAULT_KIND, abi.FAULT_RANGE, abi.FAULT_ENDS_AT_MS, abi.FAULT_LOSS, abi.FAULT_DELAY_MS, abi.FAULT_SEED] as const;

/** `fields`: the values of FIELDS. */
function faultRow(index: number, fields: readonly number[]): Row {
  const row = [FAULT_SET, index, ...fields.slice(0, -1)];
  while (row.length < SEVENTH_WORD) row.push(0);
  return [...row, fields.at(-1)!];
}

const LOSS_ALL = 2 ** 32;

const faultTable: EngineTable<FaultCalls> = {
  name: "fault",
  setCode: FAULT_SET,
  deleteCode: FAULT_DELETE,
  keyWords: 1,
  set: (engine, a, b, c, d, e, f, g) => engine.faultSet(a, b, c, d, e, f, g),
  delete: (engine, a) => engine.faultDelete(a),
  readBack: {
    regions: [{ start: FAULTS, entryBytes: abi.FAULT_LENGTH, indexes: FAULT_INDEXES }],
    rowsAt(faults, at, index) {
      const fields = FIELDS.map((field) => faults.getUint32(at + field, true));
      return fields[0] !== 0 ? [faultRow(index, fields)] : [];
    },
  },
};

export const faults: Table<"faults", FaultDeclaration, FaultCalls> = {
  name: "faults",
  noun: "fault",
  indexes: FAULT_INDEXES,
  check({ first, last, loss, delayMs }) {
    checkRange(first, 0, PORT_MAX, "port");
    checkRange(last, first, PORT_MAX, "last port");
    checkRange(delayMs, 0, FAULT_DELAY_MAX_MS, "delay in milliseconds");
    if (!(loss >= 0 && loss <= 1)) throw invalidArgument(`a loss of ${loss} is not from 0 to 1`);
  },
  key: ({ id }) => id,
  rows({ id, both, cut, reject, reset, protocol, first, last, endsAtMs, loss, delayMs, seed }, { index }) {
    const flags = (both ? abi.FAULT_FLAG_BOTH : 0) | (cut ? abi.FAULT_FLAG_CUT : 0) | (reject ? abi.FAULT_FLAG_REJECT : 0);
    const kind = abi.FAULT_FLAG_SET | flags | (reset ? abi.FAULT_FLAG_RESET : 0) | (PROTOCOLS[protocol] << 8);
    const lost = Math.min(LOSS_ALL - 1, Math.round(loss * LOSS_ALL));
    return [faultRow(index(FAULT_INDEXES, id), [kind, ((first << 16) | last) >>> 0, endsAtMs, lost, delayMs, seed])];
  },
  engineTables: [faultTable],
};

const sideTable: EngineTable<FaultSideCalls> = {
  name: "fault side",
  setCode: FAULT_SIDE_SET,
  deleteCode: FAULT_SIDE_DELETE,
  keyWords: 2,
  set: (engine, a, b, c, d) => engine.faultSideSet(a, b, c, d),
  delete: (engine, a, b) => engine.faultSideDelete(a, b),
  readBack: {
    regions: [{ start: FAULT_SIDES, entryBytes: abi.FAULT_SIDES_LENGTH, indexes: PORT_INDEXES }],
    *rowsAt(sides, at, port) {
      const [sends, receives] = [sides.getBigUint64(at + abi.FAULT_SENDS, true), sides.getBigUint64(at + abi.FAULT_RECEIVES, true)];
      for (let fault = 0; (sends | receives) >> BigInt(fault) !== 0n; fault++) {
        const has = (word: bigint, side: number): number => ((word >> BigInt(fault)) & 1n ? side : 0);
        const which = has(sends, abi.FAULT_SIDE_SENDS) | has(receives, abi.FAULT_SIDE_RECEIVES);
        if (which !== 0) yield [FAULT_SIDE_SET, port, fault, which, sides.getUint32(at + abi.FAULT_NAME, true)];
      }
    },
  },
};

export const faultSides: Table<"faultSides", FaultSideDeclaration, FaultSideCalls> = {
  name: "faultSides",
  noun: "side of a fault",
  check: () => {},
  key: ({ fault, port }) => `${port} ${fault}`,
  references: ({ fault, port }) => [
    [faults, fault],
    [ports, port],
  ],
  rows({ fault, port, sends, receives, name }, { index }) {
    const sides = (sends ? abi.FAULT_SIDE_SENDS : 0) | (receives ? abi.FAULT_SIDE_RECEIVES : 0);
    return [[FAULT_SIDE_SET, index(PORT_INDEXES, port), index(FAULT_INDEXES, fault), sides, name]];
  },
  engineTables: [sideTable],
};
