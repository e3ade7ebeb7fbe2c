// Compiles the engine's module in the main thread, and instantiates it in the worker with a memory of fixed size.
//
// V8 normally compiles a WebAssembly function when it is first called. A switch must not stall for that, so its fast compiler, Liftoff,
// compiles the whole module up front, in about 15 ms. At a handover, the old daemon still forwards meanwhile (src/daemon/take-over.ts). V8
// later optimises the busy functions with TurboFan, in other threads. All workers and later instances share this code.
//
// TurboFan would need 0.35 s of CPU time for the whole module, and Node can't store the result. After a crash, traffic would wait for that.
// The engine would then be about 3 % faster, but it only takes a tenth of a packet's time.
//
// The flags for this apply to the whole process, so they are restored afterwards. Meanwhile, V8 refuses compiled code: that of Node's
// modules, which workers load on start, and the code that this process leaves for the next one (bin/start.cjs). So the compilation is
// synchronous.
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
import type { EngineExports } from "./engine.ts";

/** How many bytes of a function run before V8 optimises it. With V8's own value, requests are slower for many seconds. */
const TIERING_BUDGET = 500_000;
const V8_TIERING_BUDGET = 13_000_000;

/** Compiles all functions of the engine in this file. Throws UNAVAILABLE if it can't be read. */
export function compileEngine(path: string): WebAssembly.Module {
  let bytes: Buffer<ArrayBuffer>;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throw new WeftError("UNAVAILABLE", `cannot read the engine ${path}: build it with \`npm run build\``, { cause: error });
  }
  v8.setFlagsFromString(`--no-wasm-lazy-compilation --wasm-tiering-budget=${TIERING_BUDGET}`);
  try {
    return new WebAssembly.Module(bytes);
  } finally {
    v8.setFlagsFromString(`--wasm-lazy-compilation --wasm-tiering-budget=${V8_TIERING_BUDGET}`);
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
