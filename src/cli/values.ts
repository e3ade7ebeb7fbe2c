// Parsers for values on the command line: key=value pairs, durations, sizes and networks.
import { parseDurationMs, tryDurationMs } from "../base/durations.ts";
import { UsageError } from "./errors.ts";

/** `-o mtu=1400 -o encrypted` -> { mtu: "1400", encrypted: "" }. The last value of a key counts. */
export function pairs(texts: readonly string[] | undefined): Record<string, string> {
  const found = (texts ?? []).map((text): [string, string] => {
    const at = text.indexOf("=");
    return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + 1)];
  });
  return Object.fromEntries(found);
}

/** Like pairs, but every key needs a value. */
export function strictPairs(option: string, texts: readonly string[] | undefined): Record<string, string> {
  for (const text of texts ?? []) if (text.indexOf("=") < 1) throw new UsageError(`invalid ${option} "${text}": write name=value`);
  return pairs(texts);
}

/** Parses `--label key[=value]`. The checks and their messages are Docker's. */
export function labels(texts: readonly string[] | undefined): Record<string, string> {
  for (const text of texts ?? []) {
    const key = text.split("=")[0]!.trimStart();
    if (key === "") throw new UsageError(`invalid label '${text}': empty name`);
    if (/\s/.test(key)) throw new UsageError(`label '${key}' contains whitespaces`);
  }
  return pairs(texts);
}

/** `"key=a,b"` -> key=a,b. Docker's documentation quotes values with commas. */
export const unquoted = (text: string): string => text.replace(/^"(.*)"$/s, "$1");

/** Returns the result of `read`, whose failure is a mistake on the command line. */
export function parsed<T>(text: string, read: (text: string) => T): T {
  try {
    return read(text);
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

export const durationMs = (text: string): number => parsed(text, parseDurationMs);

/** Parses a number of seconds, which may be negative, or a duration ("5s", "1m30s"), which is rounded up. */
export const seconds = (option: string, text: string): number =>
  /^[+-]?\d+$/.test(text) ? wholeNumber(option, text) : Math.ceil(durationMs(text) / 1000);

/** Parses how long something is valid: a duration, or "never". Returns seconds; null: forever. */
export function lifetimeS(option: string, text: string): number | null {
  if (text === "never") return null;
  const length = Math.ceil((tryDurationMs(text) ?? 0) / 1000);
  if (length < 1) throw new UsageError(`invalid ${option} "${text}": write 24h, 7d or never`);
  return length;
}

export interface AttachmentFlags {
  network: string;
  ipv4?: string;
  ipv6?: string;
  mac?: string;
  linkLocalIps?: string[];
  aliases: string[];
  links?: { target: string; alias: string }[];
  gwPriority?: number;
  driverOptions?: Record<string, string>;
}

type AttachmentField = "network" | "ipv4" | "ipv6" | "mac" | "linkLocalIps" | "alias" | "gwPriority" | "driverOption";

const ATTACHMENT_KEYS: Readonly<Record<string, AttachmentField>> = {
  name: "network",
  ip: "ipv4",
  ip6: "ipv6",
  mac: "mac",
  "mac-address": "mac",
  "link-local-ip": "linkLocalIps",
  alias: "alias",
  "gw-priority": "gwPriority",
  "driver-opt": "driverOption",
};

/** `--link SANDBOX[:ALIAS]` */
export function link(text: string): { target: string; alias: string } {
  const [target = "", alias = "", ...rest] = text.split(":");
  if (rest.length > 0 || target === "" || (alias === "" && text.includes(":"))) {
    throw new UsageError(`bad format for links: ${text}: write SANDBOX or SANDBOX:ALIAS`);
  }
  return { target, alias };
}

const NUMBER_MAX = 2 ** 31 - 1;

/** A whole number that may be negative. `option`: for the message. */
export function wholeNumber(option: string, text: string): number {
  const number = /^[+-]?\d{1,10}$/.test(text) ? Number(text) : Number.NaN;
  if (!(Math.abs(number) <= NUMBER_MAX)) throw new UsageError(`invalid ${option} "${text}": write a whole number`);
  return number;
}

/** "a,b=1" -> a, b=1. A quoted part may have commas: `a,"b=1,2"` -> a, b=1,2. */
function parts(text: string): string[] {
  const found = text.match(/"[^"]*"(?=,|$)|[^,"]+|(?<=^|,)(?=,|$)/g) ?? [];
  if (found.join(",").length !== text.length) throw new UsageError(`invalid --network "${text}": a quoted part is "key=value,value"`);
  return found.map((part) => part.replace(/^"(.*)"$/, "$1"));
}

/** Parses `--network NET[,KEY=VALUE]...`. In Docker's long form the network is a value as well: `name=NET`. */
export function attachment(text: string): AttachmentFlags {
  const found: AttachmentFlags = { network: "", aliases: [] };
  for (const [at, part] of parts(text).entries()) {
    const cut = part.indexOf("=");
    const key = cut < 0 ? (at === 0 ? "name" : part) : part.slice(0, cut).trim();
    const value = cut < 0 ? (at === 0 ? part : "") : part.slice(cut + 1);
    const field = Object.hasOwn(ATTACHMENT_KEYS, key) ? ATTACHMENT_KEYS[key] : undefined;
    if (field === undefined)
      throw new UsageError(`invalid --network "${text}": unknown key "${key}"; the keys are ${Object.keys(ATTACHMENT_KEYS).join(", ")}`);
    if (value === "")
      throw new UsageError(`invalid --network "${text}": ${cut < 0 && at === 0 ? "name a network" : `${key} needs a value`}`);
    if (field === "alias") found.aliases.push(value);
    else if (field === "linkLocalIps") found.linkLocalIps = [...(found.linkLocalIps ?? []), value];
    else if (field === "driverOption") found.driverOptions = { ...found.driverOptions, ...strictPairs("driver-opt", [value]) };
    else if (field === "gwPriority") found.gwPriority = wholeNumber(key, value);
    else if (found[field]) throw new UsageError(`invalid --network "${text}": ${key} is given twice`);
    else found[field] = value;
  }
  if (found.network === "") throw new UsageError(`invalid --network "${text}": name a network`);
  if (/^(?:sandbox|container):$/.test(found.network)) throw new UsageError(`invalid --network "${text}": name a sandbox after the colon`);
  return found;
}

/** Parses a size: "16m", "512k", "1g" or a number of bytes. `what` names the option in errors. */
export function byteSize(what: string, text: string): number {
  const [, digits, unit] = /^(\d{1,12})([kmg]?)b?$/i.exec(text) ?? [];
  if (digits === undefined) throw new UsageError(`invalid ${what} "${text}": write bytes, or 512k, 16m, 1g`);
  return Number(digits) * 2 ** (10 * " kmg".indexOf(unit!.toLowerCase() || " "));
}
