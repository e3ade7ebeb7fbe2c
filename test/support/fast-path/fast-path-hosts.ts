// Two hosts that get the same frames and the same changes of tables. The kernel of one forwards flows that it knows from the engine, and the
// engine of the other sees all frames. Both must send the same.
import { expect } from "vitest";
import * as abi from "../../../wasm/shared/abi.ts";
import { BACKENDS } from "../../../wasm/shared/layout.ts";
import { CONNECTION_DATAGRAM_S, CONNECTION_ENDED_S } from "../../../wasm/shared/limits.ts";
import { type Build, Engine, type Sent, type TapInput } from "../engine/wasm.ts";
import { type Change, DOMAINS, type Flow, type Frame, inputOf, MEMBERS, prepare, type Story } from "./fast-path-stories.ts";

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
const readable = (sent: readonly Sent[]): unknown[] => sent.map(({ frame, datagrams, bytes, ...rest }) => ({ ...rest, bytes: hex(bytes) }));

/** A frame that the kernel has forwarded, and the port that gets it. */
export interface Forwarded {
  readonly port: number;
  readonly frame: Uint8Array;
}

/** The kernel of the second host. */
export interface Kernel {
  /** Takes back all flows of the bridge domain. Returns its new generation. */
  raise(domain: number): number;
  /** Reads what the engine has recorded, and empties its log, as each flush does. */
  learn(engine: Engine): void;
  /** Returns null if the engine gets the frame. */
  forward(input: TapInput): Forwarded | null;
  /** What the kernel has forwarded to each member of a service, and what from there: packets, bytes, packets, bytes. */
  memberCounts(members: readonly number[]): bigint[];
  /** Sets these to 0. */
  forgetMembers(members: readonly number[]): void;
  /** Returns false if its clock is another one, by which its flows stay known. */
  wait(seconds: number): boolean;
}

/** When somebody has seen a packet of a flow. */
interface Seen {
  byEngineMs: number;
  byKernelMs: number;
}

/** Both directions of a flow have the same, if nothing is in front of the IP header. */
function keyOf({ frame }: TapInput): string {
  const [source, ports, length] = frame[12] === 0x86 ? [22, 54, 16] : [26, 34, 4];
  const protocol = frame[frame[12] === 0x86 ? 20 : 23];
  // Pings have an identifier instead of ports.
  const portAt = (side: number): number => (protocol === 1 || protocol === 58 ? ports + 4 : ports + side * 2);
  const end = (side: number): string =>
    hex(frame.subarray(source + side * length, source + (side + 1) * length)) + hex(frame.subarray(portAt(side), portAt(side) + 2));
  return [end(0), end(1)].sort().join() + protocol;
}

export class Hosts {
  /** Its engine sees all frames. */
  readonly model: Engine;
  readonly engine: Engine;
  readonly kernel: Kernel;
  readonly #seen = new Map<string, Seen>();
  #nowMs = 0;
  frames = 0;
  known = 0;
  /** Known ones that went to a service or came from there. */
  translated = 0;
  /** Known ones of a flow that the engine hasn't seen. */
  reused = 0;

  constructor(build: Build, kernel: Kernel) {
    this.kernel = kernel;
    this.model = new Engine(build);
    this.engine = new Engine(build);
  }

  run({ members, meshMembers, flows, steps }: Story): void {
    this.#nowMs = 0;
    this.#seen.clear();
    this.kernel.forgetMembers(MEMBERS);
    for (const engine of [this.model, this.engine]) prepare(engine, members, meshMembers);
    this.#raiseAll();
    this.engine.exports.fastPathSet(1);
    for (const step of steps) {
      if ("frame" in step) this.#receive(flows, step.frame);
      else if ("change" in step) this.#change(flows, step.change, step.between);
      else this.#wait(step.seconds);
    }
    expect([this.engine.lawDifference(), this.model.lawDifference()]).toEqual([0, 0]);
    this.#compareMembers();
  }

