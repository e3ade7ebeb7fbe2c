// Under Bun and Deno, a program's HTTP clients use its networks, or can't be had.
// @needs other-runtimes
import { expect, it } from "vitest";
import { otherRuntimes } from "../../scripts/tests/runtimes.mjs";
import { CONFINED, tryToEscape } from "../support/portable/escape.ts";

const RUNTIMES = await otherRuntimes();

it("has fetch, but refuses to hand out agents that Bun 1.3 would ignore", async () => {
  expect(await tryToEscape(RUNTIMES["Bun 1.3"])).toEqual({ fetch: CONFINED, agents: ["FORBIDDEN", "FORBIDDEN", "FORBIDDEN"], escapes: 0 });
});

it.each(["Bun 1.5", "Deno 2.9"] as const)("has fetch and agents with %s", async (name) => {
  expect(await tryToEscape(RUNTIMES[name])).toEqual({ fetch: CONFINED, agents: CONFINED, escapes: 0 });
});
