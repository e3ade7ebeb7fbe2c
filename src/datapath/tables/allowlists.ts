// Limits: which ports' sandboxes may only send to some addresses, or only accept connections from some. Their rules (rules.ts) list these.
import { hash } from "node:crypto";
import {
  LIMIT_AUDITS_CALLERS,
  LIMIT_AUDITS_SENDER,
  LIMIT_SILENT,
  PORT_AUDITED,
  PORT_KIND,
  PORT_LENGTH,
  PORT_LISTS,
  PORT_NONE,
  PORT_OWNER,
  PORT_SILENT,
  RULE_LIST_CALLERS,
  RULE_LISTS,
} from "../../../wasm/shared/abi.ts";
import { PORTS } from "../../../wasm/shared/layout.ts";
import { invalidArgument } from "../../base/errors.ts";
import { PORT_INDEXES, ports } from "./ports.ts";
import type { EngineTable, Table } from "./table.ts";

export const LIMIT_SET = 26;
export const LIMIT_DELETE = 27;

export interface LimitDeclaration {
  readonly port: string;
  /** The numbers of its lists, as in rules: "0", "0 1". It only has none if it is silent or audited. */
  readonly lists: string;
  /** Whether refused packets from and to it are dropped without an error, so that their senders repeat them. */
  readonly isSilent?: true;
  /** A bit for each further list, which only records what it would refuse. That can be the first of each direction. */
  readonly audited?: number;
}

/** Reports whether the engine may refuse anything because of it. */
export const restricts = (limit: LimitDeclaration | undefined): boolean => Boolean(limit?.lists || limit?.isSilent);

const flagsOf = (isSilent = false, audited = 0): number =>
  (isSilent ? LIMIT_SILENT : 0) | (audited & 1 ? LIMIT_AUDITS_SENDER : 0) | (audited >> RULE_LIST_CALLERS ? LIMIT_AUDITS_CALLERS : 0);

export interface LimitCalls {
  /** `lists`: a bit for each, and LIMIT_*. The owner identifies the sandbox to the next engine, which has other ports. */
  limitSet(port: number, lists: number, ownerHigh: number, ownerLow: number): number;
  /** Also forgets the sandbox's connections. */
  limitDelete(port: number): void;
}

/** Identifies the port's sandbox to each engine, in two words. */
export function ownerOf(port: string): [high: number, low: number] {
  const digest = hash("sha256", port, "buffer");
  return [digest.readUInt32BE(0), digest.readUInt32BE(4)];
}

const listsOf = ({ lists, isSilent, audited }: LimitDeclaration): number[] =>
  lists === "" && (isSilent || audited) ? [] : lists.split(" ").map(Number);

const engineTable: EngineTable<LimitCalls> = {
  name: "limit",
  setCode: LIMIT_SET,
  deleteCode: LIMIT_DELETE,
  keyWords: 1,
  set: (engine, a, b, c, d) => engine.limitSet(a, b, c, d),
  delete: (engine, a) => engine.limitDelete(a),
  readBack: {
    regions: [{ start: PORTS, entryBytes: PORT_LENGTH, indexes: PORT_INDEXES }],
    rowsAt(ports, at, index) {
      const flags = flagsOf(ports.getUint16(at + PORT_SILENT, true) !== 0, ports.getUint16(at + PORT_AUDITED, true));
      const lists = ports.getUint16(at + PORT_LISTS, true) | flags;
      if (lists === 0 || ports.getUint8(at + PORT_KIND) === PORT_NONE) return [];
      const owner = [ports.getUint32(at + PORT_OWNER + 4, true), ports.getUint32(at + PORT_OWNER, true)];
      return [[LIMIT_SET, index, lists, ...owner]];
    },
  },
};

export const limits: Table<"limits", LimitDeclaration, LimitCalls> = {
  name: "limits",
  noun: "limit",
  check(limit) {
    const isRight = listsOf(limit).every((list) => Number.isInteger(list) && list >= 0 && list < RULE_LISTS);
    if (!isRight) throw invalidArgument(`the lists "${limit.lists}" of port ${limit.port}: use numbers from 0 to ${RULE_LISTS - 1}`);
  },
  key: ({ port }) => port,
  references: ({ port }) => [[ports, port]],
  rows(limit, { index }) {
    const lists = listsOf(limit).reduce((bits, list) => bits | (1 << list), flagsOf(limit.isSilent, limit.audited));
    return [[LIMIT_SET, index(PORT_INDEXES, limit.port), lists, ...ownerOf(limit.port)]];
  },
  engineTables: [engineTable],
};
