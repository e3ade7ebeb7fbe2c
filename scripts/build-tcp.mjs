// Builds smoltcp (native/tcp) into build/wasm/tcp.wasm, and writes the licences of its crates into build/LICENSES.tcp. That needs a Rust
// with the target wasm32-unknown-unknown. With the argument --fetch, a machine that has none gets one from conda-forge. This script uses
// only modules of Node.
import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { licenseTexts } from "./licenses.mjs";
import { ROOT, report, run, StepError } from "./steps.mjs";

const TARGET = "wasm32-unknown-unknown";
/** smoltcp needs Rust 1.91. */
const OLDEST_MINOR = 91;
const FETCHED_VERSION = "1.96.0";
const FETCHED = join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "weft-rust", FETCHED_VERSION);
/** Exists once the download has ended. */
const COMPLETE = join(FETCHED, "complete");
const MANIFEST = ["--locked", "--manifest-path", join(ROOT, "native/tcp/Cargo.toml")];

export const TCP_REMEDY = `install Rust 1.${OLDEST_MINOR} or newer, and run \`rustup target add ${TARGET}\``;

/** @typedef {{ cargo: string, rustc: string }} Toolchain */

/** Reports whether this compiler is new enough, and has the target. @param {string} rustc */
function canBuild(rustc) {
  const ask = (/** @type {string[]} */ ...argv) => spawnSync(rustc, argv, { encoding: "utf8" }).stdout?.trim() ?? "";
  if (!existsSync(ask("--print", "target-libdir", "--target", TARGET))) return false;
  return Number(/^rustc 1\.(\d+)/.exec(ask("--version"))?.[1]) >= OLDEST_MINOR;
}

/** Returns the machine's own Rust, or else the fetched one. @returns {Toolchain | undefined} */
function findToolchain() {
  if (canBuild("rustc")) return { cargo: "cargo", rustc: "rustc" };
  return existsSync(COMPLETE) ? { cargo: join(FETCHED, "env/bin/cargo"), rustc: join(FETCHED, "env/bin/rustc") } : undefined;
}

/** Reports whether the module can be built without downloading a compiler. */
export const hasTcpToolchain = () => findToolchain() !== undefined;

/** Gets a Rust with the target from conda-forge, unless the machine has one. */
export async function fetchTcpToolchain() {
  if (hasTcpToolchain()) return;
  if (spawnSync("micromamba", ["--version"]).status !== 0) {
    throw new StepError(`no Rust can build the TCP module: ${TCP_REMEDY}, or put micromamba into PATH`);
  }
  rmSync(FETCHED, { recursive: true, force: true });
  const downloads = join(FETCHED, "downloads");
  mkdirSync(downloads, { recursive: true });
  const host = `${process.arch === "arm64" ? "aarch64" : "x86_64"}-${process.platform === "darwin" ? "apple-darwin" : "unknown-linux-gnu"}`;
  // Without their dependencies, which are a second C compiler. Build scripts are linked with the machine's own.
  const packages = ["rust", `rust-std-${host}`, `rust-std-${TARGET}`].map((name) => `${name}=${FETCHED_VERSION}`);
  const channel = ["--override-channels", "--channel", "conda-forge"];
  const places = ["--root-prefix", downloads, "--prefix", join(FETCHED, "env")];
  // With the user's home, micromamba would list the environment there.
  await run(["micromamba", "create", "--yes", "--no-deps", ...channel, ...places, ...packages], { env: { HOME: downloads } });
  for (const folder of [downloads, join(FETCHED, "env/share/doc")]) rmSync(folder, { recursive: true, force: true });
  if (!canBuild(join(FETCHED, "env/bin/rustc"))) throw new StepError(`the Rust in ${FETCHED} doesn't run on this machine: ${TCP_REMEDY}`);
  writeFileSync(COMPLETE, "");
}

/** Returns the crates that are linked into the module. @param {Toolchain} toolchain @returns {import("./licenses.mjs").Package[]} */
function linkedCrates({ cargo, rustc }) {
  const ask = (/** @type {string[]} */ ...argv) => {
    const options = { env: { ...process.env, RUSTC: rustc }, maxBuffer: 2 ** 28 };
    const { status, stdout, stderr } = spawnSync(cargo, [...argv, ...MANIFEST], options);
    if (status !== 0) throw new StepError(`\`cargo ${argv[0]}\` failed for native/tcp`, String(stderr));
    return String(stdout);
  };
  const linked = ask("tree", "--target", TARGET, "--edges", "normal,no-proc-macro", "--prefix", "none").split("\n");
  /** @type {{ packages: { name: string, version: string, license: string | null, manifest_path: string }[] }} */
  const { packages } = JSON.parse(ask("metadata", "--format-version", "1"));
  // Our own crate has a path after the version.
  return packages
    .filter(({ name, version }) => linked.includes(`${name} v${version}`))
    .map(({ name, version, license, manifest_path }) => ({ name, version, license: license ?? "", folder: dirname(manifest_path) }));
}

/** Builds the module and its licences. */
export async function buildTcp() {
  const toolchain = findToolchain();
  if (toolchain === undefined) throw new StepError(`no Rust can build the TCP module: ${TCP_REMEDY}`);
  const made = join(ROOT, "build/tcp");
  const cargoHome = process.env.CARGO_HOME ?? join(homedir(), ".cargo");
  const flags = ["-Clink-arg=-zstack-size=131072", `--remap-path-prefix=${cargoHome}=cargo`];
  // A profile of its own, which the settings for a quick build of the addon don't change.
  await run([toolchain.cargo, "build", "--profile", "module", "--target", TARGET, "--target-dir", made, ...MANIFEST], {
    env: { RUSTC: toolchain.rustc, CARGO_ENCODED_RUSTFLAGS: flags.join("\x1f") },
  });
  const result = join(ROOT, "build/wasm/tcp.wasm");
  mkdirSync(dirname(result), { recursive: true });
  copyFileSync(join(made, TARGET, "module/weft_tcp.wasm"), `${result}.new`);
  renameSync(`${result}.new`, result);
  writeFileSync(join(ROOT, "build/LICENSES.tcp"), licenseTexts(linkedCrates(toolchain)));
}

if (process.argv[1] === import.meta.filename) {
  try {
    if (process.argv.includes("--fetch")) await fetchTcpToolchain();
    await buildTcp();
  } catch (error) {
    report(error);
    process.exit(1);
  }
}
