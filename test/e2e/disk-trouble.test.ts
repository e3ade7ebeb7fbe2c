// Slow, failing and read-only disks under a daemon: clients that wait for a change to be stored wait or get the reason, and all others are
// served. When the disk works again, the daemon uses it without a restart.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { DiskDouble } from "../support/failures/disk-double.ts";
import { type Host, Lab, must, namespaceMounts } from "../support/hosts.ts";
import { diagnosedIn } from "../support/status.ts";
import { wording } from "../support/wording.ts";

const lab = new Lab();
const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-disk-`));
let disk: DiskDouble;
let daemon: Daemon;
let box: Host;

beforeAll(async () => {
  lab.defer(() => rmSync(folder, { recursive: true, force: true }));
  disk = await DiskDouble.make(folder);
  daemon = await Daemon.start(lab, await lab.host("h"), { env: disk.env });
  await daemon.must("network", "create", "--subnet", "10.98.0.0/24", "net");
  for (const name of ["one", "two"]) await daemon.must("sandbox", "create", "--network", "net", name);
  box = await daemon.enter("one");
});
afterAll(() => lab.dispose());

const warnings = async (): Promise<string> => (await daemon.api.call("node", "Status", {})).warnings.join("\n");

test("names are answered while the disk takes three seconds for a sync", async () => {
  disk.slow(3000);
  const change = daemon.api.call("network", "Create", { name: "slow" });
  let isOver = false;
  change.finally(() => (isOver = true)).catch(() => {});
  const ask = (): Promise<string> => box.must(["dig", "+time=6", "+tries=1", "+short", "two", "@127.0.0.11"]);
  expect(await Promise.all([ask(), ask(), ask()])).toEqual(Array(3).fill("10.98.0.3\n"));
  expect(isOver).toBe(false);
  await change;
  disk.good();
});

test("a disk that fails refuses changes with the reason, harms nothing else, and is used again when it works", async () => {
  disk.fail("EIO");
  for (let n = 0; n < 3; n++) {
    const { code, stderr } = await daemon.cli(["network", "create", "more"]);
    expect([code, stderr]).toEqual([1, expect.stringMatching(/cannot write the store .*EIO/)]);
  }
  expect(await warnings()).toMatch(/none can start or change: cannot write the store/);
  expect(await box.reaches("10.98.0.3")).toBe(true);
  disk.good();
  await daemon.must("network", "create", "more");
  expect(await warnings()).toBe("");
});

test("1,500 refused changes harm nothing", async () => {
  const script = `import { openLmdbStore } from ${JSON.stringify(join(ROOT, "src/store/lmdb.ts"))};
    import { rmSync, writeFileSync } from "node:fs";
    const store = await openLmdbStore(${JSON.stringify(join(folder, "s.lmdb"))});
    const put = (value) => store.commit({ puts: [{ key: "a", value }] });
    await put(1);
    writeFileSync(process.env.WEFT_TEST_DISK, "fail 5");
    let refused = 0;
    for (let n = 0; n < 1500; n++) await put("x".repeat(n)).catch(() => refused++);
    rmSync(process.env.WEFT_TEST_DISK);
    console.log(refused, (await put(2)).revision);
    await store.close();`;
  writeFileSync(join(folder, "refused.mjs"), script);
  expect(await must([process.execPath, join(folder, "refused.mjs")], { env: disk.env })).toBe("1500 2\n");
});

test("a daemon starts on a directory that is read-only, serves what is stored, and changes it when it may", async () => {
  const { stateDir } = daemon;
  await daemon.killWeft();
  await must(["mount", "--rbind", stateDir, stateDir]); // with the namespaces in it
  await must(["mount", "-o", "remount,bind,ro", stateDir]);
  try {
    const socket = join(folder, "api.sock");
    const late = daemon.host.background([...daemon.argv(), "--socket", socket], disk.env);
    try {
      await must([daemon.argv()[0]!, "--socket", socket, "status", "--wait", "20s"]);
      const weft = (...args: string[]) => daemon.cli(["--socket", socket, ...args]);
      expect(await box.reaches("10.98.0.3")).toBe(true);
      expect((await weft("status")).stdout).toMatch(/none can start or change: cannot write the store .*read-only/);
      expect(await weft("network", "create", "late")).toMatchObject({ code: 1, stderr: expect.stringMatching(/read-only/) });
      await must(["mount", "-o", "remount,bind,rw", stateDir]);
      expect(await weft("network", "create", "late")).toMatchObject({ code: 0 });
      const unwritable = async (): Promise<string[]> => diagnosedIn((await weft("status", "--format", "json")).stdout, "store-unwritable");
      await eventually("the warning is gone", async () => (await unwritable()).length === 0);
    } finally {
      await late.end();
    }
  } finally {
    await must(["umount", "-l", stateDir]);
  }
  await daemon.start();
  expect(await daemon.must("network", "ls")).toContain("late");
});

test("after a reboot with a read-only directory, the host's rules come as soon as it is writable", async () => {
  // Another network namespace is to the daemon what another boot is: what it knows of interfaces isn't valid there.
  const [before, after, outside] = [await lab.host("b1"), await lab.host("b2"), await lab.host("b3")];
  await lab.wire([after, "eth0", "192.0.2.1/24"], [outside, "eth0", "192.0.2.2/24"]);
  const other = new Daemon(lab, before);
  await must(["mount", "-t", "tmpfs", "-o", "size=4m", "weft-test", other.stateDir]);
  await other.start();
  await other.must("network", "create", "--subnet", "10.97.0.0/24", "net");
  await other.sigterm();
  await must(["mount", "-o", "remount,ro", other.stateDir]);
  const socket = join(folder, "reboot.sock");
  const late = after.background([...other.argv(), "--socket", socket]);
  const weft = async (...args: string[]) => (await other.cli(["--socket", socket, ...args])).stdout;
  try {
    await must([other.argv()[0]!, "--socket", socket, "status", "--wait", "60s"]);
    expect(late.stderr).toMatch(/cannot write .*\/lock: EROFS: read-only file system.*mount it writable/);
    expect(late.stderr).not.toContain("EBADF");
    expect(late.stderr).not.toContain(wording("src/base/errors.ts", "free some space"));
    expect(await weft("status")).toMatch(/no ports are published: cannot write .*forwarding\.json.*read-only.*mount it writable/);
    const rules = (): Promise<string> => after.must(["nft", "list", "ruleset"]);
    expect(await rules()).not.toContain("masquerade");
    await must(["mount", "-o", "remount,rw", other.stateDir]);
    await eventually("networks reach out", async () => (await rules()).includes("masquerade")); // audits are a minute apart
    expect(diagnosedIn(await weft("status", "--format", "json"), "nftables-failed")).toEqual([]);
  } finally {
    await late.end();
  }
  await other.start();
});

test("purge takes from the host what it can where the directory can't be written, and the rest later", async () => {
  const other = new Daemon(lab, await lab.host("p"));
  await must(["mount", "-t", "tmpfs", "-o", "size=4m", "weft-test", other.stateDir]);
  await other.start();
  await other.must("network", "create", "--subnet", "10.99.0.0/24", "net");
  await other.must("sandbox", "create", "--network", "net", "box");
  await other.killWeft();
  await must(["mount", "-o", "remount,ro", other.stateDir]);
  const purge = () => other.host.execute([...other.argv(), "--purge", "-y"]);
  const { code, stdout } = await purge();
  expect([code, stdout]).toEqual([
    1,
    expect.stringMatching(/removed interface br-[\s\S]*could not remove .*EROFS|ead-only[\s\S]*keeping the state directory/),
  ]);
  expect((await other.host.links()).map(({ ifname }) => ifname)).toEqual(["lo"]);
  expect(namespaceMounts(other.stateDir)).toEqual([]);
  await must(["mount", "-o", "remount,rw", other.stateDir]);
  expect(await purge()).toMatchObject({ code: 0 });
  await other.start();
});
