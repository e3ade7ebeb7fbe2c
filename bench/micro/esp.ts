// The time that an encrypted overlay takes for a batch of TCP super-frames on each of two hosts, without system calls. After `npm run
// build`:
//
//   node bench/micro/esp.ts
//
//   host a:  cut into segments ─> seal ══ copied, as the kernel would ══> host b:  open ─> merge
//
// Each figure is the best of many rounds, so that other programs change it little, in microseconds for 64 KB. "marks" are those of
// wasm/esp/marks.ts: without them, both hosts sum all bytes.
import { native } from "../../src/ports/native.ts";
import { abi, engine, layout, type Rig } from "./rig.ts";

const TURNS = Number(process.env.TURNS ?? 3000);
/** SIZE is the payload of a segment in a network with an MTU of 1408 bytes. */
const [FRAMES, SIZE, PAYLOAD, HEADERS] = [8, 1356, 48 * 1356, 66];
const [ESP, TAP, VTEP, DOMAIN, OUT, IN] = [9, 2, 1, 1, 1, 2];
const { Aead } = native();
const STEPS = ["cut", "seal", "copy", "open", "merge"] as const;

type Host = Awaited<ReturnType<typeof host>>;

/**
 * A host with an association in each direction.
 * @param own its SPI
 * @param other that of its peer
 */
async function host(own: number, other: number, marks: number) {
  const rig = await engine({ mtu: 1408 });
  const { exports, view, bytes } = rig;
  const cipher = new Aead();
  cipher.attach(bytes);
  for (const slot of [OUT, IN]) cipher.setKey(slot, 2, new Uint8Array(36).fill(7));
  exports.domainSet(DOMAIN, 4096, abi.DOMAIN_FLAG_LEARNING | abi.DOMAIN_FLAG_HAS_VNI | abi.DOMAIN_FLAG_ENCRYPTED, 1408, 1000, 300);
  exports.portSet(ESP, abi.PORT_ESP, 0, 0);
  exports.underlaySet(ESP, 4789, 1);
  for (const [sa, spi, flags] of [
    [OUT, own, abi.SA_FLAG_OUTBOUND | abi.SA_FLAG_ESN | marks],
    [IN, other, abi.SA_FLAG_ESN | marks],
  ] as const) {
    for (const at of [0, 8]) view.setBigUint64(layout.ARGUMENTS + at, 2n ** 53n - 1n);
    if (exports.saSet(sa, spi, flags | (16 << 16), VTEP | (ESP << 16), 4500, 0, 0) !== 0) throw new Error("an association was refused");
  }
  bytes.set([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 192, 0, 2, 2], layout.ARGUMENTS);
  exports.spdSet(VTEP, OUT, 0);
  return { rig, cipher };
}

/**
 * A TCP super-frame after its virtio-net header.
 * @param i its number
 * @param to MACs' ends
 */
function superFrame(i: number, from: number, to: number[]) {
  const frame = new Uint8Array(HEADERS + PAYLOAD);
  const view = new DataView(frame.buffer);
  frame.set([2, 0, 0, 0, ...to, 2, 0, 0, 0, 0, from, 8, 0, 0x45, 0]);
  view.setUint16(16, frame.length - 14);
  view.setUint16(20, 0x4000);
  frame.set([64, 6], 22);
  frame.set([10, 0, 0, 2, 10, 0, 0, 3], 26);
  view.setUint32(34, (40000 << 16) | 5201);
  view.setUint32(38, 1 + i * PAYLOAD);
  frame.set([0x80, 0x10], 46);
  frame.set([1, 1, 8, 10], 54);
  for (let at = HEADERS; at < frame.length; at++) frame[at] = at * 7;
  return frame;
}
const vnet = new Uint8Array(10);
vnet.set([1, 1, HEADERS, 0, SIZE & 255, SIZE >> 8, 34, 0, 16, 0]);

