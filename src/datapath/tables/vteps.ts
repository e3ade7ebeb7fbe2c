// VTEPs of bridge domains: the remote hosts to which a domain floods frames and from which it accepts them.
import { MEMBER_DOMAIN, MEMBER_ENTRY_LENGTH, MEMBER_VTEP } from "../../../wasm/shared/abi.ts";
import { MEMBER_MAX } from "../../../wasm/shared/limits.ts";
import { invalidArgument } from "../../base/errors.ts";
import { memo } from "../../base/memo.ts";
import { DOMAIN_INDEXES, domains } from "./domains.ts";
import { HOST_INDEXES, type Host, hosts } from "./hosts.ts";
import type { EngineTable, Table } from "./table.ts";

export const MEMBER_SET = 8;
export const MEMBER_DELETE = 9;

export interface VtepDeclaration {
  readonly domain: string;
  readonly address: string;
  /** The UDP port where it listens. */
  readonly port: number;
}

export interface MemberCalls {
  /** Adds the VTEP to the domain's flood list, and accepts the domain's frames from it. */
  memberSet(domain: number, vtep: number): number;
  /** Reverses `memberSet`, and forgets what was learned from the VTEP in the domain. */
  memberDelete(domain: number, vtep: number): void;
  memberDump(cursor: number): number;
}

const engineTable: EngineTable<MemberCalls> = {
  name: "member",
  setCode: MEMBER_SET,
  deleteCode: MEMBER_DELETE,
  keyWords: 2,
  remedy: `this host supports at most ${MEMBER_MAX} pairs of an overlay and a peer: if not all overlays need a peer, add it to one network only (weft peer add --network NETWORK), or remove some`,
  set: (engine, a, b) => engine.memberSet(a, b),
  delete: (engine, a, b) => engine.memberDelete(a, b),
  readBack: {
    entryBytes: MEMBER_ENTRY_LENGTH,
    next: (engine, cursor) => engine.memberDump(cursor),
    rowAt: (entries, at) => [MEMBER_SET, entries.getUint16(at + MEMBER_DOMAIN, true), entries.getUint16(at + MEMBER_VTEP, true)],
  },
};

/** Overlays declare the same objects again with each change of their peers, so the hosts are cached. */
const hostOf = memo(({ address, port }: VtepDeclaration): Host => ({ address, port }));

/** The key of the VTEP with this address in this domain. */
export const vtepKey = (domain: string, address: string): string => `${address} of bridge domain ${domain}`;

export const vteps: Table<"vteps", VtepDeclaration, MemberCalls> = {
  name: "vteps",
  noun: "VTEP",
  check: () => {}, // the host's check covers address and port
  key: ({ domain, address }) => vtepKey(domain, address),
  references: ({ domain }) => [[domains, domain]],
  fits({ domain, address }, entries) {
    if (entries.get(domains, domain)!.vni === null)
      throw invalidArgument(`bridge domain ${domain} has no VNI, so it can't have VTEP ${address}`);
  },
  implies: (vtep) => [hosts, hostOf(vtep)],
  conflict: (existing, vtep) => hosts.conflict!(existing, vtep),
  rows: ({ domain, address }, { index }) => [[MEMBER_SET, index(DOMAIN_INDEXES, domain), index(HOST_INDEXES, address)]],
  engineTables: [engineTable],
};
