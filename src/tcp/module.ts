// smoltcp's TCP, compiled from native/tcp. The process compiles the module once, and each stack that has connections has an instance.
// native/tcp/src/lib.rs describes the functions.
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { OutOfMemory } from "../base/address-space.ts";
import { unavailable } from "../base/errors.ts";
import { giveBack, takeBuffer } from "../base/large-buffers.ts";
import { ROOT } from "../base/paths.ts";
import { addressBytes } from "../net/address.ts";
import type { Frame } from "./frame.ts";
import { howToAddModule } from "./missing-module.ts";
import type { Flow } from "./segments.ts";

export const TCP_MODULE_PATH = join(ROOT, "build", "wasm", "tcp.wasm");

/** Longer chunks would soon use up Node's pool, and each new pool allocates in V8's old generation (src/base/young-copy.ts). */
const POOLED_BYTES = 2048;

export const WISH = { noDelay: 1, probe: 2, finish: 4, reset: 8, acknowledge: 16 } as const;
export const STATUS = { established: 1, readable: 2, peerFinished: 4, dataQueued: 8, timeWait: 16, closed: 32, finQueued: 64 } as const;

interface Functions {
  start(): number;
  open(family: number, localPort: number, remotePort: number, isPassive: number, mtuBytes: number, hasTso: number): number;
  remove(connection: number): void;
  receive(connection: number, nowMs: number, length: number, isLarge: number): number;
  read(connection: number, most: number): number;
  write(connection: number, most: number): number;
  transmit(connection: number, nowMs: number, wishes: number, mtuBytes: number): number;
  release_buffers(connection: number): void;
  take_output(): number;
  address(): number;
  status(connection: number): number;
  is_in_flight(connection: number, seq: number): number;
}

/** The module has failed, and its instance is unusable. */
export class Trap extends Error {}

/** Null: there is none. That stays so if somebody adds it, because running hosts have started without it. */
let compiled: WebAssembly.Module | null | undefined;

function compileModule(): WebAssembly.Module | null {
  try {
    return new WebAssembly.Module(readFileSync(TCP_MODULE_PATH));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw error;
  }
}

/** Returns that this build lacks the module, with the remedy, or null. */
export function whyNoModule(): string | null {
  if (compiled === undefined) compiled = compileModule();
  return compiled === null ? howToAddModule(ROOT) : null;
}

/** Throws UNAVAILABLE if the module hasn't been built. */
export function compiledModule(): WebAssembly.Module {
  const reason = whyNoModule();
  if (reason !== null) throw unavailable(reason);
  return compiled!;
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
    const copy = length < POOLED_BYTES ? Buffer.allocUnsafe(length) : Buffer.allocUnsafeSlow(length);
    copy.set(this.#bytes.subarray(address, address + length));
    return copy;
  }

  /** Returns the number of the new connection. */
  open({ local, localPort, remote, remotePort }: Flow, isPassive: boolean, mtuBytes: number, hasTso: boolean): number {
    this.#bytes.set(Buffer.concat([randomBytes(8), addressBytes(local), addressBytes(remote)]), this.#input);
    return this.#call((functions) => functions.open(local.family, localPort, remotePort, Number(isPassive), mtuBytes, Number(hasTso)));
  }

  remove(connection: number): void {
    this.#call((functions) => functions.remove(connection));
  }

  /** Reports whether the segment is well-formed. A large one can't be used afterwards. */
  receive(connection: number, nowMs: number, segment: Frame): boolean {
    this.#bytes.set(segment, this.#input);
    if (segment.segmentBytes !== undefined) giveBack(segment);
    return (
      this.#call((functions) => functions.receive(connection, nowMs, segment.length, Number(segment.segmentBytes !== undefined))) !== 0
    );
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

  /** Gives up the buffers that are empty, as `transmit` does. */
  releaseBuffers(connection: number): void {
    this.#call((functions) => functions.release_buffers(connection));
  }

  /** Returns the frames that `receive` and `transmit` have produced. Their Ethernet headers are still to be filled in. */
  takeFrames(): Frame[] {
    const length = this.#call((functions) => functions.take_output());
    if (length === 0) return [];
    const address = this.#functions.address() >>> 0;
    const output = Buffer.from(this.#bytes.buffer, address, length);
    const frames: Frame[] = [];
    for (let start = 0; start < length;) {
      const frame: Frame = takeBuffer(14 + output.readUInt16BE(start));
      const segmentBytes = output.readUInt16BE(start + 2);
      if (segmentBytes !== 0) frame.segmentBytes = segmentBytes;
      start += output.copy(frame, 0, start, start + frame.length);
      frames.push(frame);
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
