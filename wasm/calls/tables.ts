// Calls that write the forwarding tables. Tables refer to each other: a port to its domain, an FDB entry to its port. So setters refuse a
// reference to an entry that is not set, and deleters also delete what refers to the entry. They check all arguments, so tables and nodes
// can rely on them.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  DOMAIN_FLAG_HAS_VNI, DONE, PORT_MACHINE, PORT_MEMORY, PORT_PACKET, PORT_SERVICE, PORT_TAP, PORT_UPLINK, REFUSED_FULL, REFUSED_RANGE,
  REFUSED_TAKEN, REFUSED_UNKNOWN, VNI_NONE,
} from "../shared/abi";
import { ARGUMENTS } from "../shared/layout";
import { DOMAIN_MAX, MTU_MAX, MTU_MIN, PATH_MTU_MIN_IPV4, PORT_MAX, VTEP_MAX } from "../shared/limits";
import { VID_MAX, VNI_MAX } from "../shared/protocol";
import * as unguessable from "../core/unguessable";
import * as agreement from "../tables/agreement";
import * as domains from "../tables/bridge-domain";
import * as fdb from "../tables/fdb";
import * as floods from "../state/flood";
import * as groups from "../state/group";
import * as held from "../state/held";
import * as fastPath from "../state/fast-path";
import * as members from "../tables/member";
import * as neighbors from "../tables/neighbor";
import * as path from "../tables/path";
import * as ports from "../tables/port";
import * as sad from "../tables/sad";
import * as spd from "../tables/spd";
import * as uplinks from "../tables/uplink";
import * as secondPort from "../tables/second-port";
import * as vteps from "../tables/vtep";
import { forgetVips } from "./balance";
import { forgetRules } from "./firewall";

/** The FDB keeps times modulo 2^16 seconds, and its sweep needs some of them. */
const FDB_AGE_S_MAX: u32 = 65000;

export function portSet(port: u32, kind: u32, domain: u32, flags: u32): u32 {
  if (port >= <u32>PORT_MAX || flags > 0xff) return REFUSED_RANGE;
  const isKnown = kind == PORT_TAP || kind == PORT_MEMORY || kind == PORT_PACKET || kind == PORT_UPLINK || kind == PORT_MACHINE ||
    kind == PORT_SERVICE || ports.isUnderlay(kind);
  if (!isKnown) return REFUSED_RANGE;
  if ((ports.isBridged(kind) || kind == PORT_SERVICE) && !domains.isSet(domain)) return REFUSED_UNKNOWN;
  const entry = ports.at(port);
  const moves = ports.isSet(port) && (<u32>entry.domain != domain || ports.isBridged(entry.kind) != ports.isBridged(kind));
  if (moves) {
    fdb.forgetOrphans();
    floods.forgetPort(port);
    held.forgetPort(port);
  }
  if (!ports.isSet(port) && entry.learned != 0) fdb.forgetAll();
  // An uplink keeps its VLAN when it moves to another domain.
  const bound = moves && uplinks.isBound(port);
  if (moves || <u32>entry.kind != kind) uplinks.forget(port);
  ports.set(port, kind, domain, flags);
  if (bound && kind == PORT_UPLINK) return uplinkSet(port, entry.parent, entry.vid);
  return DONE;
}

export function portDelete(port: u32): void {
  if (!ports.isSet(port)) return;
  floods.forgetPort(port);
  held.forgetPort(port);
  forgetRules(port);
  uplinks.forget(port);
  ports.remove(port);
  if (ports.at(port).learned != 0) fdb.forgetOrphans();
}

/** Binds an uplink to a VLAN of a packet port. VLAN 0 means untagged frames. */
export function uplinkSet(port: u32, parent: u32, vid: u32): u32 {
  if (vid > <u32>VID_MAX) return REFUSED_RANGE;
  if (!ports.isSet(port) || ports.at(port).kind != PORT_UPLINK) return REFUSED_UNKNOWN;
  if (!ports.isSet(parent) || ports.at(parent).kind != PORT_PACKET) return REFUSED_UNKNOWN;
  const bound = uplinks.find(parent, vid);
  const other = domains.at(ports.at(port).domain).uplink;
  if ((bound >= 0 && <u32>bound != port) || (other != 0 && other != port + 1)) return REFUSED_TAKEN;
  uplinks.set(port, parent, vid);
  return DONE;
}

