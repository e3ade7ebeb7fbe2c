// Which versions of etcd Weft advises against, and which upgrade steps are possible. Weft works with all versions from 3.4 on.
import { numbersOf } from "../../base/versions.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";

/**
 * In 3.4, which is no longer maintained, and in 3.5 before this release, a watch may lose events or deliver old ones (CHANGELOG-3.4.md and
 * -3.5.md of etcd).
 */
const SOUND_3_5 = 22;
/** Reads from 3.6 before this release may return old rows (CHANGELOG-3.6.md). */
const SOUND_3_6 = 9;
/**
 * 3.5 before this release may store voting members as learners, and 3.6 then refuses to start: "too many learner members in cluster"
 * (etcd's guide for upgrading from 3.5 to 3.6).
 */
const LAST_3_5 = 26;

const STEPS = `on all of its hosts, first to the newest 3.5 (3.5.${LAST_3_5} or later), and only then to 3.6, without skipping a minor version`;

/** What an administrator should know about this version; null: nothing. */
export function outdated(version: string): Diagnostic | null {
  const [major, minor, patch] = numbersOf(version);
  if (version === "" || major > 3 || minor > 6) return null;
  const advise = diagnostic("etcd-outdated");
  if (minor === 6) {
    if (patch >= SOUND_3_6) return null;
    return advise`etcd has version ${version}, which may return outdated data: ${remedy`update it to 3.6.${SOUND_3_6} or newer when you can`}`;
  }
  if (minor === 5 && patch >= SOUND_3_5) return null;
  const reason = minor < 5 ? "which is no longer maintained" : "which has bugs that were fixed later";
  return advise`etcd has version ${version}, ${reason}. Weft works with it, but hosts may receive changes minutes late: ${remedy`update etcd when you can, ${STEPS}`}`;
}

/** Why a program of version `next` can't continue with the data that `present` wrote, or join its members; null: it can. Empty: unknown. */
export function wrongStep(present: string, next: string): string | null {
  const [, from, patch] = numbersOf(present);
  const [major, to] = numbersOf(next);
  if (present === "" || major !== 3 || to <= from) return null;
  const isReady = from !== 5 || patch >= LAST_3_5;
  if (to === from + 1 && isReady) return null;
  const first = isReady ? `3.${from + 1}` : `3.5.${LAST_3_5} or a later 3.5`;
  return `etcd ${next} can't directly follow ${present}: install ${first} on all managers first, and start it there`;
}
