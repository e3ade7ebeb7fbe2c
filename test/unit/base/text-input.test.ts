// Files from users, as different editors save them: they are read like the plain one, or refused with the reason.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { peerSecret } from "../../../src/api/peer-secret.ts";
import { decodeText, parseJson, parseUniqueJson } from "../../../src/base/text-input.ts";
import { parseEnvFile } from "../../../src/cli/environment.ts";
import { loadConfig } from "../../../src/config/load.ts";
import { findPlugin } from "../../../src/plugins/discovery.ts";

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const SEED = Buffer.from(Uint8Array.from({ length: 32 }, (_, at) => at * 7)).toString("base64");
const direction = (digit: string) => ({ spi: 4097, algorithm: "aes-128-gcm", key: digit.repeat(32), salt: "cafebabe", esn: true });
const secret = (files: { keyFile?: Uint8Array; saFile?: Uint8Array }): object => {
  const none = new Uint8Array();
  const found = peerSecret({ keyFile: none, saFile: none, espTransport: "", localId: "", peerId: "", ...files })!;
  const keys = found.kind === "seed" ? [found.seed] : [found.out.key, found.in.key];
  return { kind: found.kind, keys: keys.map((key) => Buffer.from(key.copy()).toString("hex")) };
};
const plugin = (name: string) => (bytes: Uint8Array) => {
  writeFileSync(join(folder, name), bytes);
  return findPlugin(name.split(".")[0]!, { sockets: [], specs: [folder] });
};

/** The content of the file, and what Weft reads from its bytes. */
const FILES: readonly (readonly [what: string, text: string, read: (bytes: Uint8Array) => unknown])[] = [
  [
    "a configuration",
    '{\n  "nodeName": "b",\n  "vxlanPort": 8472\n}\n',
    (bytes) => {
      writeFileSync(join(folder, "weft.json"), bytes);
      return loadConfig(join(folder, "weft.json"), {});
    },
  ],
  ["a key file", `${SEED}\n`, (bytes) => secret({ keyFile: Buffer.from(bytes) })],
  [
    "a file of security associations",
    JSON.stringify({ out: direction("1"), in: direction("2") }, null, 2),
    (bytes) => secret({ saFile: Buffer.from(bytes) }),
  ],
  ["a plugin's description", '{\n "addr": "https://h:82",\n "tlsconfig": { "insecureskipverify": true }\n}\n', plugin("a.json")],
  ["a plugin's address", "# ours\n\ntcp://127.0.0.1:8080\n", plugin("b.spec")],
  ["a file of variables", "# ours\nA=1\n\nB=Grüße\n", (bytes) => parseEnvFile(bytes, {})],
];

const SAVED: readonly (readonly [how: string, save: (text: string) => Buffer])[] = [
  ["with a byte order mark", (text) => Buffer.from(`\ufeff${text}`)],
  ["with the line ends of old Macs", (text) => Buffer.from(text.replace(/\n/g, "\r"))],
  ["with Windows' line ends", (text) => Buffer.from(text.replace(/\n/g, "\r\n"))],
  ["without an end of the last line", (text) => Buffer.from(text.trimEnd())],
  ["with empty lines at the end", (text) => Buffer.from(`${text}\n \n`)],
];

describe.each(FILES)("%s", (_, text, read) => {
  it.each(SAVED)("%s is read as the plain one", (__, save) => {
    const plain = read(Buffer.from(text));
    expect(plain).toBeTruthy();
    expect(read(save(text))).toEqual(plain);
  });

  it.each([
    ["UTF-16", Buffer.from(`\ufeff${text}`, "utf16le")],
    ["UTF-16, the other byte first,", Buffer.from(`\ufeff${text}`, "utf16le").swap16()],
    ["Latin-1", Buffer.concat([Buffer.from(text.trimEnd()), Buffer.from("\n#\xfc", "latin1")])],
  ])("in %s is refused with the rule and the remedy", (__, bytes) => {
    expect(() => read(bytes)).toThrow(/it is not UTF-8: save it as UTF-8 .*Set-Content -Encoding utf8/);
  });

  it("in UTF-16 without a mark is refused", () => {
    expect(() => read(Buffer.from(text, "utf16le"))).toThrow();
  });
});

describe("JSON", () => {
  it.each([
    ['{"a": 1,}', "line 1, column 9: a name in double quotes is missing"],
    ['{\r\n "a": 1\r\n "b": 2}', "line 3, column 2: a comma is missing"],
    ['{"a": “x”}', "line 1, column 7: unexpected word: put names and strings in double quotes"],
    ["{'a': 1}", "line 1, column 2: unexpected word"],
    ['{"a": "x', "line 1, column 7: a string has no closing double quote"],
    ["[1, 2", "line 1, column 6: a closing ] is missing"],
    ['{"a": 1}}', "line 1, column 9: unexpected text after the end"],
    [" \n", "it is empty"],
  ])("%j: %s", (text, reason) => {
    expect(() => parseJson(text)).toThrow(reason);
  });

  it("is what Node makes of it", () => expect(parseJson(decodeText(Buffer.from('{"a":[1,null]}')))).toEqual({ a: [1, null] }));
});

it("refuses a name that one object has twice, but not one that several have", () => {
  expect(parseUniqueJson('[{ "spi": 1 }, { "spi": 2 }]')).toEqual([{ spi: 1 }, { spi: 2 }]);
  expect(() => parseUniqueJson('[{ "spi": 1,\n "spi": 2 }]')).toThrow('line 2 has "0.spi" again, after line 1: remove one of them');
});
