// Turns the options of startHost() into a daemon's configuration.
import { randomBytes } from "node:crypto";
import { hostname } from "node:os";
import { join, resolve } from "node:path";
import { invalidArgument } from "../../base/errors.ts";
import type { Config } from "../../config/load.ts";
import { portableConfig } from "../../config/portable.ts";
import { shown } from "../../tcp/shown.ts";

export interface HostOptions {
  /** Its name in a cluster. Default: the machine's, with a random suffix if it has no `stateDir`. */
  readonly name?: string | undefined;
  /**
   * A folder that keeps its networks and its membership. Default: they stay in memory. The host is then short-lived: it leaves its cluster
   * when it is closed, and managers remove it after a crash.
   */
  readonly stateDir?: string | undefined;
  /** Settings of the daemon, by their paths: `{ "log.level": "info" }`. Without that one, nothing is logged. */
  readonly settings?: Readonly<Record<string, unknown>> | undefined;
}

const FORMS = 'write startHost(), or startHost({ name: "web", stateDir: "/srv/weft", settings: { "log.level": "info" } })';
/** A name has at most 63 characters. */
const NAME_BASE_MAX = 56;

/** Throws INVALID_ARGUMENT. */
export function checkOptions(options: HostOptions): void {
  if (typeof options !== "object" || options === null) throw invalidArgument(`invalid options ${shown(options)}: ${FORMS}`);
  const { name, stateDir, settings, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw invalidArgument(`unknown option ${unknown}: ${FORMS}`);
  for (const [key, value] of Object.entries({ name, stateDir })) {
    if (value !== undefined && (typeof value !== "string" || value === ""))
      throw invalidArgument(`invalid ${key} ${shown(value)}: ${FORMS}`);
  }
  if (settings !== undefined && (typeof settings !== "object" || settings === null || Array.isArray(settings)))
    throw invalidArgument(`invalid settings ${shown(settings)}: ${FORMS}`);
  if (settings?.stateDir !== undefined) throw invalidArgument(`stateDir is an option, not one of the settings: ${FORMS}`);
}

export function configure(options: HostOptions, stateDir: string): Config {
  const suffixed = `${hostname().slice(0, NAME_BASE_MAX)}-${randomBytes(3).toString("hex")}`;
  const nodeName = options.name ?? (options.stateDir === undefined ? suffixed : undefined);
  // The program decides about the faults of its own sandboxes.
  const defaults = { stateDir, socket: join(resolve(stateDir), "weft.sock"), "log.level": "silent", "faults.allowed": true };
  return portableConfig({ settings: { ...defaults, ...(nodeName && { nodeName }), ...options.settings } }, {}, "startHost()");
}
