// The advice to recreate a network, on a host and in Weft's container.
import { execFileSync } from "node:child_process";
import { expect, it } from "vitest";
import { render } from "../../../src/base/phrase.ts";
import * as advice from "../../../src/diagnostics/recreate.ts";

const STEPS = "`docker compose --profile '*' stop; docker network rm shop_default; docker compose up -d --force-recreate`";

it("names one command on a host", () => {
  expect(render(advice.recreateCommand(["front", "back"]))).toBe("`weft project apply --network front --network back`");
  expect(render(advice.newSubnetOnThisHost(["front"]))).toBe("`weft project apply --network front --new-subnet`");
  expect(render(advice.newSubnetAndStart("front"))).toBe("`weft project apply --network front --new-subnet`, and start the project again");
});

it("prints the steps in Weft's container, which has no Compose", () => {
  const all = [
    advice.recreateNetwork("shop_default", true),
    advice.newSubnetCommand(["shop_default"], true),
    advice.newSubnetAndStart("shop_default", true),
  ];
  for (const phrase of all) expect(render(phrase)).toContain(`${STEPS} in the project's folder`);
  expect(render(advice.newSubnetOnThisHost(["shop_default"], true))).toMatch(/docker network rm shop_default` .* start its services again/);
  expect(advice.forAProject(true)).not.toContain("weft project apply");
});

it.each(["my net", "a`echo b`", "$HOME", "it's; echo"])("gives a shell the network %j as one word", (name) => {
  const { applyCommandLine, recreateLine } = advice;
  const wordsOf = (line: string): string[] =>
    execFileSync("sh", ["-c", `weft() { printf '%s\\n' "$@"; }; docker() { weft "$@"; }; ${line}`], { encoding: "utf8" }).split("\n");
  expect(wordsOf(applyCommandLine([name]))).toEqual(["project", "apply", "--network", name, ""]);
  expect(wordsOf(recreateLine([name])).slice(4, 8)).toEqual(["network", "rm", name, "compose"]);
});
