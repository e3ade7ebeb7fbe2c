// The file in the state directory that records which switches for forwarding Weft has set (forwarding.ts), and what takes its place if it
// is lost. A record is valid for one boot and one network namespace, because the switches then start with other values.
//
// The IPv6 switch of an interface only takes 0 and 1, so its value doesn't tell who has set it. But Weft's rules name the interfaces that
// they guard, and stay in the kernel when the daemon ends.
import { join } from "node:path";
import { z } from "zod";
import { forbidden, orNull } from "../base/errors.ts";
import { namespaceLifetime } from "../base/lifetime.ts";
import { readIfPresent } from "../base/read-text.ts";
import { VERSION } from "../config/defaults.ts";
import type { Opened } from "./types.ts";

const values = z.record(z.string(), z.string());
const kept = z.object({
  life: z.string(),
  /** Original values of the switches for all interfaces, where Weft has overwritten them. */
  before: values,
  /** Written values by interface index. */
  opened: z.object({ ipv4: values, ipv6: values }),
});

/** Weft 0.1.0 made the host forward for everyone, and wrote no `opened`. That would pass for the administrator's choice, and stay. */
const ofWholeHost = kept.omit({ opened: true }).strict();

export const recordPath = (stateDir: string): string => join(stateDir, "forwarding.json");

export type Kept = z.infer<typeof kept>;

/** "expired": it is from another boot. "damaged": it can't be read or understood. */
export type Found = { readonly kept: Kept; readonly text: string } | "missing" | "expired" | "damaged";

/** Throws FORBIDDEN if only a reboot can undo what the record names. */
export function readRecord(path: string): Found {
  let text: string | null;
  try {
    text = readIfPresent(path);
  } catch {
    return "damaged";
  }
  if (text === null) return "missing";
  const found: unknown = orNull(() => JSON.parse(text));
  const record = kept.safeParse(found).data;
  if (record === undefined) {
    if (ofWholeHost.safeParse(found).data?.life !== namespaceLifetime()) return "damaged";
    throw forbidden(`Weft 0.1.0 has made this host forward packets for everyone, which ${VERSION} can't undo: reboot the host`);
  }
  return record.life === namespaceLifetime() ? { kept: record, text } : "expired";
}

/** The interfaces that Weft's table guards for IPv6 (rules.ts). `listing`: as nft lists it. */
export function guardedIpv6(listing: string): Opened["ipv6"] {
  // A table with unknown chains may guard any interface.
  if (/^\s*chain (?!weft_)/m.test(listing)) return "all";
  if (/^\s*meta nfproto ipv6 drop$/m.test(/chain weft_elsewhere \{[^}]*/.exec(listing)?.[0] ?? "")) return "all";
  const set = /set weft_uplinks6 \{[^}]*/.exec(listing)?.[0] ?? "";
  return Array.from(set.matchAll(/"([^"]+)"/g), ([, name]) => name!);
}
