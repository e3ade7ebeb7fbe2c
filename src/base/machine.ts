// Tells whether a state directory is still on the machine that wrote it. If it isn't, it was moved or cloned, and only other hosts can tell
// which (src/cluster/member/clone-check.ts, src/keys/copied-peers.ts).
import { z } from "zod";

export const storedMachine = z.object({
  /** Hashes of /etc/machine-id and of the firmware's UUID. Empty: the machine has none, or it can't be read. */
  id: z.string(),
  firmware: z.string(),
  /** Of its wired NICs. A copy of a disk has the same machine ID, but other MAC addresses. */
  macs: z.array(z.string()),
});
export type Machine = Readonly<z.infer<typeof storedMachine>> & {
  /** Whether this is an application's container, which may get other IDs and NICs whenever it is recreated. It isn't stored. */
  readonly isContainer?: boolean;
};

/** "ids": this is another machine. "macs": it is, or all its NICs were replaced. Null: it seems to be the same, or nothing is stored. */
export function changeOf(before: Machine | undefined, now: Machine): "ids" | "macs" | null {
  if (before === undefined) return null;
  if ((["id", "firmware"] as const).some((field) => before[field] !== "" && now[field] !== "" && before[field] !== now[field]))
    return "ids";
  return before.macs.length > 0 && now.macs.length > 0 && !now.macs.some((mac) => before.macs.includes(mac)) ? "macs" : null;
}

/** Reports whether a vendor has assigned the address. Random ones have the bit for local administration. */
const isUniversal = (mac: string): boolean => (Number.parseInt(mac.slice(0, 2), 16) & 2) === 0;

/**
 * Reports whether this is certainly another machine. One change is rarely enough: some systems get a new machine ID or MAC address at each
 * boot, and some clouds a new UUID at each start. `mayHaveNewNic`: whether something else explains other MAC addresses.
 */
export function isOtherMachine(before: Machine | undefined, now: Machine, mayHaveNewNic: boolean): boolean {
  if (before === undefined || now.isContainer) return false;
  const isKnown = (field: keyof typeof storedMachine.shape): boolean => before[field].length > 0 && now[field].length > 0;
  const hasOtherId = isKnown("id") && before.id !== now.id;
  const hasOldMac = now.macs.some((mac) => before.macs.includes(mac));
  if (isKnown("firmware") && before.firmware !== now.firmware) return hasOtherId || !hasOldMac;
  if (hasOldMac || !isKnown("macs")) return false;
  // The copy of a system container or of a board's SD card only differs in its MAC addresses.
  return hasOtherId || (!isKnown("firmware") && !mayHaveNewNic && [...before.macs, ...now.macs].every(isUniversal));
}

/** What to store of the same machine. Early in a boot, it may have no NIC or ID yet. */
export const updated = (before: Machine | undefined, now: Machine): Machine => ({
  id: now.id || (before?.id ?? ""),
  firmware: now.firmware || (before?.firmware ?? ""),
  macs: now.macs.length > 0 ? now.macs : (before?.macs ?? []),
});
