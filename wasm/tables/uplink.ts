// Uplinks: the port for each VLAN of a packet port. The control plane writes them. packet-input searches them, and packet-output reads
// parent and VLAN from the uplink's own entry (tables/port).
//
// UPLINK_INDEX leads from parent and VLAN to the uplink. VLAN 0 stands for frames without a tag or with a priority tag. A domain's entry
// names its uplink, so frames for unknown stations go there without a flood.
//
// @ts-nocheck: AssemblyScript's decorators
import { PORT_UPLINK } from "../shared/abi";
import { UPLINK_INDEX, UPLINK_INDEX_LENGTH } from "../shared/layout";
import { PORT_MAX } from "../shared/limits";
import * as index from "../core/number-index";
import * as domains from "./bridge-domain";
import * as ports from "./port";

const SLOTS: u32 = UPLINK_INDEX_LENGTH / index.PAIR_LENGTH;
if (PORT_MAX * 2 > UPLINK_INDEX_LENGTH / index.PAIR_LENGTH) ERROR("UPLINK_INDEX would be more than half full");

@inline function keyOf(parent: u32, vid: u32): u32 {
  return (parent << 16) | (vid + 1);
}

/** The uplink for frames of this VLAN from this parent, or -1. */
export function find(parent: u32, vid: u32): i32 {
  return index.find(UPLINK_INDEX, SLOTS, keyOf(parent, vid));
}

/** Binds the uplink `port`. The caller has checked ranges, and that neither the VLAN nor the domain has another uplink. */
export function set(port: u32, parent: u32, vid: u32): void {
  forget(port);
  const entry = ports.at(port);
  entry.parent = <u16>parent;
  entry.vid = <u16>vid;
  domains.at(entry.domain).uplink = port + 1;
  index.set(UPLINK_INDEX, SLOTS, keyOf(parent, vid), port);
}

/** Reports whether the port is an uplink with a VLAN. */
export function isBound(port: u32): bool {
  const entry = ports.at(port);
  return entry.kind == PORT_UPLINK && domains.at(entry.domain).uplink == port + 1;
}

/** Unbinds the uplink `port`, which is being removed or moved to another domain. */
export function forget(port: u32): void {
  if (!isBound(port)) return;
  const entry = ports.at(port);
  domains.at(entry.domain).uplink = 0;
  index.remove(UPLINK_INDEX, SLOTS, keyOf(entry.parent, entry.vid));
}

export function reset(): void {
  memory.fill(UPLINK_INDEX, 0, UPLINK_INDEX_LENGTH);
}
