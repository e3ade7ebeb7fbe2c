// Static entries of the forwarding database: a MAC that stays bound to a port or a VTEP. The engine never ages or moves them.
import {
  FDB_AGE_S,
  FDB_ENTRY_LENGTH,
  FDB_FLAG_SHARED,
  FDB_FLAG_STATIC,
  FDB_FLAGS,
  FDB_KEY,
  FDB_PORT,
  FDB_VTEP,
} from "../../../wasm/shared/abi.ts";
import { invalidArgument } from "../../base/errors.ts";
import { macWords, readDomainMac } from "../address-codec.ts";
import { checkUnicast } from "./checks.ts";
import { DOMAIN_INDEXES, domains } from "./domains.ts";
import { HOST_INDEXES } from "./hosts.ts";
import { domainOf, PORT_INDEXES, ports } from "./ports.ts";
import type { EngineTable, Table } from "./table.ts";
import { vtepKey, vteps } from "./vteps.ts";

export const FDB_SET = 10;
export const FDB_DELETE = 11;

export interface FdbDeclaration {
  readonly domain: string;
  readonly mac: string;
  readonly to: { readonly port: string } | { readonly vtep: string };
  /** Whether other stations may send with this MAC too. */
  readonly isShared?: true;
}

export interface FdbCalls {
  /** Sets a static entry that leads to a VTEP, or to a port if `vtep` is 0. */
  fdbSet(domain: number, macHigh: number, macLow: number, port: number, vtep: number, shared?: number): number;
  /** Deletes a static or learned entry. */
  fdbDelete(domain: number, macHigh: number, macLow: number): void;
  fdbDump(cursor: number): number;
}

const isStatic = (entries: DataView, at: number): boolean => (entries.getUint16(at + FDB_FLAGS, true) & FDB_FLAG_STATIC) !== 0;

/** An entry in the engine's table, static or learned. */
export function readFdbEntry(entries: DataView, at: number) {
  return {
    ...readDomainMac(entries, at + FDB_KEY),
    port: entries.getUint16(at + FDB_PORT, true),
    vtep: entries.getUint16(at + FDB_VTEP, true),
    static: isStatic(entries, at),
    ageS: isStatic(entries, at) ? 0 : entries.getUint16(at + FDB_AGE_S, true),
  };
}

export const fdbTable: EngineTable<FdbCalls> = {
  name: "FDB entry",
  setCode: FDB_SET,
  deleteCode: FDB_DELETE,
  keyWords: 3,
  remedy: "remove networks, or start with more FDB slots (--set datapath.fdbSlots=N)",
  set: (engine, a, b, c, d, e, f) => engine.fdbSet(a, b, c, d, e, f),
  delete: (engine, a, b, c) => engine.fdbDelete(a, b, c),
  readBack: {
    entryBytes: FDB_ENTRY_LENGTH,
    next: (engine, cursor) => engine.fdbDump(cursor),
    isDeclared: isStatic,
    rowAt(entries, at) {
      const { domain, macHigh, macLow } = readDomainMac(entries, at + FDB_KEY);
      const vtep = entries.getUint16(at + FDB_VTEP, true);
      const row = [FDB_SET, domain, macHigh, macLow, vtep === 0 ? entries.getUint16(at + FDB_PORT, true) : 0, vtep];
      return entries.getUint16(at + FDB_FLAGS, true) & FDB_FLAG_SHARED ? [...row, 1] : row;
    },
  },
};

export const fdb: Table<"fdb", FdbDeclaration, FdbCalls> = {
  name: "fdb",
  noun: "FDB entry",
  check: ({ mac }) => checkUnicast(mac),
  key: ({ domain, mac }) => `${mac} of bridge domain ${domain}`,
  references: ({ domain, to }) => [[domains, domain], "port" in to ? [ports, to.port] : [vteps, vtepKey(domain, to.vtep)]],
  fits({ domain, mac, to }, entries) {
    if (!("port" in to)) return;
    const other = domainOf(entries.get(ports, to.port)!);
    if (other !== domain) throw invalidArgument(`FDB entry ${mac} of bridge domain ${domain} points to port ${to.port} of ${other}`);
  },
  rows({ domain, mac, to, isShared }, { index }) {
    const port = "port" in to ? index(PORT_INDEXES, to.port) : 0;
    const vtep = "vtep" in to ? index(HOST_INDEXES, to.vtep) : 0;
    const [macHigh, macLow] = macWords(mac);
    const row = [FDB_SET, index(DOMAIN_INDEXES, domain), macHigh, macLow, port, vtep];
    return [isShared ? [...row, 1] : row];
  },
  engineTables: [fdbTable],
};
