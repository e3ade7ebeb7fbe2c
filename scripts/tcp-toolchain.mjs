// Finds a Rust that can compile the TCP module (build-tcp.mjs). Only the gate, the slow suite, packaging and add-tcp-module.mjs download
// one, and `npm run build` if the user agrees. A build without it just leaves the module out. This script uses only modules of Node.
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { homedir, tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { createInterface } from "node:readline";
import { makeOnce } from "./make-once.mjs";
import { onPath } from "./on-path.mjs";
import { IS_WINDOWS, report, run, StepError, step } from "./steps.mjs";

export const TARGET = "wasm32-unknown-unknown";
/** As `rust-version` in native/tcp/Cargo.toml. */
const OLDEST_MINOR = 100;
/** The version that comes from conda-forge, also for releases. It is the newest that the project's machines get with this target. */
const CONDA_VERSION = "1.96.0";
const DOWNLOADED = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "weft-rust", CONDA_VERSION, "env");

const ADD_TARGET = ["rustup", "target", "add", TARGET];
const NO_RUST = `no Rust here compiles to WebAssembly: install Rust 1.${OLDEST_MINOR} or newer from https://rustup.rs, and run \`${ADD_TARGET.join(" ")}\``;

/** @param {string} rustc @param {string[]} argv */
const ask = (rustc, ...argv) => spawnSync(rustc, argv, { encoding: "utf8" }).stdout?.trim() ?? "";

/** Reports whether the machine's own Rust is new enough. */
const isNewEnough = () => Number(/^rustc 1\.(\d+)/.exec(ask("rustc", "--version"))?.[1]) >= OLDEST_MINOR;

const hasTarget = (/** @type {string} */ rustc) => existsSync(ask(rustc, "--print", "target-libdir", "--target", TARGET));

const canAddTarget = () => onPath("rustup") && isNewEnough();

/**
 * Returns the environment in which `cargo` compiles the module: with the release's Rust, the machine's own, or the downloaded one.
 * @returns {Record<string, string> | undefined}
 */
export function tcpToolchain() {
  const pinned = process.env.WEFT_TCP_RUST;
  if (pinned === undefined && isNewEnough() && hasTarget("rustc")) return {};
  const programs = join(pinned ?? DOWNLOADED, "bin");
  const rustc = join(programs, "rustc");
  return hasTarget(rustc) ? { PATH: `${programs}${delimiter}${process.env.PATH}`, RUSTC: rustc } : undefined;
}

/** Reports whether Rust can link a program. On Windows, it finds Visual Studio's linker by itself, outside of PATH. */
function canLink() {
  const folder = mkdtempSync(join(tmpdir(), "weft-rust-"));
  try {
    const env = { ...process.env, ...tcpToolchain() };
    return spawnSync("rustc", ["-", "--out-dir", folder], { env, input: "fn main() {}" }).status === 0;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Returns why the module can't be compiled here, with the remedy, or null. */
export function whyNoTcpToolchain() {
  if (tcpToolchain() === undefined) return NO_RUST;
  // Cargo links the crates' build scripts for this system.
  if (IS_WINDOWS) return canLink() ? null : "Rust can't link programs here: install Visual Studio's Build Tools for C++";
  return onPath("cc") ? null : "a C compiler is missing: on Debian, run `sudo apt-get install gcc libc6-dev`";
}

/**
 * Has micromamba install Rust into the folder `env` of an empty folder. Its archives stay in `pkgs`.
 * @param {string} folder @param {string[]} [options] for micromamba @param {string[]} [packages] by default, those for this machine
 */
export async function condaRust(folder, options = [], packages = condaPackages()) {
  const channel = ["--override-channels", "--channel", "conda-forge"];
  const places = ["--root-prefix", folder, "--prefix", join(folder, "env")];
  // The dependencies would be a second C compiler. With the user's home, micromamba would list the environment there.
  await run(["micromamba", "create", "--yes", "--no-deps", ...options, ...channel, ...places, ...packages], { env: { HOME: folder } });
}

function condaPackages() {
  const host = `${process.arch === "arm64" ? "aarch64" : "x86_64"}-${process.platform === "darwin" ? "apple-darwin" : "unknown-linux-gnu"}`;
  return ["rust", `rust-std-${host}`, `rust-std-${TARGET}`].map((name) => `${name}=${CONDA_VERSION}`);
}

/** @param {string} made */
async function download(made) {
  const work = join(made, "work");
  await condaRust(work);
  for (const name of ["bin", "lib"]) renameSync(join(work, "env", name), join(made, name));
  rmSync(work, { recursive: true });
}

/** Gets a Rust with the target, unless the machine has one. micromamba comes first, because it leaves the user's Rust as it is. */
export async function provideTcpToolchain() {
  if (tcpToolchain() !== undefined) return null;
  try {
    if (!IS_WINDOWS && onPath("micromamba")) await makeOnce(DOWNLOADED, download);
    else if (canAddTarget()) await run(ADD_TARGET);
  } catch (error) {
    if (!(error instanceof StepError)) throw error;
    throw new StepError(`the download has failed, and ${NO_RUST}`, error.output);
  }
  if (tcpToolchain() === undefined) throw new StepError(IS_WINDOWS ? NO_RUST : `${NO_RUST}, or put micromamba into PATH`);
  return undefined;
}

/** Reports whether the user answers yes. The end of the input is a no. @param {string} question */
async function agrees(question) {
  process.stdout.write(`${question} [y/N] `);
  const lines = createInterface({ input: process.stdin });
  const { value = "" } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  return /^y(es)?$/i.test(value.trim());
}

/** Asks a user at a terminal whether rustup may add the target, if only that is missing. The build goes on without it otherwise. */
export async function offerTcpTarget() {
  if (!process.stdin.isTTY || !process.stdout.isTTY || tcpToolchain() !== undefined || !canAddTarget()) return;
  console.log("Programs, and the internet of portable hosts, need the TCP module. Your Rust lacks the target to compile it.");
  if (!(await agrees(`Run \`${ADD_TARGET.join(" ")}\`?`))) return;
  await step("Rust for WebAssembly", () => run(ADD_TARGET).then(() => "added")).catch(report);
}
