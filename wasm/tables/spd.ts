// The security policy: the association by which a VTEP is sent to. The flag DOMAIN_FLAG_ENCRYPTED of a bridge domain says whether its
// traffic must be protected; without an association here, it is dropped then. The control plane writes this table, and esp-encrypt reads
// it.
//
//   0    2         8
//   ┌────┬─────────┐
//   │ SA │         │   one entry a VTEP, by its index; SA 0: none
//   └────┴─────────┘
//
// An entry is one field, which changes between two batches. So each packet is sent by either the old association or the new one.
//
// @ts-nocheck: AssemblyScript's decorators
import { SPD_ENTRY_LENGTH, SPD_SA } from "../shared/abi";
import { SPD, SPD_LENGTH } from "../shared/layout";
import { VTEP_MAX } from "../shared/limits";

const ENTRY: usize = SPD_ENTRY_LENGTH;
if (VTEP_MAX * SPD_ENTRY_LENGTH > SPD_LENGTH) ERROR("SPD outgrows its region");

/** The association for `vtep`, an index below VTEP_MAX; 0 if there is none. */
@inline export function outbound(vtep: u32): u32 {
  return load<u16>(<usize>SPD + <usize>vtep * ENTRY, SPD_SA);
}

export function set(vtep: u32, sa: u32): void {
  store<u16>(<usize>SPD + <usize>vtep * ENTRY, <u16>sa, SPD_SA);
}

/** Removes `sa` from all entries. */
export function forget(sa: u32): void {
  for (let vtep: u32 = 1; vtep < <u32>VTEP_MAX; vtep++) if (outbound(vtep) == sa) set(vtep, 0);
}

export function reset(): void {
  memory.fill(SPD, 0, SPD_LENGTH);
}
