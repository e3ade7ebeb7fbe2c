// The frames of a DHCPv4 client (RFC 2131), and the answers of servers.
import { addressBytes, parseAddress } from "../net/address.ts";
import { CHADDR_AT, COOKIE, COOKIE_AT, FLAG_BROADCAST, MESSAGE_BYTES_MIN, OPTION, optionsOf, TYPE } from "../net/dhcp.ts";
import { macBytes } from "../net/mac.ts";
import { completeFrame, composeDatagram, UDP, withVlan } from "../net/packets.ts";
import { formatPrefix, prefixOf } from "../net/prefix.ts";
import { readDomains } from "./domains.ts";
import type { DhcpRoute } from "./types.ts";

const SERVER_PORT = 67;
const CLIENT_PORT = 68;
const [BOOTREQUEST, BOOTREPLY, ETHERNET] = [1, 2, 1];
const EVERYWHERE = { mac: "ff:ff:ff:ff:ff:ff", address: "255.255.255.255" };
const NOWHERE = "0.0.0.0";
/** RFC 3442 wants the routes before the router. */
const ASKED = Buffer.of(
  ...[OPTION.SUBNET_MASK, OPTION.ROUTES, OPTION.ROUTER, OPTION.DNS_SERVER, OPTION.DOMAIN, OPTION.SEARCH, OPTION.MTU],
  ...[OPTION.LEASE_TIME, OPTION.RENEWAL_TIME, OPTION.REBINDING_TIME],
);
const ROUTES_MAX = 64;

const bytesOf = (address: string): Uint8Array => addressBytes(parseAddress(address));

export interface Request {
  readonly type: (typeof TYPE)["DISCOVER" | "REQUEST" | "DECLINE" | "RELEASE"];
  readonly id: number;
  readonly mac: string;
  /** The source of the frame. */
  readonly from: string;
  readonly vid: number;
  /** Empty: none. */
  readonly hostname: string;
  /** Since the client began to ask. A standby server only answers those that have waited for some time. */
  readonly elapsedS?: number;
  /** The address that the client has. */
  readonly own?: string;
  readonly wanted?: string | undefined;
  readonly server?: string;
  /** Absent: it is a broadcast. */
  readonly to?: { readonly mac: string; readonly address: string } | undefined;
}

export function requestFrame({ type, id, mac, from, vid, hostname, elapsedS = 0, own, wanted, server, to = EVERYWHERE }: Request): Buffer {
  const isAsking = type === TYPE.DISCOVER || type === TYPE.REQUEST;
  const options: (readonly [number, Uint8Array | undefined | false | ""])[] = [
    [OPTION.MESSAGE_TYPE, Buffer.of(type)],
    [OPTION.CLIENT, Buffer.concat([Buffer.of(ETHERNET), macBytes(mac)])],
    [OPTION.REQUESTED_ADDRESS, wanted && bytesOf(wanted)],
    [OPTION.SERVER, server && bytesOf(server)],
    [OPTION.HOSTNAME, isAsking && hostname && Buffer.from(hostname)],
    [OPTION.REQUESTED_OPTIONS, isAsking && ASKED],
  ];
  const fixed = Buffer.alloc(COOKIE_AT + 4);
  fixed.set([BOOTREQUEST, ETHERNET, 6]);
  fixed.writeUInt32BE(id, 4);
  fixed.writeUInt16BE(Math.min(Math.max(Math.floor(elapsedS), 0), 0xffff), 8);
  // The parent doesn't listen to the station's MAC yet, and with ipvlan it never does.
  if (isAsking && own === undefined) fixed.writeUInt16BE(FLAG_BROADCAST, 10);
  fixed.set(bytesOf(own ?? NOWHERE), 12);
  fixed.set(macBytes(mac), CHADDR_AT);
  fixed.writeUInt32BE(COOKIE, COOKIE_AT);
  const message = Buffer.concat([
    fixed,
    ...options.flatMap(([code, data]) => (data ? [Buffer.of(code, data.length), data] : [])),
    Buffer.of(OPTION.END),
  ]);
  const datagram = composeDatagram(CLIENT_PORT, SERVER_PORT, Buffer.concat([message], Math.max(message.length, MESSAGE_BYTES_MIN)));
  const header = { source: bytesOf(own ?? NOWHERE), destination: bytesOf(to.address), protocol: UDP };
  return withVlan(completeFrame({ ...header, sourceMac: macBytes(from), destinationMac: macBytes(to.mac) }, datagram), vid);
}