  /** Each counts what it was sent and has answered, wherever that passed. */
  #compareMembers(): void {
    const fields = [abi.BACKEND_TO_PACKETS, abi.BACKEND_TO_BYTES, abi.BACKEND_FROM_PACKETS, abi.BACKEND_FROM_BYTES];
    const counts = ({ view }: Engine): bigint[] =>
      MEMBERS.flatMap((member) => fields.map((field) => view.getBigUint64(BACKENDS + member * abi.BACKEND_LENGTH + field, true)));
    const byKernel = this.kernel.memberCounts(MEMBERS);
    expect(counts(this.engine).map((count, i) => count + byKernel[i]!)).toEqual(counts(this.model));
  }

  #forgetRemoved(): void {
    const isThere = (member: number): boolean =>
      this.engine.view.getUint16(BACKENDS + member * abi.BACKEND_LENGTH + abi.BACKEND_VIP, true) !== 0;
    this.kernel.forgetMembers(MEMBERS.filter((member) => !isThere(member)));
  }

  #receive(flows: readonly Flow[], frame: Frame): void {
    const input = inputOf(flows, frame);
    const key = keyOf(input);
    const seen = this.#seen.get(key) ?? { byEngineMs: this.#nowMs, byKernelMs: this.#nowMs };
    if (this.#mayHaveForgotten(seen)) return;
    const expected = this.model.run([input]);
    const forwarded = this.kernel.forward(input);
    if (forwarded !== null && !this.#seen.has(key)) this.reused++;
    this.#seen.set(key, { ...seen, [forwarded === null ? "byEngineMs" : "byKernelMs"]: this.#nowMs });
    this.frames++;
    if (forwarded === null) {
      expect(readable(this.engine.run([input]))).toEqual(readable(expected));
      this.kernel.learn(this.engine);
    } else {
      this.known++;
      const arrived = expected.map(({ port, frame, vnet, tos }) => [port, hex(frame), vnet.gsoSize, tos]);
      expect(arrived).toEqual([[forwarded.port, hex(forwarded.frame), input.vnet?.gsoSize ?? 0, 0]]);
      if (!Buffer.from(forwarded.frame).equals(input.frame)) this.translated++;
    }
  }

  /**
   * Reports whether only the engine that has seen all packets may remember the flow as a connection. Times are long enough for both where
   * it matters, so such a frame has no right answer.
   */
  #mayHaveForgotten({ byEngineMs, byKernelMs }: Seen): boolean {
    const isBetween = (seconds: number): boolean => this.#nowMs - byKernelMs <= seconds * 1000 && this.#nowMs - byEngineMs > seconds * 1000;
    return [CONNECTION_ENDED_S, CONNECTION_DATAGRAM_S].some(isBetween);
  }

  #raiseAll(): void {
    for (const domain of DOMAINS) this.engine.exports.domainGenerationSet(domain, this.kernel.raise(domain));
  }

  #change(flows: readonly Flow[], { domains, apply }: Change, between: readonly Frame[]): void {
    const generations = domains.map((domain) => [domain, this.kernel.raise(domain)] as const);
    for (const frame of between) this.#receive(flows, frame);
    for (const engine of [this.model, this.engine]) apply(engine);
    this.#forgetRemoved();
    for (const [domain, generation] of generations) expect(this.engine.exports.domainGenerationSet(domain, generation)).toBe(0);
    expect(readable(this.engine.revise())).toEqual(readable(this.model.revise()));
    this.#compareObservers();
  }

  #wait(seconds: number): void {
    this.#nowMs += seconds * 1000;
    if (!this.kernel.wait(seconds)) this.#raiseAll();
    for (const engine of [this.model, this.engine]) engine.exports.tick(this.#nowMs);
  }

  /** Captures and traces must not miss anything. */
  #compareObservers(): void {
    const seen = (engine: Engine): number[] => [engine.counter("captured"), engine.exports.traceCount()];
    expect(seen(this.engine)).toEqual(seen(this.model));
  }
}
