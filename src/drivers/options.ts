// The options of network drivers (`-o key=value`) as data: each has a key, a default, and a function that reads the text. docs/labels.md
// explains them. Options that a driver doesn't have are refused, because otherwise a misspelt option would silently have no effect.
import {
  FDB_AGE_S_DEFAULT,
  FDB_AGE_S_MAX,
  FDB_DOMAIN_LIMIT_DEFAULT,
  FDB_SLOTS_MAX,
  MTU_MAX,
  MTU_MIN,
  MTU_MIN_IPV6,
} from "../../wasm/shared/limits.ts";
import { invalidArgument } from "../base/errors.ts";
import { memo } from "../base/memo.ts";
import { nearest } from "../base/nearest.ts";
import { documentPath } from "../base/paths.ts";
import { option, type Said, say } from "../base/phrase.ts";
import { type Allowed, readEgress, readIngress } from "../policy/words.ts";
import type { Join } from "./driver.ts";

export interface Option<T> {
  readonly key: string;
  /** The value if the option isn't set. */
  readonly fallback: T;
  /** Throws INVALID_ARGUMENT, with `key` in the message. */
  readonly read: (text: string, key: string) => T;
}

export type OptionValues<S> = { readonly [K in keyof S]: S[K] extends Option<infer T> ? T : never };

// biome-ignore lint/suspicious/noExplicitAny: a schema holds options of any type; OptionValues gives each its own back
export type OptionSchema = Readonly<Record<string, Option<any>>>;

/** Options of Docker that this version refuses: key -> reason. */
export type RefusedOptions = Readonly<Record<string, string>>;

/** Docker's options for --ipv4 and --ipv6. Every driver accepts them; the controller reads them when a network is created. */
export const ENABLE_IPV4 = "com.docker.network.enable_ipv4";
export const ENABLE_IPV6 = "com.docker.network.enable_ipv6";
const FAMILY_OPTIONS: readonly string[] = [ENABLE_IPV4, ENABLE_IPV6];

/** Parsed options, by schema and original texts, because a network's options are read for each of its endpoints and changes. */
const parserOf = memo((schema: OptionSchema) =>
  memo((given: Readonly<Record<string, string>>, driver: string, refused: RefusedOptions) => parse(driver, schema, given, refused)),
);

/** Parses the options from a user. The caller must not change `given` later, because the result is cached. */
export function readOptions<S extends OptionSchema>(
  driver: string,
  schema: S,
  given: Readonly<Record<string, string>>,
  refused: RefusedOptions = {},
): OptionValues<S> {
  return parserOf(schema)(given, driver, refused) as OptionValues<S>;
}

function parse<S extends OptionSchema>(
  driver: string,
  schema: S,
  given: Readonly<Record<string, string>>,
  refused: RefusedOptions,
): OptionValues<S> {
  const byKey = new Map(Object.values(schema).map((option) => [option.key, option]));
  for (const [key, text] of Object.entries(given)) {
    if (byKey.has(key) || FAMILY_OPTIONS.includes(key)) continue;
    if (Object.hasOwn(refused, key))
      throw invalidArgument(`option ${key}=${text} is not available in this version of Weft: ${refused[key]}`);
    throw invalidArgument(say`unknown option "${key}" for driver ${driver}; ${remedy(driver, key, [...byKey.keys()])}`);
  }
  const values: Record<string, unknown> = {};
  for (const [name, option] of Object.entries(schema)) {
    const text = given[option.key];
    values[name] = text === undefined ? option.fallback : option.read(text, option.key);
  }
  return values as OptionValues<S>;
}

/** Options that belong to one driver. Configuration-only networks need them to find an option's driver. */
const OPTION_DRIVERS: readonly (readonly [RegExp, string])[] = [
  [/^(?:parent|macvlan_mode|weft\.dhcp)$/, "macvlan"],
  [/^ipvlan_(?:mode|flag)$/, "ipvlan"],
  [/^(?:encrypted|com\.docker\.network\.driver\.overlay\..+)$/, "overlay"],
  [/^(?:com\.docker\.network\.bridge\.|weft\.discover$)/, "bridge"],
];

/** Returns the remedy for an unknown option. */
function remedy(driver: string, key: string, known: readonly string[]): Said {
  const [, owner = driver] = OPTION_DRIVERS.find(([pattern]) => pattern.test(key)) ?? [];
  if (owner !== driver) return say`it belongs to driver ${owner}: add ${option("driver", owner)}, or leave it out`;
  const meant = nearest(key, known, Math.max(2, key.length / 6)) ?? known.find((one) => one.endsWith(`.${key.split(".").at(-1)}`));
  return meant === undefined ? `all options are in ${documentPath("labels.md")}` : `did you mean "${meant}"?`;
}

export function integer(minimum: number, maximum: number): (text: string, key: string) => number {
  return (text, key) => {
    const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
    if (!(value >= minimum && value <= maximum)) {
      throw invalidArgument(`invalid value ${JSON.stringify(text)} for ${key}: use a number from ${minimum} to ${maximum}`);
    }
    return value;
  };
}

