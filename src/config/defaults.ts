// The part of the configuration that doesn't need the schema, because loading zod would delay the CLI: locations, limits, the version, and
// what the CLI passes to the daemon.
import { existsSync, readFileSync, statfsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname, join, resolve } from "node:path";
import { orNull, WeftError } from "../base/errors.ts";
import { ROOT } from "../base/paths.ts";
import type { Phrase } from "../base/phrase.ts";
import { IS_ROOTLESS, SERVES_HOST } from "../base/platform.ts";

const PACKAGE = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { name: string; version: string };

/** Weft's version, from package.json. */
export const VERSION = PACKAGE.version;
/** Whether this is the package for laptops, which has neither the daemon nor the addon. */
export const IS_CLIENT_PACKAGE = PACKAGE.name === "weft-cli";

/** The commit that a build was made from. Both fields are empty if the sources weren't a checkout. */
export interface Build {
  /** "3a60ed009806"; followed by "-dirty" if files were changed. */
  readonly commit: string;
  /** When the commit was made. */
  readonly time: string;
}

/** Reads the file that scripts/build.ts writes. */
export function readBuild(): Build {
  const file = join(ROOT, "build", "commit.json");
  return existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Build) : { commit: "", time: "" };
}

/** Shows when the copy of the store was made, as an ISO time, and what is lost with it. Throws unless the user agrees. */
export type ConfirmRollback = (rollback: { readonly since: string; readonly losses: readonly string[] }) => Promise<void>;

/** The command line of `weft daemon`. loadConfig interprets and checks the settings. */
export interface DaemonFlags {
  /** Instead of a purge, a step of the package's removal (purge/removal.ts). */
  readonly removal?: "check" | "finish";
  /** Instead of a purge, the latest format of stores that a package reads (daemon/rollback.ts). */
  readonly readableFormat?: number;
  /** Instead of a purge, the ports to release (purge/published-ports.ts). */
  readonly releasedPorts?: readonly string[];
  readonly config?: string;
  readonly settings: Readonly<Record<string, unknown>>;
  /** Stops the daemon that uses the state directory, and replaces it. */
  readonly replace?: boolean;
  /** Whether it runs on Node's sockets, without privileges (src/portable). */
  readonly portable?: boolean;
  /** Why the options of systemd's unit were refused. The daemon then only starts with the last ones that worked. */
  readonly refusal?: string;
}

/** An invalid setting. */
export class ConfigError extends WeftError {
  /** Errors on the command line have the exit code for wrong usage. */
  readonly onCommandLine: boolean;

  constructor(message: string | Phrase, onCommandLine: boolean) {
    super("INVALID_ARGUMENT", message);
    this.name = "ConfigError";
    this.onCommandLine = onCommandLine;
  }
}

// ── locations ──

export { DEFAULT_SOCKET, SOCKET_VARIABLE, socketPath } from "./socket.ts";

export const DEFAULT_STATE_DIR = "/var/lib/weft";
export const DEFAULT_CONFIG = "/etc/weft/weft.json";
/** Docker's port for the same purpose. */
export const CLUSTER_PORT = 7946;
/** Debian's etcd package runs a service on etcd's default ports, 2379 and 2380. */
export const ETCD_PEER_PORT = 7947;
export const ETCD_CLIENT_PORT = 7948;
/** How much a manager relays for others if its settings don't say so: 16 TB in a month. */
export const RELAY_MBIT_MANAGER = 50;
/** Neither distributions nor systemd give this number to a user. Other programs run as nobody, and could read the door's keys. */
export const DOOR_UID = 65_529;
/** The same for weft-acme and DNS hooks, whose credentials the door mustn't read. */
export const ACME_UID = 65_528;
export const FAULTS_MIB = 64;
export const RELAY_MBIT_MAX = 100_000;
/** Docker looks for plugins in this folder. */
export const DOCKER_PLUGIN = "/run/docker/plugins/weft.sock";
export const DOCKER_API = "/var/run/docker.sock";
export const PODMAN_API = "/run/podman/podman.sock";
/** The state directory of a user's daemon (bin/rootless). */
export const STATE_VARIABLE = "WEFT_STATE_DIR";

