// What a daemon under systemd or Docker does if it can't start with its settings. It keeps a copy of the last ones that worked,
// options included, and uses that:
//
//   at boot                   at once, if the settings are invalid
//   after a failed start      at systemd's next attempt. So `systemctl start` and `restart` still fail, and their user learns of it
//
// A failed start leaves its reason in a file under /run. If the old daemon is still there, that one goes on instead (handover.ts). Each
// start with the copy removes the file, so the next one tries the user's settings again. Their file is never changed.
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { orNull, unavailable } from "../base/errors.ts";
import { TO_RESTART } from "../base/platform.ts";
import { readText } from "../base/read-text.ts";
import { replaceFileSync } from "../base/replace-file.ts";
import { ConfigError, type DaemonFlags } from "../config/defaults.ts";
import { type Config, loadConfig } from "../config/load.ts";
import { command, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { STORE_FILE } from "../store/lmdb.ts";
import { OldCpuError } from "./old-cpu.ts";

/** bin/weft and bin/handover know it too. */
export const failurePath = (handoverPath: string): string => `${handoverPath}.failure`;

/** Returns why the last start has failed, and forgets it. Null: it hasn't. */
export function takeFailure(handoverPath: string): string | null {
  const reason = readText(failurePath(handoverPath));
  orNull(() => rmSync(failurePath(handoverPath), { force: true }));
  return reason?.trim() ?? null;
}

export class StartFailures {
  readonly #flags: DaemonFlags;
  readonly #handoverPath: string;
  readonly #copyPath: string;
  /** It has the pid of the last daemon that has worked since the boot. */
  readonly #startedPath: string;
  /** The settings of this start. Null: they are invalid. */
  config: Config | null = null;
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
    const failure = takeFailure(this.#handoverPath);
    try {
      this.config = this.#own();
    } catch (error) {
      const isAtBoot = !existsSync(this.#startedPath);
      if (error instanceof ConfigError && (isAtBoot || failure !== null)) this.#fallBack(error.message);
      if (this.config === null) throw error;
      return this.config;
    }
    if (failure !== null) this.#fallBack(failure);
    requireMounted(this.config, this.#lastStateDir);
    return this.config;
  }

  /** Call this when the daemon works. Throws if the copy can't be written. */
  worked(): void {
    writeFileSync(this.#startedPath, `${process.pid}\n`);
    const { given } = this.config!;
    if (this.reason !== null || given === readText(this.#copyPath)) return;
    mkdirSync(dirname(this.#copyPath), { recursive: true, mode: 0o700 });
    // The setting notify.url is a secret.
    replaceFileSync(this.#copyPath, given, { mode: 0o600, flush: true });
  }

  /** Reports whether systemd's next attempt can do better, and then leaves it the reason. */
  failed(error: Error, hasPredecessor: boolean): boolean {
    const mayCopyHelp = !(error instanceof OldCpuError) && this.reason === null && this.#hasOtherCopy;
    if (!hasPredecessor && !mayCopyHelp) return false;
    return orNull(() => writeFileSync(failurePath(this.#handoverPath), error.message, { mode: 0o600 })) !== null;
  }

  get #hasOtherCopy(): boolean {
    const copy = readText(this.#copyPath);
    return copy !== null && copy !== this.config?.given;
  }

  get #lastStateDir(): string | null {
    return orNull(() => loadConfig(this.#copyPath, {}).stateDir);
  }

  #own(): Config {
    const { config: file, settings, refusal } = this.#flags;
    if (refusal !== undefined) throw new ConfigError(`weft.service has a wrong option: ${refusal}`, true);
    const config = loadConfig(file, settings, process.env);
    refuseLeftState(config, this.#lastStateDir);
    return config;
  }

  /** Does nothing unless there is another copy that this version accepts. */
  #fallBack(reason: string): void {
    const advice = remedy`correct that, and run ${command(TO_RESTART)}`;
    const warning = diagnostic("settings-refused")`the daemon runs with the last settings that worked (${reason}): ${advice}`;
    const config = this.#hasOtherCopy ? orNull(() => loadConfig(this.#flags.config, {}, {}, { path: this.#copyPath, warning })) : null;
    if (config !== null) [this.config, this.reason] = [config, reason];
  }
}

const hasStore = (stateDir: string): boolean => existsSync(join(stateDir, STORE_FILE));

/** An empty state directory would look like a first start, and all containers would lose their networks. */
function refuseLeftState({ stateDir }: Config, last: string | null): void {
  if (last === null || hasStore(stateDir) || !hasStore(last)) return;
  const advice = `stop the daemon and move that directory there, or rename ${join(last, STORE_FILE)} to start without networks`;
  throw new ConfigError(`setting "stateDir" is ${stateDir}, which is empty, but Weft's state is in ${last}: ${advice}`, false);
}

/** The same for a disk that isn't mounted yet. systemd keeps trying. */
function requireMounted({ stateDir }: Config, last: string | null): void {
  if (stateDir === last && !existsSync(stateDir))
    throw unavailable(`the state directory ${stateDir} is gone: mount its disk, or create the directory to start without networks`);
}