export interface Answer {
  readonly type: number;
  readonly id: number;
  /** The client's. */
  readonly mac: string;
  readonly address: string;
  /** Null: the server has named no mask, or an invalid one. */
  readonly prefixLength: number | null;
  readonly server: string;
  readonly serverMac: string;
  readonly router: string | null;
  /** The classless routes, which may include a default route. */
  readonly routes: readonly DhcpRoute[];
  readonly dnsServers: readonly string[];
  readonly search: readonly string[];
  /** Null: the server has named none. */
  readonly mtuBytes: number | null;
  /** In seconds. Undefined: the server has named none. */
  readonly times: Readonly<Record<"lease" | "renewal" | "rebinding", number | undefined>>;
  readonly reason: string;
}

const text = (address: number): string => [24, 16, 8, 0].map((shift) => (address >>> shift) & 0xff).join(".");

/** Each is a prefix length, the bytes of the destination that it covers, and a router (RFC 3442). A damaged option counts as none. */
function readRoutes(option: Buffer): DhcpRoute[] {
  const routes: DhcpRoute[] = [];
  for (let at = 0; at < option.length && routes.length < ROUTES_MAX;) {
    const length = option[at]!;
    const routerAt = at + 1 + Math.ceil(length / 8);
    if (length > 32 || routerAt + 4 > option.length) return [];
    const value = BigInt(Buffer.concat([option.subarray(at + 1, routerAt)], 4).readUInt32BE());
    const router = option.readUInt32BE(routerAt);
    routes.push({ destination: formatPrefix(prefixOf({ family: 4, value }, length)), ...(router === 0 ? {} : { gateway: text(router) }) });
    at = routerAt + 4;
  }
  return routes;
}

/** `frame`: without a VLAN tag, and with UDP to the client's port. Null: it is no answer of a server. */
export function readAnswer(frame: Buffer): Answer | null {
  const message = frame.subarray(14 + 4 * ((frame[14] ?? 0) & 15) + 8);
  const options = message[0] === BOOTREPLY ? optionsOf(message) : null;
  const word = (code: number): number | undefined =>
    (options?.get(code)?.length ?? 0) >= 4 ? options!.get(code)!.readUInt32BE() : undefined;
  const [type, server, router, mask] = [
    options?.get(OPTION.MESSAGE_TYPE)?.[0],
    word(OPTION.SERVER),
    word(OPTION.ROUTER),
    word(OPTION.SUBNET_MASK),
  ];
  if (type === undefined || server === undefined) return null;
  const macAt = (bytes: Buffer, at: number): string => bytes.toString("hex", at, at + 6).replace(/..(?=.)/g, "$&:");
  const length = Math.clz32(~(mask ?? 0));
  const [dns = Buffer.alloc(0), mtu] = [options!.get(OPTION.DNS_SERVER), options!.get(OPTION.MTU)];
  return {
    ...{ type, id: message.readUInt32BE(4), mac: macAt(message, CHADDR_AT), address: text(message.readUInt32BE(16)) },
    prefixLength: length > 0 && mask === (0xffffffff << (32 - length)) >>> 0 ? length : null,
    ...{ server: text(server), serverMac: macAt(frame, 6), router: router ? text(router) : null },
    routes: readRoutes(options!.get(OPTION.ROUTES) ?? Buffer.alloc(0)),
    dnsServers: Array.from({ length: dns.length >>> 2 }, (_, at) => text(dns.readUInt32BE(4 * at))),
    search: readDomains(options!.get(OPTION.SEARCH), options!.get(OPTION.DOMAIN)),
    mtuBytes: mtu?.length === 2 ? mtu.readUInt16BE() : null,
    times: { lease: word(OPTION.LEASE_TIME), renewal: word(OPTION.RENEWAL_TIME), rebinding: word(OPTION.REBINDING_TIME) },
    reason: (options!.get(OPTION.REASON)?.toString("latin1") ?? "").replace(/[^ -~]/g, ""),
  };
}
