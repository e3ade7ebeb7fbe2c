// Security associations of ESP (RFC 4303): how one direction of the traffic with a peer is protected. A peer's current association is also
// the engine's security policy for it: everything sent to the peer uses that association.
import * as abi from "../../../wasm/shared/abi.ts";
import { SAD, SPD } from "../../../wasm/shared/layout.ts";
import { MTU_MAX, MTU_MIN, SA_MAX } from "../../../wasm/shared/limits.ts";
import { SPI_MIN } from "../../../wasm/shared/protocol.ts";
import { addressInUse, invalidArgument } from "../../base/errors.ts";
import { isIpv6 } from "../../net/text.ts";
import { addressBytes, addressWords, readAddress } from "../address-codec.ts";
import { type EspAlgorithm, keyBytes, SALT_BYTES } from "../esp-algorithms.ts";
import type { KeyMaterial } from "../key-material.ts";
import { checkName, checkRange } from "./checks.ts";
import { HOST_INDEXES, hosts } from "./hosts.ts";
import { addressRow, type Row } from "./row.ts";
import type { EngineTable, IndexRange, Region, RowContext, Table } from "./table.ts";

/** Its row has two big-endian u64 where others have an address: the limits. */
export const SA_SET = 15;
export const SA_DELETE = 16;
export const SPD_SET = 17;
const SPD_DELETE = 18;

const SPI_MAX = 2 ** 32 - 1;

export const ASSOCIATION_INDEXES: IndexRange = { plural: "security associations", limit: SA_MAX };
export const ASSOCIATION_REGION: Region = { start: SAD, entryBytes: abi.SA_LENGTH, indexes: ASSOCIATION_INDEXES };

/** A withdrawn outbound association must never be declared again: the engine forgets how far its key was used, and could repeat a nonce. */
export interface AssociationDeclaration {
  /** Unique on the host. It belongs to the key: another key means another association. */
  readonly id: string;
  readonly direction: "in" | "out";
  /** The peer's VTEP, and the UDP port where its tunnel listens inside ESP. */
  readonly peer: string;
  readonly vxlanPort: number;
  /** 256 to 2^32-1; unique on this host among inbound associations. */
  readonly spi: number;
  readonly algorithm: EspAlgorithm;
  readonly icvBytes: 8 | 12 | 16;
  readonly esn: boolean;
  /** The peer's UDP port for ESP; null: IP protocol 50. */
  readonly udpPort: number | null;
  /**
   * Outbound: the address that ESP is sent to, if it isn't the peer's own. It may be of the other family, unless `innerChecksum` is set.
   */
  readonly remote?: string;
  /** Outbound: the longest inner packet that its path carries. It replaces the limit of the peer's link. Absent: that limit applies. */
  readonly mtuBytes?: number;
  /** The UDP header inside ESP gets a checksum, which kernels require over IPv6. */
  readonly innerChecksum: boolean;
  /** The peer certainly runs Weft, so the two may leave checksums of inner frames unfinished (wasm/esp/marks). */
  readonly marksChecksums: boolean;
  /** Outbound: IVs start at a random point, for a key that stays the same across starts. Otherwise they are the sequence numbers. */
  readonly masksIv?: boolean;
  /** How many packets and bytes the key may protect; at most 2^32-1 packets without `esn`. */
  readonly packetLimit: number;
  readonly byteLimit: number;
  /**
   * The last sequence number used with this key, 0 for a new key. Sending continues after it, and packets up to it are refused. Only the
   * first declaration of an association counts.
   */
  readonly firstSequence: number;
  /** The engine reports the association's first authentic datagram. */
  readonly notify: boolean;
  /** Outbound: the association used for sending. A peer has at most one. */
  readonly current: boolean;
  readonly key: KeyMaterial;
}

