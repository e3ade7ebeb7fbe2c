// Skipping a login shell's text.
import { PassThrough } from "node:stream";
import { text } from "node:stream/consumers";
import { expect, it } from "vitest";
import { MARKER, skipToMarker } from "../../../src/remote/marker.ts";

it("leaves exactly what follows the first marker, wherever the stream is cut", async () => {
  const all = `Welcome \x02weft\n${MARKER}data${MARKER}`;
  for (let cut = 0; cut <= all.length; cut += 1) {
    const stream = new PassThrough();
    const skipped = skipToMarker(stream);
    stream.write("x".repeat(100_000));
    stream.write(all.slice(0, cut));
    stream.end(all.slice(cut));
    expect(await skipped).toBeNull();
    expect(await text(stream)).toBe(`data${MARKER}`);
  }
});

it("returns the text of a stream without a marker", async () => {
  expect(await skipToMarker(new PassThrough().end("This account is not available.\n"))).toBe("This account is not available.\n");
});
