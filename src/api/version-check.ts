// Refuses a daemon that is older than the previous release. It would ignore the fields of a request that it doesn't know, and those may be
// restrictions. A newer daemon is fine, because fields are only added.
import { unavailable } from "../base/errors.ts";
import { remedy, say } from "../base/phrase.ts";
import { isAtLeast } from "../base/versions.ts";
import { VERSION } from "../config/defaults.ts";
import { PREVIOUS_RELEASE } from "../previous-release/hosts.ts";

/** Reports whether this release works with a daemon of that version. It doesn't if the version can't be read. */
export const isSupported = (version: string): boolean => /^\d+\.\d+\.\d+/.test(version) && isAtLeast(version, PREVIOUS_RELEASE);

/** Throws UNAVAILABLE unless the version is supported. `daemon`: "the weft daemon on db-1". */
export function requireSupported(version: string, daemon: string): void {
  if (isSupported(version)) return;
  const rule = `this program has version ${VERSION}, which needs ${PREVIOUS_RELEASE} or newer`;
  throw unavailable(
    say`${daemon} has version ${version || "unknown"}, and ${rule}: ${remedy`upgrade Weft on its host, and restart the daemon`}`,
    { missing: "version" },
  );
}
