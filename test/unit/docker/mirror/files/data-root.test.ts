// How Weft finds dockerd's data root. A shell plays dockerd: it has the flags, and keeps the volumes' database open.
// @needs linux
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { findRoot } from "../../../../../src/docker/mirror/files/data-root.ts";

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-root-`));
});
afterEach(() => rmSync(folder, { recursive: true }));

/** `volumes`: where its folder of volumes really is. */
function makeRoot(name: string, volumes = `${name}/volumes`): void {
  for (const path of [`${name}/network/files`, volumes]) mkdirSync(join(folder, path), { recursive: true });
  for (const path of [`${name}/network/files/local-kv.db`, `${volumes}/metadata.db`]) writeFileSync(join(folder, path), "");
  if (volumes !== `${name}/volumes`) symlinkSync(join(folder, volumes), join(folder, name, "volumes"));
}

async function found(used: string, configured: string): Promise<string> {
  const script = `exec 3<"${folder}/${used}/volumes/metadata.db"; echo; read line`;
  const child = spawn("/bin/sh", ["-c", script, "dockerd", "--config-file=none", `--data-root=${folder}/${configured}`]);
  try {
    await once(child.stdout, "data");
    return join(findRoot(child.pid!).storePath, "../../..").replace(`/proc/${child.pid}/root${folder}/`, "");
  } finally {
    child.stdin.end();
    await once(child, "close");
  }
}

it.each(["docker/volumes", "disk/volumes", "disk/docker-volumes"])("takes the configured one, with its volumes in %s", async (volumes) => {
  makeRoot("docker", volumes);
  expect(await found("docker", "docker")).toBe("docker");
});

it.each(["old", "docker/100000.100000"])("takes %s if dockerd uses that instead", async (used) => {
  for (const name of ["docker", used]) makeRoot(name);
  expect(await found(used, "docker")).toBe(used);
});

it("doesn't take the disk of the volumes for the data root", async () => {
  makeRoot("old", "disk/volumes");
  await expect(found("old", "docker")).rejects.toThrow("don't show its data root");
});
