// Join tokens: what is printed can be read again, and each mistake in copying is found and named.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { formatToken, hashSecret, newSecret, parseToken } from "../../../src/trust/token.ts";

const TOKEN = {
  authority: Uint8Array.from({ length: 32 }, (_, at) => at * 7),
  secret: Uint8Array.from({ length: 16 }, (_, at) => 255 - at),
};
const TEXT = formatToken(TOKEN);

const bytes = (length: number) => fc.uint8Array({ minLength: length, maxLength: length });

describe("a token", () => {
  it("has the documented form", () => {
    // Python: base64.b32encode(...).decode().lower().rstrip("=")
    expect(TEXT).toBe("WEFT-1-aadq4fi4emvdcob7izgviw3cnfyho7ufrsjzviniv63l3rgl2lmq-777p37h37l47r57w6x2ph4xr6bo6xl7h");
  });

  it("is read as it was written, in any case and with spaces around it", async () => {
    await fc.assert(
      fc.property(bytes(32), bytes(16), (authority, secret) => {
        const text = formatToken({ authority, secret });
        for (const given of [text, text.toUpperCase(), text.toLowerCase(), ` \t${text}\r\n`]) {
          expect(parseToken(given)).toEqual({ authority, secret });
        }
      }),
    );
  });

  it.each([
    ["in two lines, as by mail", `${TEXT.slice(0, 76)}\r\n${TEXT.slice(76)}\r\n`],
    ["in quotes", `\u201c${TEXT}\u201d`],
    ["with the dashes of a word processor", TEXT.replaceAll("-", "\u2013")],
    ["in the command that was printed", `weft cluster join --token ${TEXT} 192.0.2.1:7946\n`],
    ["in its middle", `'weft cluster join --token "${TEXT.slice(0, 30)}\n  ${TEXT.slice(30)}" db-1'`],
  ])("is read %s", (_, given) => {
    expect(parseToken(given)).toEqual(TOKEN);
  });

  it("is refused with any letter mistyped, and the message doesn't contain it", () => {
    const letters = "abcdefghijklmnopqrstuvwxyz234567";
    for (let at = "WEFT-1-".length; at < TEXT.length; at++) {
      if (TEXT[at] === "-") continue;
      const letter = letters[(letters.indexOf(TEXT[at]!) + 1) % 32];
      const wrong = TEXT.slice(0, at) + letter + TEXT.slice(at + 1);
      expect(() => parseToken(wrong)).toThrow(/^this isn't a join token of Weft: its checksum is wrong, .* copy it again$/);
    }
  });

  it("is refused with two neighbours swapped", () => {
    for (let at = "WEFT-1-".length; at < TEXT.length - 1; at++) {
      const wrong = TEXT.slice(0, at) + TEXT[at + 1] + TEXT[at] + TEXT.slice(at + 2);
      if (wrong !== TEXT) expect(() => parseToken(wrong)).toThrow("copy it again");
    }
  });
});

describe("a text that is no token", () => {
  it.each([
    ["", "it is empty; create a new one with `weft cluster token worker` on a manager"],
    ["SWMTKN-1-49nj1cmql0jkz5s954yi3oex3nedyz0fb0xx14ie39trti4wxv-8vxv8rssmk743ojnwacrr2e7c", "it is a token of Docker's swarm mode;"],
    [`K10${"0f".repeat(32)}::server:1234`, "it is a token of k3s;"],
    ["abcdef.0123456789abcdef", "it is a token of kubeadm;"],
    ["weft cluster join", "it must start with WEFT-1-; copy the whole token"],
    [TEXT.slice(7), "it must start with WEFT-1-;"],
    [TEXT.replace("-1-", "-2-"), "it has version 2, but this host only reads version 1: install the same version of Weft"],
    [TEXT.slice(0, -1), "it has 91 characters instead of 92, so a part is missing; copy it again"],
    [TEXT.slice(0, 40), "it has 40 characters instead of 92"],
    ["WEFT-1", "it has 6 characters instead of 92"],
    [`${TEXT}a`, "it has 93 characters in 4 parts instead of 92 in 4"],
    [`${TEXT}-a`, "it has 94 characters in 5 parts instead of 92 in 4"],
    [`${TEXT.slice(0, 9)}0${TEXT.slice(10)}`, 'character 10 is "0", but it can only contain the letters a to z and the digits 2 to 7'],
  ])("%s", (text, message) => {
    expect(() => parseToken(text)).toThrow(`this isn't a join token of Weft: ${message}`);
  });
});

describe("a secret", () => {
  it("is random, and stored as its SHA-256", () => {
    expect(newSecret()).toHaveLength(16);
    expect(newSecret()).not.toEqual(newSecret());
    // FIPS 180-2, "abc"
    expect(hashSecret(Buffer.from("abc"))).toBe("ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
  });
});