/** Copies what `from` sends into the receive ring of `to`. Returns the new number of descriptors there. */
function carry(from: Rig, to: Rig, filled: number, count: number): number {
  for (let i = 0; i < filled; i++) {
    const at = layout.TX_RING + i * abi.TX_DESCRIPTOR_LENGTH;
    const first = layout.IOVECS + from.view.getUint32(at + abi.TX_IOVEC, true) * abi.IOVEC_LENGTH;
    const start = to.next;
    let end = start;
    for (let n = 0; n < from.view.getUint16(at + abi.TX_IOVECS, true); n++) {
      const piece = from.view.getUint32(first + n * abi.IOVEC_LENGTH + abi.IOVEC_OFFSET, true);
      const length = from.view.getUint32(first + n * abi.IOVEC_LENGTH + abi.IOVEC_BYTES, true);
      to.bytes.set(from.bytes.subarray(piece, piece + length), end);
      end += length;
    }
    const descriptor = layout.RX_RING + count++ * abi.RX_DESCRIPTOR_LENGTH;
    to.view.setUint32(descriptor + abi.RX_OFFSET, start, true);
    to.view.setUint32(descriptor + abi.RX_LENGTH, end - start, true);
    to.view.setUint16(descriptor + abi.RX_PORT, ESP, true);
    to.view.setUint16(descriptor + abi.RX_SEGMENT, from.view.getUint16(at + abi.TX_SEGMENT, true), true);
    to.view.setUint32(descriptor + abi.RX_FLAGS, 0, true);
    to.next = (end + 143) & ~15;
  }
  return count;
}

const rows = [];
for (const marks of [0, abi.SA_FLAG_MARKS]) {
  const [a, b] = [await host(1000, 2000, marks), await host(2000, 1000, marks)];
  // The MAC of host b's sandbox is behind the VTEP on host a.
  a.rig.exports.fdbSet(DOMAIN, 0x0200, 3, 0, VTEP);
  const best = { cut: Infinity, seal: Infinity, copy: Infinity, open: Infinity, merge: Infinity };
  const now = () => Number(process.hrtime.bigint());
  /** Sends the frames of `from`, and returns how long each step took. */
  const round = (from: Host, to: Host) => {
    const took = { cut: 0, seal: 0, copy: 0, open: 0, merge: 0 };
    const step = (name: (typeof STEPS)[number], work: () => number): number => {
      const started = now();
      const result = work();
      took[name] += now() - started;
      return result;
    };
    from.rig.restore();
    to.rig.next = layout.RX_ARENA + 64;
    let count = 0;
    let filled = step("cut", () => from.rig.exports.run(from.rig.frames.length));
    for (;;) {
      if (step("seal", () => from.cipher.run(layout.SEAL_OPS, from.rig.exports.sealCount())) !== 0) throw new Error("not sealed");
      count = step("copy", () => carry(from.rig, to.rig, filled, count));
      if (from.rig.exports.pending() === 0) break;
      filled = step("cut", () => from.rig.exports.resume());
    }
    step("open", () => to.cipher.run(layout.OPEN_OPS, to.rig.exports.espPrepare(count)));
    filled = step("merge", () => to.rig.exports.run(count));
    while (to.rig.exports.pending() !== 0) filled += step("merge", () => to.rig.exports.resume());
    return { took, filled };
  };
  // Host b sends first, which tells host a what it understands.
  b.rig.exports.fdbSet(DOMAIN, 0x0200, 2, 0, VTEP);
  b.rig.fromTap(3, vnet, superFrame(0, 3, [0, 2]));
  round(b, a);
  b.rig.clear();
  b.rig.exports.fdbSet(DOMAIN, 0x0200, 3, 3, 0);
  a.rig.clear();
  for (let i = 0; i < FRAMES; i++) a.rig.fromTap(TAP, vnet, superFrame(i, 2, [0, 3]));
  let merged = 0;
  for (let turn = 0; turn < TURNS; turn++) {
    const { took, filled } = round(a, b);
    merged = filled;
    for (const name of STEPS) best[name] = Math.min(best[name], took[name]);
  }
  if (a.rig.drops() + b.rig.drops() !== 0) throw new Error(`dropped: ${a.rig.drops()} on host a, ${b.rig.drops()} on host b`);
  const figures = Object.entries(best).map(([name, ns]) => [name, +(ns / 1000 / FRAMES).toFixed(2)]);
  rows.push({ marks: marks !== 0, ...Object.fromEntries(figures), frames: merged });
}
console.table(rows);
