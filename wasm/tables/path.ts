// The longest frame that the path to a VTEP carries. Most paths carry as much as the network's MTU (0). For others node path-mtu learned
// the longest IP packet of the underlay, or the control plane knows it, and tables/vtep keeps it. A frame is shorter than that by its
// plaintext or ESP overhead:
//
//   IP │ UDP │ VXLAN │ frame
//   IP │ UDP, unless ESP uses protocol 50 │ SPI .. IV │ UDP, VXLAN, frame, padding to 4, trailer │ ICV
//
// @ts-nocheck: AssemblyScript's decorators
import { TRANSLATED, TRANSLATED_LENGTH } from "../shared/layout";
import { VTEP_MAX } from "../shared/limits";
import { ESP_HEADER_LENGTH, ESP_IV_LENGTH, ESP_TRAILER_LENGTH, UDP_HEADER_LENGTH, VXLAN_HEADER_LENGTH } from "../shared/protocol";
import { SecurityAssociation } from "../esp/sa";
import * as ethernet from "../wire/ethernet";
import * as ipv4 from "../wire/ipv4";
import * as ipv6 from "../wire/ipv6";
import * as mapped from "../wire/mapped";
import * as sad from "./sad";
import * as spd from "./spd";
import * as vteps from "./vtep";

if (VTEP_MAX * 2 > TRANSLATED_LENGTH) ERROR("TRANSLATED outgrows its region");

let stale = true;
let translated: u32 = 0; // entries of TRANSLATED

const INNER: u32 = UDP_HEADER_LENGTH + VXLAN_HEADER_LENGTH + ESP_TRAILER_LENGTH;

/** Bytes before a plaintext frame to `vtep`. */
@inline export function plainOverhead(vtep: u32): u32 {
  return (vteps.isIpv4(vtep) ? ipv4.LENGTH : ipv6.LENGTH) + <u32>UDP_HEADER_LENGTH + <u32>VXLAN_HEADER_LENGTH;
}

/** The longest frame, Ethernet header included, that the path to `vtep` carries in one piece; 0 if that is as much as the network needs. */
export function frameMax(vtep: u32, encrypted: bool): u32 {
  const bytes = vteps.pathBytes(vtep, encrypted);
  if (!encrypted) return bytes == 0 ? 0 : bytes - plainOverhead(vtep);
  const index = spd.outbound(vtep);
  if (!sad.isSet(index)) return 0;
  const sa = sad.at(index);
  if (sa.mtuBytes == 0) return bytes == 0 ? 0 : sealedFrameMax(sa, bytes);
  // The association's own MTU replaces the link's, which doesn't limit a TCP stream.
  const own = <u32>sa.mtuBytes + ethernet.LENGTH;
  const learned = vteps.at(vtep).pathMtu;
  return learned == 0 ? own : min(own, sealedFrameMax(sa, learned));
}

/** The longest frame that the association can send in an IP packet of `bytes`. */
function sealedFrameMax(sa: SecurityAssociation, bytes: u32): u32 {
  const isIpv4 = mapped.isIpv4(sa.remoteLow, sa.remoteHigh); // the VTEP's own address may be of the other family
  const outer = (isIpv4 ? ipv4.LENGTH : ipv6.LENGTH) + (sa.udpPort == 0 ? 0 : <u32>UDP_HEADER_LENGTH);
  return ((bytes - outer - ESP_HEADER_LENGTH - ESP_IV_LENGTH - sa.icvBytes) & ~3) - INNER;
}

/** Reports whether anything limits the frames to `vtep`. It costs less than `frameMax`. */
@inline export function isLimited(vtep: u32, encrypted: bool): bool {
  return vteps.pathBytes(vtep, encrypted) != 0 || (encrypted && sad.at(spd.outbound(vtep)).mtuBytes != 0);
}

/** Records the length of an IPv6 packet that is to be encrypted for `vtep`. The control plane then knows whether its path is too narrow. */
@inline export function noteIpv6(vtep: u32, bytes: u32): void {
  const index = spd.outbound(vtep);
  if (index != 0 && bytes > <u32>sad.at(index).longestIpv6) sad.at(index).longestIpv6 = <u16>min<u32>(bytes, 0xffff);
}

/** Must be called after a VTEP's association or remote address changes. */
export function changed(): void {
  stale = true;
}

/**
 * The VTEP that receives datagrams with this SPI at the 16-byte address at `destination` and, unless 0, this UDP port; 0 if there is none.
 */
export function peerOf(spi: u32, destination: usize, udpPort: u32): u32 {
  const own = vteps.find(destination);
  if (own != 0 && isSentTo(own, spi, destination, udpPort)) return own;
  // A VTEP behind a NAT has another address. There are few of them, and anyone can send ICMP errors, so they aren't always searched.
  if (stale) noteTranslated();
  for (let i: u32 = 0; i < translated; i++) {
    const vtep: u32 = load<u16>(<usize>TRANSLATED + <usize>(i << 1));
    if (isSentTo(vtep, spi, destination, udpPort)) return vtep;
  }
  return 0;
}

function isSentTo(vtep: u32, spi: u32, destination: usize, udpPort: u32): bool {
  const index = spd.outbound(vtep);
  if (index == 0) return false;
  const sa = sad.at(index);
  const isThere = sa.remoteLow == load<u64>(destination) && sa.remoteHigh == load<u64>(destination, 8);
  return isThere && sa.spi == spi && <u32>sa.udpPort == udpPort;
}

function noteTranslated(): void {
  stale = false;
  translated = 0;
  for (let vtep: u32 = 1; vtep < <u32>VTEP_MAX; vtep++) {
    const index = spd.outbound(vtep);
    if (index == 0) continue;
    const sa = sad.at(index);
    const entry = vteps.at(vtep);
    if (sa.remoteLow == entry.addressLow && sa.remoteHigh == entry.addressHigh) continue;
    store<u16>(<usize>TRANSLATED + <usize>(translated++ << 1), <u16>vtep);
  }
}
