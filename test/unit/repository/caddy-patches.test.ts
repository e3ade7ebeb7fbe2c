// Each patch of weft-caddy says why it exists, whether upstream has it, and which test proves it.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { PATCHES } from "../../../scripts/release/caddy.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { declared, sourcesOf, testFiles } from "../../runner/imports.ts";

const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

/** The tests that run the patched Caddy, and their helpers. */
const WITH_PATCHES = testFiles()
  .filter((file) => declared(file, "needs").includes("caddy-package"))
  .flatMap((file) => [file, ...sourcesOf(file).keys()]);

describe.each(readdirSync(join(ROOT, PATCHES)))("%s", (name) => {
  const text = read(join(PATCHES, name));
  const header = text.slice(0, text.indexOf("\n--- a/"));

  it("has a subject, a reason and its upstream status", () => {
    const [subject, reason, fields] = header.split("\n\n");
    expect(subject).toMatch(/^Subject: \S/);
    expect(reason).toMatch(/\.$/);
    expect(fields).toMatch(/^Upstream: \S/m);
  });

  it("names tests that exist, and that run the patched Caddy", () => {
    const tests = [...header.matchAll(/^Test: (\S+): (.+)$/gm)];
    expect(tests).not.toEqual([]);
    for (const [, file, title] of tests) {
      expect(WITH_PATCHES).toContain(file);
      expect(read(file!)).toContain(title);
    }
  });

  it("marks its change, as Caddy's licence demands", () => {
    expect(text).toMatch(/^\+.*Changed for Weft/m);
  });
});
