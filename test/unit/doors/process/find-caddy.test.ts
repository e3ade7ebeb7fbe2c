// Which of a host's Caddys the door gets. The programs are scripts that print a version.
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { WeftError } from "../../../../src/base/errors.ts";
import { parted } from "../../../../src/base/phrase.ts";
import { CaddyFinder } from "../../../../src/doors/process/find-caddy.ts";

let folder: string;
let [inPath, packaged, chosen] = ["", "", ""];
beforeEach(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), "weft-t")));
  mkdirSync(join(folder, "bin"));
  [inPath, packaged, chosen] = [join(folder, "bin/caddy"), join(folder, "packaged"), join(folder, "chosen")];
  vi.stubEnv("PATH", join(folder, "bin"));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

const install = (path: string, script: string): void => writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o755 });

it("takes the package's, unless the one in PATH is new enough", async () => {
  const finder = new CaddyFinder(null, packaged);
  expect(await finder.find()).toBeNull();
  install(inPath, "echo 2.6.2");
  expect(await finder.find()).toMatchObject({ path: inPath, version: "2.6.2" });
  install(packaged, "echo v2.11.9");
  expect(await finder.find()).toMatchObject({ path: packaged, version: "2.11.9" });
  install(inPath, "echo v2.8.0 h1:abc");
  expect(await finder.find()).toMatchObject({ path: inPath, version: "2.8.0" });
  install(inPath, "exit 1");
  expect(await finder.find()).toMatchObject({ path: packaged });
  rmSync(inPath);
  expect(await finder.find()).toMatchObject({ path: packaged });
});

it("doesn't replace the one in PATH because it is slow", async () => {
  install(packaged, "echo v2.11.9");
  install(inPath, "read -r never");
  expect(await new CaddyFinder(null, packaged, 50).find()).toMatchObject({ path: inPath, version: "unknown" });
});

it("takes the one of the setting and no other, and says why it won't do", async () => {
  for (const path of [inPath, packaged]) install(path, "echo v2.11.9");
  const finder = new CaddyFinder(chosen, packaged);
  const refusal = (path: string, fault: string): string =>
    `door.caddy must name Caddy 2.8 or newer, but ${path} ${fault}: correct or remove the setting, and restart the daemon`;
  await expect(finder.find()).rejects.toThrow(refusal(chosen, "is no program"));
  const advice = await finder.find().catch((error: WeftError) => parted(error.phrase)[1]);
  expect(advice).toBe("correct or remove the setting, and restart the daemon");
  await expect(new CaddyFinder(folder, packaged).find()).rejects.toThrow(refusal(folder, "is no program"));
  install(chosen, "echo hello");
  await expect(finder.find()).rejects.toThrow(refusal(chosen, "tells no version"));
  install(chosen, "echo v2.7.6");
  await expect(finder.find()).rejects.toThrow(refusal(chosen, "has version 2.7.6"));
  install(chosen, "echo v2.10.0");
  expect(await finder.find()).toMatchObject({ path: chosen, version: "2.10.0" });
});
