// Keeps the engine's compiled code in a file, because compiling takes longer than anything else in a start.
//
// V8 stores and reads the code of a WebAssembly module with functions that JavaScript can only call while a flag is set. V8 refuses code
// from another version, processor or set of flags, but wouldn't notice damage, another module's code, or another build of Node. So the file
// starts with a digest of all that. If anything is wrong with the file, the engine is compiled.
//
// Node 26 no longer has these functions, and compiles the engine at each start. The packages bring a Node that has them.
import { createHash } from "node:crypto";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import v8 from "node:v8";

const DIGEST = "sha256";
const DIGEST_BYTES = 32;

function digestOf(engine: Uint8Array, code: Uint8Array): Buffer {
  const build = JSON.stringify([process.versions, process.config]);
  return createHash(DIGEST).update(build).update(engine).update(code).digest();
}

/** Calls a function that isn't part of JavaScript. Throws if this V8 doesn't have it. */
function internally(call: string, first: unknown, second?: unknown): unknown {
  v8.setFlagsFromString("--allow-natives-syntax");
  try {
    return new Function("first", "second", `return ${call}`)(first, second);
  } finally {
    v8.setFlagsFromString("--no-allow-natives-syntax");
  }
}

/** Returns the module whose code `storeCompiled` stored at the path. Null: there is none for this engine and this version of Node. */
export function readCompiled(path: string, engine: Uint8Array): WebAssembly.Module | null {
  try {
    const stored = readFileSync(path);
    const code = stored.subarray(DIGEST_BYTES);
    if (!digestOf(engine, code).equals(stored.subarray(0, DIGEST_BYTES))) return null;
    const module = internally("%DeserializeWasmModule(first, second)", new Uint8Array(code).buffer, engine);
    return module instanceof WebAssembly.Module ? module : null;
  } catch {
    return null;
  }
}

export function storeCompiled(path: string, engine: Uint8Array, module: WebAssembly.Module): void {
  try {
    const code = new Uint8Array(internally("%SerializeWasmModule(first)", module) as ArrayBuffer);
    writeFileSync(`${path}.${process.pid}`, Buffer.concat([digestOf(engine, code), code]));
    renameSync(`${path}.${process.pid}`, path);
  } catch {
    // The installation belongs to another user or is read-only, or this V8 can't store code.
  }
}
