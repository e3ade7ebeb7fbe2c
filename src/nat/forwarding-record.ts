// The file in the state directory that records which switches for forwarding Weft has set (forwarding.ts), and what takes its place if it
// is lost. A record is valid for one boot and one network namespace, because the switches then start with other values.
//
// The IPv6 switch of an interface only takes 0 and 1, so its value doesn't tell who has set it. But Weft's rules name the interfaces that
// they guard, and stay in the kernel when the daemon ends.
import { z } from "zod";
import { orNull } from "../base/errors.ts";
import { namespaceLifetime } from "../base/lifetime.ts";
import { readIfPresent } from "../base/read-text.ts";
import type { Opened } from "./types.ts";

const values = z.record(z.string(), z.string());
const kept = z.object({
  life: z.string(),
  /** Original values of the switches for all interfaces, where Weft has overwritten them. */
  before: values,
  /** Written values by interface index. Missing in files of versions that only used the switches for all interfaces. */
  opened: z.object({ ipv4: values, ipv6: values }).optional(),
});

export type Kept = z.infer<typeof kept>;

/** "expired": it is from another boot. "damaged": it can't be read or understood. */
export type Found = { readonly kept: Kept; readonly text: string } | "missing" | "expired" | "damaged";

export function readRecord(path: string): Found {
  let text: string | null;
  try {
    text = readIfPresent(path);
  } catch {
    return "damaged";
  }
  if (text === null) return "missing";
  const record = orNull(() => kept.parse(JSON.parse(text)));
  if (record === null) return "damaged";
  return record.life === namespaceLifetime() ? { kept: record, text } : "expired";
}

/** The interfaces that Weft's table guards for IPv6 (rules.ts). `listing`: as nft lists it. Names have no prefix up to 0.4.0. */
export function guardedIpv6(listing: string): Opened["ipv6"] {
  if (/^\s*meta nfproto ipv6 drop$/m.test(/chain (?:weft_)?elsewhere \{[^}]*/.exec(listing)?.[0] ?? "")) return "all";
  const set = /set (?:weft_)?uplinks6 \{[^}]*/.exec(listing)?.[0] ?? "";
  return Array.from(set.matchAll(/"([^"]+)"/g), ([, name]) => name!);
}
