// Compiles the engine's module in the main thread, and instantiates it in the worker with a memory of fixed size.
//
// V8 normally compiles a WebAssembly function when it is first called, with the fast compiler Liftoff, and again with the optimising
// compiler TurboFan after some ten thousand calls. A switch must not stall for that in its first seconds, so TurboFan compiles the whole
// module up front. The first batch then takes 12 us instead of 400. The worker and all later instances use the same code, and so does the
// next daemon (compiled-engine.ts).
//
// From V8 14 on, optimised code may fall back to Liftoff's, for which TurboFan needs Liftoff's counts. Without Liftoff, it ends the
// process.
//
// The flags for this apply to the whole process, so they are restored afterwards. While one is set, V8 refuses compiled code: that of
// Node's modules, which workers load on start, and the code that this process leaves for the next one (bin/start.cjs). So the file is read
// immediately, and the compilation ends before a worker is started.
//
// Why V8 and not machine code: compiled with wasm2c and gcc, with the loop around it in Rust, a response after a pause took 0.33 ms instead
// of 0.51, successive responses 97 us instead of 104, and TCP was no faster. Floods, ciphers, captures and the recovery from traps would
// exist twice, because debugging, and hosts without the library, would still need V8's loop.
import { readFileSync } from "node:fs";
import v8 from "node:v8";
import { ABI_VERSION } from "../../wasm/shared/abi.ts";
import { MEMORY_PAGES } from "../../wasm/shared/layout.ts";
import { OutOfMemory } from "../base/address-space.ts";
import { unavailable, WeftError } from "../base/errors.ts";
import { readCompiled, storeCompiled } from "./compiled-engine.ts";
import type { EngineExports } from "./engine.ts";

/** Where this is off by default, it stays off. */
const HAS_WASM_DEOPT = Number.parseInt(process.versions.v8, 10) >= 14;

/** `compiledPath`: where to keep the compiled code for the next process. */
export async function compileEngine(path: string, compiledPath: string): Promise<WebAssembly.Module> {
  let bytes: Buffer<ArrayBuffer>;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw new WeftError("UNAVAILABLE", `cannot read the engine ${path}: build it with \`npm run build\``, { cause: error });
  }
  const stored = readCompiled(compiledPath, bytes);
  if (stored !== null) return stored;
  const module = compile(bytes);
  storeCompiled(compiledPath, bytes, module);
  return module;
}

function compile(bytes: Buffer<ArrayBuffer>): WebAssembly.Module {
  v8.setFlagsFromString("--no-liftoff");
  v8.setFlagsFromString("--no-wasm-lazy-compilation");
  if (HAS_WASM_DEOPT) v8.setFlagsFromString("--no-wasm-deopt");
  try {
    // In Node 24, the promise of WebAssembly.compile doesn't keep the process alive, so the process would end during the start.
    return new WebAssembly.Module(bytes);
  } finally {
    v8.setFlagsFromString("--liftoff");
    v8.setFlagsFromString("--wasm-dynamic-tiering"); // --no-liftoff switches this off as well
    v8.setFlagsFromString("--wasm-lazy-compilation");
    if (HAS_WASM_DEOPT) v8.setFlagsFromString("--wasm-deopt");
  }
}

/** Creates a memory that never grows, so views and native code's pointer into it stay valid. Throws RESOURCE_EXHAUSTED. */
export function createMemory(): WebAssembly.Memory {
  try {
    return new WebAssembly.Memory({ initial: MEMORY_PAGES, maximum: MEMORY_PAGES });
  } catch (cause) {
    throw new OutOfMemory(cause);
  }
}

/** Creates an engine with this memory. The caller calls `reset`. */
export function instantiateEngine(module: WebAssembly.Module, memory: WebAssembly.Memory): EngineExports {
  const instance = new WebAssembly.Instance(module, { env: { memory } });
  const engine = instance.exports as unknown as EngineExports;
  const found = typeof engine.abiVersion === "function" ? engine.abiVersion() : null;
  if (found !== ABI_VERSION)
    throw unavailable(
      `the engine has ABI ${found ?? "none"}, but this daemon needs ${ABI_VERSION}: build both again with \`npm run build\``,
    );
  return engine;
}
