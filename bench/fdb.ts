// Does a large forwarding table slow down forwarding? Frames of 64 bytes between two ports, each with another source, which is refreshed by
// learning, and another destination, which is looked up. Both are drawn at random from a table of a thousand or a million entries.
//
// There are two results. One is for a daemon that forwards from TAP to TAP, which is what a user gets and what the target is about. The
// other is for the engine alone in this process, without system calls, where nothing hides that every lookup misses all caches.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { inNamespace } from "../scripts/lab/netns.ts";
import { run, StepError } from "../scripts/steps.mjs";
import { ENGINE_RELEASE_PATH } from "../src/base/paths.ts";
import { compileEngine, createMemory, instantiateEngine } from "../src/datapath/module.ts";
import * as abi from "../wasm/shared/abi.ts";
import * as layout from "../wasm/shared/layout.ts";
import * as limits from "../wasm/shared/limits.ts";
import { ask, SENDER } from "./child.ts";
import { lab, namespace, startDaemon, weft } from "./topology.ts";

export const subjects = ["1k entries", "1M entries"];

export const metrics = {
  kfps: { title: "random MACs, forwarded from TAP to TAP", unit: "thousand frames/s", digits: 0 },
  engineMfps: { title: "engine alone, learn and forward", unit: "million frames/s", digits: 2 },
};

const ENTRIES = { "1k entries": 1_000, "1M entries": 1_000_000 };
const DOMAIN = 1;
const [PORT_A, PORT_B] = [1, 2];
const FRAME_BYTES = 64;
/** The frames in the arena. They use more entries of the table than fit into the first- and second-level caches. */
const FRAMES = 65_536;
const SECONDS = 1;
const HOST = "f";
/** The rate of frames that fill the table. On a busy machine, a TAP's queue loses some of them, and all are sent again. */
const LEARN_RATE = 100_000;
const LEARNED_MIN = 0.99;
const PASSES_MAX = 5;

/** A fast random generator with a fixed seed (xorshift32), which gives both tables the same sequence. */
function random() {
  let state = 0x9e3779b9;
  return (below: number) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % below;
  };
}

/** The MAC address of entry `i`: 02:00 and 32 bits. Even entries are behind port A, odd ones behind port B. */
const MAC_HIGH = 0x0200;

let compiled: WebAssembly.Module | undefined;

/** Returns the rate of just the engine, in million frames per second. */
async function engineAlone(entries: number) {
  compiled ??= compileEngine(ENGINE_RELEASE_PATH);
  const memory = createMemory();
  const engine = instantiateEngine(compiled, memory);
  engine.reset(limits.FDB_SLOTS_MAX);
  engine.tick(1000);
  engine.domainSet(DOMAIN, abi.VNI_NONE, abi.DOMAIN_FLAG_LEARNING, 1500, limits.FDB_SLOTS_MAX, 300);
  for (const port of [PORT_A, PORT_B]) engine.portSet(port, abi.PORT_TAP, DOMAIN, 0);

  const data = new DataView(memory.buffer);
  const stride = limits.HEADROOM + 128;
  const frameAt = (i: number) => layout.RX_ARENA + limits.HEADROOM + (i % FRAMES) * stride;
  const length = abi.VNET_HEADER_LENGTH + FRAME_BYTES;
  const write = (i: number, destination: number, source: number) => {
    const frame = frameAt(i) + abi.VNET_HEADER_LENGTH;
    data.setUint16(frame, MAC_HIGH);
    data.setUint32(frame + 2, destination);
    data.setUint16(frame + 6, MAC_HIGH);
    data.setUint32(frame + 8, source);
    data.setUint16(frame + 12, 0x88b5); // local experimental EtherType, so the engine doesn't look beyond the Ethernet header
  };
  /** Returns the milliseconds that the engine took. */
  const runBatch = (first: number, port: number) => {
    for (let i = 0; i < limits.RX_BATCH_MAX; i += 1) {
      const descriptor = layout.RX_RING + i * abi.RX_DESCRIPTOR_LENGTH;
      data.setUint32(descriptor + abi.RX_OFFSET, frameAt(first + i), true);
      data.setUint32(descriptor + abi.RX_LENGTH, length, true);
      data.setUint16(descriptor + abi.RX_PORT, port, true);
      data.setUint16(descriptor + abi.RX_SEGMENT, 0, true);
      data.setUint32(descriptor + abi.RX_FLAGS, 0, true);
    }
    const started = performance.now();
    engine.run(limits.RX_BATCH_MAX);
    while (engine.pending() > 0) engine.resume();
    return performance.now() - started;
  };

  // Every entry is learned from a frame. The frames are broadcasts, because no destination is known yet.
  for (let next = 0; next < entries; next += 2 * limits.RX_BATCH_MAX) {
    for (const port of [PORT_A, PORT_B]) {
      for (let i = 0; i < limits.RX_BATCH_MAX; i += 1) write(i, 0, (next + 2 * i + (port - PORT_A)) % entries);
      runBatch(0, port);
    }
  }

  const below = random();
  for (let i = 0; i < FRAMES; i += 1) write(i, 2 * below(entries / 2) + 1, 2 * below(entries / 2));
  let [frames, milliseconds] = [0, 0];
  // The first tenth warms up caches and branch predictors, and isn't counted.
  for (let batch = 0; milliseconds < SECONDS * 1000; batch += 1) {
    const took = runBatch((batch * limits.RX_BATCH_MAX) % FRAMES, PORT_A);
    if (batch < FRAMES / limits.RX_BATCH_MAX) continue;
    milliseconds += took;
    frames += limits.RX_BATCH_MAX;
  }
  return frames / milliseconds / 1e3;
}

