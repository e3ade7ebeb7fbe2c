// Stacks for tests, and the wires between them, which can lose, repeat and reorder frames from a seed.
// @needs tcp
import { createCipheriv } from "node:crypto";
import { once } from "node:events";
import type { Readable } from "node:stream";
import { onTestFinished } from "vitest";
import type { Clock, Timers } from "../../../src/base/clock.ts";
import { Stack, type StackOptions } from "../../../src/tcp/stack.ts";
import type { TcpListenOptions, TcpSocket } from "../../../src/tcp/types.ts";
import { random } from "../random.ts";

export const NEAR = { 4: "10.9.0.1", 6: "fd00:9::1" } as const;
export const FAR = { 4: "10.9.0.2", 6: "fd00:9::2" } as const;
export const FAMILIES = [4, 6] as const;

export interface Faults {
  readonly seed: number;
  readonly loss?: number;
  readonly reordering?: number;
  readonly repetition?: number;
}

export type Deliver = (frame: Buffer) => void;

/** Returns one direction of a wire. A reordered frame is overtaken by up to five others. */
export function faulty({ seed, loss = 0, reordering = 0, repetition = 0 }: Faults, deliver: Deliver): Deliver {
  const dice = random(seed);
  let held: { readonly frame: Buffer; overtakers: number } | undefined;
  return (frame) => {
    if (dice.chance(loss)) return;
    if (held === undefined && dice.chance(reordering)) {
      held = { frame, overtakers: 1 + dice.below(5) };
      return;
    }
    deliver(frame);
    if (dice.chance(repetition)) deliver(frame);
    if (held !== undefined && --held.overtakers === 0) {
      deliver(held.frame);
      held = undefined;
    }
  };
}

/** Time that advances by `rate` ms with each tick of 1 ms, so that a busy machine can't make a time limit pass early. */
export function fastTime(rate: number): { readonly clock: Clock; readonly timers: Timers; readonly running: ReadonlySet<object> } {
  const running = new Set<{ readonly atMs: number; run(): void }>();
  let nowMs = 0;
  const ticker = setInterval(() => {
    nowMs += rate;
    for (const timer of [...running]) if (timer.atMs <= nowMs && running.delete(timer)) timer.run();
  }, 1);
  onTestFinished(() => clearInterval(ticker));
  const after = (ms: number, run: () => void): (() => void) => {
    const timer = { atMs: nowMs + ms, run };
    running.add(timer);
    return () => void running.delete(timer);
  };
  return { clock: { nowIso: () => "", monotonicMs: () => nowMs }, timers: { after }, running };
}

/** Returns a stack with the addresses NEAR (1) or FAR (2), which closes with the test. */
export function testStack(host: 1 | 2, send: Deliver, options: Partial<StackOptions> = {}): Stack {
  const stack = new Stack({
    mac: `02:00:00:00:00:0${host}`,
    mtuBytes: 1500,
    addresses: [`10.9.0.${host}/24`, `fd00:9::${host}/64`, `fe80::${host}/64`],
    routes: [],
    send,
    ...options,
  });
  onTestFinished(() => stack.close());
  return stack;
}

export interface Pair {
  readonly near: Stack;
  readonly far: Stack;
  /** What happens to the frames for each stack. Tests replace these. */
  toNear: Deliver;
  toFar: Deliver;
}

/** Returns two stacks on one wire. `both` applies to each, and `far` only to that one. */
export function pair(both: Partial<StackOptions> = {}, far: Partial<StackOptions> = {}): Pair {
  const made: Pair = {
    near: testStack(1, (frame) => made.toFar(frame), both),
    far: testStack(2, (frame) => made.toNear(frame), { ...both, ...far }),
    toNear: (frame) => made.near.receive(frame),
    toFar: (frame) => made.far.receive(frame),
  };
  return made;
}

/** Returns both ends of a new connection from `near` to `far`. They allow half-open connections, unless `options` says otherwise. */
export async function connected(
  { near, far }: Pair,
  address: string = FAR[4],
  options: Pick<TcpListenOptions, "allowHalfOpen"> = { allowHalfOpen: true },
): Promise<{ client: TcpSocket; server: TcpSocket }> {
  const listener = far.listen({ port: 0, ...options });
  const client = near.connect({ address, port: listener.address()!.port, ...options });
  const [[server]] = await Promise.all([once(listener, "connection"), once(client, "connect")]);
  listener.close();
  return { client, server };
}

export const seededBytes = (seed: number, length: number): Buffer<ArrayBuffer> =>
  createCipheriv("aes-128-ctr", Buffer.alloc(16, seed), Buffer.alloc(16)).update(Buffer.alloc(length));

/** Unlike an iterator, this leaves the stream's other direction open. */
export async function readAll(stream: Readable): Promise<Buffer> {
  const chunks: Buffer[] = [];
  stream.on("data", (chunk: Buffer) => chunks.push(chunk)).resume();
  await once(stream, "end");
  return Buffer.concat(chunks);
}

export const errorOf = async (emitter: NodeJS.EventEmitter): Promise<NodeJS.ErrnoException> => (await once(emitter, "error"))[0];

/** Lets the event loop turn until frames without a delay have stopped moving. */
export async function turns(count = 20): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise(setImmediate);
}
