// Which world a test file runs in. It follows from the file's name, so that each run is the same, and a new world changes few of the others'.
//
//   WEFT_WORLD=NAME       this world for all files
//   WEFT_WORLD_SEED=N     other worlds than usual; `npm run nightly` draws and prints a seed
//   WEFT_TEST_KERNEL=1    the kernel has BPF in all files; 0: only in those about the fast path. Otherwise also in every second other one
import { createHash } from "node:crypto";
import { basename, relative } from "node:path";
import { expect } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import type { Host, Lab } from "../hosts.ts";
import { EXCEPTIONS, NEED_BPF, UNTRIED } from "./exceptions.ts";
import { WORLDS, type World, type WorldName } from "./worlds.ts";

const NAMES = Object.keys(WORLDS) as WorldName[];
const OTHERS = NAMES.filter((name) => name !== "tidy");

/** Returns the worlds in which a test file may run, starting with the selected one. The tidy world is for files that exclude all others. */
export function worldsOf(file: string, seed = ""): WorldName[] {
  const shortName = basename(file, ".test.ts");
  if (seed === "" && UNTRIED.includes(shortName)) return ["tidy"];
  const left = new Set(EXCEPTIONS.filter(({ files }) => files.includes(shortName)).flatMap(({ worlds }) => worlds));
  // The folder doesn't count, so a file keeps its world when it is moved.
  const rank = (name: WorldName): string => createHash("sha256").update(`${seed}\ntest/e2e/${shortName}.test.ts\n${name}`).digest("hex");
  const ranked = OTHERS.filter((name) => !left.has(name)).map((name) => [rank(name), name] as const);
  return [...ranked.sort().map(([, name]) => name), "tidy"];
}

const { WEFT_WORLD: wanted, WEFT_WORLD_SEED: seed, WEFT_TEST_KERNEL: kernel } = process.env;
if (wanted !== undefined && !(wanted in WORLDS)) throw new Error(`WEFT_WORLD is ${wanted}: give one of ${NAMES.join(", ")}`);

/** Returns the current test file. Null: this is a benchmark that uses the tests' hosts, where vitest has no state. */
function testPath(): string | null {
  try {
    return expect.getState().testPath ?? "";
  } catch {
    return null;
  }
}

/** The world of the current test file. Benchmarks get the tidy one. */
export function worldName(): WorldName {
  const path = testPath();
  return (wanted as WorldName | undefined) ?? (path === null ? "tidy" : worldsOf(relative(ROOT, path), seed)[0]!);
}

/** Reports whether the kernel has BPF for the daemons of the current test file. Without it, they have no fast path. */
export function hasBpf(): boolean {
  const path = testPath();
  if (path === null) return true;
  const file = basename(path);
  if (NEED_BPF.test(basename(file, ".test.ts"))) return true;
  if (kernel !== undefined) return kernel === "1";
  return (
    (createHash("sha256")
      .update(`${seed ?? ""}\nkernel\n${file}`)
      .digest()[0]! &
      1) ===
    1
  );
}

export const world = (): World => WORLDS[worldName()];

const furnished = new WeakMap<Host, Promise<readonly string[]>>();

/** Sets up a lab's host for this world, and returns the arguments that its daemons need there. */
export function furnish(lab: Lab, host: Host): Promise<readonly string[]> {
  const args =
    furnished.get(host) ??
    world().furnish?.({ lab: lab.around, host, name: basename(host.path).slice(lab.prefix.length + 1) }) ??
    Promise.resolve([]);
  furnished.set(host, args);
  return args;
}
