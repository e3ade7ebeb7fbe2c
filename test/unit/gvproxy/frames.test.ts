// Frames in streams: whatever pieces they come in, they leave whole and with lengths of the other kind.
import { buffer } from "node:stream/consumers";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { type Framing, firstSender, Reframe } from "../../../src/gvproxy/frames.ts";

const header = (length: number, framing: Framing): number[] =>
  framing === "qemu" ? [0, length >> 16, (length >> 8) & 255, length & 255] : [length & 255, length >> 8];
const written = (frames: readonly Uint8Array[], framing: Framing): Buffer =>
  Buffer.concat(frames.map((frame) => Buffer.concat([Buffer.from(header(frame.length, framing)), frame])));

const frames = fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 6 });

it("converts both ways", async () => {
  await fc.assert(
    fc.property(frames, fc.integer({ min: 1, max: 40 }), fc.boolean(), async (all, pieceBytes, isQemu) => {
      const [from, to]: [Framing, Framing] = isQemu ? ["qemu", "hyperkit"] : ["hyperkit", "qemu"];
      const bytes = written(all, from);
      const reframe = new Reframe(from, to);
      for (let at = 0; at < bytes.length; at += pieceBytes) reframe.write(bytes.subarray(at, at + pieceBytes));
      reframe.end();
      expect(await buffer(reframe)).toEqual(written(all, to));
    }),
  );
});

it("ends at a length that no frame has", async () => {
  const reframe = new Reframe("qemu", "hyperkit");
  reframe.write(Buffer.from([1, 0, 0, 0]));
  await expect(buffer(reframe)).rejects.toThrow("a frame of 16777216 bytes is too long");
});

it("knows who has sent the first frame", () => {
  const frame = Buffer.from("ffffffffffff5a94efe40cee0806", "hex");
  expect(firstSender(written([frame, frame], "qemu"))).toBe("5a:94:ef:e4:0c:ee");
  expect(firstSender(written([frame.subarray(0, 8)], "qemu"))).toBeNull();
});
