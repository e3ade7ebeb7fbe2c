// The settings of dockerd that Weft must follow, and that Docker tells neither its drivers nor the clients of its API. They are read from
// its command line and its daemon.json, which also works while Docker waits for the plugin. A setting can't be in both.
//
// dockerd only reads these settings when it starts, so Weft follows an edit of the file before Docker does.
import { existsSync } from "node:fs";
import { isAbsolute, join } from "node:path";
import { parseArgs } from "node:util";
import { type ParseError, parse } from "jsonc-parser";
import { z } from "zod";
import { readText } from "../../base/read-text.ts";
import { formatAddress, tryParseAddress, unmapped } from "../../net/address.ts";

export const BINDING_OPTION = "com.docker.network.bridge.host_binding_ipv4";
const IP6TABLES_SINCE = 27;
const CONFIG_FILE = "/etc/docker/daemon.json";

export interface DockerSettings {
  /** The addresses of `host-gateway`. Empty: those of the network `bridge`. */
  readonly hostGateways: readonly string[];
  /** Where Docker's bridge networks publish ports that name no address. Null: on all addresses. */
  readonly binding: string | null;
  /** Whether Docker sets firewall rules. */
  readonly hasFirewall: boolean;
  /** The same for IPv6. Null: that depends on its version. */
  readonly hasIpv6Firewall: boolean | null;
  /** Whether containers keep running while it restarts. */
  readonly hasLiveRestore: boolean;
  /** Whether its administrator has chosen the subnets that it assigns. */
  readonly hasOwnPools: boolean;
  /** The default options of its bridge networks. */
  readonly bridgeOptions: Readonly<Record<string, string>>;
  /** "systemd" or "cgroupfs". Null: Docker chooses. */
  readonly cgroupDriver: string | null;
  /** The cgroup in which it creates those of containers. Null: the driver's default. */
  readonly cgroupParent: string | null;
  /** The folder of its files. */
  readonly dataRoot: string;
  /** The folder of its sockets and namespaces. */
  readonly execRoot: string;
}

/** Reports whether Docker reads the text as false. */
export const isFalse = (text: string | undefined): boolean => ["false", "0", "f", "F", "FALSE", "False"].includes(text ?? "");

/** The families in which Docker translates the ports of its bridges. In the others, only docker-proxy serves them, behind INPUT's rules. */
export const translatedFamilies = ({ hasFirewall, hasIpv6Firewall }: DockerSettings, version: string | null): (4 | 6)[] => [
  ...(hasFirewall ? ([4] as const) : []),
  ...((hasIpv6Firewall ?? (version !== null && !(Number.parseInt(version, 10) < IP6TABLES_SINCE))) ? ([6] as const) : []),
];

const optional = <T extends z.ZodType>(type: T) => type.optional().catch(undefined);

const configFile = z.object({
  "host-gateway-ip": optional(z.string()),
  "host-gateway-ips": optional(z.array(z.string())),
  "default-network-opts": optional(z.object({ bridge: z.record(z.string(), z.string()) })),
  iptables: optional(z.boolean()),
  ip6tables: optional(z.boolean()),
  "live-restore": optional(z.boolean()),
  "default-address-pools": optional(z.array(z.unknown())),
  "exec-opts": optional(z.array(z.string())),
  "cgroup-parent": optional(z.string()),
  "data-root": optional(z.string()),
  "exec-root": optional(z.string()),
});

/** The settings of the dockerd that could last be read. */
let last: { readonly pid: number; readonly settings: DockerSettings } | null = null;

/**
 * Returns the defaults if dockerd's process is unknown. While its file can't be read, as in the middle of an edit, its last settings stay:
 * the defaults would publish ports on all addresses.
 */
export function settingsOf(pid: number | null): DockerSettings {
  if (pid === null) return DEFAULT_SETTINGS;
  const { settings, isComplete } = readSettings(`/proc/${pid}`);
  if (isComplete) last = { pid, settings };
  return last?.pid === pid ? last.settings : settings;
}

