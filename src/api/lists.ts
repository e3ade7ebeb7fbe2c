// Filters and sorts lists: Docker's `--filter key=value` and its natural order of names.
//
// Values of one key are alternatives. Different keys must all match, and so must all labels (`label=key` or `label=key=value`).
import { createContext, Script } from "node:vm";
import { invalidArgument } from "../base/errors.ts";
import { compareText } from "../base/text.ts";

/** For each key, a function that turns a value into a test of objects. It throws INVALID_ARGUMENT for an invalid value. */
export type Matchers<T> = Readonly<Record<string, (value: string) => (object: T) => boolean>>;

/** Keys that can only have one value. */
const SINGLE_VALUE_KEYS = ["dangling"];

interface Filter {
  readonly key: string;
  readonly value: string;
}

function parse(text: string, known: readonly string[]): Filter {
  const at = text.indexOf("=");
  if (at <= 0) throw invalidArgument(`bad format of filter (expected name=value): ${text}, with key one of ${known.join(", ")}`);
  const key = text.slice(0, at).trim().toLowerCase();
  if (!known.includes(key)) throw invalidArgument(`invalid filter '${key}': the keys are ${known.join(", ")}`);
  return { key, value: text.slice(at + 1).trim() };
}

export function hasLabel(labels: Readonly<Record<string, string>>, wanted: string): boolean {
  const at = wanted.indexOf("=");
  const key = at < 0 ? wanted : wanted.slice(0, at);
  // hasOwn, because every object has a `constructor`.
  return Object.hasOwn(labels, key) && (at < 0 || labels[key] === wanted.slice(at + 1));
}

/** Returns the objects that match the filters, in the given order. */
export function filtered<T>(objects: readonly T[], filters: readonly string[], matchers: Matchers<T>): T[] {
  const parsed = filters.map((text) => parse(text, Object.keys(matchers)));
  const tests = [...new Set(parsed.map(({ key }) => key))].map((key): ((object: T) => boolean) => {
    const values = [...new Set(parsed.filter((one) => one.key === key).map(({ value }) => value))];
    if (SINGLE_VALUE_KEYS.includes(key) && values.length > 1)
      throw invalidArgument(`got more than one value for filter key "${key}": use one`);
    const matches = values.map((value) => matchers[key]!(value));
    if (key === "label") return (object) => matches.every((match) => match(object));
    return (object) => matches.some((match) => match(object));
  });
  return objects.filter((object) => tests.every((test) => test(object)));
}

/** Parses the value of a filter that is true or false. */
export function booleanFilter(key: string, value: string): boolean {
  if (value === "true" || value === "1") return true;
  if (value === "false" || value === "0") return false;
  throw invalidArgument(`invalid value for filter '${key}': must be "true" (or "1"), or "false" (or "0"), not "${value}"`);
}

interface Prunable {
  readonly createdAt: string;
  readonly labels: Readonly<Record<string, string>>;
}

/**
 * Parses the filters of prune commands, which must all match: `until=TIME` selects older objects, `label=key[=value]` and
 * `label!=key[=value]` those with and without a label. Durations count back from `nowMs`.
 */
export function pruneMatcher(filters: readonly string[], nowMs: number): (object: Prunable) => boolean {
  const tests = filters.map((text): ((object: Prunable) => boolean) => {
    const [, key, not, value = ""] = /^\s*(\w+)\s*(!?)=(.*)$/.exec(text) ?? [];
    if (key === "label") return ({ labels }) => hasLabel(labels, value.trim()) === (not === "");
    if (key === "until" && not === "") {
      const until = pointInTime(value.trim(), nowMs, "filter until");
      return ({ createdAt }) => Date.parse(createdAt) < until;
    }
    throw invalidArgument(`invalid filter '${key ?? text}': use until=TIME, label=KEY[=VALUE] or label!=KEY[=VALUE]`);
  });
  if (filters.filter((text) => /^\s*until/.test(text)).length > 1) throw invalidArgument("more than one until filter specified: use one");
  return (object) => tests.every((test) => test(object));
}

const UNIT_MS: Readonly<Record<string, number>> = { ns: 1e-6, us: 1e-3, µs: 1e-3, ms: 1, s: 1000, m: 60_000, h: 3_600_000 };

/**
 * Parses a time: a duration before now in Go's form ("1h30m"), Unix seconds, or a date with or without time and zone. `what` is for errors.
 */