export interface AssociationCalls {
  /**
   * `flagsAndIcv`: SA_FLAG_* | ICV bytes << 16. `peer`: VTEP | ESP port << 16. `udp`: the peer's UDP port, or 0 for protocol 50, | the
   * sum of both addresses << 16 (SA_FLAG_CHECKSUM). Two big-endian u64 are at ARGUMENTS: the limits of packets and of bytes. Sequence
   * numbers continue after `firstLow` and `firstHigh`, which is 0 without ESN. The key must be in the AEAD slot with the
   * association's number. Another SPI, direction or ESN is refused until `saDelete`.
   */
  saSet(sa: number, spi: number, flagsAndIcv: number, peer: number, udp: number, firstLow: number, firstHigh: number): number;
  /** Packets for its peer are dropped as esp-no-sa until `spdSet` names another association. */
  saDelete(sa: number): void;
  /**
   * From the next batch on, `sa` protects everything sent to `vtep`. The address at ARGUMENTS is the VTEP's own or a NAT's. `mtuBytes`: as
   * declared, or 0.
   */
  spdSet(vtep: number, sa: number, mtuBytes: number): number;
  spdDelete(vtep: number): void;
}

const saTable: EngineTable<AssociationCalls> = {
  name: "security association",
  setCode: SA_SET,
  deleteCode: SA_DELETE,
  keyWords: 1,
  set: (engine, a, b, c, d, e, f, g) => engine.saSet(a, b, c, d, e, f, g),
  delete: (engine, a) => engine.saDelete(a),
  readBack: {
    regions: [ASSOCIATION_REGION],
    rowsAt(associations, at, index) {
      const word = (field: number): number => associations.getUint32(at + field, true);
      if (word(abi.SA_USED) === 0) return [];
      const numbers = [
        index,
        word(abi.SA_SPI),
        word(abi.SA_FLAGS) | (associations.getUint8(at + abi.SA_ICV_BYTES) << 16),
        word(abi.SA_VTEP), // its upper half is SA_PORT
        (associations.getUint16(at + abi.SA_UDP_PORT, true) | (word(abi.SA_PSEUDO) << 16)) >>> 0,
        word(abi.SA_FIRST),
      ];
      const limits = [abi.SA_PACKET_LIMIT, abi.SA_BYTE_LIMIT].flatMap((field) => [word(field + 4), word(field)]);
      return [addressRow(SA_SET, numbers, [...limits, word(abi.SA_FIRST + 4)])];
    },
  },
};

const policyTable: EngineTable<AssociationCalls> = {
  name: "security policy",
  setCode: SPD_SET,
  deleteCode: SPD_DELETE,
  keyWords: 1,
  set: (engine, a, b, c) => engine.spdSet(a, b, c),
  delete: (engine, a) => engine.spdDelete(a),
  readBack: {
    regions: [{ start: SPD, entryBytes: abi.SPD_ENTRY_LENGTH, indexes: HOST_INDEXES }, ASSOCIATION_REGION],
    rowsAt(policies, at, vtep, associations) {
      const association = policies.getUint16(at + abi.SPD_SA, true);
      if (association === 0) return [];
      const start = association * abi.SA_LENGTH;
      const mtuBytes = associations.getUint16(start + abi.SA_MTU, true);
      return [addressRow(SPD_SET, [vtep, association, mtuBytes], readAddress(associations, start + abi.SA_REMOTE))];
    },
  },
};

