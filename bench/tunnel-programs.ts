// The programs of other tunnels. Those that are written in Go are built here in their newest version, because Debian's are years old. They
// are in build/bench-tools, and nothing is installed; without the folder, the next run builds them again. Without Go, what is installed is
// used.
import { accessSync, constants, existsSync, mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { delimiter, join } from "node:path";
import { ROOT, run } from "../scripts/steps.mjs";
import { hasGo } from "../test/support/oracle/engines.ts";

const FOLDER = join(ROOT, "build/bench-tools");
/** How many versions to try, starting with the newest. A version may need modules that the proxy doesn't have. */
const VERSIONS_MAX = 5;

/** By program: its module and package, and the name of the binary that Go builds. */
const BUILT = [
  { program: "wireguard-go", module: "golang.zx2c4.com/wireguard", folder: "", binary: "wireguard" },
  { program: "nebula", module: "github.com/slackhq/nebula", folder: "/cmd/nebula", binary: "nebula" },
  { program: "nebula-cert", module: "github.com/slackhq/nebula", folder: "/cmd/nebula-cert", binary: "nebula-cert" },
];

/** Returns the program's path, or null if there is none. */
export function find(program: string): string | null {
  const folders = [FOLDER, ...(process.env.PATH ?? "").split(delimiter)];
  const paths = folders.map((folder) => join(folder, program));
  return paths.find((path) => isExecutable(path)) ?? null;
}

function isExecutable(path: string) {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** Returns the path of a program found by `find`. */
export const pathOf = (program: string): string => find(program) ?? program;

/** Builds the missing programs. */
export async function buildPrograms(only?: string): Promise<void> {
  if (!hasGo()) return;
  for (const { program, module, folder, binary } of BUILT) {
    if (existsSync(join(FOLDER, program)) || program !== (only ?? program)) continue;
    for (const version of await versionsOf(module)) {
      const argv = ["nice", "-n", "10", "go", "install", `${module}${folder}@${version}`];
      // Go fetches a newer toolchain if the module needs one.
      const failure = await run(argv, { env: { GOBIN: FOLDER, GOTOOLCHAIN: "auto" } }).then(() => null, String);
      if (failure === null) {
        renameSync(join(FOLDER, binary), join(FOLDER, program));
        break;
      }
      process.stdout.write(`${program} ${version} can't be built here; `);
    }
  }
  if (find("wg") === null) await unpackWg().catch(() => process.stdout.write("wireguard-tools can't be downloaded; "));
}

/** Returns the latest versions of a module, newest first. */
async function versionsOf(module: string) {
  const listed = await run(["go", "list", "-m", "-versions", module]).catch(() => "");
  const tags = listed.trim().split(" ").slice(1);
  return tags.length === 0 ? ["latest"] : tags.reverse().slice(0, VERSIONS_MAX);
}

/** wg configures wireguard-go over its socket, without a kernel module. */
async function unpackWg() {
  const work = join(FOLDER, "work");
  mkdirSync(work, { recursive: true });
  try {
    await run(["apt-get", "-q", "download", "wireguard-tools"], { cwd: work });
    for (const file of readdirSync(work)) await run(["dpkg-deb", "-x", join(work, file), work]);
    renameSync(join(work, "usr/bin/wg"), join(FOLDER, "wg"));
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/** Returns the program's version: the module's for programs built by Go, otherwise what the program prints. */
export async function versionOf(program: string): Promise<string> {
  const path = pathOf(program);
  if (path.startsWith(FOLDER)) {
    const facts = await run(["go", "version", "-m", path]).catch(() => "");
    const version = /^\s*mod\s+\S+\s+(\S+)/m.exec(facts)?.[1];
    if (version !== undefined) return version;
  }
  // OpenVPN then exits with code 1.
  const said = await run([path, program === "nebula" ? "-version" : "--version"]).catch((error) => String(error.output ?? ""));
  return /\d+(\.\d+)+/.exec(said)?.[0] ?? "unknown";
}
