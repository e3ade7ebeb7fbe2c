// Builds smoltcp (native/tcp) into build/wasm/tcp.wasm, and writes the licences of its crates into build/LICENSES.tcp and their list into
// build/tcp-crates.json. With the argument `clippy`, it runs the lint instead. This script uses only modules of Node.
//
// cargo compiles a copy of the crates, to which this script applies native/tcp/smoltcp.patch. Cargo.lock still names the published
// crates, and cargo checks their hashes when it copies them.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { applyPatch } from "./apply-patch.mjs";
import { licenseTexts } from "./licenses.mjs";
import { makeOnce } from "./make-once.mjs";
import { ROOT, report, StepError } from "./steps.mjs";
import { TARGET, tcpToolchain, whyNoTcpToolchain } from "./tcp-toolchain.mjs";

const SOURCE = join(ROOT, "native/tcp");
const MADE = join(ROOT, "build/tcp");
const toolchain = tcpToolchain();

/** Returns cargo's output. @param {string} command @param {string[]} argv @param {Record<string, string>} [env] */
function cargo(command, argv, env = {}) {
  const words = [command, "--locked", "--manifest-path", join(SOURCE, "Cargo.toml"), ...argv];
  const options = { cwd: ROOT, env: { ...process.env, ...toolchain, ...env }, maxBuffer: 2 ** 28 };
  const { status, stdout, stderr, error } = spawnSync("cargo", words, options);
  if (status !== 0) throw new StepError(`\`cargo ${command}\` failed for native/tcp`, String(stderr ?? error));
  return String(stdout);
}

/** Returns the folder with the copy of the crates. Its name changes with its content, because cargo takes that for constant. */
function copyCrates() {
  const patch = readFileSync(join(SOURCE, "smoltcp.patch"), "utf8");
  const lock = readFileSync(join(SOURCE, "Cargo.lock"));
  const key = createHash("sha256").update(lock).update(patch).digest("hex").slice(0, 16);
  return makeOnce(join(MADE, `crates-${key}`), async (made) => {
    cargo("vendor", ["--respect-source-config", made]);
    const list = join(made, "smoltcp/.cargo-checksum.json");
    const checksums = JSON.parse(readFileSync(list, "utf8"));
    for (const file of applyPatch(patch, join(made, "smoltcp"))) delete checksums.files[file];
    writeFileSync(list, JSON.stringify(checksums));
  });
}

/** Returns the crates that are linked into the module. @param {string[]} fromCopy @returns {import("./licenses.mjs").Package[]} */
function linkedCrates(fromCopy) {
  const linked = cargo("tree", [...fromCopy, "--target", TARGET, "--edges", "normal,no-proc-macro", "--prefix", "none"]).split("\n");
  /** @type {{ packages: { name: string, version: string, license: string | null, manifest_path: string }[] }} */
  const { packages } = JSON.parse(cargo("metadata", [...fromCopy, "--format-version", "1"]));
  // Our own crate has a path after the version.
  return packages
    .filter(({ name, version }) => linked.includes(`${name} v${version}`))
    .map(({ name, version, license, manifest_path }) => ({ name, version, license: license ?? "", folder: dirname(manifest_path) }));
}

async function main() {
  const reason = whyNoTcpToolchain();
  if (reason !== null) throw new StepError(reason);
  const crates = await copyCrates();
  const fromCopy = ["--config", 'source.crates-io.replace-with="copy"', "--config", `source.copy.directory=${JSON.stringify(crates)}`];
  // A profile of its own, which the settings for a quick build of the addon don't change.
  const profile = ["--profile", "module"];
  // tcp-toolchain.mjs has checked the machine's Rust. The one that it downloads is older.
  const how = [...fromCopy, ...profile, "--ignore-rust-version", "--target", TARGET, "--target-dir", MADE];
  const flags = ["-Clink-arg=-zstack-size=131072", `--remap-path-prefix=${crates}=crates`];
  const env = { CARGO_ENCODED_RUSTFLAGS: flags.join("\x1f") };
  if (process.argv[2] === "clippy") {
    cargo("clippy", [...how, "--", "-D", "warnings"], env);
    return;
  }
  cargo("build", how, env);
  const linked = linkedCrates(fromCopy);
  writeFileSync(join(ROOT, "build/LICENSES.tcp"), licenseTexts(linked));
  writeFileSync(join(ROOT, "build/tcp-crates.json"), JSON.stringify(linked, ["name", "version", "license"]));
  const result = join(ROOT, "build/wasm/tcp.wasm");
  mkdirSync(dirname(result), { recursive: true });
  copyFileSync(join(MADE, TARGET, "module/weft_tcp.wasm"), `${result}.new`);
  renameSync(`${result}.new`, result);
}

try {
  await main();
} catch (error) {
  report(error);
  process.exit(1);
}
