// The settings of dockerd that Weft must follow, and that Docker tells neither its drivers nor the clients of its API. They are read from
// its command line and its daemon.json, which also works while Docker waits for the plugin. A setting can't be in both.
//
// dockerd only reads these settings when it starts, so Weft follows an edit of the file before Docker does.
import { readFileSync } from "node:fs";
import { isAbsolute, join } from "node:path";
import { parseArgs } from "node:util";
import { z } from "zod";
import { formatAddress, tryParseAddress, unmapped } from "../net/address.ts";

export const BINDING_OPTION = "com.docker.network.bridge.host_binding_ipv4";
const CONFIG_FILE = "/etc/docker/daemon.json";

export interface DockerSettings {
  /** The addresses of `host-gateway`. Empty: those of the network `bridge`. */
  readonly hostGateways: readonly string[];
  /** Where Docker's bridge networks publish ports that name no address. Null: on all addresses. */
  readonly binding: string | null;
  /** Whether Docker sets firewall rules. */
  readonly hasFirewall: boolean;
}

export const DEFAULT_SETTINGS: DockerSettings = { hostGateways: [], binding: null, hasFirewall: true };

/** Reports whether Docker reads the text as false. */
export const isFalse = (text: string | undefined): boolean => ["false", "0", "f", "F", "FALSE", "False"].includes(text ?? "");

const optional = <T extends z.ZodType>(type: T) => type.optional().catch(undefined);

const configFile = z.object({
  "host-gateway-ip": optional(z.string()),
  "host-gateway-ips": optional(z.array(z.string())),
  "default-network-opts": optional(z.object({ bridge: z.record(z.string(), z.string()) })),
  iptables: optional(z.boolean()),
});

/** Returns the defaults if dockerd's process is unknown. */
export function settingsOf(pid: number | null): DockerSettings {
  const folder = `/proc/${pid}`;
  const argv = pid === null ? null : textOf(`${folder}/cmdline`);
  if (argv === null) return DEFAULT_SETTINGS;
  const flags = flagsIn(argv.split("\0").slice(1));
  const path = flags("config-file").at(-1) ?? CONFIG_FILE;
  // dockerd may have a mount namespace of its own.
  const file = readConfig(join(folder, isAbsolute(path) ? "root" : "cwd", path));
  const bindingFlag = `bridge=${BINDING_OPTION}=`;
  const bindings = flags("default-network-opt").flatMap((text) => (text.startsWith(bindingFlag) ? text.slice(bindingFlag.length) : []));
  const [binding = null] = addressesIn([bindings.at(-1) ?? file["default-network-opts"]?.bridge[BINDING_OPTION]]);
  return {
    hostGateways: addressesIn([...flags("host-gateway-ip"), ...(file["host-gateway-ips"] ?? []), file["host-gateway-ip"]]),
    binding: binding === "0.0.0.0" ? null : binding,
    hasFirewall: file.iptables !== false && !isFalse(flags("iptables").at(-1)),
  };
}

/** Returns a function that lists the values of a flag. */
function flagsIn(args: string[]): (name: string) => string[] {
  const withValue = { type: "string" } as const;
  const options = { "config-file": withValue, "default-network-opt": withValue, "host-gateway-ip": withValue };
  const { tokens } = parseArgs({ args, options, strict: false, tokens: true });
  return (name) => tokens.flatMap((token) => (token.kind === "option" && token.name === name ? (token.value ?? "") : []));
}

function readConfig(path: string): z.infer<typeof configFile> {
  try {
    // dockerd accepts a byte order mark, which `trim` removes.
    return configFile.parse(JSON.parse(textOf(path)?.trim() ?? ""));
  } catch {
    return {};
  }
}

const addressesIn = (texts: readonly (string | undefined)[]): string[] =>
  texts.flatMap((text) => tryParseAddress(text ?? "") ?? []).map((address) => formatAddress(unmapped(address)));

function textOf(path: string): string | null {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return null;
  }
}
