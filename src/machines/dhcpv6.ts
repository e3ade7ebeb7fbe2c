// DHCPv6 for a client with a known address (RFC 8415): a message in, the frame of the answer out.
//
//   type · transaction, 3 bytes · options: code, 2 bytes · length, 2 bytes · data
//   IA_NA, IA_PD: id, T1, T2, options       IA_TA: id, options       address: 16 bytes, preferred and valid lifetime, options
//
// A client requests one address for each identity association (IA). The machine has one address, so its first association gets it, and the
// others are told that there is none.
import { addressAt, type Packet, u16, u32 } from "../net/packets.ts";
import { datagramFrame } from "./frames.ts";
import { type Lease, type Notice, SERVICE } from "./lease.ts";

export const SERVER_PORT = 547;
const CLIENT_PORT = 546;
const HEADER_BYTES = 4;

const SOLICIT = 1;
const ADVERTISE = 2;
const REQUEST = 3;
const CONFIRM = 4;
const RENEW = 5;
const REBIND = 6;
const REPLY = 7;
const RELEASE = 8;
const DECLINE = 9;
const INFORMATION_REQUEST = 11;
/** Messages to a particular server, which they name, and those to all servers (RFC 8415 section 16). */
const FOR_ONE = [REQUEST, RENEW, RELEASE, DECLINE];
const FOR_ALL = [SOLICIT, CONFIRM, REBIND];

const CLIENT = 1;
const SERVER = 2;
const IA_NA = 3;
const IA_TA = 4;
const ADDRESS = 5;
const REQUESTED_OPTIONS = 6;
const PREFERENCE = 7;
const STATUS = 13;
const RAPID_COMMIT = 14;
const DNS_SERVERS = 23; // RFC 3646
const SEARCH = 24;
const IA_PD = 25;

const SUCCESS = 0;
const NO_ADDRESSES = 2;
const NOT_ON_LINK = 4;
const USE_MULTICAST = 5;
const NO_PREFIXES = 6;

const LIFETIME_S = 3600;
/** T1 and T2, as recommended in RFC 8415 section 21.4. */
const TIMES = Buffer.concat([u32(LIFETIME_S * 0.5), u32(LIFETIME_S * 0.8)]);
const LIFETIMES = Buffer.concat([u32(LIFETIME_S), u32(LIFETIME_S)]);
const EXPIRED = Buffer.alloc(8);
const NOWHERE = Buffer.alloc(16);

/** A DUID of the type DUID-LL, which is the same on every host and after each start. */
const SERVER_ID = Buffer.concat([u16(3), u16(1), SERVICE.mac]);

interface Option {
  readonly code: number;
  readonly data: Buffer;
}
type Ipv6 = NonNullable<Lease["ipv6"]>;

/** Returns null for anything that isn't answered: malformed and relayed messages, and those for another server. */
export function answerDhcpv6(message: Buffer, packet: Packet, lease: Lease, notice: Notice): Buffer | null {
  const source = addressAt(packet, "source");
  const type = message[0];
  const options = readOptions(message.subarray(HEADER_BYTES));
  const canReceive = source[0] !== 0xff && !source.equals(NOWHERE);
  if (type === undefined || options === null || lease.ipv6 === null || !canReceive || !isForUs(type, options)) return null;

  const isForGroup = addressAt(packet, "destination")[0] === 0xff;
  // None of our answers tells clients to send to the server's own address, so they may not (section 18.4).
  if (!isForGroup && !FOR_ONE.includes(type)) return null;
  const body = isForGroup ? bodyFor(type, options, lease, lease.ipv6) : [status(USE_MULTICAST)];
  if (body === null) return null;
  if (isForGroup && type === DECLINE) notice("declined", "ipv6");
  if (isForGroup && type === RELEASE) notice("released", "ipv6");

  const client = find(options, CLIENT);
  const isRapid = type === SOLICIT && find(options, RAPID_COMMIT) !== undefined;
  const isOffer = type === SOLICIT && !isRapid;
  const answer = Buffer.concat([
    ...[Buffer.of(isOffer ? ADVERTISE : REPLY), message.subarray(1, HEADER_BYTES)],
    ...(client === undefined ? [] : [option(CLIENT, client)]),
    option(SERVER, SERVER_ID),
    ...(isRapid ? [option(RAPID_COMMIT)] : []),
    // With the highest preference, clients don't wait for other servers (section 18.2.9).
    ...(isOffer ? [option(PREFERENCE, Buffer.of(255))] : []),
    ...body,
  ]);
  return datagramFrame({ mac: lease.mac, source: SERVICE.ipv6, destination: source }, SERVER_PORT, CLIENT_PORT, answer);
}

