// Tells which containers, sandboxes and networks are older than a release's stricter rules. An upgrade, or the reboot after it, mustn't
// take anything down. So a new refusal only applies to what is created afterwards, and what is older keeps working, with an urgent warning:
//
//   if (!grandfathering.predates("0.8.0", container.Created)) throw refusal;
//
// A host stores when it first ran each release's rules. On a new installation, that spares the containers that Docker already has.
// A container's time is its engine's, because its sandbox is created anew at each start.
import { z } from "zod";
import type { Clock } from "../../base/clock.ts";
import { hasCode } from "../../base/errors.ts";
import { RULES_SINCE_KEYS } from "../../store/keys.ts";
import type { Store } from "../../store/store.ts";

/** A release that refuses something that earlier ones accepted. */
export type StricterRelease = keyof typeof RULES_SINCE_KEYS;

export interface Grandfathering {
  /** Reports whether this host began to apply the release's rules after `createdAt`, an ISO time. An unknown time gets the rules. */
  predates(release: StricterRelease, createdAt: string | undefined): boolean;
}

export const NO_GRANDFATHERING: Grandfathering = { predates: () => false };

/** The times in Docker's list are rounded up to the end of their second. */
const ROUNDING_MS = 1000;

const stored = z.object({ sinceMs: z.number() });

/** Returns 0 for a damaged record. A new time would also spare what was created since the upgrade. */
async function rulesSince(store: Store, key: string, nowMs: number): Promise<number> {
  try {
    const entry = await store.get(key);
    if (entry !== null) return stored.safeParse(entry.value).data?.sinceMs ?? 0;
  } catch (error) {
    if (hasCode(error, "DATA_LOSS")) return 0;
    throw error;
  }
  // On a full disk, the next start stores it.
  await store.commit({ puts: [{ key, value: { sinceMs: nowMs } }] }).catch(() => {});
  return nowMs;
}

/** Call this when the daemon starts. It stores the present time for the releases whose rules are new to this host. */
export async function openGrandfathering(store: Store, clock: Clock): Promise<Grandfathering> {
  const nowMs = Date.parse(clock.nowIso());
  const startMs = clock.monotonicMs();
  const sinceMs = new Map<string, number>();
  for (const [release, key] of Object.entries(RULES_SINCE_KEYS)) sinceMs.set(release, await rulesSince(store, key, nowMs));
  // After the clock is set back, a new object can look older than the upgrade. So an object is also new if its age is less than the
  // daemon's uptime. That verdict is remembered, because the clock may step again.
  const ofThisRun = new Set<number>();
  const isOfThisRun = (atMs: number): boolean => {
    const ageMs = Date.parse(clock.nowIso()) - atMs;
    if (ageMs >= -ROUNDING_MS && ageMs <= clock.monotonicMs() - startMs) ofThisRun.add(atMs);
    return ofThisRun.has(atMs);
  };
  return {
    predates(release, createdAt) {
      const atMs = Date.parse(createdAt ?? "");
      return atMs < sinceMs.get(release)! && !isOfThisRun(atMs);
    },
  };
}
