// Makes `systemctl restart weft` work like `weft daemon --replace`: the old daemon forwards until the new one works. systemd only starts a
// service again when its main process has ended, so the old daemon gives that role away:
//
//   1. systemd stops weft-handover.service first. If a restart is pending, that sends SIGURG to the daemon (bin/handover)
//   2. the daemon locks the file WEFT_HANDOVER, writes its pid there, and names a process that does nothing as the main one
//   3. systemd ends that process, leaves the daemon alone (KillMode=process), and starts the next one
//   4. the next daemon finds the locked file, and replaces the old one
//
// If the next daemon fails before step 4, so does `systemctl restart`, and the reason goes into a file (start-failures.ts). At systemd's
// next attempt, a script names the old daemon as the main process again. That needs none of the new daemon's code, which may be broken.
//
// ExecStop= of weft.service itself would be too late for step 2: systemd 257 accepts MAINPID= from a service that is stopping, but older
// versions such as 247 ignore it.
//
// The old daemon never stays unsupervised. If the service is stopped, bin/handover stops it. If nothing happens at all, because the job was
// cancelled or waits for other units, it stops by itself.
import { execFile } from "node:child_process";
import { closeSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { freemem } from "node:os";
import { dirname } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { promisify } from "node:util";
import type { Logger } from "../base/log.ts";
import { readText } from "../base/read-text.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { native } from "../ports/native.ts";
import { failurePath, takeFailure } from "./start-failures.ts";
import type { ServiceManager } from "./systemd.ts";
import type { Teardown } from "./teardown.ts";
import { systemctl } from "./units.ts";

/** How long the old daemon waits for systemd to start the next one. */
const STAY_MS = 30_000;
const CHECK_MS = 200;
/** What the next daemon needs until it stops the old one. */
const SECOND_DAEMON_BYTES = 128 * 2 ** 20;
/** Waits for the lock, so it never outlives the daemon. The shell exits, which makes it a child of systemd. */
const STAND_IN = 'flock "$0" true >/dev/null 2>&1 & echo $!';
const UNIT = "weft.service";

type Manager = Pick<ServiceManager, "resign" | "resume">;

const run = promisify(execFile);

/** Returns the pid of the daemon that waits to be replaced, or null. */
export function waitingDaemon(path: string | null): number | null {
  if (path === null || !existsSync(path)) return null;
  const fd = native().lockFile(path);
  if (fd !== null) {
    closeSync(fd);
    return null;
  }
  return Number(readText(path)) || null; // it may just have ended
}

/** Memory that is neither in use on the host, nor beyond the limit of the daemon's cgroup. */
const spareBytes = (): number => Math.min(freemem(), (process.constrainedMemory() || Number.POSITIVE_INFINITY) - process.memoryUsage.rss());

/** Lines such as "MainPID=7". None if systemd doesn't answer. */
const unitProperties = (): Promise<string[]> =>
  systemctl("show", "--property=MainPID,ActiveState,Job", UNIT).then(
    (text) => text.split("\n"),
    () => [],
  );

export class Handover {
  readonly #path: string;
  readonly #log: Logger;
  #lock: number | null = null;
  /** Why the last daemon that was to replace this one has failed. */
  #failure: string | null = null;

  /** Call this before other steps are added to the teardown, because the file has to stay until they have ended. */
  constructor(path: string, log: Logger, teardown: Teardown) {
    this.#path = path;
    this.#log = log;
    // The lock lasts until the process exits, which is what bin/handover waits for.
    teardown.push("handover", () => this.#lock === null || rmSync(path, { force: true }));
  }

  get warnings(): Diagnostic[] {
    if (this.#failure === null) return [];
    const advice = remedy`fix that before the next reboot, and run ${command("systemctl restart weft")}`;
    return [diagnostic("restart-failed")`the previous daemon still runs, because the new one couldn't start (${this.#failure}): ${advice}`];
  }

  /** Answers SIGURG from now on. */
  offer(manager: Manager, stopping: () => boolean): void {
    process.on("SIGURG", () => {
      if (this.#lock !== null || stopping()) return;
      this.#stay(manager).then(
        () => this.#awaitSuccessor(manager, stopping),
        (error: Error) => {
          this.#log.warn(`some traffic pauses until the next daemon has started: ${error.message}`);
          this.#unlock();
        },
      );
    });
  }

  #unlock(): void {
    if (this.#lock !== null) closeSync(this.#lock);
    this.#lock = null;
  }

  async #stay(manager: Manager): Promise<void> {
    const path = this.#path;
    if (spareBytes() < SECOND_DAEMON_BYTES) throw new Error(`less than ${SECOND_DAEMON_BYTES / 2 ** 20} MB are free to run both at once`);
    mkdirSync(dirname(path), { recursive: true, mode: 0o755 });
    this.#lock = native().lockFile(path);
    if (this.#lock === null) throw new Error(`another process has locked ${path}`);
    writeFileSync(path, `${process.pid}\n`);
    const { stdout } = await run("/bin/sh", ["-c", STAND_IN, path]);
    manager.resign(Number(stdout));
    this.#log.info("forwarding until the next daemon takes over");
  }

  /** systemd's own time limit ends a successor that hangs. */
  async #awaitSuccessor(manager: Manager, stopping: () => boolean): Promise<void> {
    for (let endMs = performance.now() + STAY_MS; !stopping(); await wait(CHECK_MS, undefined, { ref: false })) {
      const hasFailed = existsSync(failurePath(this.#path));
      if (!hasFailed && performance.now() < endMs) continue;
      const unit = await unitProperties();
      if (stopping()) return;
      if (unit.includes(`MainPID=${process.pid}`)) return this.#resume(manager);
      // A stop between two of systemd's attempts may run no command of bin/handover.
      if (unit.includes("ActiveState=inactive") && unit.includes("Job=")) return this.#stop("the service was stopped");
      if (unit.some((line) => /^ActiveState=(de)?activating$/.test(line))) endMs = performance.now() + STAY_MS;
      // systemd makes no further attempt after some exit codes.
      else if (unit.includes("ActiveState=failed")) await systemctl("start", "--no-block", "--job-mode=fail", UNIT).catch(() => {});
      if (performance.now() >= endMs) return this.#stop(`no daemon has taken over within ${STAY_MS / 1000} s`);
    }
  }

  #stop(reason: string): void {
    this.#log.warn(reason);
    process.kill(process.pid, "SIGTERM");
  }

  #resume(manager: Manager): void {
    this.#failure = takeFailure(this.#path) ?? "the reason is in the journal";
    this.#unlock();
    manager.resume();
    this.#log.error(`the new daemon couldn't start, so this one keeps running: ${this.#failure}`);
  }
}
