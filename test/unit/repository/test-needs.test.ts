// What `npm test -- FILE` and `npm run slow` set up for a test, which they find in its sources.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { sourcesOf } from "../../../scripts/tests/imports.mjs";
import { needsOf } from "../../../scripts/tests/needs.mjs";
import { kindOf, prerequisitesOf } from "../../../scripts/tests/prerequisites.mjs";
import { ROOT } from "../../../src/base/paths.ts";

const made = (file: string, env: Record<string, string> = {}): string[] => prerequisitesOf(file, env).map(({ name }) => name);

it("has no unit test that needs root", () => {
  const files = readdirSync(join(ROOT, "test/unit"), { recursive: true, encoding: "utf8" }).map((path) => `test/unit/${path}`);
  const privileged = (file: string): boolean =>
    needsOf([file]).privileged || /\("(mount|nsenter|unshare)",/.test(sourcesOf(file).get(file)!);
  expect(
    files.filter((file) => file.endsWith(".test.ts") && privileged(file)),
    "move these to test/kernel",
  ).toEqual([]);
  expect(privileged("test/kernel/nat/rules.test.ts")).toBe(true);
});

it("sets up nothing for a test that only reads sources", () => {
  expect(needsOf(["test/unit/repository/layout.test.ts"])).toEqual({ privileged: false, packages: {}, stages: new Set() });
  expect(made("test/unit/repository/layout.test.ts")).toEqual([]);
});

it("builds only the engine for a test of it, and installs only the programs that a test runs", () => {
  expect(needsOf(["test/datapath/flood.test.ts"]).stages).toEqual(new Set(["wasm"]));
  expect(needsOf(["test/unit/trust/authority.test.ts"]).packages).toEqual({ openssl: "openssl" });
});

it("makes only the stock systems that a test boots", () => {
  const systems = (file: string): string[] => made(file).flatMap((name) => /^a stock system \((\w+)\)$/.exec(name)?.[1] ?? []);
  expect(systems("test/nightly/stock-systems.test.ts")).toEqual(["bookworm", "trixie"]);
  expect(systems("test/nightly/stock-ubuntu.test.ts")).toEqual(["jammy"]);
});

it("builds the journey's Caddy beside the downloads, and needs no other archive than Debian's", () => {
  expect(Object.fromEntries(prerequisitesOf("test/e2e/journey.test.ts", {}).map((one) => [one.name, kindOf(one)]))).toEqual({
    "Weft's Debian package": "builds",
    "the package weft-caddy (Go)": "long builds",
    "a stock system (trixie)": "downloads",
    "door (newest)": "downloads",
    "databases (debian12)": "downloads",
    "nginx (debian12)": "downloads",
  });
  expect(made("test/e2e/journey-tutorial.test.ts")).toContain("the tutorial's images");
});

it("finds earlier versions and other programs behind the support files", () => {
  expect(made("test/nightly/faults-versions.test.ts")).toContain("Weft 9ff34374");
  expect(made("test/nightly/kubernetes-api.test.ts")).toContain("Kubernetes (Go)");
  expect(made("test/nightly/kubernetes-node.test.ts")).not.toContain("Kubernetes (Go)");
  expect(made("test/nightly/docker-plugin.test.ts")).not.toContain("docker (newest)");
  expect(made("test/nightly/docker-plugin.test.ts", { WEFT_PARTNERS: "newest" })).toContain("docker (newest)");
});
