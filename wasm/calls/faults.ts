// Calls that write faults, and say whom they hit.
//
import {
  DONE, FAULT_FLAG_BOTH, FAULT_FLAG_CUT, FAULT_FLAG_REJECT, FAULT_FLAG_RESET, FAULT_FLAG_SET, FAULT_REMOTE_BY_IP, FAULT_REMOTE_BY_MAC,
  FAULT_REMOTE_OUTSIDE, FAULT_SIDE_RECEIVES, FAULT_SIDE_SENDS, REFUSED_FULL, REFUSED_RANGE, REFUSED_UNKNOWN,
} from "../shared/abi";
import { ARGUMENTS } from "../shared/layout";
import { FAULT_DELAY_MAX_MS, FAULT_MAX } from "../shared/limits";
import * as counts from "../state/fault-count";
import * as domains from "../tables/bridge-domain";
import * as faults from "../tables/fault";
import * as remotes from "../tables/fault-remote";
import * as ports from "../tables/port";

const FLAGS: u32 = FAULT_FLAG_SET | FAULT_FLAG_BOTH | FAULT_FLAG_CUT | FAULT_FLAG_REJECT | FAULT_FLAG_RESET;

/** Apart from `fault`, the arguments are fields of an entry (shared/abi). */
export function faultSet(fault: u32, kind: u32, range: u32, endsAtMs: u32, loss: u32, delayMs: u32, seed: u32): u32 {
  if (fault == 0 || fault >= <u32>FAULT_MAX || kind > 0xffff || (kind & 0xff & ~FLAGS) != 0) return REFUSED_RANGE;
  if (range >> 16 > (range & 0xffff) || delayMs > <u32>FAULT_DELAY_MAX_MS) return REFUSED_RANGE;
  faults.put(fault, kind, range, endsAtMs, loss, delayMs, seed);
  return DONE;
}

export function faultDelete(fault: u32): void {
  if (!faults.isSet(fault)) return;
  faults.remove(fault);
  remotes.forgetFault(fault);
  counts.forget(fault);
}

/** `sides`: FAULT_SIDE_*. `name`: a hash of the sandbox's name, the same for all faults of the port. */
export function faultSideSet(port: u32, fault: u32, sides: u32, name: u32): u32 {
  if (sides == 0 || (sides & ~<u32>(FAULT_SIDE_SENDS | FAULT_SIDE_RECEIVES)) != 0) return REFUSED_RANGE;
  if (!ports.isSet(port) || !faults.isSet(fault)) return REFUSED_UNKNOWN;
  faults.setSides(port, fault, sides, name);
  return DONE;
}

export function faultSideDelete(port: u32, fault: u32): void {
  if (ports.isSet(port) && faults.isSet(fault)) faults.setSides(port, fault, 0, faults.nameOf(port));
}

/**
 * Sets which faults hit a sandbox on another host, one bit per fault. `key`: the bridge domain and one of FAULT_REMOTE_*. The address is at
 * ARGUMENTS, here and in `faultRemoteDelete`.
 */
export function faultRemoteSet(key: u32, sendsLow: u32, sendsHigh: u32, receivesLow: u32, receivesHigh: u32, name: u32): u32 {
  const kind = key & ~0xffff;
  if (kind != FAULT_REMOTE_BY_MAC && kind != FAULT_REMOTE_BY_IP && kind != FAULT_REMOTE_OUTSIDE) return REFUSED_RANGE;
  const sends = (<u64>sendsHigh << 32) | <u64>sendsLow;
  const receives = (<u64>receivesHigh << 32) | <u64>receivesLow;
  if ((sends | receives) == 0) return REFUSED_RANGE;
  if (!domains.isSet(key & 0xffff)) return REFUSED_UNKNOWN;
  for (let left = sends | receives; left != 0; left &= left - 1) if (!faults.isSet(<u32>ctz(left))) return REFUSED_UNKNOWN;
  return remotes.set(key, load<u64>(ARGUMENTS), load<u64>(ARGUMENTS, 8), sends, receives, name) ? DONE : REFUSED_FULL;
}

export function faultRemoteDelete(key: u32): void {
  remotes.remove(key, load<u64>(ARGUMENTS), load<u64>(ARGUMENTS, 8));
}