export function sharedMacSet(port: u32, high: u32, low: u32): u32 {
  if (!ports.isSet(port) || ports.at(port).kind != PORT_UPLINK) return REFUSED_UNKNOWN;
  ports.at(port).sharedMac = macOf(high, low);
  return DONE;
}

/** Sets which interface serves a virtual machine, and the machine's MTU. */
export function machineSet(port: u32, service: u32, mtuBytes: u32): u32 {
  if (mtuBytes < <u32>MTU_MIN || mtuBytes > <u32>MTU_MAX) return REFUSED_RANGE;
  if (!ports.isSet(port) || !ports.isBridged(ports.at(port).kind)) return REFUSED_UNKNOWN;
  if (!ports.isSet(service) || ports.at(service).kind != PORT_SERVICE) return REFUSED_UNKNOWN;
  const other: u32 = ports.at(service).serves;
  if (other != 0 && other != port + 1) return REFUSED_TAKEN;
  ports.join(port, service);
  ports.at(port).mtuBytes = <u16>mtuBytes;
  return DONE;
}

export function underlaySet(port: u32, udpPort: u32, socketCount: u32): u32 {
  if (udpPort == 0 || udpPort > 0xffff || socketCount == 0 || socketCount > 0xffff) return REFUSED_RANGE;
  if (!ports.isSet(port) || !ports.isUnderlay(ports.at(port).kind)) return REFUSED_UNKNOWN;
  ports.at(port).udpPort = <u16>udpPort;
  ports.at(port).sockets = <u16>socketCount;
  return DONE;
}

export function domainSet(domain: u32, vni: u32, flags: u32, mtuBytes: u32, fdbLimit: u32, fdbAgeS: u32): u32 {
  if (domain >= <u32>DOMAIN_MAX || (vni > <u32>VNI_MAX && vni != <u32>VNI_NONE)) return REFUSED_RANGE;
  if (mtuBytes < <u32>MTU_MIN || mtuBytes > <u32>MTU_MAX || fdbAgeS > FDB_AGE_S_MAX) return REFUSED_RANGE;
  if (vni != <u32>VNI_NONE) {
    const other = domains.byVni(vni);
    if (other >= 0 && <u32>other != domain) return REFUSED_TAKEN;
    flags |= DOMAIN_FLAG_HAS_VNI;
  } else {
    flags &= ~DOMAIN_FLAG_HAS_VNI;
  }
  if (!domains.isSet(domain)) fdb.forgetAll();
  domains.set(domain, vni, flags, mtuBytes, fdbLimit, fdbAgeS);
  return DONE;
}

/** Sets the number that the domain's flows get when the kernel takes them over. */
export function domainGenerationSet(domain: u32, generation: u32): u32 {
  if (!domains.isSet(domain)) return REFUSED_UNKNOWN;
  domains.at(domain).generation = generation;
  return DONE;
}

/** Also deletes the domain's ports, members, FDB entries, neighbours and VIPs. */
export function domainDelete(domain: u32): void {
  if (!domains.isSet(domain)) return;
  neighbors.forgetDomain(domain);
  forgetVips(domain);
  members.removeDomain(domain);
  floods.forgetDomain(domain);
  groups.forgetDomain(domain);
  while (domains.at(domain).firstPort != 0) {
    const port = <u32>domains.at(domain).firstPort - 1;
    floods.forgetPort(port);
    held.forgetPort(port);
    forgetRules(port);
    uplinks.forget(port);
    ports.remove(port);
  }
  const known = domains.at(domain).learned + domains.at(domain).pinned;
  domains.remove(domain);
  if (known != 0) fdb.forgetOrphans();
}

export function wholeFramesSet(on: u32, key0: u32, key1: u32, key2: u32, key3: u32): void {
  unguessable.setKey((<u64>key0 << 32) | key1, (<u64>key2 << 32) | key3);
  agreement.enable(on != 0);
}

export function vtepSet(vtep: u32, udpPort: u32, underlayPort: u32): u32 {
  if (vtep == 0 || vtep >= <u32>VTEP_MAX || udpPort == 0 || udpPort > 0xffff || underlayPort >= <u32>PORT_MAX) return REFUSED_RANGE;
  const other = vteps.find(ARGUMENTS);
  if (other != 0 && other != vtep) return REFUSED_TAKEN;
  if (!vteps.isSet(vtep) && vteps.at(vtep).learned != 0) fdb.forgetAll();
  vteps.set(vtep, ARGUMENTS, udpPort, underlayPort);
  path.changed();
  return DONE;
}

