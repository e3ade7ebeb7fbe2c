// An assertion that a phrase is absent passes forever once the message is reworded. This finds such assertions. Use a warning's code
// instead (test/support/status.ts), the whole output or a field, a constant that the test also expects, or test/support/wording.ts.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { wording } from "../../support/wording.ts";

const STRING = String.raw`"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|\x60[^\x60$]*\x60`;
const PATTERN = String.raw`/(?:[^/\\\n]|\\.)+/[a-z]*`;
const MATCHER = String.raw`\.not\s*\.(?:toContain|toMatch|toThrow|stringContaining|stringMatching)`;
/** A negated matcher with a literal, and what precedes it on its line. */
const ABSENCE = new RegExp(String.raw`^(?<subject>.*)${MATCHER}\(\s*(?<literal>${STRING}|${PATTERN}),?\s*\)`, "gm");
const WORDING = new RegExp(String.raw`\bwording\(\s*(${STRING}),\s*(${STRING})`, "g");
/** Output that consists of Weft's sentences, so that even a single word is a part of one. */
const MESSAGES = /status|stderr|warning|remedy|message|said|\blog\b/i;
const SEVERAL_WORDS = /[a-z']{2,} [a-z]{2,}/i;

/** Rewording a message doesn't change these. */
const FIXED: Readonly<Record<string, RegExp>> = {
  "a command": /^(weft [a-z]+|docker compose|modprobe$|sudo$|systemctl$)/,
  "a log's level": /^(level|error|fatal|warn|ERROR|FATAL)$/,
  "an error number": /^E[A-Z]+$/,
  "a part of a key file": /^PRIVATE KEY$/,
  "a key of Compose": /^name:$/,
  "nft's syntax": /^(ct label|meta nfproto ipv6 drop)$/,
  "Node's words": /^(Debugger listening|memory leak)$/,
  "Docker's words": /^(Removing stale sandbox|Failed to retrieve ipam driver to release)$/,
  "other programs' words": /^(echo re|timed out|conflict|Failed|password|none|Anywhere)$/,
  "a marker that the site's generator requires": /^install command$/,
};

/** Returns the runs of plain text in a string or a pattern. */
function textsIn(literal: string): string[] {
  const body = literal.replace(/^.|.[a-z]*$/g, "");
  const parts = body.replaceAll("\\.", ".").split(/\\[a-z]|\.[*+]|[|()[\]{}^$*+?"\\]/);
  return parts.map((part) => part.trim()).filter((part) => /[a-z]{3}/i.test(part));
}

/** Returns the phrases whose absence the code demands. A text that the file also has elsewhere is its own data, or it expects it too. */
function absentPhrases(code: string): string[] {
  const bare = code.replace(/^\s*(\/\/|\/?\*|(it|test|describe)\().*$/gm, "");
  const elsewhere = bare.replace(ABSENCE, "$<subject>");
  return [...bare.matchAll(ABSENCE)].flatMap(({ groups }) =>
    textsIn(groups!.literal!).filter((text) => {
      const isPhrase = SEVERAL_WORDS.test(text) || MESSAGES.test(groups!.subject!);
      const isFixed = Object.values(FIXED).some((pattern) => pattern.test(text));
      return isPhrase && !isFixed && (text === "warning" || !elsewhere.includes(text));
    }),
  );
}

const TESTS: readonly { readonly file: string; readonly code: string }[] = readdirSync(join(ROOT, "test"), {
  recursive: true,
  encoding: "utf8",
})
  .filter((file) => file.endsWith(".ts") && !file.endsWith("absent-phrases.test.ts"))
  .map((file) => ({ file, code: readFileSync(join(ROOT, "test", file), "utf8") }));

it.each([
  ['expect(shown).not.toContain("no longer has");', ["no longer has"]],
  ['expect(await host.weft("status")).not.toMatch(/^warning/m); // a warning', ["warning"]],
  ["await expect.poll(status).not.toMatch(/blocks|is closed to/);", ["blocks", "is closed to"]],
  ['expect(result).toEqual({ stderr: expect.not.stringContaining("bypass") });', ["bypass"]],
  ['expect(shown).not.toContain(\n  "no longer has",\n);', ["no longer has"]],
  ['run("echo top secret");\nexpect(stderr).not.toContain("top secret");', []],
  ['expect(routes).not.toContain("default");', []],
  ["expect(stderr).not.toContain(lost);", []],
])("judges %j", (code, phrases) => {
  expect(absentPhrases(code)).toEqual(phrases);
});

it("no test demands the absence of a phrase that only it spells out", () => {
  const found = TESTS.flatMap(({ file, code }) => absentPhrases(code).map((phrase) => `test/${file}: ${phrase}`));
  expect(found).toEqual([]);
});

it("the product still has the words that tests take from it", () => {
  const calls = TESTS.flatMap(({ code }) => [...code.matchAll(WORDING)]);
  expect(calls).not.toEqual([]);
  for (const [, file, words] of calls) wording(JSON.parse(file!), JSON.parse(words!));
});

it("`wording` refuses words that the file lacks, or has only in a comment", () => {
  expect(() => wording("src/base/log.ts", "these words are nowhere")).toThrow("src/base/log.ts no longer says");
  expect(() => wording("test/support/wording.ts", "Returns the words")).toThrow("no longer says");
});