/**
 * The file with the settings of the host's own daemon, if it exists. Daemons with another state directory, such as an ordinary user's, have
 * separate settings.
 */
export function hostsConfig(
  { stateDir, set = [] }: { readonly stateDir?: string | undefined; readonly set?: readonly string[] | undefined },
  env: Readonly<Record<string, string | undefined>>,
  exists: (path: string) => boolean = existsSync,
): string | undefined {
  const isOther = stateDir !== undefined || set.some((pair) => pair.startsWith("stateDir=")) || Boolean(env[STATE_VARIABLE]);
  return !isOther && exists(DEFAULT_CONFIG) ? DEFAULT_CONFIG : undefined;
}

/** The file with the connections to services. It is next to the socket, because that folder is on an in-memory file system. */
export const flowsPath = (socket: string): string => `${socket}.flows`;

const NSFS_MAGIC = 0x6e736673;

/**
 * The namespace of the veths that connect sandboxes (ports/veths.ts). A container only knows the host's path of /run. After a switch
 * between the image and a service, the namespace stays where it is until the next boot.
 */
export function vethsPath(stateDir: string): string {
  const [inState, inRun] = [join(stateDir, "cables"), "/run/weft/cables"];
  const paths = SERVES_HOST || stateDir === DEFAULT_STATE_DIR ? [inState, inRun] : [];
  return paths.find((path) => orNull(() => statfsSync(path).type) === NSFS_MAGIC) ?? (SERVES_HOST ? inRun : inState);
}

/** The file beside it with the connections of sandboxes that have an egress list. */
export const connectionsPath = (flows: string): string => `${flows}.limits`;
/** The file beside it with the datagrams that wait for sleeping services. */
export const waitingPath = (flows: string): string => `${flows}.waiting`;

/** The multicast groups that sandboxes have joined. */
export const groupsPath = (flows: string): string => `${flows}.groups`;
/** The file with the addresses that names have opened for sandboxes. */
export const openNamesPath = (socket: string): string => `${socket}.names`;

/**
 * What weft-cni uses next to the API's socket (native/src/programs/cni): its own socket, notes about containers that ended while no daemon
 * answered, and a file that shows since when the daemon has been down.
 */
export function cniPaths(socket: string): { readonly socket: string; readonly missed: string; readonly away: string } {
  const folder = dirname(resolve(socket));
  return { socket: join(folder, "cni.sock"), missed: join(folder, "cni-missed"), away: join(folder, "cni-away") };
}

/** The folder with a sandbox's own resolv.conf, hosts and hostname. */
export function sandboxFilesPath(stateDir: string, sandboxId: string): string {
  return join(stateDir, "sandboxes", sandboxId);
}

/** The file with the exit code of the program of `weft run`. It is removed with the sandbox. */
export function sandboxExitPath(stateDir: string, sandboxId: string): string {
  return join(stateDir, "logs", `${sandboxId}.exit`);
}

/** The file with the output of `weft run -d`. Older output is in a file with `.1` appended. Both are removed with the sandbox. */
export function sandboxLogPath(stateDir: string, sandboxId: string): string {
  return join(stateDir, "logs", `${sandboxId}.log`);
}

// ── limits ──

/** The longest time that a worker polls before it sleeps. A request and its answer through two busy hosts take 50 to 150 us. */
export const SPIN_US_DEFAULT = 200;
export const SPIN_US_MAX = 1000;
/** Long enough for an upgrade or a restart by hand. Changes from the cluster, such as new policies, don't reach the host in that time. */
export const OUTAGE_S_IN_CLUSTER = 600;
/** Outside a cluster, nothing can change without the daemon. This is the most that the addon takes. */
export const OUTAGE_S_UNLIMITED = 2 ** 32 - 1;
export const OUTAGE_S_MAX = 30 * 86_400;

export const WORKERS_MAX = 32;
/** Sandboxes need CPUs too. */
export const WORKERS_DEFAULT = Math.min(8, Math.max(1, Math.floor(availableParallelism() / 2)));

/**
 * Without root, traffic leaves through pasta, which is several times faster with large packets, and splits them for the external network.
 */
export const BRIDGE_MTU_BYTES = IS_ROOTLESS ? 65_520 : 1500;
