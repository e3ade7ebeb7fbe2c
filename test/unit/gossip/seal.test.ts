// Sealed datagrams, compared with HKDF and AES-GCM as node:crypto has them.
import { createCipheriv, createDecipheriv, hkdfSync } from "node:crypto";
import { describe, expect, it } from "vitest";
import { Seal, senderOf } from "../../../src/gossip/seal.ts";
import { repeatRandomBytes } from "../../support/fakes/repeating-random.ts";
import { random } from "../../support/random.ts";
import { ringAt } from "../../support/sim/gossip-world.ts";

const SENDER = 0x01020304;
const TEXT = Buffer.from("who is alive");

const sealAt = (position: number): Seal => new Seal(ringAt(position));

const keyOf = (position: number, sender: number): Buffer => {
  const info = Buffer.alloc(4);
  info.writeUInt32BE(sender);
  return Buffer.from(hkdfSync("sha256", ringAt(position).keys[1], "weft gossip v1", info, 32));
};

describe("a sealed datagram", () => {
  it("is AES-256-GCM under HKDF's key for its sender", () => {
    const datagram = sealAt(5).seal(SENDER, TEXT);
    expect(datagram.subarray(0, 6).toString("hex")).toBe("010501020304");
    expect(datagram.length).toBe(TEXT.length + 34);
    const decipher = createDecipheriv("aes-256-gcm", keyOf(5, SENDER), datagram.subarray(6, 18));
    decipher.setAAD(datagram.subarray(0, 6)).setAuthTag(datagram.subarray(-16));
    expect(Buffer.concat([decipher.update(datagram.subarray(18, -16)), decipher.final()])).toEqual(TEXT);
  });

  it("is opened as others seal it", () => {
    const head = Buffer.from("010501020304", "hex");
    const nonce = Buffer.alloc(12, 9);
    const cipher = createCipheriv("aes-256-gcm", keyOf(5, SENDER), nonce).setAAD(head);
    const text = Buffer.concat([cipher.update(TEXT), cipher.final()]);
    expect(sealAt(5).open(Buffer.concat([head, nonce, text, cipher.getAuthTag()]))).toEqual(TEXT);
  });

  it("is opened a position ahead and behind, also where the byte begins anew, and no further", () => {
    for (const position of [5, 255, 256]) {
      const datagram = sealAt(position).seal(SENDER, TEXT);
      const opened = [-2, -1, 0, 1, 2].map((step) => sealAt(position + step).open(datagram));
      expect(opened).toEqual(["position", TEXT, TEXT, TEXT, "position"]);
    }
  });

  it("has a nonce of its own", () => {
    const seal = sealAt(1);
    const nonces = Array.from({ length: 1000 }, () => seal.seal(SENDER, TEXT).toString("hex", 6, 18));
    expect(new Set(nonces).size).toBe(1000);
  });

  it("shares no nonce with another text if the random bytes repeat, as after a revert to a snapshot", () => {
    repeatRandomBytes();
    const nonceOf = (text: string): string => sealAt(1).seal(SENDER, Buffer.from(text)).toString("hex", 6, 18);
    expect(nonceOf("one")).toBe(nonceOf("one"));
    expect(nonceOf("two")).not.toBe(nonceOf("one"));
  });

  it("is refused if a single bit differs", () => {
    const seal = sealAt(5);
    const datagram = seal.seal(SENDER, TEXT);
    for (let bit = 0; bit < datagram.length * 8; bit++) {
      const changed = Buffer.from(datagram);
      changed[bit >> 3]! ^= 1 << (bit & 7);
      expect([`bit ${bit}: forged`, `bit ${bit}: position`]).toContain(`bit ${bit}: ${seal.open(changed)}`);
    }
  });

  it("names its sender unless it is too short or of another version", () => {
    const datagram = sealAt(5).seal(SENDER, TEXT);
    expect(senderOf(datagram)).toBe(SENDER);
    expect(senderOf(datagram.subarray(0, 33))).toBe("malformed");
    expect(senderOf(Buffer.alloc(0))).toBe("malformed");
    expect(senderOf(Buffer.from([2, ...datagram.subarray(1)]))).toBe("version");
    const dice = random(1);
    const seal = sealAt(5);
    for (let i = 0; i < 10_000; i++) {
      const bytes = Buffer.from([1, ...dice.bytes(dice.below(100))]);
      if (typeof senderOf(bytes) === "number") expect(["forged", "position"]).toContain(seal.open(bytes));
    }
  });

  it("is opened by a ring that has turned since", () => {
    const seal = sealAt(5);
    const datagrams = [5, 6, 7].map((position) => sealAt(position).seal(SENDER, TEXT));
    expect(datagrams.map((one) => seal.open(one))).toEqual([TEXT, TEXT, "position"]);
    seal.setRing(ringAt(7));
    expect(datagrams.map((one) => seal.open(one))).toEqual(["position", TEXT, TEXT]);
  });
});

it("a ring with a key of another length is refused", () => {
  const keys = [new Uint8Array(32), new Uint8Array(16), new Uint8Array(32)] as const;
  expect(() => new Seal({ position: 1, keys })).toThrow(
    "invalid gossip ring with keys of 32, 16, 32 bytes: a ring has three keys of 32 bytes each",
  );
});
