// Under Bun and Deno, a program's HTTP clients use its networks, or can't be had.
// @needs other-runtimes
import { expect, it } from "vitest";
import { CONFINED, FETCHED, REFUSED, tryToEscape } from "../support/portable/escape.ts";
import { otherRuntimes } from "../support/programs/runtimes.ts";

const RUNTIMES = await otherRuntimes();

it("refuses fetch and agents with Bun 1.3, where one would hang, and the other escape", async () => {
  const fetch = [...REFUSED, "WeftError", "WeftError"];
  expect(await tryToEscape(RUNTIMES["Bun 1.3"])).toEqual({ fetch, decoded: null, agents: REFUSED, escapes: 0 });
});

it.each([
  { name: "Bun 1.5", agents: REFUSED },
  { name: "Deno 2.9", agents: CONFINED },
] as const)("has fetch with $name, and agents only if all clients use them", async ({ name, agents }) => {
  expect(await tryToEscape(RUNTIMES[name])).toEqual({ fetch: FETCHED, decoded: ["hello", null], agents, escapes: 0 });
});
