// Reads IGMP (RFC 2236, 3376) and MLD (RFC 2710, 3810) from frames whose IP header the engine has checked, and writes what Weft sends.
//
// Sources don't count, as RFC 4541 allows: a station that wants a group from one source gets it from all.
import { type Address, addressBytes, type Family, formatAddress, parseAddress } from "../../net/address.ts";
import { macBytes, macFromNumber } from "../../net/mac.ts";
import { completeFrame, DONT_FRAGMENT, hasValidChecksum, ICMP, IGMP, packetOf } from "../../net/packets.ts";

/** The source of Weft's queries. It has no address in the subnet, and a router's querier wins the election against both of these. */
const QUERIER_MAC = Buffer.from("027765667451", "hex");
const QUERIER_IPV6 = addressBytes(parseAddress("fe80::ffff:ffff:ffff:ffff"));
/** The options are the router alert. */
const HEADERS = {
  4: { source: Buffer.alloc(4), protocol: IGMP, options: Buffer.of(0x94, 4, 0, 0), typeOfService: 0xc0, fragmentWord: DONT_FRAGMENT },
  6: { source: QUERIER_IPV6, protocol: ICMP[6], options: Buffer.of(ICMP[6], 0, 5, 2, 0, 0, 1, 0) },
} as const;
const ALL_NODES = { 4: "224.0.0.1", 6: "ff02::1" };
const ALL_ROUTERS = { 4: "224.0.0.22", 6: "ff02::16" };
const ALL_SNOOPERS = { 4: "224.0.0.106", 6: "ff02::6a" };
export const QUERY_INTERVAL_S = 125;
const ROBUSTNESS = 2;

const TYPES = {
  4: { query: 0x11, joins: [0x12, 0x16], leave: 0x17, records: 0x22, router: 0x30, groupAt: 4, addressBytes: 4 },
  6: { query: 130, joins: [131], leave: 132, records: 143, router: 151, groupAt: 8, addressBytes: 16 },
} as const;
// Types of records.
const [IS_INCLUDE, IS_EXCLUDE, TO_INCLUDE, BLOCK] = [1, 2, 3, 6];

export interface Change {
  readonly group: Address;
  /** "block": the station no longer wants some sources, and may still want others. */
  readonly step: "join" | "leave" | "block";
}

export type Message =
  /** `answerMs`: how long members may wait with their answers. Exact up to 12,700. */
  | { readonly kind: "query"; readonly isGeneral: boolean; readonly isOfWeft: boolean; readonly answerMs: number }
  /** `isOld`: by a version whose members stay silent when they hear another. `sender`: its MAC. */
  | { readonly kind: "report"; readonly sender: number; readonly isOld: boolean; readonly changes: readonly Change[] };

/** Null: it is neither, or its checksum is wrong. */
export function readMessage(bytes: Uint8Array, family: Family): Message | null {
  const frame = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const packet = packetOf(frame);
  if (packet?.protocol !== HEADERS[family].protocol || packet.payload.length < 8 || !hasValidChecksum(packet)) return null;
  // MLD starts with a hop-by-hop header, for the router alert.
  if (packet.fragment !== undefined || (family === 6 && packet.bytes[6] !== 0)) return null;
  const message = packet.payload;
  const types = TYPES[family];
  const groupAt = (at: number): Address => ({ family, value: BigInt(`0x0${message.toString("hex", at, at + types.addressBytes)}`) });
  const [type, sender] = [message[0]!, frame.readUIntBE(6, 6)];
  if (type === types.records) return { kind: "report", sender, isOld: false, changes: recordsOf(message, types.addressBytes, groupAt) };
  if (message.length < types.groupAt + types.addressBytes) return null;
  const group = groupAt(types.groupAt);
  if (type === types.query) {
    const answerMs = family === 4 ? 100 * message[1]! : message.readUInt16BE(4);
    return { kind: "query", isGeneral: group.value === 0n, isOfWeft: sender === QUERIER_MAC.readUIntBE(0, 6), answerMs };
  }
  const isMember = (types.joins as readonly number[]).includes(type);
  if (!isMember && type !== types.leave) return null;
  return { kind: "report", sender, isOld: true, changes: [{ group, step: isMember ? "join" : "leave" }] };
}

function recordsOf(message: Buffer, addressBytes: number, groupAt: (at: number) => Address): Change[] {
  const changes: Change[] = [];
  for (let at = 8, left = message.readUInt16BE(6); left > 0 && at + 4 + addressBytes <= message.length; left--) {
    const [type, sources] = [message[at]!, message.readUInt16BE(at + 2)];
    const isLeave = sources === 0 && (type === IS_INCLUDE || type === TO_INCLUDE);
    changes.push({ group: groupAt(at + 4), step: type === BLOCK ? "block" : isLeave ? "leave" : "join" });
    at += 4 + (1 + sources) * addressBytes + 4 * message[at + 1]!;
  }
  return changes;
}

/** Reports whether the address is a group that isn't flooded in any case. */
export const isSnooped = ({ family, value }: Address): boolean =>
  family === 4 ? value >> 28n === 0xen && value >> 8n !== 0xe00000n : value >> 120n === 0xffn && ((value >> 112n) & 0xfn) > 2n;

/** The frame of a general query. Stations answer within `answerMs`, which is at most 12,700. */
export const generalQuery = (family: Family, answerMs: number): Buffer =>
  frameOf(ALL_NODES[family], queryFor({ family, value: 0n }, answerMs));

/** The same for the members of one group. */
export const groupQuery = (group: Address, answerMs: number): Buffer => frameOf(formatAddress(group), queryFor(group, answerMs));

function queryFor(group: Address, answerMs: number): Buffer {
  const { query } = TYPES[group.family];
  const start = group.family === 4 ? Buffer.of(query, answerMs / 100, 0, 0) : Buffer.of(query, 0, 0, 0, answerMs >> 8, answerMs, 0, 0);
  return Buffer.concat([start, addressBytes(group), Buffer.of(ROBUSTNESS, QUERY_INTERVAL_S, 0, 0)]);
}

/** The frame of a report for these groups, of which there are at most 255. Members don't stay silent when they hear this version. */
export function groupsReport(family: Family, groups: readonly Address[]): Buffer {
  const records = groups.flatMap((group) => [Buffer.of(IS_EXCLUDE, 0, 0, 0), addressBytes(group)]);
  return frameOf(ALL_ROUTERS[family], Buffer.concat([Buffer.of(TYPES[family].records, 0, 0, 0, 0, 0, 0, groups.length), ...records]));
}

/** The frame by which a multicast router asks switches for all groups (RFC 4286). */
export const routerAdvertisement = (family: Family): Buffer =>
  frameOf(ALL_SNOOPERS[family], Buffer.of(TYPES[family].router, QUERY_INTERVAL_S, 0, 0, 0, QUERY_INTERVAL_S, 0, ROBUSTNESS));

function frameOf(groupText: string, message: Buffer): Buffer {
  const group = parseAddress(groupText);
  const macs = { sourceMac: QUERIER_MAC, destinationMac: macBytes(groupMac(group)) };
  return completeFrame({ ...HEADERS[group.family], ...macs, destination: addressBytes(group), hopLimit: 1 }, message);
}

/** RFC 1112 section 6.4, and RFC 2464 section 7. */
export function groupMac({ family, value }: Address): string {
  const mac = family === 4 ? 0x01005e000000n | (value & 0x7fffffn) : 0x333300000000n | (value & 0xffffffffn);
  return macFromNumber(Number(mac));
}
