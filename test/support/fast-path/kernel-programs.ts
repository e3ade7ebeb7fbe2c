// The programs of native/bpf/forward.c in the test's own process: clang compiles them to WebAssembly, and this file is the kernel with its maps.
// It also does what native does with the engine's records. Time and generations are the test's, so each case can be repeated.
//
// An object file of clang is a module that lacks only what a linker would arrange: memory, a stack, and the table of functions.
// @needs linux clang-19
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { clangProgram } from "../../../scripts/setup.ts";
import type { StationPrograms } from "../../../src/datapath/fast-path/stations.ts";
import { FAST_AS_IT_IS, FAST_TAKEN_BACK, VNET_FLAG_NEEDS_CHECKSUM } from "../../../wasm/shared/abi.ts";
import type { Engine, TapInput } from "../engine/wasm.ts";
import { type FastFlow, takeKnown } from "./fast-path.ts";
import type { Forwarded, Kernel } from "./fast-path-hosts.ts";

const SOURCE = fileURLToPath(new URL("kernel-programs.c", import.meta.url));
const HEADERS = ["/usr/include", "/usr/include/x86_64-linux-gnu", "/usr/include/aarch64-linux-gnu"];

const PAGES = 12; // of 64 KiB
const STACK_END = 0x10000;
const FRAME = 0x10000;
const NETWORKS = 0x28000;
const NETWORK_LENGTH = 24;
const PRESENCE = 0x2b000;
const PRESENCE_LENGTH = 40;
const COUNT = 0x2c000; // one for all ports
const MEMBERS = 0x2d000;
const COUNT_LENGTH = 32;
const FLOWS = 0x30000;
const KEY_LENGTH = 48;
const VERDICT_LENGTH = 96;
const RENEW_NS = 104;
const UNTIL_NS = 112;
const FLOW_LENGTH = 176;
const FLOWS_MAX = 1800;
/** The slots of waiting datagrams, and behind them the entries of all other hash maps. */
const WAITING = 0x80000;
const ENTRIES = 0x84000;
const ENTRY_LENGTH = 32;

const MAP_ARRAY = 2;
const MAP_PERCPU_ARRAY = 6;
const TAPS = 0x40000000;
const LEASE_NS = 60_000_000_000n;
const SERVICE_LEASE_NS = 4_000_000_000n;
const ETHERNET_LENGTH = 14;
const ARRAYS: Readonly<Record<number, number>> = {
  [COUNT_LENGTH]: MEMBERS,
  [NETWORK_LENGTH]: NETWORKS,
  [PRESENCE_LENGTH]: PRESENCE,
  8: WAITING,
};
const TAG_TYPES = [0x8100, 0x88a8];

type Run = (
  ...frame: [data: number, length: number, visible: number, veth: number, hasTag: number, segment: number, isUnfinished: number]
) => number;

let module: WebAssembly.Module | undefined;

function compiled(): WebAssembly.Module {
  const headers = HEADERS.map((folder) => `-isystem${folder}`);
  const options = ["--target=wasm32", "-std=gnu23", "-O2", "-Wall", "-Wextra", "-Werror", ...headers];
  module ??= new WebAssembly.Module(Uint8Array.from(execFileSync(clangProgram(), [...options, "-c", SOURCE, "-o", "-"])));
  return module;
}

function verdictOf(flow: FastFlow): Buffer {
  const verdict = Buffer.alloc(VERDICT_LENGTH);
  verdict.writeUInt32LE(flow.toPort, 0);
  verdict.writeUInt32LE(flow.generation, 4);
  verdict.write(flow.macs, 8, "hex");
  for (const [i, value] of [flow.domain, flow.mtuBytes, flow.port, flow.toPort].entries()) verdict.writeUInt16LE(value, 20 + 2 * i);
  verdict.write(flow.newAddress + flow.newMacs, 48, "hex");
  verdict.writeUInt16LE(flow.change, 76);
  verdict.writeUInt16LE(flow.vipDomain, 78);
  verdict.writeUInt32LE(flow.vipGeneration, 80);
  verdict.writeUInt32LE(flow.member, 84);
  verdict.writeUInt16LE(Number(flow.mayEnd), 90);
  return verdict;
}

