// Runs a stage of the build, unless its inputs have the same content as at its last success. Times aren't compared, because a git
// checkout changes them. build.ts has the other stages. That of the TCP module is here, because installations run it too.
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { IS_WINDOWS, ROOT, run, StepError } from "./steps.mjs";

/**
 * @typedef {object} Stage
 * @property {string} key
 * @property {string} name
 * @property {string[]} inputs
 * @property {string[]} outputs
 * @property {string[]} command
 * @property {Record<string, string>} [env]
 * @property {() => string | undefined} [variant] how this build differs from the one for packages, if it does. The stamp records it, so
 *   packages and benchmarks build anew
 * @property {boolean} [isOptional] whether the build goes on if the stage fails
 */

/** Needs a Rust with the target for WebAssembly. @type {Stage} */
export const TCP_MODULE = {
  key: "tcp",
  name: "TCP module (cargo)",
  inputs: ["native/tcp/src", "native/tcp/Cargo.toml", "native/tcp/Cargo.lock", "native/tcp/smoltcp.patch", "scripts/build-tcp.mjs"],
  outputs: ["build/wasm/tcp.wasm", "build/LICENSES.tcp", "build/tcp-crates.json"],
  command: ["node", "scripts/build-tcp.mjs"],
};

/** Adds a file, or all files of a folder. @param {import("node:crypto").Hash} hash @param {string} path below ROOT */
export function addToHash(hash, path) {
  const full = join(ROOT, path);
  if (!existsSync(full)) return;
  if (statSync(full).isDirectory()) {
    for (const name of readdirSync(full).sort()) addToHash(hash, `${path}/${name}`);
  } else {
    hash.update(`${path}\0`).update(readFileSync(full)).update("\0");
  }
}

/** @param {Stage} stage */
const stampOf = ({ key }) => join(ROOT, "build/stamps", key);

/** Reports whether the stage's last build was the one for packages, even if its inputs have changed since. @param {Stage} stage */
export const isOptimised = (stage) => existsSync(stampOf(stage)) && !readFileSync(stampOf(stage), "utf8").includes(" ");

/** @param {Stage} stage */
function digestOf(stage) {
  const hash = createHash("sha256");
  for (const path of stage.inputs) addToHash(hash, path);
  const variant = stage.variant?.();
  return hash.digest("hex") + (variant === undefined ? "" : ` ${variant}`);
}

/** Reports whether the stage's outputs were built from its present inputs. @param {Stage} stage */
export function isCurrent(stage, digest = digestOf(stage)) {
  const stamp = stampOf(stage);
  return stage.outputs.every((path) => existsSync(join(ROOT, path))) && existsSync(stamp) && readFileSync(stamp, "utf8") === digest;
}

/** Returns the note for `step`. @param {Stage} stage */
export async function runStage(stage) {
  const stamp = stampOf(stage);
  const digest = digestOf(stage);
  if (isCurrent(stage, digest)) return null;
  rmSync(stamp, { force: true });
  try {
    await run(stage.command, { env: stage.env ?? {} });
  } catch (error) {
    if (stage.isOptional && error instanceof StepError) return "left out";
    throw error;
  }
  for (const path of stage.outputs) {
    if (!existsSync(join(ROOT, path))) throw new StepError(`\`${stage.command.join(" ")}\` did not create ${path}`);
  }
  mkdirSync(join(ROOT, "build/stamps"), { recursive: true });
  writeFileSync(stamp, digest);
  return undefined;
}

const LOCK_TIMEOUT_MS = 3_600_000;
const IF_UNWRITABLE = IS_WINDOWS
  ? "Use a clone in a folder that you can write to"
  : 'If root has built here, run `sudo chown -R "$USER" .`, or use a fresh clone';

/**
 * Waits until no other build runs in this checkout, and keeps others waiting until the result is disposed of. SQLite has the only file lock
 * in Node, and the system releases it if the process is killed. A library is no option, because builds start before node_modules exists.
 * @returns {Disposable}
 */
export function lockBuild() {
  try {
    mkdirSync(join(ROOT, "build"), { recursive: true });
    const lock = new DatabaseSync(join(ROOT, "build/lock"), { timeout: LOCK_TIMEOUT_MS });
    // SQLite opens a file read-only if it must, which only a write shows.
    lock.exec("BEGIN EXCLUSIVE; PRAGMA user_version = 1");
    return lock;
  } catch (error) {
    throw new StepError(`cannot build in ${ROOT}: ${/** @type {Error} */ (error).message}. ${IF_UNWRITABLE}`);
  }
}
