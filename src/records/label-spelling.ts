// Finds out which of Weft's labels a user has meant by another key.
import { distance, nearest } from "../base/nearest.ts";
import { withoutSecrets } from "../net/secrets.ts";
import { EGRESS_ADDRESS_LABEL } from "./settings.ts";

export const LIST_LABELS = ["weft.egress", "weft.ingress"];

/** Advice only repeats a value that a shell and Compose both take literally, and no password. */
export const ifPlain = (value = ""): string | undefined =>
  /^[\w.,:/=@*-]{1,200}$/.test(value) && withoutSecrets(value) === value ? value : undefined;

/** The value may be a password's hash. */
export const beforeValue = (text: string): string => text.split("=")[0]!;

/** A label that is meant for Weft. `shown` and `value` are safe to print. `meant` null: it resembles none of Weft's. */
export interface MeantLabel {
  readonly shown: string;
  readonly meant: `weft.${string}` | null;
  readonly value: string | undefined;
  /** Whether it is so near to `meant` that it can hardly be anything else. */
  readonly isSlip: boolean;
}

/** Without case and punctuation, which people and their editors vary. */
const letters = (key: string): string => key.toLowerCase().replace(/[^a-z0-9]/g, "");

/**
 * The known key that differs from `name` by a slip. In a list of labels, a slip at the "=" makes the value a part of the key, so a key may
 * also contain a known one, as "com.weft.egress" does. Other programs' labels differ by more: "web.ingress" is none of Weft's.
 */
function slipOf(name: string, known: readonly string[]): string | undefined {
  const given = letters(name);
  const limit = given.startsWith("weft") ? 2 : 1;
  const costs = known.map((key) => {
    const wanted = letters(key);
    return { key, cost: Math.abs(wanted.length - given.length) > limit ? limit + 1 : distance(given, wanted) };
  });
  const [best] = costs.filter(({ cost }) => cost <= limit).sort((a, b) => a.cost - b.cost);
  const [longest] = known.filter((key) => given.includes(letters(key))).sort((a, b) => b.length - a.length);
  // "weft.egress-addr" is short for a longer one.
  return best?.key ?? (longest && (known.find((key) => letters(key).startsWith(given)) ?? longest));
}

/** Also reads "wetf.domain", and "weft.domain:NAME" from a list, which Docker splits at the first "=". Null: it isn't for Weft. */
export function meantLabel(key: string, value: string, known: readonly string[]): MeantLabel | null {
  const [, name = key, rest] = /^\s*([^:\s]{8,})[:\s]+(.*)$/s.exec(key) ?? [];
  // Traefik's keys contain the names that a user has given to routers and services.
  if (key.startsWith("traefik.")) return null;
  const isOwn = name.startsWith("weft.");
  // A stray "=" may have split the key.
  const [, restOfKey, restOfValue = ""] = /^([\w.-]{0,20})=(.*)$/s.exec(value) ?? [];
  const ofKey = slipOf(name, known) ?? slipOf(key, known);
  const ofBoth = ofKey === undefined && restOfKey !== undefined ? slipOf(key + restOfKey, known) : undefined;
  const meant = ofKey ?? ofBoth ?? (isOwn ? nearest(name, known, Math.min(name.length / 4, 5)) : null);
  const whole = ofBoth === undefined ? [rest, value.trim()].filter(Boolean).join("=") : restOfValue;
  const shown = withoutSecrets(beforeValue(key), name.length + 1)
    .slice(0, 80)
    .replace(/[^\w .,:/=@*"'-]/g, "?");
  if (!isOwn && meant === null) return null;
  return {
    shown,
    meant: meant as MeantLabel["meant"],
    value: ifPlain(whole.replace(/,\s+/g, ",")),
    isSlip: (ofKey ?? ofBoth) !== undefined,
  };
}

export interface MisspeltList extends MeantLabel {
  readonly key: string;
  readonly meant: `weft.${string}`;
}

/** The labels or options that are slips of `weft.egress` and `weft.ingress`. */
export const misspeltLists = (labels: Readonly<Record<string, string>>): MisspeltList[] =>
  Object.entries(labels).flatMap(([key, value]) => {
    const known = [...LIST_LABELS, EGRESS_ADDRESS_LABEL];
    const found = known.includes(key) ? null : meantLabel(key, value, known);
    if (!found?.isSlip || found.meant === null || found.meant === EGRESS_ADDRESS_LABEL) return [];
    // An empty one has no list, unless that has become a part of its key. It overrides the label of an image.
    return value !== "" || key.length > found.meant.length ? { ...found, key, meant: found.meant } : [];
  });
