// Which tests `npm test -- --all` runs on Windows, and how it names the many others.
import { expect, it } from "vitest";
import { testFiles } from "../../runner/imports.ts";
import { isSelfContained } from "../../runner/needs.ts";
import { ON_WINDOWS, whyNotOnWindows } from "../../runner/on-windows.ts";
import { Tally } from "../../runner/tally.ts";

it("lists, in their order, only files that exist and can run there", () => {
  const running = testFiles().filter((file) => isSelfContained(file) && whyNotOnWindows(file, { isNamed: false }) === null);
  expect(ON_WINDOWS, "correct test/runner/on-windows.txt").toEqual(running);
});

it("runs a file that isn't listed only if the user names it", () => {
  expect(whyNotOnWindows("test/unit/new.test.ts", { isNamed: false })).toContain("haven't been tried on Windows");
  expect(whyNotOnWindows("test/unit/new.test.ts", { isNamed: true })).toBeNull();
});

it.each([
  ["test/e2e/dns.test.ts", "they need Linux"],
  ["test/unit/trust/authority.test.ts", "they need other programs"],
])("never runs %s, because %s", (file, reason) => {
  expect(whyNotOnWindows(file, { isNamed: true })).toContain(reason);
});

it("names a long list by its folders", () => {
  const tally = new Tally();
  for (let number = 0; number < 70; number++) tally.leaveOut(`unit/docker/${number}`, "no Docker");
  tally.leaveOut("sim/dockerd", "no Docker");
  expect(tally.summary(false).text).toContain("because no Docker\n    unit/docker/ (70), sim/dockerd\nFiles not run: 71\n");
});
