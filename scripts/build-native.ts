// Builds the native addon, weft-shim, weft-cni and Docker's plugin from native/ into build/. This script uses only modules of Node, so
// that it can run before `npm ci`. With the argument arm64 it compiles for that architecture into build/arm64.
import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { licenseTexts } from "./licenses.mjs";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const source = join(root, "native");
/** Rust's name for the other architecture, and its linker. */
const cross = process.argv[2] === "arm64" ? { target: "aarch64-unknown-linux-gnu", linker: "aarch64-linux-gnu-gcc" } : undefined;
const output = join(root, "build", cross === undefined ? "" : "arm64");
const made = join(source, "target", cross?.target ?? "", "release");
const result = join(output, "weft.node");
const licenses = join(root, "build", "LICENSES.native");
/** The folder from which Docker creates a plugin. */
const plugin = join(output, "docker-plugin");
const pluginSettings = join(root, "packaging", "docker-plugin", "config.json");
/** The build products, and where they are copied. */
const products = [
  { from: pluginSettings, path: join(plugin, "config.json") },
  { from: join(made, "weft-docker"), path: join(plugin, "rootfs", "weft-docker") },
  { from: join(made, "weft-shim"), path: join(output, "weft-shim") },
  { from: join(made, "weft-cni"), path: join(output, "weft-cni") },
  { from: join(made, "libweft_native.so"), path: result },
];

function writeLicenses() {
  const argv = ["metadata", "--locked", "--format-version", "1", "--manifest-path", join(source, "Cargo.toml")];
  const { status, stdout } = spawnSync("cargo", argv, { encoding: "utf8", maxBuffer: 2 ** 28, stdio: ["ignore", "pipe", "inherit"] });
  if (status !== 0) process.exit(1);
  const {
    packages,
  }: { packages: { name: string; version: string; license: string | null; source: string | null; manifest_path: string }[] } =
    JSON.parse(stdout);
  const others = packages.filter((one) => one.source !== null);
  writeFileSync(licenses, licenseTexts(others.map((one) => ({ ...one, license: one.license ?? "", folder: dirname(one.manifest_path) }))));
}

const startMs = Date.now();
console.log("native: cargo build --release (the first time downloads and compiles the dependencies)");
const jobs = process.env.CARGO_BUILD_JOBS === undefined ? [] : ["-j", process.env.CARGO_BUILD_JOBS];
const target = cross === undefined ? [] : ["--target", cross.target];
// setup.ts has checked the machine's Rust. The one that a release pins is older (release/inputs.ts).
const common = ["--release", "--locked", "--ignore-rust-version", ...jobs, ...target, "--manifest-path", join(source, "Cargo.toml")];
function cargo(argv: string[]) {
  const { error, status, signal } = spawnSync("cargo", argv, {
    stdio: "inherit",
    // The user's own target directory would put the library elsewhere.
    env: { ...process.env, CARGO_TARGET_DIR: join(source, "target"), CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER: cross?.linker },
  });
  if (error !== undefined) {
    console.error(`native: cargo can't be run (${error.message}): install Rust from https://rustup.rs`);
    process.exit(1);
  }
  if (status !== 0) {
    console.error(`native: cargo failed with ${signal ?? `exit code ${status}`}`);
    process.exit(1);
  }
}
cargo(["build", ...common]);
// Linked statically, because these programs run wherever they are copied: in containers, and on hosts with another C library.
for (const feature of ["cni", "docker"]) {
  cargo(["rustc", ...common, "--features", feature, "--bin", `weft-${feature}`, "--", "-C", "target-feature=+crt-static"]);
}
// Renames the new file over the old one, because running processes have the old one mapped.
for (const { from, path } of products) {
  mkdirSync(dirname(path), { recursive: true });
  copyFileSync(from, `${path}.new`);
  renameSync(`${path}.new`, path);
}
writeLicenses();
console.log(`native: ${relative(root, result)} built in ${((Date.now() - startMs) / 1000).toFixed(1)} s`);
