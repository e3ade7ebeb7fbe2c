// The host's program etcd, as a process that belongs to a data folder. It keeps running if the daemon is killed, because other hosts may
// need it. The next daemon ends it before it starts its own.
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { closeSync, existsSync, openSync, readdirSync, statSync, truncateSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { promisify } from "node:util";
import { backOff } from "../../base/backoff.ts";
import { type Clock, pause, type Timers } from "../../base/clock.ts";
import { unavailable } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { documentPath } from "../../base/paths.ts";
import { findProgram } from "../../base/programs.ts";
import { readText } from "../../base/read-text.ts";
import { isAtLeast } from "../../base/versions.ts";
import { race } from "../../base/waiting.ts";
import { type Diagnostic, diagnostic, remedy, say } from "../../diagnostics/diagnostic.ts";
import { wrongStep } from "../etcd/version.ts";
import { isAboutData, lastWords } from "./last-words.ts";

const PROGRAM = "etcd";
const LOG_MAX_BYTES = 4 * 1024 * 1024;
/** After a crash, the traces of all goroutines come last. */
const LOG_SHOWN_BYTES = 256 * 1024;
/** etcd closes its files within a second, after handing over to another leader. */
const END_MS = 5000;
const LOOK_MS = 20;
/** Version 3.6, about data from a 3.5 that stored voting members as learners. */
const MIXED_MEMBERS = /too many learner members/;
/** This many exits in a row because of the data prove that no restart helps. */
const PROOF = 2;
const RETRY_FIRST_MS = 1000;
const RETRY_LAST_MS = 60_000;
/** How often an unusable program is checked again. */
const RECHECK_MS = 10_000;

/** Returns the path of the program. Throws UNAVAILABLE if the host doesn't have it. */
export function findEtcd(): string {
  const path = findProgram(PROGRAM);
  if (path !== null) return path;
  throw unavailable(
    say`this host has no etcd: ${remedy`install it as in ${documentPath("high-availability.md")}. Weft starts its own, and doesn't touch the service that the package installs`}`,
  );
}

/**
 * Throws UNAVAILABLE if the host has no etcd, one without learners (which came with version 3.4), or one that can't follow the version
 * `present` of the data or of the other members. Empty: there are none, or the version is unknown.
 */
export async function checkProgram(present = ""): Promise<void> {
  const program = findEtcd();
  const { stdout } = await promisify(execFile)(program, ["--version"]);
  const version = /etcd Version: (\S+)/.exec(stdout)?.[1] ?? "";
  if (!isAtLeast(version, "3.4")) {
    throw unavailable(
      say`${program} has version ${version || "unknown"}, but Weft needs etcd 3.4 or newer: ${remedy`install a newer version in a folder that comes first in PATH`}`,
    );
  }
  const reason = wrongStep(present, version);
  if (reason !== null) throw unavailable(reason);
}

const option = (dataFolder: string): string => `--data-dir=${dataFolder}`;

/** This program's processes that use the folder. */
function holders(dataFolder: string): number[] {
  // macOS and Windows have no /proc, and their portable hosts never start a member.
  if (!existsSync("/proc")) return [];
  return readdirSync("/proc").flatMap((name) => {
    if (!/^\d+$/.test(name)) return [];
    const argv = (readText(`/proc/${name}/cmdline`) ?? "").split("\0");
    return argv[0]?.split("/").at(-1) === PROGRAM && argv.includes(option(dataFolder)) ? [Number(name)] : [];
  });
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch {
    // It has ended.
  }
}

/** Ends processes left behind by a killed daemon. Returns how many there were. */
export async function endHolders(dataFolder: string): Promise<number> {
  const found = holders(dataFolder);
  for (const pid of found) signal(pid, "SIGTERM");
  for (let waitedMs = 0; holders(dataFolder).length > 0; waitedMs += LOOK_MS) {
    if (waitedMs >= END_MS) for (const pid of holders(dataFolder)) signal(pid, "SIGKILL");
    await wait(LOOK_MS); // keeps a process alive that does nothing else
  }
  return found.length;
}

export interface ProcessOptions {
  readonly dataFolder: string;
  readonly logFile: string;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly timers: Timers;
  readonly log: Logger;
}

export class EtcdProcess {
  /** Why it isn't running; null: it is, or shouldn't be. */
  lastError: Diagnostic | null = null;
  readonly #options: ProcessOptions;
  #child: ChildProcess | null = null;
  #ended: Promise<void> = Promise.resolve();
  #isStopping = false;
  #startedMs = 0;
  #retryMs = RETRY_FIRST_MS;
  #retryAtMs = 0;
  /** How many times in a row it ended because of its data. */
  #damages = 0;
  #lastWords = "";

  constructor(options: ProcessOptions) {
    this.#options = options;
  }

  get isRunning(): boolean {
    return this.#child !== null;
  }

  /** Why its data can't be used, in its own words. Null: they can, as far as is known. */
  get damage(): string | null {
    return this.#damages >= PROOF ? this.#lastWords : null;
  }

  /**
   * Starts the program with these arguments, unless it is running. Each time it ends by itself, the next start is delayed longer.
   * `present`: the version that wrote the data.
   */
  async run(args: readonly string[], present: string): Promise<void> {
    const { clock, dataFolder, logFile, log } = this.#options;
    if (this.#child !== null) {
      if ((statSync(logFile, { throwIfNoEntry: false })?.size ?? 0) > LOG_MAX_BYTES) truncateSync(logFile);
      return;
    }
    if (clock.monotonicMs() < this.#retryAtMs) return;
    const program = findEtcd();
    try {
      await checkProgram(present);
    } catch (error) {
      this.lastError = diagnostic("etcd-stopped")`${error as Error}`;
      this.#retryAtMs = clock.monotonicMs() + RECHECK_MS;
      return;
    }
    if ((await endHolders(dataFolder)) > 0) log.info("stopped the etcd of an earlier daemon");
    const output = openSync(logFile, "a", 0o600);
    truncateSync(logFile);
    // In its own session, it doesn't get the signals of the daemon's terminal.
    const child = spawn(program, [option(dataFolder), ...args], {
      stdio: ["ignore", output, output],
      detached: true,
      env: { PATH: process.env.PATH, ...ENVIRONMENT },
    });
    closeSync(output);
    child.unref();
    this.#child = child;
    this.#isStopping = false;
    this.#startedMs = clock.monotonicMs();
    this.#ended = new Promise((resolve) => {
      const over = (reason: string): void => {
        if (this.#child !== child) return;
        this.#child = null;
        if (!this.#isStopping) this.#fail(reason);
        resolve();
      };
      child.once("error", (error) => over(error.message));
      child.once("exit", (code, name) => over(lastWords(endOf(logFile)) ?? (name === null ? `exit code ${code}` : `signal ${name}`)));
    });
  }

  #fail(reason: string): void {
    this.#lastWords = reason;
    this.#damages = isAboutData(reason) ? this.#damages + 1 : 0;
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - this.#startedMs > RETRY_LAST_MS) this.#retryMs = RETRY_FIRST_MS;
    this.#retryAtMs = nowMs + this.#retryMs;
    const first = MIXED_MEMBERS.test(reason) ? "install the newest 3.5 on all managers, start it there, and only then install 3.6; " : "";
    this.lastError = diagnostic(
      "etcd-stopped",
    )`etcd on this host stopped (${reason}): ${remedy`${first}Weft is starting it again, and its log is ${this.#options.logFile}`}`;
    this.#retryMs = backOff(this.#retryMs, RETRY_LAST_MS);
  }

  /** Call this when the server answers. */
  succeeded(): void {
    this.lastError = null;
    this.#damages = 0;
  }

  async stop(): Promise<void> {
    const { timers } = this.#options;
    const child = this.#child;
    this.lastError = null;
    this.#damages = 0;
    this.#retryAtMs = 0;
    this.#retryMs = RETRY_FIRST_MS;
    if (child === null) return;
    this.#isStopping = true;
    child.ref();
    child.kill("SIGTERM");
    const done = new AbortController();
    const isLate = pause(timers, END_MS, done.signal).then(() => !done.signal.aborted);
    if (await race([this.#ended.then(() => false), isLate])) child.kill("SIGKILL");
    done.abort();
    await this.#ended;
  }
}

/**
 * Options whose names differ between versions are passed as environment variables, because etcd refuses unknown options but only warns
 * about unknown variables. A host may connect from another of its addresses than those in its certificate.
 */
const ENVIRONMENT: Readonly<Record<string, string>> = {
  ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION: "true",
  ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION: "true",
  // Version 3.4 only runs on this architecture if it is told to.
  ...(process.arch === "arm64" ? { ETCD_UNSUPPORTED_ARCH: "arm64" } : {}),
};

const endOf = (logFile: string): string => readText(logFile)?.slice(-LOG_SHOWN_BYTES) ?? "";
