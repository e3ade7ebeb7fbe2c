import { expect, it } from "vitest";
import { statField } from "../../../src/base/proc-stat.ts";

it.each(["node", "a b", "a) R (b", "a\n) "])("counts the fields behind the command %j", (command) => {
  const stat = `70 (${command}) S 1 71 72 0 -1 4194560`;
  expect([3, 4, 5, 8].map((number) => statField(stat, number))).toEqual(["S", "1", "71", "-1"]);
});

it("finds no field in an empty text", () => {
  expect(statField("", 22)).toBeUndefined();
});
