// Which of a host's Caddys the door gets. The programs are scripts that print a version.
import { mkdirSync, mkdtempSync, realpathSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import type { WeftError } from "../../../../src/base/errors.ts";
import { parted } from "../../../../src/base/phrase.ts";
import { HostRows } from "../../../../src/doors/host-rows.ts";
import { CaddyFinder } from "../../../../src/doors/process/find-caddy.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";

let folder: string;
let rows: HostRows;
let [inPath, packaged, chosen] = ["", "", ""];
beforeEach(async () => {
  rows = await HostRows.open(new MemoryStore());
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

/** Writes the row that a door gets when it starts. Null: the door is removed. */
function runDoor(path: string | null): Promise<void> {
  const stamp = path && `${path} ${statSync(path).size} ${statSync(path).mtimeMs}`;
  return rows.change([{ key: "started/door", before: rows.get("started/door"), after: stamp }]);
}

/** The host's door runs the Caddy in PATH, and a search has noted that. */
async function runDoorFromPath(): Promise<void> {
  await runDoor(inPath);
  await rows.change([{ key: "caddy-from-path", before: null, after: true }]);
}

/** What a daemon that has just started finds, and its warning's code. */
async function found(setting: string | null = null): Promise<[string | undefined, string | undefined]> {
  const finder = new CaddyFinder(setting, rows, packaged);
  return [(await finder.find())?.path, finder.warning?.code];
}

it("prefers the package's on a new host, and takes the one in PATH without it", async () => {
  const finder = new CaddyFinder(null, rows, packaged);
  expect(await finder.find()).toBeNull();
  install(inPath, "echo 2.6.2");
  expect(await finder.find()).toMatchObject({ path: inPath, version: "2.6.2" });
  install(inPath, "echo v2.12.0 h1:abc");
  expect(await finder.find()).toMatchObject({ path: inPath, version: "2.12.0" });
  install(packaged, "exit 1");
  expect(await found()).toEqual([inPath, undefined]);
  install(packaged, "echo v2.11.9-weft");
  expect(await finder.find()).toMatchObject({ path: packaged, version: "2.11.9-weft" });
  expect(finder.warning).toBeNull();
});

it("lets no Caddy take over that appears in PATH later", async () => {
  install(packaged, "echo v2.11.9-weft");
  await runDoor(packaged);
  install(inPath, "echo v2.12.0");
  expect(await found()).toEqual([packaged, undefined]);
});

it("keeps the one in PATH that a door runs, also after its upgrade and a time without domains", async () => {
  install(inPath, "echo v2.11.2");
  await runDoor(inPath);
  await found();
  install(packaged, "echo v2.11.9-weft");
  install(inPath, "echo v2.11.10");
  expect(await found()).toEqual([inPath, "caddy-from-path"]);
  await runDoor(null);
  expect(await found()).toEqual([inPath, "caddy-from-path"]);
  rmSync(packaged);
  expect(await found()).toEqual([inPath, undefined]);
});

it.each([
  ["is removed", (): unknown => rmSync(inPath)],
  ["becomes too old", (): unknown => install(inPath, "echo 2.6.2")],
  ["tells no version", (): unknown => install(inPath, "exit 1")],
])("stays with the package's once the one in PATH %s", async (_, change) => {
  for (const path of [inPath, packaged]) install(path, "echo v2.11.9");
  await runDoorFromPath();
  change();
  expect(await found()).toEqual([packaged, undefined]);
  await runDoor(packaged);
  await found();
  install(inPath, "echo v2.12.0");
  expect(await found()).toEqual([packaged, undefined]);
});

it("doesn't return to PATH when the setting that has left it is removed", async () => {
  for (const path of [inPath, packaged]) install(path, "echo v2.11.9");
  await runDoorFromPath();
  expect(await found(packaged)).toEqual([packaged, undefined]);
  await runDoor(packaged);
  await found(packaged);
  expect(await found()).toEqual([packaged, undefined]);
});

it("doesn't warn about a link to the package's", async () => {
  install(packaged, "echo v2.11.9-weft");
  symlinkSync(packaged, inPath);
  await runDoor(packaged);
  expect(await found()).toEqual([packaged, undefined]);
});

it("finds its Caddy although the store refuses changes", async () => {
  install(inPath, "echo v2.11.9");
  await runDoor(inPath);
  const change = vi.spyOn(rows, "change").mockRejectedValue(new Error("no space left on device"));
  expect(await found()).toEqual([inPath, undefined]);
  expect(change).toHaveBeenCalled();
});

it.each(["PATH", "the package"])("doesn't replace the one from %s because it is slow", async (source) => {
  const used = source === "PATH" ? inPath : packaged;
  for (const path of [inPath, packaged]) install(path, path === used ? "read -r never" : "echo v2.11.9");
  await (used === inPath ? runDoorFromPath() : runDoor(used));
  expect(await new CaddyFinder(null, rows, packaged, 50).find()).toMatchObject({ path: used, version: "unknown" });
});

it("takes the one of the setting and no other, and says why it won't do", async () => {
  for (const path of [inPath, packaged]) install(path, "echo v2.11.9");
  const finder = new CaddyFinder(chosen, rows, packaged);
  const refusal = (path: string, fault: string): string =>
    `door.caddy must name Caddy 2.8 or newer, but ${path} ${fault}: correct or remove the setting, and restart the daemon`;
  await expect(finder.find()).rejects.toThrow(refusal(chosen, "is no program"));
  const advice = await finder.find().catch((error: WeftError) => parted(error.phrase)[1]);
  expect(advice).toBe("correct or remove the setting, and restart the daemon");
  await expect(new CaddyFinder(folder, rows, packaged).find()).rejects.toThrow(refusal(folder, "is no program"));
  install(chosen, "echo hello");
  await expect(finder.find()).rejects.toThrow(refusal(chosen, "tells no version"));
  install(chosen, "echo v2.7.6");
  await expect(finder.find()).rejects.toThrow(refusal(chosen, "has version 2.7.6"));
  install(chosen, "echo v2.10.0");
  expect(await finder.find()).toMatchObject({ path: chosen, version: "2.10.0" });
});