export function boolean(text: string, key: string): boolean {
  if (["true", "1", "t", "TRUE", "True", "T"].includes(text)) return true;
  if (["false", "0", "f", "FALSE", "False", "F"].includes(text)) return false;
  throw invalidArgument(`invalid value ${JSON.stringify(text)} for ${key}: use true or false`);
}

const INTERFACE_NAME_BYTES_MAX = 15;
/** Leaves room for a four-digit number. */
const INTERFACE_PREFIX_BYTES_MAX = 11;

export function interfaceName(text: string, key: string): string {
  return checkedName(text, key, INTERFACE_NAME_BYTES_MAX, "an interface's name");
}

export function interfacePrefix(text: string, key: string): string {
  if (text.includes("."))
    throw invalidArgument(`invalid value ${JSON.stringify(text)} for ${key}: an interface prefix can't contain a dot`);
  return checkedName(text, key, INTERFACE_PREFIX_BYTES_MAX, "an interface prefix");
}

function checkedName(text: string, key: string, limitBytes: number, what: string): string {
  const bytes = Buffer.byteLength(text);
  if (bytes > limitBytes)
    throw invalidArgument(`invalid value ${JSON.stringify(text)} for ${key}: ${bytes} bytes, but ${what} has at most ${limitBytes}`);
  if (!/^[A-Za-z0-9_][A-Za-z0-9_.-]*$/.test(text)) {
    throw invalidArgument(`invalid value ${JSON.stringify(text)} for ${key}: ${what} can only contain letters, digits, ".", "_" and "-"`);
  }
  return text;
}

export const optionOf = <T>(key: string, fallback: T, read: Option<T>["read"]): Option<T> => ({ key, fallback, read });
export const flag = (key: string, fallback: boolean): Option<boolean> => optionOf(key, fallback, boolean);

// ── options that several drivers share ───────────────────────────────────────────────────────────────────────────────

/** The default MTU of Ethernet. */
export const ETHERNET_MTU_BYTES = 1500;

export const MTU_KEY = "com.docker.network.driver.mtu";

const INTERFACE_PREFIX = "eth";

/** The messages are Docker's. */
const announcementOption =
  (first: number, last: number, kind: string) =>
  (text: string, key: string): number => {
    if (!/^[+-]?\d+$/.test(text)) throw invalidArgument(`value for option ${key} ${JSON.stringify(text)} must be ${kind}`);
    const value = Number(text);
    if (value < first || value > last) throw invalidArgument(`${key} must be in the range ${first} to ${last}`);
    return value;
  };

export const COMMON_OPTIONS = {
  // Docker treats 0 as "not set".
  mtuBytes: optionOf<number | null>(MTU_KEY, null, (text, key) => (text === "0" ? null : integer(MTU_MIN, MTU_MAX)(text, key))),
  interfacePrefix: optionOf<string>("com.docker.network.container_iface_prefix", INTERFACE_PREFIX, (text, key) =>
    text === "" ? INTERFACE_PREFIX : interfacePrefix(text, key),
  ),
  announcements: optionOf<number>("com.docker.network.advertise_addr_nmsgs", 3, announcementOption(0, 3, "an integer")),
  announcementIntervalMs: optionOf<number>(
    "com.docker.network.advertise_addr_ms",
    1000,
    announcementOption(100, 2000, "integer milliseconds"),
  ),
  egress: optionOf<readonly Allowed[] | null>("weft.egress", null, (text) => readEgress([text])),
  ingress: optionOf<readonly Allowed[] | null>("weft.ingress", null, (text) => readIngress([text])),
  fdbAgeS: optionOf<number>("weft.fdb.age", FDB_AGE_S_DEFAULT, integer(1, FDB_AGE_S_MAX)),
  fdbLimit: optionOf<number>("weft.fdb.limit", FDB_DOMAIN_LIMIT_DEFAULT, integer(1, FDB_SLOTS_MAX)),
  snooping: flag("weft.multicast.snooping", true),
} as const;

/** Of bridges and overlays: whether published ports see clients from the host's other networks as the gateway, as on Docker's bridge. */
export const PORTS_MASQUERADE = flag("weft.ports.masquerade", false);

/** The part of a join that follows from the common options alone. */
export const joinOptions = (
  options: Pick<OptionValues<typeof COMMON_OPTIONS>, "interfacePrefix" | "announcements" | "announcementIntervalMs">,
): Pick<Join, "interfacePrefix" | "announcing"> => ({
  interfacePrefix: options.interfacePrefix,
  announcing: { times: options.announcements, intervalMs: options.announcementIntervalMs },
});

/** Throws INVALID_ARGUMENT if the MTU is too small for IPv6 (RFC 8200 section 5). */
export function checkMtu(mtuBytes: number, enableIpv6: boolean): void {
  if (enableIpv6 && mtuBytes < MTU_MIN_IPV6) {
    throw invalidArgument(
      say`MTU ${mtuBytes} is too small: IPv6 needs at least ${MTU_MIN_IPV6}; raise ${MTU_KEY} or leave out ${option("ipv6")}`,
    );
  }
}
