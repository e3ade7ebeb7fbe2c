// The time that encryption and decryption take on one core, without the graph and without system calls. After `npm run build`:
//
//   node bench/micro/aead.ts [native|wasm]
//
// A batch is 32 datagrams with one key, as of a segmented super-frame. The result is the best of many short rounds, so that other
// programs change it little. Gbit/s are of payload.
import { readFileSync } from "node:fs";
import { ENGINE_RELEASE_PATH } from "../../src/base/paths.ts";
import { createMemory, instantiateEngine } from "../../src/datapath/module.ts";
import { native as addon } from "../../src/ports/native.ts";
import * as aead from "../../wasm/shared/aead.ts";
import * as layout from "../../wasm/shared/layout.ts";

interface Cipher {
  setKey(algorithm: number, key: Uint8Array): void;
  /** Returns how many operations have failed. */
  run(at: number, count: number): number;
}

const BATCH = 32;
const TURNS = 200;
const only = process.argv[2];

const memory = createMemory();
const bytes = new Uint8Array(memory.buffer);
const view = new DataView(memory.buffer);

function native(): Cipher {
  const cipher = new (addon().Aead)();
  cipher.attach(bytes);
  return { setKey: (algorithm, key) => cipher.setKey(1, algorithm, key), run: (at, count) => cipher.run(at, count) };
}

function wasm(): Cipher {
  const module = new WebAssembly.Module(readFileSync(process.env.WEFT_ENGINE ?? ENGINE_RELEASE_PATH));
  const engine = instantiateEngine(module, memory);
  engine.reset(1024);
  return {
    setKey: (algorithm, key) => {
      bytes.set(key, layout.ARGUMENTS);
      engine.aeadSetKey(1, algorithm);
    },
    run: engine.aeadRun,
  };
}

/** BATCH operations for datagrams that are adjacent in memory. */
function write(kind: number, length: number): void {
  for (let i = 0; i < BATCH; i++) {
    const at = layout.SEAL_OPS + i * aead.AEAD_OP_LENGTH;
    bytes.fill(0, at, at + aead.AEAD_OP_LENGTH);
    view.setUint8(at + aead.AEAD_KIND, kind);
    view.setUint8(at + aead.AEAD_ICV_BYTES, 16);
    view.setUint16(at + aead.AEAD_KEY, 1, true);
    view.setUint32(at + aead.AEAD_OFFSET, layout.RX_ARENA + i * (length + 48), true);
    view.setUint32(at + aead.AEAD_BYTES, length, true);
    view.setUint8(at + aead.AEAD_AAD_BYTES, 12);
    view.setUint32(at + aead.AEAD_IV + 4, i);
  }
}

function best(work: () => void, perTurn: number): number {
  let ns = Number.POSITIVE_INFINITY;
  for (let turn = 0; turn < TURNS; turn++) {
    const started = process.hrtime.bigint();
    for (let i = 0; i < perTurn; i++) work();
    ns = Math.min(ns, Number(process.hrtime.bigint() - started) / perTurn);
  }
  return ns / BATCH;
}

const rows = [];
for (const [name, open] of Object.entries({ native, wasm })) {
  if (only !== undefined && only !== name) continue;
  const cipher = open();
  for (const algorithm of [1, 2, 3]) {
    cipher.setKey(algorithm, new Uint8Array(aead.AEAD_KEY_BYTES[algorithm]! + aead.AEAD_SALT_BYTES).fill(7));
    for (const length of [64, 1400, 9000]) {
      const perTurn = Math.max(1, Math.round(60_000 / length / (name === "wasm" ? 4 : 1)));
      write(aead.AEAD_SEAL, length);
      const seal = best(() => {
        if (cipher.run(layout.SEAL_OPS, BATCH) !== 0) throw new Error("a seal failed");
      }, perTurn);
      // Encrypts once more, then decrypts and encrypts in turn, because decryption changes its input.
      cipher.run(layout.SEAL_OPS, BATCH);
      const both = best(() => {
        for (let i = 0; i < BATCH; i++) bytes[layout.SEAL_OPS + i * aead.AEAD_OP_LENGTH] = aead.AEAD_OPEN;
        if (cipher.run(layout.SEAL_OPS, BATCH) !== 0) throw new Error("an open failed");
        for (let i = 0; i < BATCH; i++) bytes[layout.SEAL_OPS + i * aead.AEAD_OP_LENGTH] = aead.AEAD_SEAL;
        cipher.run(layout.SEAL_OPS, BATCH);
      }, perTurn);
      const gbits = (ns: number) => +((length * 8) / ns).toFixed(2);
      rows.push({
        cipher: name,
        algorithm: aead.AEAD_ALGORITHM_NAMES[algorithm],
        bytes: length,
        "seal ns": Math.round(seal),
        "seal Gbit/s": gbits(seal),
        "open Gbit/s": gbits(both - seal),
      });
    }
  }
}
console.table(rows);
