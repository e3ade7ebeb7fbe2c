// The layout of gossip datagrams, and a parser that survives everything. WEFT_FUZZ and WEFT_FUZZ_SEED are as in test/fuzz.
import { describe, expect, it } from "vitest";
import { CLAIMS_MAX, decodeMessage, encodeMessage, type Kind, type Message } from "../../../src/gossip/wire.ts";
import { type Random, random } from "../../support/random.ts";

const INPUTS = Number(process.env.WEFT_FUZZ ?? 100_000);
const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);

const MESSAGE: Message = {
  kind: "ask",
  health: 2,
  count: 0x010203040506,
  life: 7,
  refutations: 8,
  to: 9,
  toLife: 10,
  sequence: 11,
  target: 12,
  revision: 2 ** 40 + 1,
  claims: [{ member: 0xfffffffe, life: 1, refutations: 2, state: "dead", accuser: 3 }],
};
const BYTES =
  `0302 010203040506 00000007 00000008 00000009 0000000a 0000000b 0000000c 0000010000000001` + ` fffffffe 00000001 00000002 02 00000003`;

function anyMessage(dice: Random): Message {
  const number = (): number => dice.below(2 ** 32);
  return {
    kind: dice.pick<Kind>(["ping", "ack", "ask", "nack", "news"]),
    health: dice.below(9),
    count: number() * 1000,
    life: number(),
    refutations: number(),
    to: number(),
    toLife: number(),
    sequence: number(),
    target: number(),
    revision: number() * 1000,
    claims: Array.from({ length: dice.below(5) }, () => ({
      member: number(),
      life: number(),
      refutations: number(),
      state: dice.pick(["alive", "suspect", "dead"] as const),
      accuser: number(),
    })),
  };
}

describe("a gossip message", () => {
  it("has the layout that is written down", () => {
    expect(encodeMessage(MESSAGE).toString("hex")).toBe(BYTES.replaceAll(" ", ""));
  });

  it("fits a datagram of 1,400 bytes with as many claims as it may have, and not with one more", () => {
    const sealed = (count: number): number => encodeMessage({ ...MESSAGE, claims: Array(count).fill(MESSAGE.claims[0]) }).length + 34;
    expect(sealed(CLAIMS_MAX)).toBeLessThanOrEqual(1400);
    expect(sealed(CLAIMS_MAX + 1)).toBeGreaterThan(1400);
  });

  it("is read as it was written", () => {
    const dice = random(SEED);
    for (let i = 0; i < 1000; i++) {
      const message = anyMessage(dice);
      expect(decodeMessage(encodeMessage(message))).toEqual(message);
    }
  });

  it("is refused with a reason if it is of another kind, too short, or has half a claim or another state", () => {
    const bytes = encodeMessage(MESSAGE);
    expect(decodeMessage(Buffer.alloc(0))).toBe("unknown");
    expect(decodeMessage(Buffer.from([7, ...bytes.subarray(1)]))).toBe("unknown");
    expect(decodeMessage(bytes.subarray(0, 39))).toBe("malformed");
    expect(decodeMessage(bytes.subarray(0, -1))).toBe("malformed");
    bytes[40 + 12] = 3;
    expect(decodeMessage(bytes)).toBe("malformed");
  });

  it("is never misread: garbage and flipped bits are refused, or mean exactly what their bytes say", () => {
    const dice = random(SEED);
    let read = 0;
    for (let i = 0; i < INPUTS; i++) {
      let bytes: Buffer;
      if (dice.chance(0.5)) bytes = Buffer.from(dice.bytes(dice.below(120)));
      else {
        bytes = encodeMessage(anyMessage(dice));
        for (let flips = dice.below(4); flips >= 0; flips--) bytes[dice.below(bytes.length)]! ^= 1 << dice.below(8);
      }
      const message = decodeMessage(bytes);
      if (typeof message === "string") continue;
      read++;
      if (!encodeMessage(message).equals(bytes)) throw new Error(`input ${i}, seed ${SEED}: ${bytes.toString("hex")}`);
    }
    expect(read).toBeGreaterThan(INPUTS / 10);
  });
});