export function pointInTime(text: string, nowMs: number, what: string): number {
  if (/^(\d+(\.\d+)?(ns|us|µs|ms|s|m|h))+$/.test(text)) {
    const parts = [...text.matchAll(/(\d+(?:\.\d+)?)(ns|us|µs|ms|s|m|h)/g)];
    return nowMs - parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit!]!, 0);
  }
  if (/^\d+(\.\d+)?$/.test(text)) return Number(text) * 1000;
  const time = /^\d{4}-\d{2}-\d{2}(T\d{2}(:\d{2}(:\d{2}(\.\d+)?)?)?(Z|[+-]\d{2}:\d{2})?)?$/.test(text)
    ? Date.parse(completed(text))
    : Number.NaN;
  if (Number.isNaN(time)) {
    throw invalidArgument(`invalid ${what} "${text}": use a duration (24h), Unix seconds or a time (2026-01-31T12:00:00Z)`);
  }
  return time;
}

/** "2026-01-31T12" -> "2026-01-31T12:00". Without a time zone, Date.parse then uses the daemon's, as for a date without a time. */
function completed(text: string): string {
  if (!text.includes("T")) return `${text}T00:00`;
  return text.replace(/T(\d{2})(?=$|Z|[+-])/, "T$1:00");
}

// ── names and ids ────────────────────────────────────────────────────────────────────────────────────────────────────────────

/**
 * How long one filter may take to match names. JavaScript's regular expressions can take exponential time in the length of the name, and
 * the daemon has one thread for all clients.
 */
const MATCHING_MS_MAX = 1000;
/** Characters that let an expression match a text in several ways. Without them, matching is always fast. */
const CHOICES = /[*+?{|]/;

const MATCH = new Script("pattern.test(text)");

function compiled(pattern: string): RegExp {
  try {
    return new RegExp(pattern);
  } catch (error) {
    const reason = (error as Error).message.replace(/^Invalid regular expression: \/.*\/[a-z]*: /s, "");
    throw invalidArgument(
      `invalid filter '${pattern}': not a valid regular expression: ${reason}; write \\ before a character that you mean literally`,
    );
  }
}

/**
 * Returns a test of the objects with a text that equals `wanted`, or matches it as a regular expression, at least in part. As in Docker:
 * `--filter name=^web-`. Throws INVALID_ARGUMENT.
 */
export function matching<T>(wanted: string, ...texts: readonly ((object: T) => string)[]): (object: T) => boolean {
  const matches = textMatcher(wanted);
  return (object) => texts.some((textOf) => matches(textOf(object)));
}

function textMatcher(wanted: string): (text: string) => boolean {
  const pattern = compiled(wanted);
  if (!CHOICES.test(wanted)) return (text) => text === wanted || pattern.test(text);
  const sandbox = createContext({ pattern, text: "" });
  let leftMs = MATCHING_MS_MAX;
  return (text) => {
    sandbox.text = text;
    const beganMs = performance.now();
    try {
      return text === wanted || (MATCH.runInContext(sandbox, { timeout: Math.max(1, Math.ceil(leftMs)) }) as boolean);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw error;
      throw invalidArgument(`invalid filter '${wanted}': this regular expression takes too long to match; use fewer alternatives`);
    } finally {
      leftMs -= performance.now() - beganMs;
    }
  };
}

const NUMBERS_AND_CHARACTERS = /\d+|\D/g;

const isNumber = (part: string): boolean => part >= "0" && part < ":";

function compareParts(a: string, b: string): number {
  if (!isNumber(a) || !isNumber(b)) return compareText(a, b);
  const [x, y] = [BigInt(a), BigInt(b)];
  return x < y ? -1 : x > y ? 1 : a.length - b.length;
}

/**
 * Returns the objects in the order in which Docker sorts their names: numbers by value ("web2" before "web10"), and among equal ones the
 * one with fewer leading zeros first; everything else by code units, so capitals come first.
 */
export function inNaturalOrder<T>(objects: readonly T[], nameOf: (object: T) => string): T[] {
  return objects
    .map((object) => ({ object, parts: nameOf(object).match(NUMBERS_AND_CHARACTERS) ?? [] }))
    .sort((a, b) => compareLists(a.parts, b.parts))
    .map(({ object }) => object);
}

function compareLists(left: readonly string[], right: readonly string[]): number {
  for (const [at, part] of left.entries()) {
    const other = right[at];
    const order = other === undefined ? 1 : compareParts(part, other);
    if (order !== 0) return order;
  }
  return left.length - right.length;
}
