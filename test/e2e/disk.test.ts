// A state directory that is full or can't be written: changes use the reserves, and are then refused with the reason and without partial
// effects. Traffic continues, and when there is space again, everything works without a restart.

import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { expectRemedy } from "../support/diagnostics.ts";
import { DiskDouble } from "../support/failures/disk-double.ts";
import { rulesetOf } from "../support/firewalls/ruleset.ts";
import { type Host, Lab, must, namespaceMounts } from "../support/hosts.ts";
import { wording } from "../support/wording.ts";

const lab = new Lab();
let daemon: Daemon;
let disk: DiskDouble;
let one: Host;

beforeAll(async () => {
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-disk-`));
  lab.defer(() => rmSync(folder, { recursive: true, force: true }));
  disk = await DiskDouble.make(folder);
  daemon = new Daemon(lab, await lab.host("h"), { env: disk.env });
  await must(["mount", "-t", "tmpfs", "-o", "size=4m", "weft-test", daemon.stateDir]);
  await daemon.start();
  await daemon.must("network", "create", "--subnet", "10.85.0.0/24", "net");
  await daemon.must("network", "create", "--subnet", "10.86.0.0/24", "other");
  for (const name of ["one", "two"]) await daemon.must("sandbox", "create", "--network", "net", name);
  one = await daemon.enter("one");
});
afterAll(() => lab.dispose());
afterEach(async () => {
  expect(await one.reaches("10.85.0.3", [], 1)).toBe(true);
  expect((await daemon.api.call("diagnostics", "Audit", {})).mended).toBe(0);
  await daemon.law();
});

const filler = () => join(daemon.stateDir, "filler");

/** Fills the disk to the last byte. */
function fill(): void {
  for (let bytes = 1024 * 1024; bytes >= 1; bytes = Math.floor(bytes / 2)) {
    try {
      for (;;) writeFileSync(filler(), Buffer.alloc(bytes), { flag: "a" });
    } catch (error) {
      expect(error).toMatchObject({ code: "ENOSPC" });
    }
  }
}

/** Returns the existing namespaces, interfaces, rules and files. */
async function host(): Promise<unknown> {
  const { sandboxes } = await daemon.api.call("sandbox", "List", {});
  return {
    mounts: namespaceMounts(daemon.stateDir).sort(),
    links: (await daemon.host.links()).map(({ ifname }) => ifname).sort(),
    inside: (await one.links()).map(({ ifname }) => ifname).sort(),
    rules: await rulesetOf(daemon.host),
    files: ["netns", "sandboxes"].map((name) => readdirSync(join(daemon.stateDir, name)).sort()),
    sandboxes: sandboxes.map(({ name }) => name),
  };
}

/** Commands that are refused while nothing can be stored. */
const CHANGES: readonly (readonly string[])[] = [
  ["network", "create", "--subnet", "10.87.0.0/24", "more"],
  ["network", "create", "-o", "com.docker.network.bridge.gateway_mode_ipv6=nat", "--ipv6", "six"],
  ["sandbox", "create", "--network", "net", "three"],
  ["sandbox", "create", "--network", "other", "-p", "8081:80", "four"],
  ["network", "connect", "other", "one"],
];

async function refusesAll(pattern: RegExp): Promise<void> {
  const before = [await daemon.state(), await host()];
  for (const change of CHANGES) {
    const { code, stderr } = await daemon.cli(change);
    expect([change.join(" "), code, stderr]).toEqual([change.join(" "), 1, expect.stringMatching(pattern)]);
  }
  expect([await daemon.state(), await host()]).toEqual(before);
}

async function worksAgain(): Promise<void> {
  for (const change of CHANGES) await daemon.must(...change);
  expect(await (await daemon.enter("three")).reaches("10.85.0.2", [], 1)).toBe(true);
  await daemon.must("sandbox", "rm", "-f", "three", "four");
  await daemon.must("network", "disconnect", "other", "one");
  await daemon.must("network", "rm", "more", "six");
}

test("a full disk lets the daemon restart, and is reported", async () => {
  fill();
  for (let restarts = 0; restarts < 2; restarts++) {
    await daemon.replace();
    fill();
  }
  await daemon.must("network", "connect", "other", "one");
  await daemon.must("network", "disconnect", "other", "one");
  const status = async () => (await daemon.api.call("node", "Status", {})).diagnostics;
  await expectRemedy("disk-full", status, () => rmSync(filler()));
});

test("a full disk whose reserves are used up", async () => {
  fill();
  const ballast: string[] = [];
  const add = (labels: Record<string, string>): Promise<number> => {
    const request = { name: `ballast-${ballast.length}`, ipam: [{ subnet: `10.200.${ballast.length}.0/24` }], labels };
    return daemon.api.call("network", "Create", request).then(() => ballast.push(request.name));
  };
  for (const count of [10, 1, 0]) {
    const labels = Object.fromEntries(Array.from({ length: count }, (_, n) => [`text-${n}`, "x".repeat(4000)]));
    while ((await add(labels).catch(() => 0)) > 0);
  }
  expect(ballast.length).toBeGreaterThan(10);
  await refusesAll(/no space left|ENOSPC/);
  const refused = daemon.api.call("network", "Create", { name: "more" });
  await expect(refused).rejects.toMatchObject({ code: "RESOURCE_EXHAUSTED" });
  rmSync(filler());
  await daemon.must("network", "rm", ...ballast);
  await worksAgain();
});

test("a file of a sandbox that is not to be written is trouble of the host's, and no bug", async () => {
  const { id } = await daemon.sandbox("one");
  const folder = join(daemon.stateDir, "sandboxes", id);
  await must(["mount", "-t", "tmpfs", "-o", "ro,size=4k", "weft-test", folder]);
  try {
    const refused = daemon.api.call("endpoint", "Connect", { sandbox: "one", attachment: { network: "other" } });
    await expect(refused).rejects.toMatchObject({ code: "FORBIDDEN", message: expect.stringMatching(/read-only.*mount it writable/) });
  } finally {
    await must(["umount", folder]);
  }
  expect((await one.links()).map(({ ifname }) => ifname)).toEqual(["lo", "eth0"]);
});

// Killing the daemon doesn't show a missing sync, because the kernel still has the data. Only a power cut would lose it.
test("a change that is written but can't be synced isn't acknowledged", async () => {
  const before = await daemon.state();
  disk.failSyncs();
  const { code, stderr } = await daemon.cli(["network", "create", "unsynced"]);
  disk.good();
  expect([code, stderr]).toEqual([1, expect.stringMatching(/cannot write the store .*EIO/)]);
  expect(await daemon.state()).toEqual(before);
  await daemon.must("network", "create", "unsynced");
  await daemon.must("network", "rm", "unsynced");
});

test("a folder that turned read-only under a daemon", async () => {
  const { stateDir } = daemon;
  await must(["mount", "--rbind", stateDir, stateDir]); // with the namespaces in it
  await must(["mount", "-o", "remount,bind,ro", stateDir]);
  try {
    const before = [await daemon.state(), await host()];
    // The store is open and still works. What needs new files is refused with the reason.
    const { code, stderr } = await daemon.cli(["sandbox", "create", "--network", "net", "three"]);
    expect([code, stderr]).toEqual([1, expect.stringMatching(/EROFS|[Rr]ead-only file system/)]);
    expect(stderr).not.toContain(wording("src/api/status.ts", "internal error"));
    expect([await daemon.state(), await host()]).toEqual(before);
  } finally {
    await must(["umount", "-R", stateDir]);
  }
  await worksAgain();
});

test("a folder that is read-only from the start", async () => {
  const late = new Daemon(lab, await lab.host("l"));
  await must(["mount", "-t", "tmpfs", "-o", "ro,size=1m", "weft-test", late.stateDir]);
  const { code, stderr } = await late.host.execute(late.argv());
  expect(code).toBe(1);
  expect(stderr).toMatch(/(EROFS|[Rr]ead-only file system).*(writable|--state-dir)/);
  expect(existsSync(late.socket)).toBe(false);
});