function readSettings(folder: string): { readonly settings: DockerSettings; readonly isComplete: boolean } {
  const argv = readText(`${folder}/cmdline`);
  if (argv === null) return { settings: DEFAULT_SETTINGS, isComplete: false };
  const flags = flagsIn(argv.split("\0").slice(1));
  const path = flags("config-file").at(-1) ?? CONFIG_FILE;
  // dockerd may have a mount namespace of its own.
  const { file, isComplete } = readConfig(join(folder, isAbsolute(path) ? "root" : "cwd", path));
  return { settings: settingsIn(file, flags), isComplete };
}

function settingsIn(file: z.infer<typeof configFile>, flags: (name: string) => string[]): DockerSettings {
  const given = flags("default-network-opt").map((text) => /^bridge=([^=]+)=(.*)$/.exec(text)?.slice(1) ?? []);
  const bridgeOptions: Record<string, string> = {
    ...file["default-network-opts"]?.bridge,
    ...Object.fromEntries(given.filter(({ length }) => length > 0)),
  };
  const [binding = null] = addressesIn([bridgeOptions[BINDING_OPTION]]);
  const ip6tables = flags("ip6tables").at(-1);
  const drivers = [...flags("exec-opt"), ...(file["exec-opts"] ?? [])].flatMap(
    (text) => /^\s*native\.cgroupdriver\s*=\s*(\w+)/i.exec(text)?.[1] ?? [],
  );
  return {
    hostGateways: addressesIn([...flags("host-gateway-ip"), ...(file["host-gateway-ips"] ?? []), file["host-gateway-ip"]]),
    binding: binding === "0.0.0.0" ? null : binding,
    hasFirewall: file.iptables !== false && !isFalse(flags("iptables").at(-1)),
    hasIpv6Firewall: ip6tables === undefined ? (file.ip6tables ?? null) : !isFalse(ip6tables),
    hasLiveRestore: file["live-restore"] ?? !isFalse(flags("live-restore").at(-1) ?? "false"),
    hasOwnPools: (file["default-address-pools"] ?? flags("default-address-pool")).length > 0,
    bridgeOptions,
    cgroupDriver: drivers.at(-1) ?? null,
    cgroupParent: flags("cgroup-parent").at(-1) || file["cgroup-parent"] || null,
    dataRoot: flags("data-root").at(-1) || file["data-root"] || "/var/lib/docker",
    execRoot: flags("exec-root").at(-1) || file["exec-root"] || "/var/run/docker",
  };
}

/** Returns a function that lists the values of a flag. */
function flagsIn(args: string[]): (name: string) => string[] {
  const withValue = { type: "string" } as const;
  const names = ["config-file", "default-network-opt", "host-gateway-ip", "exec-opt", "cgroup-parent", "data-root", "exec-root"];
  const options = Object.fromEntries(names.map((name) => [name, withValue]));
  const { tokens } = parseArgs({ args, options, strict: false, tokens: true });
  return (name) => tokens.flatMap((token) => (token.kind === "option" && token.name === name ? (token.value ?? "") : []));
}

/** Of a file with mistakes, it takes what is still readable. */
function readConfig(path: string): { readonly file: z.infer<typeof configFile>; readonly isComplete: boolean } {
  // dockerd accepts an empty file, and a byte order mark, which `trim` removes.
  const text = readText(path)?.trim();
  if (text === undefined) return { file: {}, isComplete: !existsSync(path) };
  const mistakes: ParseError[] = [];
  const file = configFile.safeParse(parse(text || "{}", mistakes)).data;
  return { file: file ?? {}, isComplete: file !== undefined && mistakes.length === 0 };
}

const addressesIn = (texts: readonly (string | undefined)[]): string[] =>
  texts.flatMap((text) => tryParseAddress(text ?? "") ?? []).map((address) => formatAddress(unmapped(address)));

export const DEFAULT_SETTINGS: DockerSettings = settingsIn({}, () => []);
