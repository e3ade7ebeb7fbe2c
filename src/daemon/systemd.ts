// The daemon as a systemd service: the sockets that systemd opens (sd_listen_fds(3)), the messages that it waits for, and the reason of a
// failure, which `systemctl status` shows (sd_notify(3)). Without systemd, nothing here has an effect.
import { closeSync } from "node:fs";
import { resolve } from "node:path";
import { ConfigError, DOCKER_PLUGIN } from "../config/defaults.ts";
import type { Config } from "../config/load.ts";
import { native } from "../ports/native.ts";

type Environment = Record<string, string | undefined>;

/** The number of the first descriptor that systemd passes on. */
const FIRST_FD = 3;
/** systemd ignores messages longer than 4096 bytes, and a character has up to four. */
const STATUS_MAX = 1000;

/** Removes the variables, which are only meant for this process, and returns them. */
function take<N extends string>(env: Environment, ...names: N[]): Record<N, string | undefined> {
  const values = Object.fromEntries(names.map((name) => [name, env[name]])) as Record<N, string | undefined>;
  for (const name of names) delete env[name];
  return values;
}

/** The descriptors of sockets that systemd opened and keeps; null: it didn't. */
export interface InheritedSockets {
  readonly api: number | null;
  /** The socket where Docker finds Weft. */
  readonly docker: number | null;
}

/** Determines from their paths what the sockets are for. Throws if systemd has opened one that the daemon doesn't serve. */
export function inheritedSockets(env: Environment, { socket, docker }: Pick<Config, "socket" | "docker">): InheritedSockets {
  const { LISTEN_PID, LISTEN_FDS } = take(env, "LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES");
  const count = Number(LISTEN_PID) === process.pid ? Number(LISTEN_FDS) : 0;
  const plugin = docker.plugin ?? DOCKER_PLUGIN;
  const served = { api: resolve(socket), docker: resolve(plugin) };
  const found: { -readonly [K in keyof InheritedSockets]: number | null } = { api: null, docker: null };
  for (let fd = FIRST_FD; fd < FIRST_FD + count; fd++) {
    const path = native().unixSocketPath(fd);
    const use = (["api", "docker"] as const).find((one) => served[one] === path);
    if (use === undefined && path === DOCKER_PLUGIN) {
      // The package opens it on every host. With another `docker.plugin`, the daemon creates that socket itself.
      closeSync(fd);
      continue;
    }
    if (use === undefined) {
      throw new ConfigError(
        `systemd opened ${path ?? "a socket that isn't a Unix socket"}, but the setting \`socket\` is ${socket}, and \`docker.plugin\` is ${plugin}: ` +
          "use the same paths in weft.socket, weft-docker.socket and in the settings",
        false,
      );
    }
    found[use] = fd;
  }
  return found;
}

export interface ServiceManager {
  /** The file by which a daemon that is being restarted and its successor find each other (handover.ts). Null: the unit names none. */
  readonly handoverPath: string | null;
  /** The copy of the last settings that worked (start-failures.ts). Null: the unit names none. */
  readonly lastSettingsPath: string | null;
  /** `check` resolves as long as the datapath's thread answers. */
  ready(check: () => Promise<unknown>): void;
  /** Makes another process the service's main one. systemd accepts no more messages from the daemon after that. */
  resign(pid: number): void;
  /** Call this when the daemon is the main process again. */
  resume(): void;
  stopping(): void;
  /** Sets the line that `systemctl status` shows. */
  status(text: string): void;
}

/**
 * Tells systemd when the daemon has started and when it stops. If systemd has a watchdog, also reports in between that no thread is stuck.
 */
export function serviceManager(env: Environment): ServiceManager {
  const { NOTIFY_SOCKET, WATCHDOG_USEC, WATCHDOG_PID } = take(env, "NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID");
  const { WEFT_HANDOVER, WEFT_LAST_SETTINGS } = take(env, "WEFT_HANDOVER", "WEFT_LAST_SETTINGS");
  let [hasResigned, isStopping] = [false, false];
  const notify = (message: string): void => {
    if (NOTIFY_SOCKET === undefined || hasResigned) return;
    try {
      native().notifyManager(NOTIFY_SOCKET, message);
    } catch (error) {
      process.emitWarning(`cannot notify systemd of ${message}: ${(error as Error).message}`);
    }
  };
  const limitMs = Math.floor(Number(WATCHDOG_USEC) / 1000);
  const isWatched = NOTIFY_SOCKET !== undefined && limitMs > 0 && (WATCHDOG_PID === undefined || Number(WATCHDOG_PID) === process.pid);
  const feed = (): void => void (isWatched && native().feedWatchdog(hasResigned || isStopping ? null : NOTIFY_SOCKET, limitMs));
  return {
    handoverPath: WEFT_HANDOVER || null,
    lastSettingsPath: WEFT_LAST_SETTINGS || null,
    ready(check) {
      notify("READY=1");
      feed();
      // A dead worker is replaced, and then answers again. native/src/daemon/watchdog.rs expects five reports within the limit.
      if (isWatched) setInterval(() => check().then(feed, () => {}), limitMs / 5).unref();
    },
    resign(pid) {
      notify(`MAINPID=${pid}`);
      hasResigned = true;
      feed();
    },
    resume() {
      hasResigned = false;
      feed();
    },
    stopping() {
      notify("STOPPING=1");
      isStopping = true;
      feed();
    },
    status: (text) => notify(`STATUS=${text.replaceAll(/\s*\n\s*/g, " ").slice(0, STATUS_MAX)}`),
  };
}
