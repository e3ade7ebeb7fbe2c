// The settings of a portable daemon: those of the Linux daemon, with other defaults. A setting that would have no effect is refused.
import { ConfigError, type DaemonFlags, SOCKET_VARIABLE, STATE_VARIABLE } from "./defaults.ts";
import { type Config, loadConfig } from "./load.ts";
import { SETTINGS } from "./schema.ts";
import { portableFolder, portableSocket } from "./socket.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/** The settings that work, by their paths or the first part of these. A new setting is refused until it is added here. */
const WORKING = [
  ...["stateDir", "socket", "nodeName", "underlayAddresses", "vxlanPort", "cluster.port", "cluster.managers"],
  ...["resolvConf", "metrics", "history", "notify", "log", "keys", "relay", "faults", "portable"],
  ...["datapath.fdbSlots", "datapath.crypto", "datapath.auditIntervalS"],
  ...["egress", "bridge.enabled", "bridge.ipv4", "bridge.ipv6", "bridge.enableIpv6", "bridge.icc", "bridge.mtuBytes"],
];

/** Returns the paths of the settings that the user has set. */
function givenSettings({ given }: Pick<Config, "given">): string[] {
  const all: unknown = JSON.parse(given);
  const isGiven = (path: string): boolean =>
    path.split(".").reduce((value, name) => (value as Record<string, unknown> | undefined)?.[name], all) !== undefined;
  return SETTINGS.map(({ path }) => path).filter(isGiven);
}

/** `origin`: where the settings come from, if not from the command line. Throws ConfigError. */
export function portableConfig(
  { config: file, settings }: Pick<DaemonFlags, "config" | "settings">,
  env: Environment,
  origin?: string,
): Config {
  // The variables are the defaults. bin/rootless sets the one for the state directory, which isn't meant here.
  const defaults = { [SOCKET_VARIABLE]: env[SOCKET_VARIABLE] || portableSocket(env), [STATE_VARIABLE]: portableFolder(env) };
  const config = loadConfig(file, settings, defaults, undefined, origin);
  const idle = givenSettings(config).find((path) => !WORKING.some((one) => path === one || path.startsWith(`${one}.`)));
  if (idle !== undefined) {
    const remedy = "remove it, or run the Linux daemon, without --portable";
    throw new ConfigError(`setting "${idle}" has no effect on a portable daemon: ${remedy}`, file === undefined);
  }
  return config;
}

/** Reports whether the user has asked for egress or for the default bridge, which are otherwise only on by default. */
export function asksForEgress(config: Config): boolean {
  const given = givenSettings(config);
  return (config.egress && given.includes("egress")) || (config.bridge.enabled && given.some((path) => path.startsWith("bridge.")));
}

/** Reports whether the user has named a file with the DNS servers. */
export const namesResolvConf = (config: Config): boolean => givenSettings(config).includes("resolvConf");

/** Returns the configuration for a build without the TCP module. */
export const withoutEgress = (config: Config): Config =>
  withSettings(config, { egress: false, bridge: { ...config.bridge, enabled: false } });

/** Returns the configuration with other values. The host's name still follows the machine's. */
const withSettings = (config: Config, values: Partial<Config>): Config =>
  Object.freeze(Object.create(null, { ...Object.getOwnPropertyDescriptors(config), ...Object.getOwnPropertyDescriptors(values) }));
