// The files of this installation, whether it runs from a package, from a checkout (bin/weft), or from the sources (tests).
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** Reports whether the folder has the package.json of one of Weft's packages. Each copy has that file, even if a tool has traced it. */
function isOwnPackage(folder: string): boolean {
  const file = join(folder, "package.json");
  return existsSync(file) && /"name":\s*"weft(-cli)?"/.test(readFileSync(file, "utf8"));
}

function findRoot(): string {
  const start = dirname(fileURLToPath(import.meta.url));
  for (let folder = start; ; folder = dirname(folder)) {
    if (isOwnPackage(folder)) return folder;
    if (folder === dirname(folder))
      throw new Error(
        `Weft's package.json isn't in ${start} or above: if you use a bundler, make the package external, or else install it again`,
      );
  }
}

/** The top folder of the installation or the checkout. */
export const ROOT = findRoot();
/** A release's npm package has the addons and programs for arm64 next to those for x64. */
const OWN_BUILD = join(ROOT, "build", process.arch);
const NATIVE = existsSync(OWN_BUILD) ? OWN_BUILD : join(ROOT, "build");
export const ADDON_PATH = join(NATIVE, "weft.node");
/** The supervisor of programs that `weft run -d` starts. */
export const SHIM_PATH = join(NATIVE, "weft-shim");
/** The program that container runtimes start for CNI. */
export const CNI_PLUGIN_PATH = join(NATIVE, "weft-cni");
export const ENGINE_RELEASE_PATH = join(ROOT, "build", "wasm", "engine.release.wasm");
/** The page of `weft map`. */
export const MAP_PAGE_PATH = join(ROOT, "build", "map.html");
/** Where the package weft-caddy has its program. */
export const PACKAGED_CADDY_PATH = join(ROOT, "bin", "caddy");
export const PROTO_PATH = join(ROOT, "proto");
/** The path of a page of docs/, for messages. All packages include these pages. */
export const documentPath = (name: string): string => join(ROOT, "docs", name);
/** LMDB as one module, for separate processes. */
export const LMDB_PATH = join(ROOT, "build", "lmdb.cjs");
/** The workers. Tests use these compiled ones as well. */
export const DATAPATH_WORKER_PATH = join(ROOT, "build", "worker.cjs");
export const STORE_WORKER_PATH = join(ROOT, "build", "store-worker.cjs");
/** The program in the sandbox of a laptop. */
export const FORWARDER_PATH = join(ROOT, "build", "forwarder.cjs");

/** Reports whether this process uses musl, the C library of Alpine. Systems with glibc may have that library installed as well. */
function usesMusl(): boolean {
  try {
    return readFileSync("/proc/self/maps", "latin1").includes("/ld-musl-");
  } catch {
    return false; // macOS has no /proc
  }
}

/**
 * Returns the addon that LMDB_PATH loads. A build has the one for its own system, and the npm tarball also those for others
 * (scripts/lmdb-addons.ts). `build` is the folder of the bundles.
 */
export function lmdbAddonPath(
  build: string,
  platform: string = process.platform,
  arch: string = process.arch,
  isMusl = usesMusl(),
): string {
  const others = [join(build, "lmdb-addons", `${platform}-${arch}${isMusl ? "-musl" : ""}.node`), join(build, arch, "lmdb.node")];
  return others.find((path) => existsSync(path)) ?? join(build, "lmdb.node");
}

/**
 * The network namespace of the process that opens this path. In records it means the daemon's; other processes reach that namespace through
 * the daemon's pid.
 */
export const OWN_NAMESPACE = "/proc/self/ns/net";
