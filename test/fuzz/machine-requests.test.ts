// Malformed requests of virtual machines: recorded ones with changed bytes, cut ends and random insertions. Nothing may throw or read beyond the
// frame, and all answers have right checksums.
//
// WEFT_FUZZ is the number of frames, and WEFT_FUZZ_SEED selects them.
import { expect, it } from "vitest";
import { answersTo } from "../../src/machines/answer.ts";
import { parseLease } from "../../src/machines/lease.ts";
import { checksumFault } from "../support/engine/packet-builder.ts";
import { LEASE, RECORDED } from "../support/machines/machine-frames.ts";
import { type Random, random } from "../support/random.ts";
import { mutate } from "./templates.ts";

const FRAMES = Number(process.env.WEFT_FUZZ ?? 100_000);
const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);
/** Every so many answers, one is examined, which takes longer than to compose it. */
const SAMPLE = 10;

const templates = RECORDED.map(({ frame }) => Uint8Array.from(Buffer.from(frame, "hex")));

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

/** Most changes are behind the headers, so that they reach the options. */
function malformed(r: Random): Uint8Array {
  const template = r.pick(templates);
  if (r.chance(0.3)) return mutate(r, template);
  const frame = template.slice();
  const start = template[12] === 0x08 ? (r.chance(0.8) ? 282 : 42) : 54;
  for (let n = 1 + r.below(4); n > 0; n--) frame[start + r.below(frame.length - start)] = r.chance(0.5) ? r.below(256) : r.below(8);
  return frame;
}

it(`${FRAMES} malformed requests (seed ${SEED})`, () => {
  const r = random(SEED);
  const lease = parseLease(LEASE);
  // The same frame lies in two memories that differ everywhere else.
  const memories = [Buffer.alloc(4096, 0x00), Buffer.alloc(4096, 0xff)] as const;
  let answered = 0;
  for (let n = 0; n < FRAMES; n++) {
    const frame = malformed(r);
    const [answers, same] = memories.map((memory) => {
      memory.set(frame, 1000);
      const found = answersTo(memory.subarray(1000, 1000 + frame.length), lease, () => {});
      memory.fill(memory[0]!, 1000, 1000 + frame.length);
      return found;
    });
    answered += answers!.length;
    if (n % SAMPLE !== 0) continue;
    const place = `frame ${n}: ${hex(frame)}`;
    expect(answers!.map(hex), place).toEqual(same!.map(hex));
    expect(answers!.map(checksumFault).join(""), place).toBe("");
  }
  // Otherwise nothing has reached the options.
  expect(answered).toBeGreaterThan(FRAMES / 5);
});
