// Versions as Weft, Linux, Caddy, Compose and etcd write them.
import { expect, it } from "vitest";
import { isAtLeast } from "../../../src/base/versions.ts";

it.each([
  ["2.10.0", "2.8", true],
  ["2.8.0-beta.1", "2.8", true],
  ["2.7.6", "2.8", false],
  ["2.11.4-weft", "2.11.4", true],
  ["v5.5.1", "2.27.1", true],
  ["2.26.1-4", "2.27.1", false],
  ["2.40.3+ds1", "2.40.3", true],
  ["6.1-9", "6.1.1", false],
  ["unknown", "0.0.1", false],
  ["", "0.0.1", false],
])("%j is at least %s: %s", (version, oldest, expected) => {
  expect(isAtLeast(version, oldest)).toBe(expected);
});
