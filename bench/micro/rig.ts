// An engine without a daemon: the built module with its own memory, and frames that are written to its receive ring here. These
// benchmarks measure only the graph. A system call takes ten to twenty times as long.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { EngineExports } from "../../src/datapath/engine.ts";

/** The checkout whose engine is measured. */
const ROOT = process.env.WEFT_ROOT ?? join(import.meta.dirname, "../..");
/** For compare.ts, which starts many processes. */
const QUICK = process.env.WEFT_QUICK === "1";

/** Another checkout's engine needs its own constants. */
const shared = (name: string) => import(join(ROOT, "wasm/shared", `${name}.ts`));

export const abi: typeof import("../../wasm/shared/abi.ts") = await shared("abi");
export const counters: typeof import("../../wasm/shared/counters.ts") = await shared("counters");
export const layout: typeof import("../../wasm/shared/layout.ts") = await shared("layout");
export const limits: typeof import("../../wasm/shared/limits.ts") = await shared("limits");

export const UNDERLAY = 1;
export const VNI = 4096;
const VTEP = 1;
const DOMAIN = 1;
const MTU = 1450;

/** A reset engine with one network, its VTEP behind port 1, and sandboxes on ports 2 to 5 with MACs 02:00:00:00:00:02 to :05. */
export async function engine({ fdbSlots = limits.FDB_SLOTS_DEFAULT, mtu = MTU } = {}): Promise<Rig> {
  const memory = new WebAssembly.Memory({ initial: layout.MEMORY_PAGES, maximum: layout.MEMORY_PAGES });
  const file = process.env.WEFT_ENGINE ?? join(ROOT, "build/wasm/engine.release.wasm");
  const { instance } = await WebAssembly.instantiate(readFileSync(file), { env: { memory } });
  return new Rig(instance.exports as unknown as EngineExports, memory, fdbSlots, mtu);
}

export class Rig {
  readonly exports: EngineExports;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Where each frame of the batch starts, and its first bytes, which the engine changes. */
  frames: { at: number; head: Uint8Array }[] = [];
  /** Where the next frame goes. */
  next = 0;

  constructor(exports: EngineExports, memory: WebAssembly.Memory, fdbSlots: number, mtu: number) {
    this.exports = exports;
    this.bytes = new Uint8Array(memory.buffer);
    this.view = new DataView(memory.buffer);
    exports.reset(fdbSlots);
    exports.tick(0);
    exports.domainSet(DOMAIN, VNI, abi.DOMAIN_FLAG_LEARNING | abi.DOMAIN_FLAG_HAS_VNI, mtu, limits.FDB_SLOTS_MAX, 300);
    exports.portSet(UNDERLAY, abi.PORT_UNDERLAY, 0, 0);
    exports.underlaySet(UNDERLAY, 4789, limits.ENTROPY_SOCKETS);
    this.bytes.set(address(192, 0, 2, 2), layout.ARGUMENTS);
    exports.vtepSet(VTEP, 4789, UNDERLAY);
    exports.memberSet(DOMAIN, VTEP);
    for (let port = 2; port <= 5; port++) {
      exports.portSet(port, abi.PORT_TAP, DOMAIN, 0);
      exports.fdbSet(DOMAIN, 0x0200, port, port, 0);
    }
    // MACs 02:00:00:00:01:xx are behind the VTEP.
    for (let host = 0; host < 16; host++) exports.fdbSet(DOMAIN, 0x0200, 0x100 + host, 0, VTEP);
    this.clear();
  }

  /** Makes 10.0.0.9 a VIP whose member is the sandbox on port 3. `memberDomain`: its domain, if that isn't the VIP's. */
  balance(memberDomain = 0): void {
    const { exports } = this;
    if (memberDomain !== 0) {
      exports.domainSet(memberDomain, abi.VNI_NONE, 0, 1500, 1000, 300);
      exports.portSet(3, abi.PORT_TAP, memberDomain, 0);
      exports.fdbSet(memberDomain, 0x0200, 3, 3, 0);
      exports.fdbSet(DOMAIN, abi.GATEWAY_MAC_HIGH, abi.GATEWAY_MAC_LOW, 2, 0);
    }
    this.bytes.set(address(10, 0, 0, 9), layout.ARGUMENTS);
    exports.vipSet(1, DOMAIN, 0);
    this.bytes.set(address(10, 0, 0, 3), layout.ARGUMENTS);
    exports.backendSet(1, 1, 0x0200, 3, 1, memberDomain);
  }

