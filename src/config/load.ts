// Combines a file and flags into one frozen configuration, or throws an error that names the setting, its value and the rule.

import { hostname } from "node:os";
import { resolve } from "node:path";
import type { z } from "zod";
import { whyUnreadable } from "../base/file-errors.ts";
import { MIB, readUpTo } from "../base/limited-input.ts";
import { nearest } from "../base/nearest.ts";
import { decodeText, parseJson, repeatedNames, TextInputError } from "../base/text-input.ts";
import { type Diagnostic, diagnostic, type Phrase, remedy, say } from "../diagnostics/diagnostic.ts";
import { canonicalAddress } from "../net/address.ts";
import { isIpv6 } from "../net/text.ts";
import { ConfigError, SOCKET_VARIABLE, STATE_VARIABLE, socketPath } from "./defaults.ts";
import { type Config as SchemaConfig, SETTINGS, schema, valueText } from "./schema.ts";

export interface Config extends SchemaConfig {
  /** The file that the settings come from; null: none was read. */
  readonly file: string | null;
  /** Mistakes in that file that don't keep the daemon from starting. Or why a copy is used instead. */
  readonly warnings: readonly Diagnostic[];
  /** What the file, the environment and the options have set, as the text of one file. */
  readonly given: string;
}

type Plain = Record<string, unknown>;

/** What messages call the source of settings that aren't from a file. */
const COMMAND_LINE = "command line";

const refused = (message: string | Phrase, source?: string): ConfigError => new ConfigError(message, source === COMMAND_LINE);

/** Flags of `weft daemon` whose names differ from their settings. */
const FLAG_PATHS: Readonly<Record<string, string>> = {
  underlayAddress: "underlayAddresses",
  logLevel: "log.level",
  logFormat: "log.format",
};

/** Settings of Docker's daemon.json that have another name here. */
const DOCKER_NAMES: Readonly<Record<string, string>> = {
  dns: '"resolvConf" is a file that lists the servers, and --dns sets those of a sandbox',
  bip: '"bridge.ipv4" includes the gateway\'s address',
};

/** The remedy for an unknown setting: the name that was probably meant, if one is similar enough. */
export function instead(path: string): string {
  if (Object.hasOwn(DOCKER_NAMES, path)) return DOCKER_NAMES[path]!;
  const meant = nearest(
    path,
    SETTINGS.map((one) => one.path),
    Math.max(2, path.length / 3),
  );
  return meant === null ? "weft daemon --settings lists all" : `did you mean "${meant}"?`;
}

function put(target: Plain, path: string, value: unknown): void {
  const names = path.split(".");
  let at = target;
  for (const name of names.slice(0, -1)) {
    const inner = at[name];
    if (typeof inner !== "object" || inner === null) at[name] = {};
    at = at[name] as Plain;
  }
  at[names.at(-1)!] = value;
}

function at(object: unknown, path: readonly PropertyKey[]): unknown {
  return path.reduce((value, key) => (value as Plain | undefined)?.[key as string], object);
}

const hasObject = (value: unknown): boolean => (Array.isArray(value) ? value.some(hasObject) : typeof value === "object" && value !== null);

/** An object in the wrong place may hold anything, such as `notify` behind a misplaced brace, or a DNS provider's token. */
function wrongValueText(path: string, value: unknown): string {
  if (hasObject(value)) return Array.isArray(value) ? "a list with objects" : "an object";
  return valueText(path, value) ?? "missing";
}

function explain(issue: z.core.$ZodIssue, input: Plain, source: string): Phrase {
  const path = issue.path.join(".");
  if (issue.code === "unrecognized_keys") {
    const key = [...issue.path, issue.keys[0]].join(".");
    return say`${source}: there is no setting "${key}"; ${remedy`${instead(key)}`}`;
  }
  const value = at(input, issue.path);
  return say`${source}: setting "${path}" is ${wrongValueText(path, value)}: ${remedy`${rule(issue)}`}`;
}

const TYPES: Readonly<Record<string, string>> = {
  boolean: "true or false",
  int: "a whole number",
  number: "a number",
  string: 'a string in double quotes: "..."',
  array: "a list: [...]",
  object: "an object of settings: {...}",
};

/** What the setting must be. Messages from our schema are kept; those of the schema library, which talk about types, are replaced. */
function rule(issue: z.core.$ZodIssue): string {
  if (issue.code === "invalid_type") return `must be ${TYPES[issue.expected] ?? issue.expected}`;
  if (issue.code === "invalid_value") return `must be one of ${issue.values.map((one) => JSON.stringify(one)).join(", ")}`;
  const unit = (issue.code === "too_small" || issue.code === "too_big") && issue.origin === "array" ? " entries" : "";
  if (issue.code === "too_small") return issue.origin === "string" ? "must not be empty" : `must be at least ${issue.minimum}${unit}`;
  if (issue.code === "too_big") return `must be at most ${issue.maximum}${unit}`;
  return issue.message;
}