function isLinkMtu(bytes: u32): bool {
  return bytes == 0 || (bytes >= <u32>PATH_MTU_MIN_IPV4 && bytes <= 0xffff);
}

/** Sets the longest IP packets that reach `vtep`, with ESP and with plaintext. 0: no limit below what the networks need. */
export function vtepLink(vtep: u32, mtuBytes: u32, plainMtuBytes: u32): u32 {
  if (!isLinkMtu(mtuBytes) || !isLinkMtu(plainMtuBytes)) return REFUSED_RANGE;
  if (!vteps.isSet(vtep)) return REFUSED_UNKNOWN;
  vteps.at(vtep).linkMtu = <u16>mtuBytes;
  vteps.at(vtep).plainLinkMtu = <u16>plainMtuBytes;
  return DONE;
}

/** Also deletes its memberships, the FDB entries learned from it, and its security associations. */
export function vtepDelete(vtep: u32): void {
  if (!vteps.isSet(vtep)) return;
  spd.set(vtep, 0);
  sad.removeVtep(vtep);
  members.removeVtep(vtep);
  vteps.remove(vtep);
  if (vteps.at(vtep).learned != 0) fdb.forgetOrphans();
  path.changed();
}

export function memberSet(domain: u32, vtep: u32): u32 {
  if (!domains.isSet(domain) || !vteps.isSet(vtep)) return REFUSED_UNKNOWN;
  if (!members.has(domain, vtep)) groups.noteNewcomer(domain);
  return members.add(domain, vtep) ? DONE : REFUSED_FULL;
}

/** Also deletes the FDB entries that the domain learned from it. */
export function memberDelete(domain: u32, vtep: u32): void {
  if (!domains.isSet(domain) || !vteps.isSet(vtep)) return;
  members.remove(domain, vtep);
  if (vteps.at(vtep).learned != 0) fdb.forgetOrphans();
}

@inline function macOf(high: u32, low: u32): u64 {
  return (<u64>(high & 0xffff) << 32) | <u64>low;
}

/** Reports whether an endpoint may have this MAC: neither zero nor multicast. */
@inline function isHostMac(mac: u64): bool {
  return mac != 0 && ((mac >> 40) & 1) == 0;
}

export function fdbSet(domain: u32, macHigh: u32, macLow: u32, port: u32, vtep: u32, shared: u32): u32 {
  const mac = macOf(macHigh, macLow);
  if (!isHostMac(mac)) return REFUSED_RANGE;
  if (!domains.isSet(domain)) return REFUSED_UNKNOWN;
  if (vtep != 0 ? !vteps.isSet(vtep) : !ports.isSet(port)) return REFUSED_UNKNOWN;
  return fdb.pin(fdb.keyOf(domain, mac), port, vtep, shared != 0) ? DONE : REFUSED_FULL;
}

export function fdbDelete(domain: u32, macHigh: u32, macLow: u32): void {
  const mac = macOf(macHigh, macLow);
  if (mac != 0 && domains.isSet(domain)) fdb.remove(fdb.keyOf(domain, mac));
}

export function neighborSet(domain: u32, macHigh: u32, macLow: u32): u32 {
  const mac = macOf(macHigh, macLow);
  if (!isHostMac(mac)) return REFUSED_RANGE;
  if (!domains.isSet(domain)) return REFUSED_UNKNOWN;
  return neighbors.set(domain, ARGUMENTS, mac) ? DONE : REFUSED_FULL;
}

export function neighborDelete(domain: u32): void {
  if (domains.isSet(domain)) neighbors.remove(domain, ARGUMENTS);
}

/** Sets whether flows are handed over to the kernel. */
export function fastPathSet(on: u32, bySecondPort: u32): void {
  fastPath.enable(on != 0);
  secondPort.enable(on != 0 && bySecondPort != 0);
}

/** Frees some of the FDB slots that earlier deletions left. Returns 1 if there are more. */
export function forget(): u32 {
  fdb.forgetSome();
  return fdb.hasOrphans() ? 1 : 0;
}
