// Files with keys: what is accepted, what is refused with which message, and that no message contains a part of a key.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { destroySecret, peerSecret, type SecretRequest } from "../../../src/api/peer-secret.ts";
import { ROOT } from "../../../src/base/paths.ts";

const SEED = Buffer.from(Uint8Array.from({ length: 32 }, (_, i) => i * 7)).toString("base64");
const KEY = { out: "00112233445566778899aabbccddeeff", in: "f0e1d2c3b4a5968778695a4b3c2d1e0f" };
const SALT = "cafebabe";

const request = (given: { key?: string; sa?: string | object } & Partial<SecretRequest>): SecretRequest => {
  const { key = "", sa = "", ...rest } = given;
  const saText = typeof sa === "string" ? sa : JSON.stringify(sa);
  return { keyFile: Buffer.from(key), saFile: Buffer.from(saText), espTransport: "", localId: "", peerId: "", ...rest };
};

const direction = (name: "in" | "out", more: object = {}) => ({
  spi: name === "out" ? 0x1001 : "0x2002",
  algorithm: "aes-128-gcm",
  key: KEY[name],
  salt: SALT,
  esn: true,
  ...more,
});
const both = (out: object = {}, into: object = {}) => ({ out: direction("out", out), in: direction("in", into) });

describe("a seed", () => {
  it("is base64 of 32 bytes or more, with transport and names", () => {
    const secret = peerSecret(request({ key: `${SEED}\n`, espTransport: "raw", localId: "a", peerId: "b" }));
    if (secret?.kind !== "seed") throw new Error("no seed");
    expect(secret).toMatchObject({ transport: "raw", localId: "a", peerId: "b" });
    expect(Buffer.from(secret.seed.copy()).toString("base64")).toBe(SEED);
    destroySecret(secret);
    expect(() => secret.seed.copy()).toThrow("the key is gone");
    expect(peerSecret(request({}))).toBeUndefined();
    expect(peerSecret(request({ key: SEED }))).toMatchObject({ transport: "udp", localId: null, peerId: null });
  });

  it("is overwritten where it came", () => {
    const asked = request({ key: SEED });
    peerSecret(asked);
    expect(Buffer.from(asked.keyFile).every((byte) => byte === 0)).toBe(true);
  });

  it.each([
    ["too short", { key: SEED.slice(0, 40) }, /contains 30 bytes in base64, but a seed has 32 to 1024/],
    ["no base64", { key: `${SEED}!` }, /isn't one line of base64, .*: create one with `weft cluster keys new > FILE/],
    ["two lines", { key: `${SEED}\n${SEED}` }, /isn't one line of base64/],
    ["all the same", { key: Buffer.alloc(32, 7).toString("base64") }, /aren't random/],
    ["with associations", { key: SEED, sa: both() }, /use either --key-file or --sa-file/],
    ["unknown transport", { key: SEED, espTransport: "tcp" }, /invalid value "tcp" for --esp-transport: use udp/],
    ["names without it", { localId: "a" }, /only work with --key-file/],
    ["transport with associations", { sa: both(), espTransport: "raw" }, /only work with --key-file/],
  ])("refused: %s", (_, given, message) => {
    expect(refusal(given)).toMatch(message);
  });
});

describe("a key file with the prefix", () => {
  const FILE = `weft2:${SEED}`;

  it.each([
    ["as it was printed", Buffer.from(`${FILE}\n`)],
    ["with a BOM, spaces and CRLF", Buffer.from(`\ufeff  ${FILE} \r\n`)],
  ])("is read %s", (_, keyFile) => {
    const secret = peerSecret(request({ keyFile }));
    if (secret?.kind !== "seed") throw new Error("no seed");
    expect(secret.isFromOldFile).toBeUndefined();
    expect(Buffer.from(secret.seed.copy()).toString("base64")).toBe(SEED);
    expect(keyFile.every((byte) => byte === 0)).toBe(true);
  });

  it("means the same as the old kind, except that the peer of that may be too old for it", () => {
    expect(peerSecret(request({ key: SEED }))).toMatchObject({ kind: "seed", isFromOldFile: true });
    expect(refusal({ key: SEED, localId: "a", peerId: "a" })).toMatch(/--local-id and --peer-id are both "a"/);
  });

  it.each([
    ["only the prefix", { key: "weft2:" }, /isn't one line of base64/],
    ["too short", { key: FILE.slice(0, 46) }, /contains 30 bytes in base64, but a seed has 32 to 1024/],
    ["the prefix twice", { key: `weft2:${FILE}` }, /isn't one line of base64/],
    ["another prefix", { key: `weft3:${SEED}` }, /isn't one line of base64, with or without "weft2:" in front/],
    ["two lines", { key: `${FILE}\n${FILE}` }, /isn't one line of base64/],
    ["all the same", { key: `weft2:${Buffer.alloc(32, 7).toString("base64")}` }, /aren't random/],
    ["equal names", { key: FILE, localId: "a", peerId: "a" }, /--local-id and --peer-id are both "a": give each host its own name/],
  ])("is refused: %s", (_, given, message) => {
    expect(refusal(given)).toMatch(message);
  });
});

describe("associations by hand", () => {
  it("are taken as they are given, defaults filled in", () => {
    const secret = peerSecret(request({ sa: both({}, { icvBytes: 8, esn: false }) }));
    if (secret?.kind !== "hand") throw new Error("not by hand");
    expect(secret.out).toMatchObject({ spi: 0x1001, algorithm: "aes-128-gcm", icvBytes: 16, esn: true, transport: "udp", port: 4500 });
    expect(secret.in).toMatchObject({ spi: 0x2002, icvBytes: 8, esn: false });
    expect(Buffer.from(secret.out.key.copy()).toString("hex")).toBe(KEY.out + SALT);
  });

  it("the example of docs/peers.md among them", () => {
    const [, example] = /```json\n(.*?)```/s.exec(readFileSync(join(ROOT, "docs/peers.md"), "utf8")) ?? [];
    const digits = ["a1", "b2", "c3", "d4"];
    const filled = example!.replace(/<(\d+) [a-z ]+>/g, (_, count) => digits.shift()!.repeat(Number(count) / 2));
    expect(digits).toEqual([]);
    expect(peerSecret(request({ sa: filled }))).toMatchObject({ out: { algorithm: "aes-256-gcm", spi: 0x1001 }, in: { spi: 0x2002 } });
  });

  it.each([
    ["rfc4106(gcm(aes))", `${"00".repeat(15)}01`, "aes-128-gcm"],
    ["rfc4106(gcm(aes))", `${"00".repeat(31)}01`, "aes-256-gcm"],
    ["rfc7539esp(chacha20,poly1305)", `${"00".repeat(31)}01`, "chacha20-poly1305"],
  ])("by Linux's name %s, key %s", (algorithm, key, meant) => {
    const secret = peerSecret(request({ sa: both({ algorithm, key: `0x${key}` }) }));
    expect(secret?.kind === "hand" && secret.out.algorithm).toBe(meant);
  });

  it.each([
    [
      "no JSON",
      `{ "key": ${KEY.out} }`,
      /^cannot read the file of security associations: line 1, column \d+: .*; see the example in \/.*\/docs\/peers\.md$/,
    ],
    ["one direction", { out: direction("out") }, /in must be /],
    ["a field too many", both({ kye: KEY.out }), /out has an unknown field "kye"/],
    ["a key as a field", both({ [KEY.out]: 1 }), /out has an unknown field;/],
    ["a short key", both({ key: KEY.out.slice(2) }), /out\.key has 15 bytes, but aes-128-gcm needs 16, without the salt/],
    ["Linux's key with its salt", both({ key: KEY.out + SALT }), /out\.key has 20 bytes/],
    ["a key of odd length", both({ key: KEY.out.slice(1) }), /out\.key must be an even number of hexadecimal digits/],
    ["a key that is a number", both({ key: 12345678901 }), /out\.key must be a string of hexadecimal digits/],
    ["a short salt", both({ salt: SALT.slice(2) }), /out\.salt has 3 bytes, not 4/],
    ["a reserved SPI", both({ spi: 255 }), /out\.spi must be from 256 to/],
    ["an SPI too long", both({}, { spi: "0x1ffffffff" }), /in\.spi must be a number or a string/],
    ["an ICV of 10", both({ icvBytes: 10 }), /out\.icvBytes must be 8, 12 or 16/],
    ["an unknown algorithm", both({ algorithm: KEY.out }), /out\.algorithm must be one of aes-128-gcm/],
    ["ESN left open", both({ esn: undefined }), /out\.esn must be true or false, the same as on the peer/],
    ["two transports", both({ transport: "raw" }), /use the same/],
    ["one key for both", both({ key: KEY.in }), /same key and salt/],
    ["chacha with a short ICV", both({ algorithm: "chacha20-poly1305", key: KEY.out + KEY.in, icvBytes: 8 }), /RFC 7634/],
  ])("refused: %s", (_, sa, message) => {
    expect(refusal({ sa })).toMatch(message);
  });
});

/** Returns the message of a refusal, and checks that it has no eight consecutive digits of a key. */
function refusal(given: Parameters<typeof request>[0]): string {
  try {
    peerSecret(request(given));
  } catch (error) {
    const { message, code } = error as Error & { code: string };
    expect(code).toBe("INVALID_ARGUMENT");
    for (const secret of [KEY.out, KEY.in, SEED]) {
      for (let at = 0; at + 8 <= secret.length; at++) expect(message).not.toContain(secret.slice(at, at + 8));
    }
    return message;
  }
  throw new Error("it was taken");
}
