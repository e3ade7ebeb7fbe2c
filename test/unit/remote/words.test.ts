// Words on their way through a login shell. test/nightly/remote.test.ts also has csh.
// @needs zsh fish
import { execFileSync } from "node:child_process";
import { expect, it } from "vitest";
import { commandLine, decodedWords } from "../../../src/remote/words.ts";

const ASCII = Array.from({ length: 127 }, (_, code) => String.fromCharCode(code + 1));
const WORDS = ["run", "", "%self", "%41", "=ls", "~root", "a b'$c", "\\\\'", "ü😀", ...ASCII, ASCII.join("")];

it("leaves plain words as they are, for the pattern of a forced command", () => {
  expect(commandLine(["forward", "shop", "--serve", "web:5000"])).toBe("weft forward shop --serve web:5000");
});

it.each([
  ["sh", "-c"],
  ["bash", "-c"],
  ["zsh", "-fc"],
  ["fish", "-Nc"],
])("%s passes any word on", (shell, flags) => {
  const printed = execFileSync(shell, [flags, commandLine(WORDS).replace(/^weft/, "printf '%s\\n'")], { encoding: "utf8" });
  expect(decodedWords(printed.split("\n").slice(0, -1))).toEqual(WORDS);
});

it("refuses a word that isn't encoded", () => {
  expect(() => decodedWords(["--encoded", "100%"])).toThrow('invalid word "100%" after --encoded: write "%" as %25');
});
