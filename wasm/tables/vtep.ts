// VTEPs: the tunnel ends of other hosts. The control plane writes them. vxlan-decap finds senders here, and vxlan-encap destinations.
//
//   0                16        18     20     24        28        32        36                              60
//   ┌────────────────┬─────────┬──────┬──────┬─────────┬─────────┬─────────┬───────────────────────────────┬─────────┐
//   │ address        │ udpPort │ port │ used │ learned │ pathMtu │ expires │ the same for plaintext; proof │ linkMtu │ 64
//   └────────────────┴─────────┴──────┴──────┴─────────┴─────────┴─────────┴───────────────────────────────┴─────────┘
//
// An IPv4 address is stored as ::ffff:a.b.c.d. Transmit descriptors refer to it here. pathMtu is what node path-mtu learned from errors
// about ESP, and plainMtu from errors about plaintext. The latter prove less, so they don't affect ESP. state/path-proof uses the fields
// for suspicion and proof. A sweep each second removes what has expired. linkMtu is what the control plane knows of the other host's link,
// whose switch reports no packet that is too long. plainLinkMtu follows it, and includes the result of probes for plaintext.
//
// VTEP_INDEX leads from a sender's address to its VTEP. An index entry has only the number, and the address is compared in the VTEP's
// entry.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  VTEP_ADDRESS, VTEP_LENGTH, VTEP_LINK_MTU, VTEP_PATH_MTU, VTEP_PLAIN_LINK_MTU, VTEP_PORT, VTEP_UDP_PORT, VTEP_USED,
} from "../shared/abi";
import { VTEPS, VTEPS_LENGTH, VTEP_INDEX, VTEP_INDEX_LENGTH } from "../shared/layout";
import { VTEP_MAX } from "../shared/limits";
import * as mapped from "../wire/mapped";
import * as table from "../core/hash-table";
import { clear } from "../core/memory";
import * as agreement from "./agreement";

@unmanaged export class Vtep {
  addressLow: u64; // the address's bytes 0..8 as loaded
  addressHigh: u64; // 8..16
  udpPort: u16; // where it listens
  port: u16; // underlay port that sends to it
  used: u32;
  learned: u32; // FDB entries learned from it
  pathMtu: u32; // longest IP packet with ESP that the path carries, 0: as much as the network needs
  expires: u32; // second in which pathMtu expires
  plainMtu: u32; // the same for plaintext VXLAN
  plainExpires: u32;
  suspectedMtu: u32; // MTU from an error without proof, 0: none
  suspectedUntil: u32;
  proofBytes: u32; // length of the IP packet whose beginning is in PATH_PROOFS, 0: none
  proofSecond: u32; // second in which it was sent
  linkMtu: u16; // longest IP packet that the other host's link carries, 0: as much as the network needs
  plainLinkMtu: u16; // the same for plaintext VXLAN
}

if (offsetof<Vtep>() != VTEP_LENGTH) ERROR("Vtep must be VTEP_LENGTH bytes");
if (offsetof<Vtep>("addressLow") != VTEP_ADDRESS) ERROR("addressLow is not at VTEP_ADDRESS");
if (offsetof<Vtep>("udpPort") != VTEP_UDP_PORT) ERROR("udpPort is not at VTEP_UDP_PORT");
if (offsetof<Vtep>("port") != VTEP_PORT) ERROR("port is not at VTEP_PORT");
if (offsetof<Vtep>("used") != VTEP_USED) ERROR("used is not at VTEP_USED");
if (offsetof<Vtep>("pathMtu") != VTEP_PATH_MTU) ERROR("pathMtu is not at VTEP_PATH_MTU");
if (offsetof<Vtep>("linkMtu") != VTEP_LINK_MTU) ERROR("linkMtu is not at VTEP_LINK_MTU");
if (offsetof<Vtep>("plainLinkMtu") != VTEP_PLAIN_LINK_MTU) ERROR("plainLinkMtu is not at VTEP_PLAIN_LINK_MTU");

const LENGTH: usize = VTEP_LENGTH;

@unmanaged class IndexEntry {
  vtep: u16; // 0 = free, as no VTEP has this number

  @inline get isFree(): bool {
    return this.vtep == 0;
  }

  @inline holds(address: usize): bool {
    const entry = at(this.vtep);
    return entry.addressHigh == load<u64>(address, 8) && entry.addressLow == load<u64>(address);
  }

  @inline home(slots: u32): u32 {
    return homeOf(at(this.vtep).addressLow, at(this.vtep).addressHigh, slots);
  }

  @inline moved(_from: u32, _to: u32): void {}
}

const SLOTS: u32 = VTEP_INDEX_LENGTH / 2;
if (VTEP_MAX * VTEP_LENGTH > VTEPS_LENGTH) ERROR("VTEPS outgrows its region");
if (VTEP_MAX * 2 > VTEP_INDEX_LENGTH / 2) ERROR("VTEP_INDEX would be more than half full");

let narrowed = false; // some entry has a value that expires