function checksumOf(words: Buffer): bigint {
  let sum = 0n;
  for (let at = 0; at < words.length; at += 8) {
    sum = BigInt.asUintN(64, (sum ^ words.readBigUInt64LE(at)) * 0x9e3779b97f4a7c15n);
    sum ^= sum >> 32n;
  }
  return sum;
}

export class KernelPrograms implements Kernel, StationPrograms {
  /** Runs while a program is between its lookup of a flow and its decision. */
  interrupt: () => void = () => {};
  /** Whether flows are learned as if their receivers were on another host. */
  isRemote = false;
  /** The last frame that the program has left to the engine. */
  forEngine: Uint8Array | null = null;
  #nowNs = 1_000_000_000n;
  readonly #memory = new WebAssembly.Memory({ initial: PAGES });
  readonly #bytes = new Uint8Array(this.#memory.buffer);
  readonly #view = new DataView(this.#memory.buffer);
  /** Where the flows are, by their keys. */
  readonly #flows = new Map<string, number>();
  /** Where the entries of the other hash maps are. Their keys have different lengths. */
  readonly #entries = new Map<string, number>();
  #entriesEnd = ENTRIES;
  readonly #run: Run;
  #sentTo: number | null = null;

  constructor() {
    const table = new WebAssembly.Table({ initial: 8, element: "anyfunc" });
    const env = {
      __linear_memory: this.#memory,
      __stack_pointer: new WebAssembly.Global({ value: "i32", mutable: true }, STACK_END),
      __indirect_function_table: table,
      memset: (at: number, value: number, length: number): number => {
        this.#bytes.fill(value, at, at + length);
        return at;
      },
      memcpy: (to: number, from: number, length: number): number => {
        this.#bytes.copyWithin(to, from, from + length);
        return to;
      },
      map_lookup: (map: number, key: number): number => this.#lookup(map, key),
      map_update: (map: number, key: number, value: number): number => {
        this.#set(this.#keyAt(map, key), this.#bytes.slice(value, value + this.#view.getUint32(map + 8, true)));
        return 0;
      },
      time_ns: (): bigint => {
        this.interrupt();
        return this.#nowNs;
      },
      redirect: (index: number): number => this.#send(index, index < TAPS),
      redirect_peer: (veth: number): number => this.#send(veth, true),
    };
    new WebAssembly.Instance(compiled(), { env });
    this.#run = table.get(1) as Run;
  }

  raise(domain: number): number {
    const at = NETWORKS + NETWORK_LENGTH * domain;
    this.#view.setUint32(at, this.#view.getUint32(at, true) + 1, true);
    return this.#view.getUint32(at, true);
  }

  setPlain(domain: number, isPlain: boolean): void {
    this.#view.setUint32(NETWORKS + NETWORK_LENGTH * domain + 4, isPlain ? 1 : 0, true);
  }

  completeDomain(domain: number, generation: number, vni: number, mtuBytes: number): void {
    for (const [i, word] of [generation + 1, vni, mtuBytes].entries())
      this.#view.setUint32(NETWORKS + NETWORK_LENGTH * domain + 8 + 4 * i, word, true);
  }

  writeStationTable(_table: string, key: Uint8Array, value: Uint8Array | null): void {
    this.#set(Buffer.from(key).toString("latin1"), value);
  }

  /** Writes a heartbeat of the engine. */
  beat(outageS: number): void {
    this.#view.setBigUint64(PRESENCE, this.#nowNs, true);
    this.#view.setBigUint64(PRESENCE + 8, BigInt(outageS) * 1_000_000_000n, true);
  }

  /** Does what the kernel does when the daemon's process ends. */
  endDaemon(): void {
    this.#view.setUint32(PRESENCE + 32, 0x40000000, true);
  }

