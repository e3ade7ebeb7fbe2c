// The state directory, which one daemon uses for as long as its process lives. The kernel holds a lock on a file in it, and releases it
// however the process ends. The file contains the owner's pid, for the message of a second daemon.
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { systemClock } from "../base/clock.ts";
import { cannotWriteState, forbidden, unavailable } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { statField } from "../base/proc-stat.ts";
import { readText } from "../base/read-text.ts";
import { withReserve } from "../base/reserve.ts";
import { processOf } from "../netns/process.ts";
import { native } from "../ports/native.ts";
import { STOP_MS } from "./teardown.ts";

const LOCK_FILE = "lock";
const STATE_DIR_MODE = 0o700;
/** How long a running daemon may take to end. After stopping everything, its process needs another moment. */
const END_MS = STOP_MS + 5000;
const CHECK_MS = 2;

/** A file that marks the state directory of a portable daemon, which has another kind of lock. */
export const PORTABLE_MARK = "portable";

/** Throws if the directory is that of a portable daemon. */
export function refusePortableState(stateDir: string): void {
  if (existsSync(join(stateDir, PORTABLE_MARK)))
    throw forbidden(`state directory ${stateDir} belongs to a portable daemon: add --portable, or use another --state-dir`);
}

/** Creates the directory if it doesn't exist. */
export function makeStateDir(path: string): void {
  try {
    mkdirSync(path, { recursive: true, mode: STATE_DIR_MODE });
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    throw unavailable(
      `cannot create the state directory ${path}: ${code === "EEXIST" ? "not a folder" : message}; use another --state-dir`,
    );
  }
}

/** Returns the lock's descriptor, or null if another daemon has the lock. */
function tryLock(stateDir: string): number | null {
  try {
    return native().lockFile(join(stateDir, LOCK_FILE));
  } catch (error) {
    throw unavailable(
      `cannot write in the state directory ${stateDir}: ${(error as Error).message}; make it writable or use another --state-dir`,
    );
  }
}

/** Writes the pid into the lock file. Not through the descriptor, which is only open for reading if the disk was read-only. */
export const signLock = (stateDir: string): void =>
  withReserve(stateDir, () => writeFileSync(join(stateDir, LOCK_FILE), `${process.pid}\n`));

export const isLockSigned = (stateDir: string): boolean => Number(readText(join(stateDir, LOCK_FILE))) === process.pid;

/** On a read-only disk the daemon starts without that. */
function sign(fd: number, stateDir: string, log: Logger): number {
  try {
    signLock(stateDir);
  } catch (error) {
    log.warn(`${cannotWriteState(join(stateDir, LOCK_FILE), error).message}. No changes can be stored until this is fixed`);
  }
  return fd;
}

/** A daemon that can't write has no keys, so it mustn't replace one that may have them. */
export function requireWritable(stateDir: string): void {
  try {
    utimesSync(stateDir, new Date(), new Date());
  } catch (error) {
    throw cannotWriteState(stateDir, error);
  }
}

/** Returns the descriptor that holds the lock. Throws, naming the owner, if another daemon has it. */
export function lockStateDir(stateDir: string, log: Logger): number {
  const fd = tryLock(stateDir);
  if (fd !== null) return sign(fd, stateDir, log);
  const owner = readFileSync(join(stateDir, LOCK_FILE), "utf8").trim();
  const who = owner === "" ? "another weft daemon" : `another weft daemon (pid ${owner})`;
  throw forbidden(`${who} uses state directory ${stateDir}: stop it, replace it with --replace, or use another --state-dir`);
}

/** The same for a command that changes the state of a daemon that must be stopped. */
export function lockStoppedDaemon(stateDir: string): number {
  const fd = tryLock(stateDir);
  if (fd !== null) return fd;
  const pid = Number(readFileSync(join(stateDir, LOCK_FILE), "utf8"));
  const stop = hasInheritedSocket(pid) ? "run `systemctl stop weft.service weft.socket weft-docker.socket` first" : "stop it first";
  throw forbidden(`a weft daemon (pid ${pid}) uses state directory ${stateDir}: ${stop}`);
}