/** Returns how many frames eth0 of a namespace has received. */
async function received(path: string) {
  const device = await run(inNamespace(path, ["ip", "-j", "-s", "link", "show", "dev", "eth0"]));
  return JSON.parse(device)[0].stats64.rx.packets;
}

/** Returns the rate from TAP to TAP, in thousand frames per second. */
async function throughDaemon(entries: number) {
  await namespace(HOST);
  const daemon = await startDaemon(HOST, null, ["--set", "datapath.fdbSlots=2097152"]);
  try {
    await weft(HOST, ["network", "create", "-d", "bridge", "-o", "weft.fdb.limit=2000000", "bench-fdb"]);
    const sides = [];
    for (const side of [0, 1]) {
      await namespace(`${HOST}${side}`);
      sides.push(lab.namespacePath(`${HOST}${side}`));
      const sandbox = ["--netns", lab.namespacePath(`${HOST}${side}`), "--network", "bench-fdb", `${HOST}${side}`];
      await weft(HOST, ["sandbox", "create", ...sandbox]);
    }
    const [from = "", to = ""] = sides;
    const macs = String(entries / 2);
    for (let pass = 0, learned = 0; learned < LEARNED_MIN * entries; pass += 1) {
      if (pass === PASSES_MAX) throw new StepError(`the daemon learned ${learned} of ${entries} addresses in ${pass} passes`);
      for (const [side, path] of sides.entries()) await ask(path, [SENDER, "learn", "eth0", macs, String(side), String(LEARN_RATE)]);
      await wait(200);
      const stats = JSON.parse(await weft(HOST, ["--format", "json", "stats"]));
      learned = Number(stats.Counters["fdb-learned"]);
    }
    const before = await received(to);
    const blast = await ask<{ seconds: number }>(from, [SENDER, "frames", "eth0", macs, "0", String(SECONDS)]);
    await wait(100);
    return ((await received(to)) - before) / blast.seconds / 1e3;
  } finally {
    await lab.end(daemon);
    await lab.removeNamespaces([`${HOST}0`, `${HOST}1`, HOST]);
    rmSync(join(lab.folder, HOST), { recursive: true, force: true });
  }
}

export async function measure(subject: string): Promise<Record<keyof typeof metrics, number>> {
  const entries = ENTRIES[subject as keyof typeof ENTRIES];
  return { kfps: await throughDaemon(entries), engineMfps: await engineAlone(entries) };
}
