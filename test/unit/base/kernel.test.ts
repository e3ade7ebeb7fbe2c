// What is known of kernels by their release.
import { expect, it } from "vitest";
import { breaksEqualTrains } from "../../../src/base/kernel.ts";
import { versionNumber } from "../../../src/base/versions.ts";
import { takesUdpGso } from "../../../src/datapath/tables/ports.ts";

it.each([
  // release, sandboxes' TAPs and the host's take UDP super-frames, equal trains are broken
  ["5.10.0-35-amd64", false, false, false],
  ["6.1.0-32-amd64", false, false, false],
  ["6.2.0", true, true, false],
  ["6.12.38+deb13-amd64", true, true, false],
  ["7.0.0-rc1", true, false, true],
  ["7.0.2-6-pve", true, false, true],
  ["7.1.4", true, false, true],
  ["7.1.5-1-default", true, true, false],
  ["7.10", true, true, false],
])("%s", (release, sandboxes, host, broken) => {
  expect([takesUdpGso(release, false), takesUdpGso(release, true), breaksEqualTrains(release)]).toEqual([sandboxes, host, broken]);
});

it("compares versions by number", () => {
  const releases = ["5.5", "5.10.0-35-amd64", "6.1.0", "6.1.12+deb12", "6.10", "7.0.2-6-pve"];
  const versions = releases.map(versionNumber);
  expect(versions).toEqual(versions.toSorted((a, b) => a - b));
  expect(new Set(versions).size).toBe(releases.length);
});
