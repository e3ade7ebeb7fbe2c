// Router advertisements (RFC 4861 section 4.2): where the default route leads, which addresses are on the link, the MTU and the DNS server.
// They tell the client to get its address from DHCPv6 (flag M), and not to choose one itself.
//
//   type 134 · code · checksum · hop limit · flags · router lifetime · reachable time · retransmission timer · options
//
// The router may be a different station from the service interface. Then the advertisement has the router's address as its source, and its
// MAC in an option, where the client looks for it. A router that is no longer advertised is withdrawn immediately, with lifetimes of 0,
// because the client would otherwise use it for half an hour.
import { u16, u32 } from "../net/packets.ts";
import { icmpFrame } from "./frames.ts";
import { type Lease, namesWithin, SERVICE } from "./lease.ts";

export const SOLICITATION = 133;
const ADVERTISEMENT = 134;
const HOP_LIMIT = 64;
const FLAG_MANAGED = 0x80;
const FLAG_ON_LINK = 0x80;

const SOURCE_LINK_ADDRESS = 1;
const PREFIX = 3;
const MTU = 5;
const DNS_SERVER = 25; // RFC 8106
const SEARCH = 31;

/** Clients ignore a smaller MTU (RFC 8200 section 5). */
const MTU_BYTES_MIN = 1280;
/** Long enough for a daemon that is down for some time. The defaults of RFC 4861 section 6.2.1. */
const ROUTER_S = 1800;
const PREFIX_VALID_S = 2_592_000;
const PREFIX_PREFERRED_S = 604_800;

const ALL_NODES = { mac: Buffer.from("333300000001", "hex"), destination: Buffer.from("ff020000000000000000000000000001", "hex") };

/** The frames to send to a client whose lease is `lease`, and was `before`. None on a network without IPv6. */
export function advertisements(lease: Lease, before: Lease = lease): Buffer[] {
  const isOther = !sourceOf(lease).equals(sourceOf(before)) || !prefixOf(lease).equals(prefixOf(before));
  return [...(isOther ? [advertisement(before, false)] : []), advertisement(lease, true)].filter((frame) => frame !== null);
}

const sourceOf = ({ routerIpv6 }: Lease): Buffer => routerIpv6?.address ?? SERVICE.ipv6;
const prefixOf = ({ ipv6 }: Lease): Buffer =>
  ipv6 === null ? Buffer.alloc(0) : Buffer.concat([Buffer.of(ipv6.prefixLength), ipv6.prefix]);

function advertisement(lease: Lease, lasts: boolean): Buffer | null {
  const { ipv6, routerIpv6, mtuBytes, search } = lease;
  if (ipv6 === null) return null;
  const lifetime = (seconds: number): Buffer => u32(lasts ? seconds : 0);
  const routerS = lasts && routerIpv6 !== null ? ROUTER_S : 0;
  const names = namesWithin(search, 255 * 8 - 8);
  const message = Buffer.concat([
    ...[Buffer.of(ADVERTISEMENT, 0, 0, 0, HOP_LIMIT, FLAG_MANAGED), u16(routerS), Buffer.alloc(8)],
    option(SOURCE_LINK_ADDRESS, routerIpv6?.mac ?? SERVICE.mac),
    ...(mtuBytes >= MTU_BYTES_MIN ? [option(MTU, u16(0), u32(mtuBytes))] : []),
    option(
      PREFIX,
      ...[Buffer.of(ipv6.prefixLength, FLAG_ON_LINK), lifetime(PREFIX_VALID_S), lifetime(PREFIX_PREFERRED_S), u32(0), ipv6.prefix],
    ),
    // Lets machines without a default route find the resolver too.
    option(PREFIX, ...[Buffer.of(128, FLAG_ON_LINK), lifetime(PREFIX_VALID_S), lifetime(PREFIX_PREFERRED_S), u32(0), SERVICE.resolverIpv6]),
    option(DNS_SERVER, u16(0), lifetime(ROUTER_S), SERVICE.resolverIpv6),
    ...(names.length > 0 ? [option(SEARCH, u16(0), lifetime(ROUTER_S), names)] : []),
  ]);
  return icmpFrame({ source: sourceOf(lease), ...ALL_NODES }, message);
}

/** An option's length is in units of eight bytes. */
function option(type: number, ...data: readonly Uint8Array[]): Buffer {
  const whole = Buffer.concat([Buffer.of(type, 0), ...data]);
  const padded = Buffer.concat([whole, Buffer.alloc(-whole.length & 7)]);
  padded[1] = padded.length / 8;
  return padded;
}
