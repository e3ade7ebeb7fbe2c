// The real code of the previous release, 0.7.0, for hosts in today's simulated world (cluster-world.ts).
//
// Its sources come from git's history, and become one module in build/. That module gets a few of today's: errors cross the
// simulated wire as objects, and an upgrade hands the state directory to today's code.
//
// @needs history
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, relative } from "node:path";
import { compileFunction } from "node:vm";
import { build, type Plugin } from "rolldown";
import { makeOnce } from "../../../scripts/make-once.mjs";
import * as errors from "../../../src/base/errors.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { type Commit, requireCommit } from "../packages/releases.ts";
import type { Version } from "./data-stories.ts";
import * as simProcess from "./sim-process.ts";

const COMMIT: Commit = "dd7f5695";

const OF_TODAY: Readonly<Record<string, unknown>> = {
  "src/base/errors.ts": errors,
  "test/support/sim/sim-process.ts": simProcess,
};

const ENTRY = `
  export { Resolvers } from "./src/dns/resolvers.ts";
  export { startControlled } from "./test/support/sim/cluster-controllers.ts";
  export { SimHost } from "./test/support/sim/cluster-world.ts";
`;

const leavingToToday = (sources: string): Plugin => ({
  name: "modules-of-today",
  resolveId(path, importer) {
    if (importer === undefined) return null;
    if (!path.startsWith(".")) return { id: path, external: true };
    const file = relative(sources, join(dirname(importer), path));
    return Object.hasOwn(OF_TODAY, file) ? { id: file, external: true } : null;
  },
});

async function bundle(commit: Commit, folder: string): Promise<void> {
  requireCommit(commit);
  const sources = join(folder, "sources");
  mkdirSync(sources);
  const extract = 'git -c safe.directory="$PWD" archive "$0" src wasm/shared test/support | tar --extract --no-same-owner --directory "$1"';
  execFileSync("sh", ["-c", extract, commit, sources], { cwd: ROOT });
  const input = join(sources, "entry.ts");
  writeFileSync(input, ENTRY);
  await build({ input, platform: "node", plugins: [leavingToToday(sources)], output: { file: join(folder, "hosts.cjs"), format: "cjs" } });
  rmSync(sources, { recursive: true });
}

/** The types are today's, so a call that the version lacks only fails when it is made. */
export async function earlierVersion(): Promise<Version> {
  const recipe = createHash("sha256")
    .update([ENTRY, ...Object.keys(OF_TODAY)].join())
    .digest("hex");
  const folder = await makeOnce(join(ROOT, "build", `simulated-${COMMIT}-${recipe.slice(0, 8)}`), (empty) => bundle(COMMIT, empty));
  const filename = join(folder, "hosts.cjs");
  const requirePackage = createRequire(filename);
  const exports = {};
  const load = compileFunction(readFileSync(filename, "utf8"), ["exports", "require", "__filename"], { filename });
  load(exports, (name: string) => OF_TODAY[name] ?? requirePackage(name), filename);
  return exports as Version;
}