/** The entry of an index below VTEP_MAX. It may be unset. TX_DESTINATION refers to its first 16 bytes, the address. */
@inline export function at(vtep: u32): Vtep {
  return changetype<Vtep>(<usize>VTEPS + <usize>vtep * LENGTH);
}

@inline export function isSet(vtep: u32): bool {
  return vtep != 0 && vtep < <u32>VTEP_MAX && at(vtep).used != 0;
}

@inline function homeOf(low: u64, high: u64, slots: u32): u32 {
  return <u32>(((((low * 0x9e3779b97f4a7c15) ^ high) * 0xd6e8feb86659fd93) >> 32) * <u64>slots >> 32);
}

@inline function search(address: usize): IndexEntry {
  return table.search<IndexEntry, usize>(VTEP_INDEX, SLOTS, homeOf(load<u64>(address), load<u64>(address, 8), SLOTS), address);
}

@inline export function isIpv4(vtep: u32): bool {
  return mapped.isIpv4(at(vtep).addressLow, at(vtep).addressHigh);
}

/** The VTEP whose 16-byte address is at `address`, or 0. */
export function find(address: usize): u32 {
  return search(address).vtep;
}

/** Sets the entry. The caller has checked ranges, and that no other VTEP has the address. */
export function set(vtep: u32, address: usize, udpPort: u32, port: u32): void {
  const entry = at(vtep);
  const low = load<u64>(address);
  const high = load<u64>(address, 8);
  if (entry.used != 0 && (entry.addressLow != low || entry.addressHigh != high)) {
    forgetPath(entry);
    agreement.forget(vtep);
    table.remove<IndexEntry>(VTEP_INDEX, SLOTS, search(changetype<usize>(entry)));
  }
  entry.addressLow = low;
  entry.addressHigh = high;
  entry.udpPort = <u16>udpPort;
  entry.port = <u16>port;
  entry.used = 1;
  search(address).vtep = <u16>vtep;
}

export function remove(vtep: u32): void {
  if (!at(vtep).used) return;
  table.remove<IndexEntry>(VTEP_INDEX, SLOTS, search(changetype<usize>(at(vtep))));
  agreement.forget(vtep);
  const learned = at(vtep).learned; // the FDB still has these entries
  memory.fill(changetype<usize>(at(vtep)), 0, LENGTH);
  at(vtep).learned = learned;
}

/** The longest IP packet on the path to `vtep`, according to its link and to ICMP errors; 0: as much as the network needs. */
@inline export function pathBytes(vtep: u32, encrypted: bool): u32 {
  const entry = at(vtep);
  const learned = encrypted ? entry.pathMtu : entry.plainMtu;
  const link: u32 = encrypted ? entry.linkMtu : entry.plainLinkMtu;
  return learned == 0 || (link != 0 && link < learned) ? link : learned;
}

/** Reports whether the path may be narrower for plaintext than is known. The engine then has to see what is sent (state/path-proof). */
export function isInDoubt(vtep: u32): bool {
  const suspected = at(vtep).suspectedMtu;
  const known = pathBytes(vtep, false);
  return suspected != 0 && (known == 0 || suspected < known);
}

/** Limits IP packets with ESP on the path to `vtep` to `bytes`, until the second `expires`. */
export function narrow(vtep: u32, bytes: u32, expires: u32): void {
  at(vtep).pathMtu = bytes;
  at(vtep).expires = expires;
  narrowed = true;
}

/** The same for plaintext VXLAN. */
export function narrowPlain(vtep: u32, bytes: u32, expires: u32): void {
  at(vtep).plainMtu = bytes;
  at(vtep).plainExpires = expires;
  narrowed = true;
}

/** Records an error without proof, which reports that the path to `vtep` carries `bytes`. Valid until the second `expires`. */
export function suspect(vtep: u32, bytes: u32, expires: u32): void {
  at(vtep).suspectedMtu = bytes;
  at(vtep).suspectedUntil = expires;
  narrowed = true;
}

function forgetPath(entry: Vtep): void {
  entry.pathMtu = 0;
  entry.plainMtu = 0;
  entry.suspectedMtu = 0;
  entry.proofBytes = 0;
}

/** Removes expired values, because the path may have become wider. */
export function sweep(second: u32): void {
  if (!narrowed) return;
  narrowed = false;
  for (let vtep: u32 = 1; vtep < <u32>VTEP_MAX; vtep++) {
    const entry = at(vtep);
    if (entry.expires <= second) entry.pathMtu = 0;
    if (entry.plainExpires <= second) entry.plainMtu = 0;
    if (entry.suspectedUntil <= second) {
      entry.suspectedMtu = 0;
      entry.proofBytes = 0;
    }
    if ((entry.pathMtu | entry.plainMtu | entry.suspectedMtu) != 0) narrowed = true;
  }
}

export function reset(): void {
  narrowed = false;
  clear(VTEPS, VTEPS_LENGTH);
  memory.fill(VTEP_INDEX, 0, VTEP_INDEX_LENGTH);
}
