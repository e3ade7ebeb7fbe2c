// Builds the engine, AssemblyScript to WebAssembly, into build/wasm/. The argument chooses the modules:
//
//   release   engine.release.wasm, which the daemon runs
//   quick     the same file without optimisation, for demos. That takes a tenth of the time
//   tests     engine.debug.wasm, with assertions, names and a source map; engine tests run on it too
//             testing.*.wasm, of wasm/testing/index.ts: internals for unit tests
//
// With `tests`, it also checks that the packet path has no garbage collector, which would cause pauses. A single `new` of a managed object
// would link it in.
//
// scripts/build.ts decides when this runs. This script uses only modules of Node.
import { spawn } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./steps.mjs";

const OUT = "build/wasm";
const ASC = "node_modules/assemblyscript/bin/asc.js";

const BUILDS: Readonly<Record<string, readonly { name: string; argv: string[] }[]>> = {
  release: [{ name: "engine.release", argv: ["--target", "release"] }],
  quick: [{ name: "engine.release", argv: ["--target", "quick"] }],
  tests: [
    { name: "engine.debug", argv: ["--target", "debug"] },
    { name: "testing.release", argv: ["--config", "wasm/testing/asconfig.json", "--target", "release"] },
    { name: "testing.debug", argv: ["--config", "wasm/testing/asconfig.json", "--target", "debug"] },
  ],
};

/** @returns the compiler's output */
function compile(argv: string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [ASC, ...argv], { cwd: ROOT, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    const take = (bytes: Buffer) => {
      output += bytes.toString();
    };
    child.stdout.on("data", take);
    child.stderr.on("data", take);
    child.on("error", reject);
    child.on("close", (code) => (code === 0 ? resolve(output) : reject(new Error(output.trim() || `asc ended with exit code ${code}`))));
  });
}

/** Throws if the module contains the managed runtime. `wat` is the text form of the module. */
function refuseRuntime(wat: string) {
  const found = new Set(wat.match(/~lib\/rt\/[\w/]+/g));
  if (found.size === 0) return;
  throw new Error(
    `the engine must not allocate, but ${OUT}/engine.debug.wat links the managed runtime (${[...found].slice(0, 4).join(", ")}): ` +
      "look for `new`, array or object literals, strings and closures in what changed under wasm/",
  );
}

async function build(choice: string) {
  const builds = BUILDS[choice];
  if (builds === undefined) throw new Error(`"${choice}" names no modules: choose from ${Object.keys(BUILDS).join(", ")}`);
  if (!existsSync(join(ROOT, ASC))) throw new Error(`${ASC} doesn't exist: run \`npm ci\` first (or \`npm run build\`, which does)`);
  mkdirSync(join(ROOT, OUT), { recursive: true });
  for (const { name, argv } of builds) {
    const started = performance.now();
    await compile(argv);
    const bytes = statSync(join(ROOT, OUT, `${name}.wasm`)).size;
    console.log(`${name.padEnd(16)} ${(bytes / 1024).toFixed(0).padStart(5)} KiB  ${((performance.now() - started) / 1000).toFixed(1)} s`);
  }
  if (choice !== "tests") return;
  refuseRuntime(readFileSync(join(ROOT, OUT, "engine.debug.wat"), "utf8"));
  console.log("engine.debug.wat: no managed runtime on the packet path");
}

try {
  await build(process.argv[2] ?? "");
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exit(1);
}
