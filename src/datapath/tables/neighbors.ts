// Neighbours: addresses with the MAC behind them, for which the engine answers ARP and neighbour solicitations.
import { NEIGHBOR_ADDRESS, NEIGHBOR_ENTRY_LENGTH, NEIGHBOR_KEY } from "../../../wasm/shared/abi.ts";
import { addressBytes, addressWords, macWords, readAddress, readDomainMac } from "../address-codec.ts";
import { checkUnicast } from "./checks.ts";
import { DOMAIN_INDEXES, domains } from "./domains.ts";
import { addressRow } from "./row.ts";
import type { EngineTable, Table } from "./table.ts";

export const NEIGHBOR_SET = 12;
export const NEIGHBOR_DELETE = 13;

export interface NeighborDeclaration {
  readonly domain: string;
  readonly address: string;
  readonly mac: string;
}

export interface NeighborCalls {
  /** The address is at ARGUMENTS, here and in `neighborDelete`. */
  neighborSet(domain: number, macHigh: number, macLow: number): number;
  neighborDelete(domain: number): void;
  neighborDump(cursor: number): number;
}

export const readNeighbor = (entries: DataView, at: number) => ({
  ...readDomainMac(entries, at + NEIGHBOR_KEY),
  address: readAddress(entries, at + NEIGHBOR_ADDRESS),
});

export const neighborTable: EngineTable<NeighborCalls> = {
  name: "neighbor",
  setCode: NEIGHBOR_SET,
  deleteCode: NEIGHBOR_DELETE,
  keyWords: 1,
  hasAddressInKey: true,
  remedy: "remove sandboxes",
  set: (engine, a, b, c) => engine.neighborSet(a, b, c),
  delete: (engine, a) => engine.neighborDelete(a),
  readBack: {
    entryBytes: NEIGHBOR_ENTRY_LENGTH,
    next: (engine, cursor) => engine.neighborDump(cursor),
    rowAt(entries, at) {
      const { domain, macHigh, macLow } = readDomainMac(entries, at + NEIGHBOR_KEY);
      return addressRow(NEIGHBOR_SET, [domain, macHigh, macLow], readAddress(entries, at + NEIGHBOR_ADDRESS));
    },
  },
};

export const neighbors: Table<"neighbors", NeighborDeclaration, NeighborCalls> = {
  name: "neighbors",
  noun: "neighbor",
  check({ mac, address }) {
    checkUnicast(mac);
    addressBytes(address);
  },
  key: ({ domain, address }) => `${address} of bridge domain ${domain}`,
  references: ({ domain }) => [[domains, domain]],
  rows: ({ domain, address, mac }, { index }) => [
    addressRow(NEIGHBOR_SET, [index(DOMAIN_INDEXES, domain), ...macWords(mac)], addressWords(address)),
  ],
  engineTables: [neighborTable],
};
