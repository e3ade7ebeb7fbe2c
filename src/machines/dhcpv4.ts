// DHCPv4 for a client with a known address (RFC 2131): a message in, the frame of the answer out.
//
// Some options depend on how clients interpret them:
// - Clients that read classless routes (121) ignore the router (3), so the default route is among them (RFC 3442). So is a route to the DNS
//   server, which is on the link, but in no subnet.
// - NetworkManager's client drops answers without its own client identifier, as RFC 6842 requires.
// - udhcpc has room for 576 bytes. Options that don't fit are left out, and never moved into the fields `sname` and `file`, where many
//   clients don't look for them.
// - The search list is compressed (RFC 3397), and continues in a second option if it is longer than one may be (RFC 3396).
import {
  CHADDR_AT,
  COOKIE,
  COOKIE_AT,
  FLAG_BROADCAST,
  MESSAGE_BYTES_MIN,
  OPTION,
  OPTIONS_AT,
  optionsOf,
  SNAME_AT,
  TYPE,
} from "../net/dhcp.ts";
import { u16, u32 } from "../net/packets.ts";
import { type Addressing, datagramFrame } from "./frames.ts";
import { compressedNames, type Lease, type Notice, SERVICE } from "./lease.ts";

export const SERVER_PORT = 67;
const CLIENT_PORT = 68;

const BOOTREQUEST = 1;
const BOOTREPLY = 2;
const ETHERNET = 1;
const OPTION_BYTES_MAX = 255;
/** The IP packet size that every client accepts (RFC 2131 section 2). */
const PACKET_BYTES_MIN = 576;
const HEADERS_BYTES = 20 + 8;

const { SUBNET_MASK, ROUTER, DNS_SERVER, HOSTNAME, DOMAIN, MTU, SEARCH, ROUTES, LEASE_TIME, RENEWAL_TIME, REBINDING_TIME } = OPTION;
const { MESSAGE_TYPE, SERVER, CLIENT, REQUESTED_ADDRESS, REQUESTED_OPTIONS, REASON, PACKET_BYTES, RAPID_COMMIT, END } = OPTION;

const LEASE_S = 3600;
/** The defaults of RFC 2131 section 4.4.5: half and 7/8 of the lease time. */
const TIMES: readonly Option[] = [
  [LEASE_TIME, u32(LEASE_S)],
  [RENEWAL_TIME, u32(LEASE_S / 2)],
  [REBINDING_TIME, u32((LEASE_S / 8) * 7)],
];
/** For clients that don't ask for particular options. */
const USUAL = [ROUTER, DNS_SERVER, HOSTNAME, DOMAIN, MTU];

const NOTHING = Buffer.alloc(0);
const NOWHERE = Buffer.alloc(4);
const EVERYWHERE = { mac: Buffer.alloc(6, 0xff), destination: Buffer.alloc(4, 0xff) };

type Option = readonly [code: number, data: Uint8Array];
type Ipv4 = NonNullable<Lease["ipv4"]>;

interface Content {
  readonly options: readonly Option[];
  /** Encoded names. As many are sent as fit. */
  readonly search: readonly Uint8Array[];
}

interface Request {
  readonly bytes: Buffer;
  readonly ciaddr: Buffer;
  readonly options: ReadonlyMap<number, Buffer>;
  readonly notice: Notice;
}

/** Returns null for anything that isn't answered: malformed and relayed messages, those of other machines, and those for another server. */
export function answerDhcpv4(message: Buffer, lease: Lease, notice: Notice): Buffer | null {
  const { ipv4 } = lease;
  const request = readRequest(message, lease.mac, notice);
  if (request === null || ipv4 === null) return null;
  const { options, ciaddr } = request;
  const server = options.get(SERVER);
  const configuration = configurationFor(request, lease, ipv4);
  const bind = (type: number, ...further: Option[]): Buffer =>
    reply(request, lease, type, ipv4.address, { ...configuration, options: [...TIMES, ...further, ...configuration.options] });

  switch (options.get(MESSAGE_TYPE)?.[0]) {
    case TYPE.DISCOVER:
      return options.has(RAPID_COMMIT) ? bind(TYPE.ACK, [RAPID_COMMIT, NOTHING]) : bind(TYPE.OFFER);
    case TYPE.REQUEST: {
      if (server !== undefined && !server.equals(SERVICE.ipv4)) return null;
      // A new or restarted client names the address in an option. One that renews its lease already has the address.
      const wanted = options.get(REQUESTED_ADDRESS) ?? ciaddr;
      if (wanted.equals(ipv4.address)) return bind(TYPE.ACK);
      return reply(request, lease, TYPE.NAK, NOWHERE, { options: [[REASON, Buffer.from("this machine has another address")]], search: [] });
    }
    case TYPE.INFORM:
      return reply(request, lease, TYPE.ACK, NOWHERE, configuration);
    case TYPE.DECLINE:
      notice("declined", "ipv4");
      return null;
    case TYPE.RELEASE:
      notice("released", "ipv4");
      return null;
    default:
      return null;
  }
}

