// JavaScript's own ways to wait for a signal, or for the first of several promises, leak. src/base/waiting.ts explains and replaces them.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";

const HELPER = "src/base/waiting.ts";
const SOURCES = readdirSync(join(ROOT, "src"), { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".ts"))
  .map((name) => join("src", name));

const placesOf = (pattern: RegExp, path: string): string[] =>
  readFileSync(join(ROOT, path), "utf8")
    .split("\n")
    .flatMap((line, index) => (pattern.test(line) && !/^\s*(\/\/|\/?\*)/.test(line) ? `${path}:${index + 1}` : []));

describe("src", () => {
  it.each([
    ["Promise.race", /\bPromise\.race\b/, "race or unlessAborted"],
    ["AbortSignal.any", /\bAbortSignal\.any\b/, "linkedController"],
    ["listeners of its own on signals", /"abort"|\.onabort\b|\baddAbortListener\b/, "onAbort or untilAborted"],
    ["onAbort without its result", /(^\s*|=> |\) |else )onAbort\(/, "the result, or `void`, with onAbort"],
  ])("doesn't use %s", (_, pattern, instead) => {
    const places = SOURCES.filter((path) => path !== HELPER).flatMap((path) => placesOf(pattern, path));
    expect(places, `use ${instead} of ${HELPER}`).toEqual([]);
  });
});