/** Returns null if the last option is truncated. */
function readOptions(field: Buffer): readonly Option[] | null {
  const options: Option[] = [];
  for (let at = 0; at < field.length;) {
    const end = at + 4 > field.length ? Number.POSITIVE_INFINITY : at + 4 + field.readUInt16BE(at + 2);
    if (end > field.length) return null;
    options.push({ code: field.readUInt16BE(at), data: field.subarray(at + 4, end) });
    at = end;
  }
  return options;
}

const find = (options: readonly Option[], code: number): Buffer | undefined => options.find((one) => one.code === code)?.data;

const option = (code: number, ...data: readonly Uint8Array[]): Buffer => {
  const whole = Buffer.concat(data);
  return Buffer.concat([u16(code), u16(whole.length), whole]);
};

const status = (code: number): Buffer => option(STATUS, u16(code));

function isForUs(type: number, options: readonly Option[]): boolean {
  const [client, server] = [find(options, CLIENT), find(options, SERVER)];
  const isNamed = server?.equals(SERVER_ID) ?? false;
  if (type === INFORMATION_REQUEST) return (server === undefined || isNamed) && !options.some(({ code }) => isAssociation(code));
  if (client === undefined) return false;
  return FOR_ONE.includes(type) ? isNamed : FOR_ALL.includes(type) && server === undefined;
}

const isAssociation = (code: number): boolean => code === IA_NA || code === IA_TA || code === IA_PD;

/** The options that answer the message, apart from those in all answers. Null: there is no answer. */
function bodyFor(type: number, options: readonly Option[], lease: Lease, ipv6: Ipv6): Buffer[] | null {
  switch (type) {
    case CONFIRM: {
      const addresses = options.flatMap(addressesOf);
      if (addresses.length === 0) return null;
      // For the RFC, an address in the same subnet would be enough. But the client would then keep an address that is no longer its own.
      return [status(addresses.every((address) => address.equals(ipv6.address)) ? SUCCESS : NOT_ON_LINK)];
    }
    case RELEASE:
    case DECLINE:
      return [status(SUCCESS)];
    default:
      return [...associations(type, options, ipv6), ...configuration(options, lease)];
  }
}

/** The addresses in an IA_NA or IA_TA. */
function addressesOf({ code, data }: Option): Buffer[] {
  if (code !== IA_NA && code !== IA_TA) return [];
  const inside = readOptions(data.subarray(code === IA_NA ? 12 : 4)) ?? [];
  return inside.filter((one) => one.code === ADDRESS && one.data.length >= 24).map((one) => one.data.subarray(0, 16));
}

function associations(type: number, options: readonly Option[], ipv6: Ipv6): Buffer[] {
  const asked = options.filter(({ code, data }) => isAssociation(code) && data.length >= (code === IA_TA ? 4 : 12));
  const first = asked.find(({ code }) => code === IA_NA);
  return asked.map((one) => {
    const id = one.data.subarray(0, 4);
    if (one === first) return option(IA_NA, id, ...boundTo(type, one, ipv6));
    if (one.code === IA_TA) return option(IA_TA, id, status(NO_ADDRESSES));
    return option(one.code, id, EXPIRED, status(one.code === IA_PD ? NO_PREFIXES : NO_ADDRESSES));
  });
}

/** T1, T2 and the options of the association that has the address. */
function boundTo(type: number, association: Option, { address, prefix, prefixLength }: Ipv6): Buffer[] {
  const others = addressesOf(association).filter((one) => !one.equals(address));
  // The client then starts again (section 18.3.2).
  if (type === REQUEST && others.some((one) => !isIn(one, prefix, prefixLength))) return [EXPIRED, status(NOT_ON_LINK)];
  const isExtended = type === RENEW || type === REBIND;
  const gone = isExtended ? others.map((one) => option(ADDRESS, one, EXPIRED)) : [];
  return [TIMES, option(ADDRESS, address, LIFETIMES), ...gone];
}

function isIn(address: Buffer, prefix: Buffer, prefixLength: number): boolean {
  const whole = prefixLength >> 3;
  const rest = 0xff & ~(0xff >> (prefixLength & 7));
  return address.subarray(0, whole).equals(prefix.subarray(0, whole)) && ((address[whole] ?? 0) & rest) === ((prefix[whole] ?? 0) & rest);
}

function configuration(options: readonly Option[], lease: Lease): Buffer[] {
  const list = find(options, REQUESTED_OPTIONS) ?? Buffer.alloc(0);
  const asked = new Set(Array.from({ length: list.length >> 1 }, (_, i) => list.readUInt16BE(i * 2)));
  return [
    ...(asked.has(DNS_SERVERS) ? [option(DNS_SERVERS, SERVICE.resolverIpv6)] : []),
    ...(asked.has(SEARCH) && lease.search.length > 0 ? [option(SEARCH, ...lease.search)] : []),
  ];
}
