// The latest release of Weft, and other commits for benchmarks, built from this repository's history.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { type Commit, requireCommit } from "./releases.ts";

/** Only the engine's own tests use these builds of it. */
const WITHOUT_TEST_ENGINES = '/{ name: "testing\\./d';

/** Tests don't measure the speed of earlier versions, and optimising takes most of the build. */
const UNOPTIMISED_ENGINE = 's/"optimizeLevel": 3/"optimizeLevel": 0/; s/"converge": true, //';
/** Without LTO, as today, cargo can reuse the other crates. */
const QUICK_BUILD = {
  CARGO_PROFILE_RELEASE_LTO: process.env.CARGO_PROFILE_RELEASE_LTO ?? "false",
  RUSTC_WORKSPACE_WRAPPER: join(ROOT, "test/support/packages/quick-rustc.sh"),
};

const run = (program: string, ...argv: readonly string[]): unknown => execFileSync(program, argv, { cwd: ROOT, stdio: "pipe" });

/** Removes later packages from npm's list of what is installed. If the others are the same, the build then needn't install them again. */
function adoptPackages(folder: string): void {
  const read = (path: string): { packages: Record<string, unknown> } => JSON.parse(readFileSync(path, "utf8"));
  const list = join(folder, "node_modules/.package-lock.json");
  const [wanted, installed] = [read(join(folder, "package-lock.json")), read(list)];
  // The build doesn't use vitest, so its packages may differ.
  const entryOf = (path: string): unknown => (path.startsWith("node_modules/vitest/") ? wanted : installed).packages[path];
  const packages = Object.fromEntries(Object.keys(wanted.packages).map((path) => [path, entryOf(path)]));
  rmSync(list); // it is a link to today's
  writeFileSync(list, JSON.stringify({ ...installed, packages }));
}

/** Returns the path of a checkout's script. Those of 0.7.0 are JavaScript. */
function scriptOf(folder: string, name: string): string {
  const path = join(folder, "scripts", `${name}.ts`);
  return existsSync(path) ? path : join(folder, "scripts", `${name}.mjs`);
}

function checkOut(commit: Commit, folder: string, isOptimised = false): void {
  requireCommit(commit);
  const unfinished = `${folder}.${process.pid}`;
  mkdirSync(join(unfinished, "native"), { recursive: true });
  try {
    // Cargo reuses the other crates that are compiled there. The sources get a later time, or it would reuse today's addon as well.
    if (existsSync(join(ROOT, "native/target"))) run("cp", "--archive", "native/target", join(unfinished, "native"));
    run("sh", "-c", 'git archive "$0" | tar --extract --touch --directory "$1"', commit, unfinished);
    run("sed", "-i", WITHOUT_TEST_ENGINES, scriptOf(unfinished, "build-wasm"));
    if (!isOptimised) run("sed", "-i", UNOPTIMISED_ENGINE, join(unfinished, "asconfig.json"));
    // Bundles can't find their addons if the packages are behind a symbolic link.
    run("cp", "--archive", "--link", "node_modules", unfinished);
    adoptPackages(unfinished);
    // Another test file may have done the same in the meantime.
    if (!existsSync(folder)) renameSync(unfinished, folder);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}

/** Returns the program of a commit's checkout. `argvFor` returns the arguments with which Node builds it there. */
function built(commit: Commit, argvFor: (folder: string) => string[]): string {
  const folder = join(ROOT, "build", `earlier-${commit}`);
  if (!existsSync(folder)) checkOut(commit, folder);
  execFileSync(process.execPath, argvFor(folder), { cwd: folder, env: { ...process.env, ...QUICK_BUILD } });
  return join(folder, "bin", "weft");
}

/** Returns the program built from a commit. The build takes a minute, and stays in build/earlier-COMMIT. */
export const earlierWeft = (commit: Commit): string => built(commit, (folder) => [scriptOf(folder, "build")]);

/** Like `earlierWeft`, but only builds the Linux daemon and the CLI. Portable hosts and packages also need the TCP module. */
export const earlierDaemon = (commit: Commit): string =>
  built(commit, (folder) => [
    "--input-type=module",
    "--eval",
    `import { buildOnly } from ${JSON.stringify(scriptOf(folder, "build"))};
     import { setup } from ${JSON.stringify(scriptOf(folder, "setup"))};
     await setup({ compilers: true });
     await buildOnly(new Set(["native", "wasm", "proto", "bundle", "map"]));`,
  ]);

/** Returns a checkout of any commit, built as for a release, for benchmarks. It stays in build/optimised-COMMIT. */
export function optimisedCheckout(name: string): string {
  const commit = String(run("git", "rev-parse", "--short=8", "--verify", `${name}^{commit}`)).trim();
  const folder = join(ROOT, "build", `optimised-${commit}`);
  if (!existsSync(folder)) checkOut(commit as Commit, folder, true);
  execFileSync(process.execPath, [scriptOf(folder, "build")], { cwd: folder });
  return folder;
}

/** Returns the Debian package of a program from `earlierWeft`. */
export function earlierPackage(weft: string): string {
  const folder = join(weft, "../..");
  const finished = join(folder, "build/finished-packages");
  // Another test file may be writing the package, or may have been interrupted. Only a whole package gets into this folder.
  const make = '[ -d "$1" ] || { "$0" "$2" deb && mv build/packages "$1"; }';
  const env = { ...process.env, ...QUICK_BUILD };
  execFileSync("flock", ["--close", folder, "sh", "-c", make, process.execPath, finished, scriptOf(folder, "package")], {
    cwd: folder,
    env,
  });
  return join(finished, readdirSync(finished).find((name) => name.endsWith(".deb"))!);
}