/**
 * Accepts settings by their path, as in --set and in the list of settings: `{"bridge.enabled": false}` means `{"bridge": {"enabled":
 * false}}`.
 */
function nested(content: Plain): Plain {
  const paths = Object.keys(content).filter((name) => SETTINGS.some(({ path }) => path === name && path.includes(".")));
  const whole = structuredClone(Object.fromEntries(Object.entries(content).filter(([name]) => !paths.includes(name))));
  for (const path of paths) put(whole, path, content[path]);
  return whole;
}

function parse(input: Plain, source: string): SchemaConfig {
  const result = schema.safeParse(input);
  if (!result.success) throw refused(explain(result.error.issues[0]!, input, source), source);
  return result.data;
}

function readFile(path: string): { readonly content: Plain; readonly warnings: readonly Diagnostic[] } {
  let text: string;
  let value: unknown;
  try {
    const bytes = readUpTo(path, MIB);
    if (bytes === null) throw new Error("it has more than 1 MiB, which is too large for settings");
    text = decodeText(bytes);
    value = parseJson(text);
  } catch (error) {
    if (error instanceof TextInputError) throw refused(`the configuration ${path} isn't valid JSON: ${error.message}`);
    throw Object.assign(refused(say`cannot read the configuration ${path}: ${whyUnreadable(error)}`), { cause: error });
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) throw refused(`the configuration ${path} must be a JSON object`);
  const warnings = repeatedNames(text).map(
    (what) =>
      diagnostic("setting-repeated")`in the configuration ${path}, ${what}, and only one of them takes effect: ${remedy`remove the other`}`,
  );
  return { content: nested(value as Plain), warnings };
}

/** Converts a flag's text to a JSON value: numbers, true, false, null and lists are parsed, everything else is a string. */
function meant(text: unknown): unknown {
  if (typeof text !== "string") return text;
  if (!/^(-?\d+(\.\d+)?|true|false|null|[[{].*)$/s.test(text)) return text;
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

/** Settings that are always strings: a node's name can be "7". */
const TEXTS = ["nodeName", "stateDir", "socket", "metrics"];

function checkAddresses(config: SchemaConfig, source: string): void {
  const [first, second] = config.underlayAddresses;
  if (first !== undefined && second !== undefined && isIpv6(first) === isIpv6(second)) {
    throw refused(`${source}: setting "underlayAddresses" has ${first} and ${second}: use at most one IPv4 and one IPv6 address`, source);
  }
}

/** `flags` have commander's names. `set` is a list of key=value. `copy`: it is read instead of the file, for the reason in its warning. */
export function loadConfig(
  file: string | undefined,
  flags: Readonly<Plain>,
  env: Readonly<Record<string, string | undefined>> = {},
  copy?: { readonly path: string; readonly warning: Diagnostic },
  /** What errors call the origin of `flags`. */
  origin: string = COMMAND_LINE,
): Config {
  const merged: Plain = {};
  let source = origin;
  const path = copy?.path ?? file;
  const { content, warnings } = path === undefined ? { content: {}, warnings: [] } : readFile(path);
  if (path !== undefined) {
    source = path;
    parse(content, path);
    Object.assign(merged, content);
  }
  if (merged.socket === undefined && env[SOCKET_VARIABLE]) merged.socket = env[SOCKET_VARIABLE];
  if (merged.stateDir === undefined && env[STATE_VARIABLE]) merged.stateDir = env[STATE_VARIABLE];
  const { set, ...named } = flags;
  for (const [flag, text] of Object.entries(named)) {
    source = origin;
    const path = FLAG_PATHS[flag] ?? flag;
    put(merged, path, TEXTS.includes(path) ? text : meant(text));
  }
  for (const pair of (set as string[] | undefined) ?? []) {
    source = COMMAND_LINE;
    const cut = pair.indexOf("=");
    if (cut < 1) throw refused(`${COMMAND_LINE}: --set ${pair}: use key=value`, COMMAND_LINE);
    const path = pair.slice(0, cut);
    if (!SETTINGS.some((setting) => setting.path === path)) {
      throw refused(`${COMMAND_LINE}: --set: there is no setting "${path}"; ${instead(path)}`, COMMAND_LINE);
    }
    put(merged, path, TEXTS.includes(path) ? pair.slice(cut + 1) : meant(pair.slice(cut + 1)));
  }
  const config = parse(merged, source);
  checkAddresses(config, source);
  const underlayAddresses = config.underlayAddresses.map((text) => canonicalAddress(text));
  return Object.freeze({
    ...config,
    /** A host may get its name after the daemon starts, for example over DHCP. */
    get nodeName() {
      return merged.nodeName === undefined ? hostname() : config.nodeName;
    },
    underlayAddresses,
    stateDir: resolve(config.stateDir),
    socket: resolve(socketPath(config.socket, {})),
    file: file === undefined ? null : resolve(file),
    warnings: copy === undefined ? warnings : [copy.warning],
    given: JSON.stringify(merged),
  });
}
