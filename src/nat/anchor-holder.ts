// Starts and ends the process that keeps the anchor (anchor.ts) while the daemon is down: native/src/programs/shim/anchor.rs. Each daemon
// replaces the holder of the one before it, which it finds by the pid in the state directory.
//
// The DNS helper can't do this job: it ends with the last sandbox and after `datapath.outageS`, but the host's interfaces stay open.
import { type ChildProcess, spawn } from "node:child_process";
import { realpathSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { orNull } from "../base/errors.ts";
import { SHIM_PATH } from "../base/paths.ts";
import { readText } from "../base/read-text.ts";
import { withReserve } from "../base/reserve.ts";

const FILE = "anchor-holder";
const END_MS = 5000;
const CHECK_MS = 2;

const fileIn = (stateDir: string): string => join(orNull(() => realpathSync(stateDir)) ?? stateDir, FILE);

/** Null: there is none. The number in the file may belong to another process by now. */
function holderIn(stateDir: string): number | null {
  const file = fileIn(stateDir);
  const pid = Number(readText(file));
  const [, mode, named] = readText(`/proc/${pid}/cmdline`)?.split("\0") ?? [];
  return mode === "anchor" && named === file ? pid : null;
}

/** A zombie has closed its descriptors. */
const hasEnded = (pid: number): boolean => /^$|\) [ZX] /.test(readText(`/proc/${pid}/stat`) ?? "");

/** Kills the holder, and waits until it has closed the anchor's socket. Reports whether there was one. */
export async function endAnchorHolder(stateDir: string): Promise<boolean> {
  const pid = holderIn(stateDir);
  if (pid !== null) orNull(() => process.kill(pid, "SIGKILL"));
  for (const endMs = performance.now() + END_MS; pid !== null && !hasEnded(pid); await wait(CHECK_MS)) {
    if (performance.now() > endMs) throw new Error(`process ${pid} doesn't end`);
  }
  orNull(() => rmSync(fileIn(stateDir), { force: true }));
  return pid !== null;
}

export class AnchorHolder {
  readonly #stateDir: string;
  readonly #claimPath: string;
  #child: ChildProcess | null = null;

  /** `claimPath`: the file that names the daemon with the host's rules (claim.ts). */
  constructor(stateDir: string, claimPath: string) {
    this.#stateDir = stateDir;
    this.#claimPath = claimPath;
  }

  /** Whether there is one, of this daemon or of an earlier one. */
  get isRunning(): boolean {
    return holderIn(this.#stateDir) !== null;
  }

  /** Starts one with the anchor's socket, unless this daemon's is running. Throws if it can't. */
  hold(socket: number): void {
    if (this.#child !== null) return;
    const file = fileIn(this.#stateDir);
    const argv = ["anchor", file, this.#claimPath, readText(this.#claimPath) ?? ""];
    const child = spawn(SHIM_PATH, argv, { detached: true, cwd: "/", stdio: ["ignore", "ignore", "ignore", socket] });
    child.on("error", () => {}).unref();
    if (child.pid === undefined) throw new Error(`${SHIM_PATH} can't be run`);
    try {
      withReserve(this.#stateDir, () => writeFileSync(file, `${child.pid}\n`));
    } catch (error) {
      // The next daemon couldn't find it.
      child.kill("SIGKILL");
      throw error;
    }
    this.#child = child.once("exit", () => {
      if (this.#child === child) this.#child = null;
    });
  }

  async end(): Promise<void> {
    const child = this.#child;
    this.#child = null;
    await endAnchorHolder(this.#stateDir);
    // Its file may be gone.
    child?.kill("SIGKILL");
  }
}
