// Tells Weft's options from those that are meant for another driver or for nobody. Docker's bridge ignores options that it doesn't know,
// and panels send some that their users can't remove. So Weft ignores them too, and only warns (warnings.ts). It still refuses:
//
//   a slip of one of its own options          the user has meant Weft
//   an unknown option of Docker's drivers     a newer Docker may enforce it
//   one that seems to ask for a protection    its user would rely on it
import { invalidArgument } from "../../base/errors.ts";
import { nearest } from "../../base/nearest.ts";
import { DRIVER_OPTION_KEYS } from "../../controller/views/option-keys.ts";
import { meantLabel } from "../../records/label-spelling.ts";
import { isFalse } from "../mirror/settings.ts";

const OF_DRIVERS = /^com\.docker\.network\.(?!windowsshim\.)/;
const PROTECTION = /encrypt|secure|ipsec|internal|isolat|firewall/i;

/** `known`: further options of Weft's. */
function resemblesOwn(key: string, value: string, known: readonly string[]): boolean {
  const all = [...DRIVER_OPTION_KEYS, ...known];
  const ofWeft = all.filter((one) => one.startsWith("weft."));
  if (/^\W*weft/i.test(key) || OF_DRIVERS.test(key) || meantLabel(key, value, ofWeft) !== null) return true;
  // "icc" is short for "com.docker.network.bridge.enable_icc".
  return nearest(key, all, Math.max(2, key.length / 6)) !== null || all.some((one) => one.endsWith(`_${key}`));
}

/** Reports whether Weft ignores the option. Throws INVALID_ARGUMENT if it seems to ask for a protection. */
export function isForeign(key: string, value: string, known: readonly string[]): boolean {
  if (resemblesOwn(key, value, known)) return false;
  if (!PROTECTION.test(key) || isFalse(value)) return true;
  throw invalidArgument(
    `unknown option "${key}", which seems to ask for a protection that it wouldn't give: leave it out. Weft's own are the option "encrypted" of overlays, internal networks and allowlists`,
  );
}

/** The keys that Weft has ignored, without those that only switch a protection off, as `encryption=false` does: that has happened. */
export const idleOptions = (given: object | null | undefined, known: readonly string[]): string[] =>
  Object.entries(given ?? {})
    .filter(([key, value]) => !resemblesOwn(key, String(value), known) && !PROTECTION.test(key))
    .map(([key]) => key);
