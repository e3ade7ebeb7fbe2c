// Notes between hosts: what one writes, the other one reads, and nothing else is taken for a note.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { addressText } from "../../../../src/datapath/address-codec.ts";
import { decodeNote, encodeNote, isHostId, type Note, PLACES_MAX, REFUSALS } from "../../../../src/keys/paths/notes.ts";

const word = fc.nat({ max: 2 ** 32 - 1 });
const address = fc.oneof(
  word.map((value) => addressText([0, 0, 0xffff, value])),
  fc.tuple(fc.integer({ min: 1, max: 2 ** 32 - 1 }), word, word, word).map((words) => addressText(words)),
);
const place = fc.record({ address, port: fc.integer({ min: 1, max: 65535 }) });
const host = fc.uint8Array({ minLength: 16, maxLength: 16 }).map((bytes) => Buffer.from(bytes).toString("hex"));

const note: fc.Arbitrary<Note> = fc.oneof(
  fc.record({ kind: fc.constantFrom("register" as const, "coming" as const), spi: word, host }),
  fc.record({ kind: fc.constant("registered" as const), spi: word, refusal: fc.constantFrom(...REFUSALS), seen: place }),
  fc.record({ kind: fc.constant("ping" as const), number: word }),
  fc.record({ kind: fc.constant("answer" as const), number: word, seen: place }),
  fc.record({
    kind: fc.constant("probe" as const),
    number: word,
    isDirectNarrow: fc.boolean(),
    isRelayedNarrow: fc.boolean(),
    asksRelay: fc.boolean(),
  }),
  fc.record({ kind: fc.constant("probed" as const), number: word, arrivingBytes: fc.nat(65535) }),
  fc.record({
    ...{ kind: fc.constant("places" as const), asks: fc.boolean(), shifts: fc.boolean() },
    places: fc.array(place, { maxLength: PLACES_MAX }),
  }),
);

describe("notes", () => {
  it("are read as they were written, and fit into a dummy packet", async () => {
    await fc.assert(
      fc.property(note, (one) => {
        const bytes = encodeNote(one);
        expect(bytes.length).toBeLessThanOrEqual(200);
        expect(decodeNote(bytes)).toEqual(one);
      }),
    );
  });

  it("that are cut short or of a later version are ignored, whatever they contain", async () => {
    await fc.assert(
      fc.property(note, fc.nat(200), (one, cut) => {
        const bytes = encodeNote(one);
        if (one.kind === "ping" || one.kind === "places") return;
        expect(decodeNote(bytes.subarray(0, Math.min(cut, bytes.length - 1)))).toBeNull();
      }),
    );
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => bytes[0] === 87 || decodeNote(bytes) === null));
    expect(decodeNote(Uint8Array.from([87, 99, 0, 0, 0, 0, 0, 0]))).toBeNull();
  });

  it("name hosts by their ids in the cluster, which others don't have", () => {
    expect([isHostId("0123456789abcdef0123456789abcdef"), isHostId("laptop"), isHostId(null)]).toEqual([true, false, false]);
  });
});