  /**
   * Allows the sandbox on port 2 to send to 10.0.0.3 with the last of this many rules. Half of them are prefixes, and half name groups with
   * one address.
   */
  limit(rules: number): void {
    const { exports } = this;
    const set = (port: number, length: number, bytes: number[]) => {
      this.bytes.set(bytes, layout.ARGUMENTS);
      if (exports.ruleSet(port, length << 8, 0, 65535) !== 0) throw new Error("the engine refused a rule");
    };
    exports.limitSet(2, 1, 0, 2);
    // The sandbox may only send from its own address.
    this.bytes.set(address(10, 0, 0, 2), layout.ARGUMENTS);
    exports.neighborSet(DOMAIN, 0x0200, 2);
    for (let i = 0; i < rules / 2; i++) {
      const group = abi.RULE_PORT_GROUPS + i;
      set(2, [128, 120, 112][i % 3]!, address(172, 16 + (i >> 8), i & 255, 0));
      set(2, abi.RULE_LENGTH_GROUP, [0, 0, group >> 8, group & 255, ...new Uint8Array(12)]);
      set(group, 128, i + 1 < rules / 2 ? address(192, 168, i >> 8, i & 255) : address(10, 0, 0, 3));
    }
  }

  /** Lets the sandbox behind `client` send to this port of the one behind `server`, although both are isolated. */
  link(client: number, server: number, protocol: number, port: number): void {
    this.bytes.set([0, 0, 0, client, ...new Uint8Array(12)], layout.ARGUMENTS);
    const place = abi.RULE_LIST_CALLERS | (abi.RULE_LENGTH_PORT << 8);
    if (this.exports.ruleSet(server, place, protocol, (port << 16) | port) !== 0) throw new Error("the engine refused a link");
  }

  clear(): void {
    this.next = layout.RX_ARENA + limits.HEADROOM;
    this.frames = [];
  }

  #describe(offset: number, length: number, port: number, segment: number) {
    const at = layout.RX_RING + this.frames.length * abi.RX_DESCRIPTOR_LENGTH;
    this.view.setUint32(at + abi.RX_OFFSET, offset, true);
    this.view.setUint32(at + abi.RX_LENGTH, length, true);
    this.view.setUint16(at + abi.RX_PORT, port, true);
    this.view.setUint16(at + abi.RX_SEGMENT, segment, true);
    this.view.setUint32(at + abi.RX_FLAGS, 0, true);
    this.next = (offset + length + limits.HEADROOM + limits.TAILROOM + 15) & ~15;
  }

  /** A frame after its vnet_hdr, as from a TAP. `translated`: how many of its bytes node lb may change. */
  fromTap(port: number, vnet: Uint8Array, frame: Uint8Array, translated = 0): void {
    const at = this.next;
    this.bytes.set(vnet, at);
    this.bytes.set(frame, at + vnet.length);
    this.#describe(at, vnet.length + frame.length, port, 0);
    // The engine changes these bytes (tunnel header, checksum), so they are restored before each round.
    this.frames.push({ at, head: this.bytes.slice(at, at + vnet.length + translated) });
  }

  /** Frames of one size from the VTEP, in one UDP_GRO buffer. */
  fromVtep(frames: readonly Uint8Array[]): void {
    const at = this.next;
    const size = frames[0]!.length + 8;
    let p = at;
    for (const frame of frames) {
      this.view.setUint32(p, 0x08000000);
      this.view.setUint32(p + 4, VNI << 8);
      this.bytes.set(frame, p + 8);
      p += 8 + frame.length;
    }
    this.bytes.set(address(192, 0, 2, 2), at + abi.RX_SENDER_ADDRESS);
    this.#describe(at, p - at, UNDERLAY, frames.length > 1 ? size : 0);
    this.frames.push({ at, head: this.bytes.slice(at, at) });
  }

  restore(): void {
    const { bytes, frames } = this;
    for (let i = 0; i < frames.length; i++) {
      const { at, head } = frames[i]!;
      for (let j = 0; j < head.length; j++) bytes[at + j] = head[j]!;
    }
  }

  /** Runs one batch. Returns the number of descriptors that the host would send. */
  run(): number {
    const { exports } = this;
    let sent = exports.run(this.frames.length);
    while (exports.pending() !== 0) sent += exports.resume();
    return sent;
  }

  counter(index: number): number {
    return Number(this.view.getBigUint64(layout.COUNTERS + 8 * index, true));
  }

  drops(): number {
    let sum = 0;
    for (let i = 0; i < counters.DROP_COUNT; i++) sum += this.counter(counters.DROP_BASE + i);
    return sum;
  }
}

function address(a: number, b: number, c: number, d: number): number[] {
  return [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, a, b, c, d];
}

/** Nanoseconds per call, in the fastest of many rounds of at least a millisecond each. Other programs can only make a round slower. */
export function time(turn: () => void): number {
  const once = (count: number) => {
    const start = process.hrtime.bigint();
    for (let i = 0; i < count; i++) turn();
    return Number(process.hrtime.bigint() - start);
  };
  let count = 4;
  // V8 recompiles the engine's functions while they run, so the first calls don't count.
  for (let warm = 0; warm < (QUICK ? 50e6 : 150e6);) warm += once(count);
  while (once(count) < 1e6) count *= 2;
  return Math.min(...Array.from({ length: QUICK ? 25 : 200 }, () => once(count) / count));
}
