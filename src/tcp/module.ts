// smoltcp's TCP, compiled from native/tcp. The process compiles the module once, and each stack that has connections has an instance.
// native/tcp/src/lib.rs describes the functions.
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { OutOfMemory } from "../base/address-space.ts";
import { unavailable } from "../base/errors.ts";
import { ROOT } from "../base/paths.ts";
import { addressBytes } from "../net/address.ts";
import type { Flow } from "./segments.ts";

export const TCP_MODULE_PATH = join(ROOT, "build", "wasm", "tcp.wasm");

export const WISH = { noDelay: 1, probe: 2, finish: 4, reset: 8, acknowledge: 16 } as const;
export const STATUS = { established: 1, readable: 2, peerFinished: 4, dataQueued: 8, timeWait: 16, closed: 32, finQueued: 64 } as const;

interface Functions {
  start(): number;
  open(family: number, localPort: number, remotePort: number, isPassive: number, mtuBytes: number): number;
  remove(connection: number): void;
  receive(connection: number, nowMs: number, length: number): number;
  read(connection: number, most: number): number;
  write(connection: number, most: number): number;
  transmit(connection: number, nowMs: number, wishes: number, mtuBytes: number): number;
  take_output(): number;
  address(): number;
  status(connection: number): number;
  is_in_flight(connection: number, seq: number): number;
}

/** The module has failed, and its instance is unusable. */
export class Trap extends Error {}

let compiled: WebAssembly.Module | undefined;

/** Throws UNAVAILABLE if the module hasn't been built. */
export function compiledModule(): WebAssembly.Module {
  compiled ??= compileModule(TCP_MODULE_PATH);
  return compiled;
}

/** Compiles the module in this file. Throws UNAVAILABLE if there is none. `root`: the folder of the clone or the installation. */
export function compileModule(path: string, root = ROOT): WebAssembly.Module {
  try {
    return new WebAssembly.Module(readFileSync(path));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    // npm doesn't build a commit again that is already installed.
    const isClone = existsSync(join(root, "scripts", "build.mjs"));
    const again = isClone ? `run \`npm run build\` in ${root}` : "run `npm uninstall weft`, and install it from git again";
    throw unavailable(
      "this build of Weft lacks the TCP module: install a release's package, or install Rust 1.91 or newer, " +
        `run \`rustup target add wasm32-unknown-unknown\`, and then ${again}`,
    );
  }
}

export class Instance {
  readonly #functions: Functions;
  readonly #memory: WebAssembly.Memory;
  readonly #input: number;
  #view = new Uint8Array(0);

  /** Throws OutOfMemory or Trap. */
  constructor() {
    try {
      const { exports } = new WebAssembly.Instance(compiledModule());
      this.#functions = exports as unknown as Functions;
      this.#memory = exports.memory as WebAssembly.Memory;
    } catch (cause) {
      if (cause instanceof RangeError) throw new OutOfMemory(cause);
      throw new Trap(`the TCP module can't start: ${(cause as Error).message}`, { cause });
    }
    this.#input = this.#call((functions) => functions.start());
  }

  get memoryBytes(): number {
    return this.#bytes.length;
  }

  /** Growing the memory empties earlier views. */
  get #bytes(): Uint8Array {
    if (this.#view.length === 0) this.#view = new Uint8Array(this.#memory.buffer);
    return this.#view;
  }

  #call<T>(work: (functions: Functions) => T): T {
    try {
      return work(this.#functions);
    } catch (cause) {
      throw new Trap(`the TCP module has failed (${(cause as Error).message}), which is a bug in Weft`, { cause });
    }
  }

  #copyResult(length: number): Buffer {
    const address = this.#functions.address() >>> 0;
    const copy = Buffer.allocUnsafe(length);
    copy.set(this.#bytes.subarray(address, address + length));
    return copy;
  }

  /** Returns the number of the new connection. */
  open({ local, localPort, remote, remotePort }: Flow, isPassive: boolean, mtuBytes: number): number {
    this.#bytes.set(Buffer.concat([randomBytes(8), addressBytes(local), addressBytes(remote)]), this.#input);
    return this.#call((functions) => functions.open(local.family, localPort, remotePort, Number(isPassive), mtuBytes));
  }

  remove(connection: number): void {
    this.#call((functions) => functions.remove(connection));
  }

  /** Reports whether the segment is well-formed. */
  receive(connection: number, nowMs: number, segment: Uint8Array): boolean {
    this.#bytes.set(segment, this.#input);
    return this.#call((functions) => functions.receive(connection, nowMs, segment.length)) !== 0;
  }

  read(connection: number, most: number): Buffer | undefined {
    const length = this.#call((functions) => functions.read(connection, most));
    return length === 0 ? undefined : this.#copyResult(length);
  }

  /** Returns how many of the bytes the connection has taken. */
  write(connection: number, bytes: Uint8Array): number {
    const length = this.#call((functions) => functions.write(connection, Math.min(bytes.length, 2 ** 30)));
    if (length > 0) this.#bytes.set(bytes.subarray(0, length), this.#functions.address() >>> 0);
    return length;
  }

  /** Returns when to call again, or infinity. */
  transmit(connection: number, nowMs: number, wishes: number, mtuBytes: number): number {
    return this.#call((functions) => functions.transmit(connection, nowMs, wishes, mtuBytes));
  }

  /** Returns the frames that `receive` and `transmit` have produced. Their Ethernet headers are still to be filled in. */
  takeFrames(): Buffer[] {
    const length = this.#call((functions) => functions.take_output());
    if (length === 0) return [];
    const output = this.#copyResult(length);
    const frames: Buffer[] = [];
    for (let start = 0; start < length; ) {
      const end = start + 14 + output.readUInt16BE(start);
      frames.push(output.subarray(start, end));
      start = end;
    }
    return frames;
  }

  status(connection: number): number {
    return this.#call((functions) => functions.status(connection));
  }

  isInFlight(connection: number, seq: number): boolean {
    return this.#call((functions) => functions.is_in_flight(connection, seq)) !== 0;
  }
}
