// Under Bun and Deno, a program's HTTP clients use its networks, or can't be had.
// @needs other-runtimes
import { expect, it } from "vitest";
import { otherRuntimes } from "../../scripts/tests/runtimes.mjs";
import { CONFINED, FETCHED, tryToEscape } from "../support/portable/escape.ts";

const RUNTIMES = await otherRuntimes();

it("refuses fetch and agents with Bun 1.3, where one would hang, and the other escape", async () => {
  const refused = ["FORBIDDEN", "FORBIDDEN", "FORBIDDEN"];
  expect(await tryToEscape(RUNTIMES["Bun 1.3"])).toEqual({ fetch: [...refused, "WeftError", "WeftError"], agents: refused, escapes: 0 });
});

it.each(["Bun 1.5", "Deno 2.9"] as const)("has fetch and agents with %s", async (name) => {
  expect(await tryToEscape(RUNTIMES[name])).toEqual({ fetch: FETCHED, agents: CONFINED, escapes: 0 });
});
