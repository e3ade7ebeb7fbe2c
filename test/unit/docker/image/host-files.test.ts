// The files that Weft's container puts on its host. test/nightly/installed-image-service.test.ts has them at work.
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { isOfOutage } from "../../../../src/docker/containers/failed-starts.ts";
import { HostFiles, SPEC } from "../../../../src/docker/image/host-files.ts";

let root: string;
const at = (path: string): string => join(root, path);
const files = new HostFiles(at);
const all = (): string[] => readdirSync(root, { recursive: true, encoding: "utf8" }).filter((path) => path.includes("weft"));

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "host-files-"));
  for (const folder of ["usr/bin", "usr/local/bin", "etc/docker/plugins"]) mkdirSync(at(folder), { recursive: true });
});
afterEach(() => rmSync(root, { recursive: true }));

it("installs, updates and removes its files", () => {
  files.installCommand("/run/old.sock");
  files.installCommand("/run/it's.sock");
  files.setSpec(true);
  expect(all().sort()).toEqual(["etc/docker/plugins/weft.spec", "usr/bin/weft"]);
  expect(readFileSync(at("usr/bin/weft"), "utf8")).toContain("\nsocket='/run/it'\\''s.sock'\n");
  expect(statSync(at("usr/bin/weft")).mode & 0o100).not.toBe(0);
  files.setSpec(false);
  expect(all()).toEqual(["usr/bin/weft"]);
  files.setSpec(true);
  expect(files.remove()).toBe(true);
  expect(all()).toEqual([]);
  expect(files.remove()).toBe(false);
});

it.each(["/usr/bin/weft", "/usr/local/bin/weft"])("neither replaces nor hides another %s, even a broken link", (path) => {
  symlinkSync("nowhere", at(path));
  expect(() => files.installCommand("/run/docker.sock")).toThrow(`${path} belongs to something else`);
  expect(files.remove()).toBe(false);
  expect(all()).toEqual([path.slice(1)]);
  expect(readlinkSync(at(path))).toBe("nowhere");
});

it("takes /usr/local/bin if it can't write to /usr/bin", () => {
  rmSync(at("usr/bin"), { recursive: true });
  symlinkSync("nowhere", at("usr/bin"));
  files.installCommand("/run/docker.sock");
  expect(readdirSync(at("usr/local/bin"))).toEqual(["weft"]);
});

it("leaves an administrator's spec file alone", () => {
  writeFileSync(at("etc/docker/plugins/weft.spec"), "unix:///run/mine.sock");
  files.setSpec(true);
  files.setSpec(false);
  expect(files.remove()).toBe(false);
  expect(readFileSync(at("etc/docker/plugins/weft.spec"), "utf8")).toBe("unix:///run/mine.sock");
});

it("has an address that Docker refuses, with an error after which Weft starts the container", () => {
  const path = SPEC.trim().replace("unix://", "");
  // The size of sun_path.
  expect(path.length).toBeGreaterThan(108);
  expect(isOfOutage(`legacy plugin: unix socket path "${path}" is too long`, "weft", [])).toBe(true);
});