/**
 * Waits until the kernel has closed the files of a daemon that was killed. Until then, that daemon still has the lock and its ports, and
 * its socket accepts connections. It can take seconds: the kernel removes an nftables table from each Docker container, at 10 ms each.
 */
export async function waitForKilledOwner(stateDir: string, log: Logger): Promise<void> {
  if (!isOwnerEnding(stateDir)) return;
  log.info("waiting for the previous daemon to exit");
  const deadline = systemClock.monotonicMs() + END_MS;
  while (isOwnerEnding(stateDir) && systemClock.monotonicMs() < deadline) await wait(CHECK_MS);
}

/** PF_EXITING in linux/sched.h. */
const EXITING = 4;
/** The bit of signal 9 in the mask of pending signals. */
const SIGKILL_PENDING = 1 << 8;

function isOwnerEnding(stateDir: string): boolean {
  const stat = readText(`/proc/${Number(readText(join(stateDir, LOCK_FILE)))}/stat`);
  if (stat === null) return false;
  const [state, flags, threads, pending] = [3, 9, 20, 31].map((number) => statField(stat, number));
  // The last thread closes the files. After that, a zombie remains until its parent reaps it.
  if (state === "Z") return Number(threads) > 1;
  return (Number(flags) & EXITING) !== 0 || (Number(pending) & SIGKILL_PENDING) !== 0;
}

/**
 * Like `lockStateDir`, but stops the daemon that has the lock, and waits until it has ended. `prepare` is called with that daemon's pid
 * while it is still running. `predecessor`: a daemon that systemd has left running, which ends even if it has another state directory.
 */
export async function takeStateDir(
  stateDir: string,
  log: Logger,
  predecessor: number | null,
  prepare: (pid: number) => Promise<unknown>,
): Promise<number> {
  let fd = tryLock(stateDir);
  if (fd !== null) {
    if (predecessor !== null) await stopDaemon(predecessor, log, () => processOf(predecessor) === null);
    return sign(fd, stateDir, log);
  }
  const pid = ownerOf(stateDir);
  if (pid !== predecessor && hasInheritedSocket(pid)) {
    throw forbidden(
      `the running daemon (pid ${pid}) is a systemd service, and systemd holds its socket: replace it with \`systemctl restart weft\``,
    );
  }
  await prepare(pid);
  await stopDaemon(pid, log, () => {
    fd = tryLock(stateDir);
    return fd !== null;
  });
  return sign(fd!, stateDir, log);
}

async function stopDaemon(pid: number, log: Logger, hasEnded: () => boolean): Promise<void> {
  if (hasEnded()) return;
  log.info({ pid }, "stopping the running daemon");
  process.kill(pid, "SIGTERM");
  for (const deadline = systemClock.monotonicMs() + END_MS; !hasEnded(); await wait(CHECK_MS)) {
    if (systemClock.monotonicMs() > deadline)
      throw unavailable(`the running daemon (pid ${pid}) didn't end within ${END_MS / 1000} s: \`kill -9 ${pid}\``);
  }
}

/** Reports whether systemd opened the process's sockets (sd_listen_fds(3)). */
function hasInheritedSocket(pid: number): boolean {
  return (readText(`/proc/${pid}/environ`) ?? "").split("\0").includes(`LISTEN_PID=${pid}`);
}

/** Returns the pid of the process that has the lock. The file isn't enough: its number may be from another container, or outdated. */
function ownerOf(stateDir: string): number {
  const path = join(stateDir, LOCK_FILE);
  const pid = Number(readFileSync(path, "utf8"));
  const file = statSync(path);
  try {
    for (const fd of pid > 0 ? readdirSync(`/proc/${pid}/fd`) : []) {
      const open = statSync(`/proc/${pid}/fd/${fd}`, { throwIfNoEntry: false });
      if (open?.ino === file.ino && open.dev === file.dev) return pid;
    }
  } catch {
    // The process has ended, or can't be inspected.
  }
  throw unavailable(`cannot find the process of the daemon that uses ${stateDir}: stop it yourself`);
}