export const associations: Table<"associations", AssociationDeclaration, AssociationCalls> = {
  name: "associations",
  noun: "security association",
  indexes: ASSOCIATION_INDEXES,
  check(association) {
    const { id, direction, peer, remote = peer, algorithm, spi, udpPort, esn, icvBytes, key } = association;
    checkName(id, "security association");
    addressBytes(remote);
    if (association.innerChecksum && isIpv6(remote) !== isIpv6(peer))
      throw invalidArgument(
        `security association ${id} sends to ${remote}, but its inner checksums need an address of the family of ${peer}: leave out innerChecksum`,
      );
    checkRange(spi, SPI_MIN, SPI_MAX, "SPI");
    if (udpPort !== null) checkRange(udpPort, 1, 65535, "UDP port");
    if (association.mtuBytes !== undefined) checkRange(association.mtuBytes, MTU_MIN, MTU_MAX, "MTU");
    const sequenceMax = esn ? Number.MAX_SAFE_INTEGER : SPI_MAX;
    checkRange(association.packetLimit, 1, sequenceMax, "limit of packets");
    checkRange(association.firstSequence, 0, sequenceMax, "first sequence number");
    checkRange(association.byteLimit, 1, Number.MAX_SAFE_INTEGER, "limit of bytes");
    if (icvBytes !== 16 && algorithm === "chacha20-poly1305")
      throw invalidArgument(`an ICV of ${icvBytes} bytes: ChaCha20-Poly1305 has 16 (RFC 7634)`);
    if (association.current && direction === "in")
      throw invalidArgument(`security association ${id} is inbound: only an outbound one can be current`);
    const expected = keyBytes(algorithm) + SALT_BYTES;
    if (key.lengthBytes !== expected)
      throw invalidArgument(
        `a key and salt of ${key.lengthBytes} bytes: ${algorithm} needs ${expected}, of which ${SALT_BYTES} are the salt`,
      );
  },
  key: ({ id }) => id,
  implies: ({ peer, vxlanPort }) => [hosts, { address: peer, port: vxlanPort }],
  unique: [
    {
      value: ({ direction, spi }) => (direction === "in" ? spi : null),
      taken: ({ id, spi }, holder) => addressInUse(`SPI ${spi} is taken by security association ${holder}; ${id} needs another`),
    },
    {
      value: ({ direction, current, peer }) => (direction === "out" && current ? peer : null),
      taken: ({ id, peer }, holder) =>
        addressInUse(`security association ${holder} is current for ${peer}; ${id} can't be current as well`),
    },
  ],
  rows(association, context) {
    const { id, peer, remote = peer, current, mtuBytes = 0 } = association;
    const row = associationRow(association, context);
    if (!current) return [row];
    const policy = [context.index(HOST_INDEXES, peer), context.index(ASSOCIATION_INDEXES, id), mtuBytes];
    return [row, addressRow(SPD_SET, policy, addressWords(remote))];
  },
  engineTables: [saTable, policyTable],
};

function associationRow(association: AssociationDeclaration, { index, espPort }: RowContext): Row {
  const { id, direction, peer, remote = peer, spi, icvBytes, esn, udpPort, innerChecksum, marksChecksums, notify } = association;
  const port = espPort(remote, udpPort === null ? "raw" : "udp");
  const flags =
    (direction === "out" ? abi.SA_FLAG_OUTBOUND : 0) |
    (esn ? abi.SA_FLAG_ESN : 0) |
    (innerChecksum ? abi.SA_FLAG_CHECKSUM : 0) |
    (notify ? abi.SA_FLAG_NOTIFY : 0) |
    (marksChecksums ? abi.SA_FLAG_MARKS : 0) |
    (association.masksIv ? abi.SA_FLAG_MASKED_IV : 0);
  const pseudo = innerChecksum && port !== undefined ? addressSum(port.address, peer) : 0;
  const [firstHigh, firstLow] = words64(association.firstSequence);
  const numbers = [
    index(ASSOCIATION_INDEXES, id),
    spi,
    flags | (icvBytes << 16),
    (index(HOST_INDEXES, peer) | ((port?.index ?? 0) << 16)) >>> 0,
    ((udpPort ?? 0) | (pseudo << 16)) >>> 0,
    firstLow,
  ];
  return addressRow(SA_SET, numbers, [...words64(association.packetLimit), ...words64(association.byteLimit), firstHigh]);
}

/** Splits a number below 2^53 into two words, the upper one first. */
function words64(value: number): [number, number] {
  return [Math.floor(value / 2 ** 32), value >>> 0];
}

/** The sum of both addresses for the checksum's pseudo-header: folded, in memory order. */
function addressSum(a: string, b: string): number {
  let sum = 0;
  for (const address of [a, b]) {
    const bytes = addressBytes(address);
    // The 16-byte form of an IPv4 address is ::ffff:a.b.c.d; only its own four bytes are summed.
    const from = isIpv6(address) ? 0 : 12;
    for (let i = from; i < 16; i += 2) sum += bytes[i]! | (bytes[i + 1]! << 8);
  }
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return sum;
}
