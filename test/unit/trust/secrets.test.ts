// Secrets of pairs of nodes against RFC 7748's example and Python's HMAC, and what can't be opened.
import { createHmac, createPrivateKey, createPublicKey, generateKeyPairSync } from "node:crypto";
import { describe, expect, it } from "vitest";
import { createExchangeKey, open, pairSeed, seal, storageKeyOf } from "../../../src/trust/secrets.ts";
import { repeatRandomBytes } from "../../support/fakes/repeating-random.ts";

const a = createExchangeKey();
const b = createExchangeKey();
const c = createExchangeKey();

/** What precedes a raw public key in DER (RFC 8410). */
const PUBLIC = "302a300506032b656e032100";

/** PEM of a raw private key. */
function keyOf(raw: string) {
  const key = createPrivateKey({ key: Buffer.from(`302e020100300506032b656e04220420${raw}`, "hex"), format: "der", type: "pkcs8" });
  return {
    privateKey: key.export({ type: "pkcs8", format: "pem" }).toString(),
    publicKey: createPublicKey(key).export({ type: "spki", format: "pem" }).toString(),
  };
}

describe("pairSeed", () => {
  it("gives both nodes the same", () => {
    const seed = pairSeed(a.privateKey, b.publicKey, "cluster", "esp");
    expect(seed).toHaveLength(32);
    expect(pairSeed(b.privateKey, a.publicKey, "cluster", "esp")).toEqual(seed);
  });

  it("differs by pair, cluster and context", () => {
    const seeds = [
      pairSeed(a.privateKey, b.publicKey, "cluster", "esp"),
      pairSeed(a.privateKey, c.publicKey, "cluster", "esp"),
      pairSeed(a.privateKey, b.publicKey, "clust", "eresp"),
      pairSeed(a.privateKey, b.publicKey, "cluster", "gossip"),
    ].map((seed) => Buffer.from(seed).toString("hex"));
    expect(new Set(seeds).size).toBe(seeds.length);
  });

  it("computes X25519 as in RFC 7748, 6.1, and HKDF as in RFC 5869", () => {
    const alice = keyOf("77076d0a7318a57d3c16c17251b26645df4c2f87ebc0992ab177fba51db92c2a");
    const bob = keyOf("5dab087e624a8a4b79e17f8b83800ee66f3bb1292618b6fd1c2f8b27ff88e0eb");
    const shared = "4a5d9d5ba4ce2de1728e3bf480350f25e07e21c947d19e3376f09b3c1e161742";
    const info = [
      "00000007",
      Buffer.from("cluster").toString("hex"),
      "00000003",
      Buffer.from("esp").toString("hex"),
      `0000002c${PUBLIC}8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a`,
      `0000002c${PUBLIC}de9edb7d7b7dc1b4d35b61c2ece435373f8343c85b78674dadfc7e146f882b4f`,
    ].join("");
    const extracted = createHmac("sha256", "weft pair v1").update(shared, "hex").digest();
    const expected = createHmac("sha256", extracted).update(`${info}01`, "hex").digest("hex");
    expect(Buffer.from(pairSeed(alice.privateKey, bob.publicKey, "cluster", "esp")).toString("hex")).toBe(expected);
  });

  it("refuses keys that give no secret", () => {
    const zero = createPublicKey({ key: Buffer.from(PUBLIC + "00".repeat(32), "hex"), format: "der", type: "spki" });
    const weak = zero.export({ type: "spki", format: "pem" }).toString();
    const other = generateKeyPairSync("ec", { namedCurve: "P-256" }).publicKey.export({ type: "spki", format: "pem" }).toString();
    for (const key of [weak, other, "rubbish"]) {
      expect(() => pairSeed(a.privateKey, key, "cluster", "esp")).toThrow(/ don't match .*: both must be X25519 keys in PEM$/s);
    }
  });
});

describe("a sealed secret", () => {
  const key = storageKeyOf("a long secret");
  const secret = new Uint8Array([1, 2, 3, 250]);
  const sealed = seal(key, secret, "ring/gossip");

  it("shares no nonce with another secret or place if the random bytes repeat, as after a revert to a snapshot", () => {
    repeatRandomBytes();
    const nonceOf = (text: string, place: string): string =>
      Buffer.from(seal(key, Buffer.from(text), place), "base64").toString("hex", 1, 13);
    expect(nonceOf("one", "a")).toBe(nonceOf("one", "a"));
    expect(new Set([nonceOf("one", "a"), nonceOf("two", "a"), nonceOf("one", "b")]).size).toBe(3);
  });

  it("can be opened with its key, at its place", () => {
    expect(open(key, sealed, "ring/gossip")).toEqual(secret);
    expect(open(key, seal(key, new Uint8Array(), ""), "")).toEqual(new Uint8Array());
    expect(seal(key, secret, "ring/gossip")).not.toBe(sealed);
  });

  it("can't be opened elsewhere, by another key, or with any bit changed", () => {
    const refusal = 'cannot decrypt the secret at "ring/esp": it is damaged, or was encrypted with another storage key';
    expect(() => open(key, sealed, "ring/esp")).toThrow(refusal);
    expect(() => open(storageKeyOf("another long secret"), sealed, "ring/gossip")).toThrow("encrypted with another storage key");
    const bytes = Buffer.from(sealed, "base64");
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const changed = Buffer.from(bytes);
      changed[bit >> 3]! ^= 1 << (bit & 7);
      expect(() => open(key, changed.toString("base64"), "ring/gossip")).toThrow(bit < 8 ? /it has format \d+/ : "it is damaged");
    }
    expect(() => open(key, sealed.slice(0, 20), "ring/gossip")).toThrow("it is incomplete");
  });
});