  get bridged(): number {
    return Number(this.#view.getBigUint64(PRESENCE + 16, true));
  }

  /** Each port has a veth of the same number. */
  learn(engine: Engine): void {
    for (const flow of takeKnown(engine)) {
      const key = Buffer.alloc(KEY_LENGTH);
      key.writeUInt32LE(flow.port, 0);
      key.write(flow.ports + flow.source + flow.destination, 4, "hex");
      key.writeUInt32LE(flow.protocol, 40);
      key.writeUInt32LE(flow.isIpv6 ? 1 : 0, 44);
      const text = key.toString("latin1");
      if (flow.change === FAST_TAKEN_BACK) {
        const known = this.#flows.get(text);
        if (known !== undefined) this.#view.setBigUint64(known + UNTIL_NS, 0n, true);
        continue;
      }
      if (this.#flows.size === FLOWS_MAX) this.#flows.clear(); // the kernel forgets old ones, too
      const at = this.#flows.get(text) ?? FLOWS + this.#flows.size * FLOW_LENGTH;
      this.#flows.set(text, at);
      const verdict = verdictOf(flow);
      if (this.isRemote) verdict.writeUInt32BE(0xc0000202, 32);
      this.#bytes.set(verdict, at);
      this.#view.setBigUint64(at + VERDICT_LENGTH, checksumOf(Buffer.concat([key, verdict])), true);
      const leaseNs = flow.change === FAST_AS_IT_IS ? LEASE_NS : SERVICE_LEASE_NS;
      this.#view.setBigUint64(at + RENEW_NS, this.#nowNs + leaseNs, true);
      this.#view.setBigUint64(at + UNTIL_NS, this.#nowNs + 2n * leaseNs, true);
    }
  }

  /** Gives the memory of the flow that was learned first to the last one, as the kernel does. `bytes`: how far it has written. */
  reuseEntry(bytes = FLOW_LENGTH): void {
    const last = FLOWS + (this.#flows.size - 1) * FLOW_LENGTH;
    this.#bytes.copyWithin(FLOWS, last, last + bytes);
  }

  wait(seconds: number): boolean {
    this.#nowNs += BigInt(Math.round(seconds * 1e9));
    return true;
  }

  forward({ port, frame, vnet }: TapInput): Forwarded | null {
    if (frame.length < ETHERNET_LENGTH) return null;
    // The kernel has taken the outermost tag out of the frame.
    const hasTag = TAG_TYPES.includes((frame[12]! << 8) | frame[13]!) && frame.length >= ETHERNET_LENGTH + 4;
    this.#bytes.set(hasTag ? frame.subarray(0, 12) : frame, FRAME);
    if (hasTag) this.#bytes.set(frame.subarray(16), FRAME + 12);
    const length = frame.length - (hasTag ? 4 : 0);
    this.#sentTo = null;
    const isUnfinished = ((vnet?.flags ?? 0) & VNET_FLAG_NEEDS_CHECKSUM) !== 0;
    this.#run(FRAME, length, Math.min(length, ETHERNET_LENGTH), port, hasTag ? 1 : 0, vnet?.gsoSize ?? 0, isUnfinished ? 1 : 0);
    const result = this.#bytes.slice(FRAME, FRAME + length);
    if (this.#sentTo === null) this.forEngine = result;
    return this.#sentTo === null ? null : { port: this.#sentTo, frame: result };
  }

  memberCounts(members: readonly number[]): bigint[] {
    return members.flatMap((member) => [0, 1, 2, 3].map((i) => this.#view.getBigUint64(MEMBERS + member * COUNT_LENGTH + 8 * i, true)));
  }

  forgetMembers(members: readonly number[]): void {
    for (const member of members) this.#bytes.fill(0, MEMBERS + member * COUNT_LENGTH, MEMBERS + (member + 1) * COUNT_LENGTH);
  }

  #send(veth: number, isKnown: boolean): number {
    if (isKnown) this.#sentTo = veth;
    return 7;
  }

  #keyAt(map: number, key: number): string {
    return Buffer.from(this.#bytes.subarray(key, key + this.#view.getUint32(map + 4, true))).toString("latin1");
  }

  #set(key: string, value: Uint8Array | null): void {
    this.#entries.delete(key);
    if (value === null) return;
    this.#entries.set(key, this.#entriesEnd);
    this.#bytes.set(value, this.#entriesEnd);
    this.#entriesEnd += ENTRY_LENGTH;
  }

  /** Maps are told apart by their kinds, and by the lengths of their values. */
  #lookup(map: number, key: number): number {
    const [type, valueLength] = [this.#view.getUint32(map, true), this.#view.getUint32(map + 8, true)];
    if (type === MAP_PERCPU_ARRAY) return COUNT;
    if (type !== MAP_ARRAY) return (valueLength === FLOW_LENGTH ? this.#flows : this.#entries).get(this.#keyAt(map, key)) ?? 0;
    // Without an entry of `transmits`, frames are handed to a veth's other end.
    const start = ARRAYS[valueLength];
    return start === undefined ? 0 : start + valueLength * this.#view.getUint32(key, true);
  }
}
