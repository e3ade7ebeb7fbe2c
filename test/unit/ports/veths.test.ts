import { expect, it } from "vitest";
import { flowTableSize } from "../../../src/ports/veths.ts";

it("sizes the table of flows by the host's memory", () => {
  const gigabytes = [0.25, 2, 7.8, 8, 23, 32, 1024];
  expect(gigabytes.map((size) => flowTableSize(size * 2 ** 30))).toEqual([8192, 8192, 8192, 16_384, 32_768, 65_536, 65_536]);
});
