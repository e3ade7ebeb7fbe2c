// What a daemon under systemd does if it can't start with its settings. It keeps a copy of the last settings that worked, and uses that:
//
//   at boot                   at once, if the settings are invalid
//   after a failed start      at systemd's next attempt. So `systemctl start` and `restart` still fail, and their user learns of it
//
// A failed start leaves its reason in a file under /run. If the old daemon is still there, that one goes on instead (handover.ts). Each
// start with the copy removes the file, so the next one tries the user's settings again. Their file is never changed.
import { existsSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { orNull } from "../base/errors.ts";
import { makeFolders } from "../base/paths.ts";
import { readText } from "../base/read-text.ts";
import { ConfigError, type DaemonFlags } from "../config/defaults.ts";
import { type Config, loadConfig } from "../config/load.ts";
import { command, diagnostic, remedy } from "../diagnostics/diagnostic.ts";

/** bin/weft and bin/handover know it too. */
export const failurePath = (handoverPath: string): string => `${handoverPath}.failure`;

/** Returns why the last start has failed, and forgets it. Null: it hasn't. */
export function takeFailure(handoverPath: string): string | null {
  const reason = readText(failurePath(handoverPath));
  rmSync(failurePath(handoverPath), { force: true });
  return reason?.trim() ?? null;
}

export class StartFailures {
  readonly #flags: DaemonFlags;
  readonly #handoverPath: string;
  readonly #copyPath: string;
  /** It has the pid of the last daemon that has worked since the boot. The package's postinst reads it too. */
  readonly #startedPath: string;
  /** The text of the settings that this start has tried. Null: they can't be read. */
  #tried: string | null = null;
  /** Null: this daemon has the user's settings. */
  reason: string | null = null;

  constructor(flags: DaemonFlags, handoverPath: string, copyPath: string) {
    this.#flags = flags;
    this.#handoverPath = handoverPath;
    this.#copyPath = copyPath;
    this.#startedPath = `${handoverPath}.started`;
  }

  /** Throws why the user's settings are invalid, unless the copy replaces them. */
  load(): Config {
    const { config: file, settings } = this.#flags;
    this.#tried = file === undefined ? null : readText(file);
    const failure = takeFailure(this.#handoverPath);
    try {
      return (failure === null ? null : this.#fallBack(failure)) ?? loadConfig(file, settings, process.env);
    } catch (error) {
      const isAtBoot = error instanceof ConfigError && !existsSync(this.#startedPath);
      const config = isAtBoot ? this.#fallBack(error.message) : null;
      if (config === null) throw error;
      return config;
    }
  }

  /** Call this when the daemon works. Throws if the copy can't be written. */
  worked(): void {
    writeFileSync(this.#startedPath, `${process.pid}\n`);
    if (this.reason !== null || this.#tried === null || this.#tried === readText(this.#copyPath)) return;
    makeFolders(dirname(this.#copyPath), 0o700);
    // The setting notify.url is a secret.
    writeFileSync(`${this.#copyPath}.new`, this.#tried, { mode: 0o600, flush: true });
    renameSync(`${this.#copyPath}.new`, this.#copyPath);
  }

  /** Reports whether systemd's next attempt can do better, and then leaves it the reason. */
  failed({ message }: Error, hasPredecessor: boolean): boolean {
    if (!hasPredecessor && (this.reason !== null || !this.#hasOtherCopy)) return false;
    return orNull(() => writeFileSync(failurePath(this.#handoverPath), message, { mode: 0o600 })) !== null;
  }

  get #hasOtherCopy(): boolean {
    return this.#flags.config !== undefined && (readText(this.#copyPath) ?? this.#tried) !== this.#tried;
  }

  /** Null: there is no other copy that this version accepts. */
  #fallBack(reason: string): Config | null {
    const { config: file, settings } = this.#flags;
    const advice = remedy`correct ${file ?? ""}, and run ${command("systemctl restart weft")}`;
    const warning = diagnostic("settings-refused")`the daemon runs with the last settings that worked (${reason}): ${advice}`;
    const config = this.#hasOtherCopy ? orNull(() => loadConfig(file, settings, process.env, { path: this.#copyPath, warning })) : null;
    if (config !== null) this.reason = reason;
    return config;
  }
}