function readRequest(bytes: Buffer, mac: Buffer, notice: Notice): Request | null {
  const options = optionsOf(bytes);
  if (options === null) return null;
  if (bytes[0] !== BOOTREQUEST || bytes[1] !== ETHERNET || bytes[2] !== mac.length) return null;
  const isRelayed = !bytes.subarray(24, 28).equals(NOWHERE);
  if (isRelayed || !bytes.subarray(CHADDR_AT, CHADDR_AT + mac.length).equals(mac)) return null;
  return { bytes, ciaddr: bytes.subarray(12, 16), options, notice };
}

/** The options that the client asks for, in its order. The subnet mask is always included, before the router (RFC 2132 section 3.3). */
function configurationFor({ options }: Request, lease: Lease, { mask, router }: Ipv4): Content {
  const known = new Map<number, Uint8Array>([
    [SUBNET_MASK, mask],
    [ROUTER, router ?? NOTHING],
    [DNS_SERVER, SERVICE.ipv4],
    [HOSTNAME, Buffer.from(lease.hostname, "latin1")],
    [DOMAIN, Buffer.from(lease.domain, "latin1")],
    [MTU, u16(lease.mtuBytes)],
    [ROUTES, Buffer.concat([Buffer.of(32), SERVICE.ipv4, NOWHERE, ...(router === null ? [] : [Buffer.of(0), router])])],
  ]);
  const asked = new Set([SUBNET_MASK, ...(options.get(REQUESTED_OPTIONS) ?? USUAL)]);
  // Without a router, only this route leads to the DNS server. udhcpc doesn't ask for routes, but passes them to its script.
  if (router === null) asked.add(ROUTES);
  const wanted = [...asked].map((code): Option => [code, known.get(code) ?? NOTHING]);
  return { options: wanted.filter(([, data]) => data.length > 0), search: asked.has(SEARCH) ? lease.search : [] };
}

function reply({ bytes, ciaddr, options, notice }: Request, lease: Lease, type: number, yiaddr: Buffer, content: Content): Buffer {
  const client = options.get(CLIENT);
  const identity: Option[] = [[MESSAGE_TYPE, Buffer.of(type)], [SERVER, SERVICE.ipv4], ...(client ? [[CLIENT, client] as const] : [])];
  const most = options.get(PACKET_BYTES);
  const packetBytes = Math.min(Math.max(most?.length === 2 ? most.readUInt16BE() : 0, PACKET_BYTES_MIN), lease.mtuBytes);
  const message = Buffer.concat([
    ...[Buffer.of(BOOTREPLY, ETHERNET, lease.mac.length, 0), bytes.subarray(4, 8), u16(0), bytes.subarray(10, 12)],
    ...[type === TYPE.NAK ? NOWHERE : ciaddr, yiaddr, NOWHERE, NOWHERE, bytes.subarray(CHADDR_AT, SNAME_AT)],
    ...[Buffer.alloc(COOKIE_AT - SNAME_AT), u32(COOKIE)],
    writeOptions({ options: [...identity, ...content.options], search: content.search }, packetBytes - HEADERS_BYTES - OPTIONS_AT, notice),
  ]);
  const padding = Buffer.alloc(Math.max(0, MESSAGE_BYTES_MIN - message.length));
  const addressing = { source: SERVICE.ipv4, ...destinationOf(bytes, lease, type, ciaddr, yiaddr) };
  return datagramFrame(addressing, SERVER_PORT, CLIENT_PORT, Buffer.concat([message, padding]));
}

/** RFC 2131 section 4.1. */
function destinationOf(
  bytes: Buffer,
  { mac }: Lease,
  type: number,
  ciaddr: Buffer,
  yiaddr: Buffer,
): Pick<Addressing, "mac" | "destination"> {
  if (type === TYPE.NAK) return EVERYWHERE;
  if (!ciaddr.equals(NOWHERE)) return { mac, destination: ciaddr };
  const canReceive = (bytes.readUInt16BE(10) & FLAG_BROADCAST) === 0 && !yiaddr.equals(NOWHERE);
  return canReceive ? { mac, destination: yiaddr } : EVERYWHERE;
}

/** Leaves out whatever doesn't fit. */
function writeOptions({ options, search }: Content, roomBytes: number, notice: Notice): Buffer {
  const parts: Uint8Array[] = [];
  let left = roomBytes - 1;
  for (const [code, data] of options) {
    if (data.length > OPTION_BYTES_MAX || data.length + 2 > left) continue;
    parts.push(Buffer.of(code, data.length), data);
    left -= data.length + 2;
  }
  const { bytes, count } = compressedNames(search, left - 2 * Math.ceil(left / (OPTION_BYTES_MAX + 2)));
  if (count < search.length) notice("shortened", "ipv4");
  for (let at = 0; at < bytes.length; at += OPTION_BYTES_MAX) {
    const part = bytes.subarray(at, at + OPTION_BYTES_MAX);
    parts.push(Buffer.of(SEARCH, part.length), part);
  }
  return Buffer.concat([...parts, Buffer.of(END)]);
}
