// The links of other hosts that have a smaller MTU than this host's link. A switch drops what is too long and reports nothing, so the
// engine tells the sender, as the last router would.
import { VTEP_LINK_MTU, VTEP_PLAIN_LINK_MTU } from "../../../wasm/shared/abi.ts";
import { MTU_MIN_IPV6, PATH_MTU_MIN_IPV4 } from "../../../wasm/shared/limits.ts";
import { isIpv6 } from "../../net/text.ts";
import { checkRange } from "./checks.ts";
import { HOST_INDEXES, HOST_REGION, type Host, hosts } from "./hosts.ts";
import type { EngineTable, Table } from "./table.ts";

const PATH_SET = 46;
const PATH_DELETE = 47;

export interface PathDeclaration extends Host {
  /** The link's largest IP packet. */
  readonly mtuBytes: number;
  /** The same for plaintext, if its probes have found less. */
  readonly plainMtuBytes?: number;
}

/** No link that IP can use has a smaller MTU (RFC 791, RFC 8200). */
export const leastMtu = (address: string): number => (isIpv6(address) ? MTU_MIN_IPV6 : PATH_MTU_MIN_IPV4);

export interface PathCalls {
  /** 0: as much as the networks need. */
  vtepLink(vtep: number, mtuBytes: number, plainMtuBytes: number): number;
}

const engineTable: EngineTable<PathCalls> = {
  name: "path to a VTEP",
  setCode: PATH_SET,
  deleteCode: PATH_DELETE,
  keyWords: 1,
  set: (engine, a, b, c) => engine.vtepLink(a, b, c),
  delete: (engine, a) => void engine.vtepLink(a, 0, 0),
  readBack: {
    regions: [HOST_REGION],
    rowsAt(vteps, at, index) {
      const mtuBytes = vteps.getUint16(at + VTEP_LINK_MTU, true);
      return mtuBytes !== 0 ? [[PATH_SET, index, mtuBytes, vteps.getUint16(at + VTEP_PLAIN_LINK_MTU, true)]] : [];
    },
  },
};

export const paths: Table<"paths", PathDeclaration, PathCalls> = {
  name: "paths",
  noun: "path to a VTEP",
  check({ address, mtuBytes, plainMtuBytes = mtuBytes }) {
    checkRange(mtuBytes, leastMtu(address), 65535, "MTU");
    checkRange(plainMtuBytes, leastMtu(address), mtuBytes, "MTU");
  },
  key: ({ address }) => address,
  implies: ({ address, port }) => [hosts, { address, port }],
  conflict: (existing, link) => hosts.conflict!(existing, link),
  rows: ({ address, mtuBytes, plainMtuBytes = mtuBytes }, { index }) => [[PATH_SET, index(HOST_INDEXES, address), mtuBytes, plainMtuBytes]],
  engineTables: [engineTable],
};
