// Bridge domains, one broadcast domain each. The control plane writes them. tables/port, tables/member and tables/fdb keep the counts.
//
//   0       4          8     12         16        20        24          26      28            32
//   ┌───────┬──────────┬─────┬──────────┬─────────┬─────────┬───────────┬───────┬─────────────┬─────────┐
//   │ flags │ mtuBytes │ vni │ fdbLimit │ fdbAgeS │ learned │ firstPort │ ports │ firstMember │ members │
//   └───────┴──────────┴─────┴──────────┴─────────┴─────────┴───────────┴───────┴─────────────┴─────────┘
//   36     40       44          48       52     56        58        60
//   ┌──────┬────────┬───────────┬────────┬──────┬─────────┬─────────┬────────────┐
//   │ used │ pinned │ neighbors │ uplink │ vips │ hadVips │ limited │ generation │ 64
//   └──────┴────────┴───────────┴────────┴──────┴─────────┴─────────┴────────────┘
//
// The control plane raises the generation with changes of tables. Flows that the kernel knows from before go through the engine again
// (state/fast-path).
//
// VNI_INDEX leads from a VNI to its domain. Its keys are VNI + 1, since 0 is a valid VNI.
//
// @ts-nocheck: AssemblyScript's decorators
import {
  DOMAIN_FDB_AGE_S, DOMAIN_FDB_LIMIT, DOMAIN_FLAGS, DOMAIN_GENERATION, DOMAIN_LENGTH, DOMAIN_MTU, DOMAIN_USED, DOMAIN_VNI, VNI_NONE,
} from "../shared/abi";
import { DOMAINS, DOMAINS_LENGTH, VNI_INDEX, VNI_INDEX_LENGTH } from "../shared/layout";
import { DOMAIN_MAX } from "../shared/limits";
import { clear } from "../core/memory";
import * as index from "../core/number-index";

@unmanaged export class BridgeDomain {
  flags: u32; // DOMAIN_FLAG_*
  mtuBytes: u32; // largest IP packet
  vni: u32; // VNI_NONE without DOMAIN_FLAG_HAS_VNI
  fdbLimit: u32; // entries it may learn
  fdbAgeS: u32; // 0: entries don't age
  learned: u32; // learned entries
  firstPort: u16; // port + 1, 0: none; the ports' entries have the rest of the list
  ports: u16;
  firstMember: u32; // slot + 1 in MEMBERS, 0: none
  members: u32;
  used: u32;
  pinned: u32; // static FDB entries
  neighbors: u32;
  uplink: u32; // port + 1, 0: none
  vips: u32;
  hadVips: u16; // whether it ever had any, or members of other domains' VIPs; stations may still know their MAC
  limited: u16; // ports whose sandboxes have limits on where they may send
  generation: u32;
}

if (offsetof<BridgeDomain>() != DOMAIN_LENGTH) ERROR("BridgeDomain must be 64 bytes");
if (offsetof<BridgeDomain>("flags") != DOMAIN_FLAGS) ERROR("flags is not at DOMAIN_FLAGS");
if (offsetof<BridgeDomain>("mtuBytes") != DOMAIN_MTU) ERROR("mtuBytes is not at DOMAIN_MTU");
if (offsetof<BridgeDomain>("vni") != DOMAIN_VNI) ERROR("vni is not at DOMAIN_VNI");
if (offsetof<BridgeDomain>("fdbLimit") != DOMAIN_FDB_LIMIT) ERROR("fdbLimit is not at DOMAIN_FDB_LIMIT");
if (offsetof<BridgeDomain>("fdbAgeS") != DOMAIN_FDB_AGE_S) ERROR("fdbAgeS is not at DOMAIN_FDB_AGE_S");
if (offsetof<BridgeDomain>("used") != DOMAIN_USED) ERROR("used is not at DOMAIN_USED");
if (offsetof<BridgeDomain>("generation") != DOMAIN_GENERATION) ERROR("generation is not at DOMAIN_GENERATION");

const LENGTH: usize = DOMAIN_LENGTH;
if (DOMAIN_MAX * DOMAIN_LENGTH > DOMAINS_LENGTH) ERROR("DOMAINS outgrows its region");

const SLOTS: u32 = VNI_INDEX_LENGTH / index.PAIR_LENGTH;
if (DOMAIN_MAX * 2 > VNI_INDEX_LENGTH / index.PAIR_LENGTH) ERROR("VNI_INDEX would be more than half full");

/** The entry of an index below DOMAIN_MAX. It may be unset. */
@inline export function at(domain: u32): BridgeDomain {
  return changetype<BridgeDomain>(<usize>DOMAINS + <usize>domain * LENGTH);
}

@inline export function isSet(domain: u32): bool {
  return domain < <u32>DOMAIN_MAX && at(domain).used != 0;
}

/** The domain that has this VNI, or -1. */
export function byVni(vni: u32): i32 {
  return index.find(VNI_INDEX, SLOTS, vni + 1);
}

/** Sets the entry. Its generation, ports, members and learned entries stay. The caller has checked ranges, and that the VNI is free. */
export function set(domain: u32, vni: u32, flags: u32, mtuBytes: u32, fdbLimit: u32, fdbAgeS: u32): void {
  const entry = at(domain);
  const before = entry.used ? entry.vni : <u32>VNI_NONE;
  if (!entry.used) memory.fill(changetype<usize>(entry), 0, LENGTH);
  entry.used = 1;
  entry.flags = flags;
  entry.mtuBytes = mtuBytes;
  entry.vni = vni;
  entry.fdbLimit = fdbLimit;
  entry.fdbAgeS = fdbAgeS;
  if (before == vni) return;
  if (before != <u32>VNI_NONE) index.remove(VNI_INDEX, SLOTS, before + 1);
  if (vni != <u32>VNI_NONE) index.set(VNI_INDEX, SLOTS, vni + 1, domain);
}

/** Removes the entry. The caller has emptied its lists. */
export function remove(domain: u32): void {
  const entry = at(domain);
  if (!entry.used) return;
  const vni = entry.vni;
  memory.fill(changetype<usize>(entry), 0, LENGTH);
  if (vni != <u32>VNI_NONE) index.remove(VNI_INDEX, SLOTS, vni + 1);
}

export function reset(): void {
  clear(DOMAINS, DOMAINS_LENGTH);
  memory.fill(VNI_INDEX, 0, VNI_INDEX_LENGTH);
}
