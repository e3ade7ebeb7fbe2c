// HKDF against RFC 5869's vectors, and the fingerprints of secrets.
import { describe, expect, it } from "vitest";
import { KeyMaterial } from "../../../src/datapath/key-material.ts";
import { fingerprint, hkdf } from "../../../src/keys/seeds.ts";

const hex = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "hex"));
const count = (from: number, to: number): Uint8Array => Uint8Array.from({ length: to - from + 1 }, (_, i) => from + i);

describe("hkdf", () => {
  // RFC 5869 appendix A.1 to A.3.
  it.each([
    [
      new Uint8Array(22).fill(0x0b),
      count(0, 0x0c),
      count(0xf0, 0xf9),
      "3cb25f25faacd57a90434f64d0362f2a2d2d0a90cf1a5a4c5db02d56ecc4c5bf34007208d5b887185865",
    ],
    [
      count(0, 0x4f),
      count(0x60, 0xaf),
      count(0xb0, 0xff),
      "b11e398dc80327a1c8e7f78c596a49344f012eda2d4efad8a050cc4c19afa97c59045a99cac7827271cb41c65e590e09da3275600c2f09b8367793a9aca3db71cc30c58179ec3e87c14c01d5c1f3434f1d87",
    ],
    [
      new Uint8Array(22).fill(0x0b),
      new Uint8Array(0),
      new Uint8Array(0),
      "8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d9d201395faa4b61a96c8",
    ],
  ])("gives RFC 5869's bytes", (ikm, salt, info, okm) => {
    expect(hkdf(ikm, salt, info, okm.length / 2)).toEqual(hex(okm));
  });
});

it("a fingerprint is the one under which earlier releases have stored a key's sequence numbers", () => {
  expect(fingerprint(new KeyMaterial(count(1, 32)))).toBe("b472f13b7239a64f66dcd45b6dae7c59");
  expect(fingerprint(new KeyMaterial(count(2, 33)))).not.toBe(fingerprint(new KeyMaterial(count(1, 32))));
});
