// The common tests for the stores of one host, and then those for files.
// @needs bundle
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Worker } from "node:worker_threads";
import { open } from "lmdb";
import { afterAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { LMDB_OPTIONS, openLmdbStore, readAhead } from "../../../src/store/lmdb.ts";
import { lmdbFailure } from "../../../src/store/lmdb-failures.ts";
import { probeLmdb } from "../../../src/store/lmdb-probe.ts";
import { MemoryStore } from "../../../src/store/memory.ts";
import { partOf } from "../../../src/store/part.ts";
import { storeCompliance } from "../../compliance/store.ts";

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-store-`));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
let files = 0;
const newPath = (): string => join(folder, `${++files}.mdb`);

storeCompliance("memory", async () => new MemoryStore());
storeCompliance("lmdb", () => openLmdbStore(newPath()));
storeCompliance("part of a store", async () => {
  const whole = new MemoryStore();
  const part = partOf(whole, "cluster/rows/");
  // Other parts count too, and their keys and changes must not be seen here.
  const commit = part.commit.bind(part);
  const others = ["cluster/row", "cluster/rows", "network/a"].map((key) => ({ key, value: 0 }));
  await whole.commit({ puts: others });
  part.commit = async (transaction) => {
    const result = await commit(transaction);
    await whole.commit({ puts: others });
    return result;
  };
  return part;
});

it.each([
  ["memory", async () => new MemoryStore()],
  ["lmdb", () => openLmdbStore(newPath())],
])("in %s keeps the order for all watchers if one of them commits, and writes nothing of a bad transaction", async (_, make) => {
  const store = await make();
  onTestFinished(() => store.close());
  let second: Promise<unknown> | undefined;
  const heard: string[] = [];
  store.watch("first", () => {
    second = store.commit({ puts: [{ key: "second", value: 2 }] });
  });
  store.watch("", (changes) => heard.push(...changes.map(({ key }) => key)));
  await store.commit({ puts: [{ key: "first", value: 1 }] });
  await second;
  expect(heard).toEqual(["first", "second"]);
  await expect(store.commit({ deletes: ["first"], puts: [{ key: "third", value: 3n as never }] })).rejects.toThrow("BigInt");
  expect((await store.list("")).map(({ key }) => key)).toEqual(["first", "second"]);
});

it("leaves the whole store open when a part is closed", async () => {
  const whole = new MemoryStore();
  const part = partOf(whole, "a/");
  let told = 0;
  part.watch("", () => told++);
  await part.close();
  expect(await whole.commit({ puts: [{ key: "a/b", value: 1 }] })).toMatchObject({ committed: true });
  expect(told).toBe(0);
});

it("that was read ahead has what was written, changed and deleted since", async () => {
  const path = newPath();
  const first = await openLmdbStore(path);
  await first.commit({ puts: ["kept", "changed", "deleted"].map((key) => ({ key, value: 1 })) });
  await first.close();
  const ahead = await readAhead(path);
  const second = await openLmdbStore(path);
  await second.commit({ puts: ["changed", "new"].map((key) => ({ key, value: 2 })), deletes: ["deleted"] });
  await second.close();
  const store = await openLmdbStore(path, { ahead });
  const survey = await store.survey("");
  expect(survey.entries.map(({ key, value }) => [key, value])).toEqual([
    ["changed", 2],
    ["kept", 1],
    ["new", 2],
  ]);
  expect(survey).toEqual(await store.survey("")); // the second one is read from the file
  await store.close();
});

/** A store with entries on many pages. */
async function filled(): Promise<string> {
  const path = newPath();
  const store = await openLmdbStore(path);
  for (let index = 0; index < 500; index++) void store.commit({ puts: [{ key: `endpoint/${index}`, value: "x".repeat(200) }] });
  await store.close();
  return path;
}

function overwrite(path: string, offset: number, bytes: Buffer): void {
  const fd = openSync(path, "r+");
  writeSync(fd, bytes, 0, bytes.length, offset);
  closeSync(fd);
}

describe("lmdb store", () => {
  it("keeps entries and revisions across a restart", async () => {
    const path = newPath();
    const first = await openLmdbStore(path);
    await first.commit({ puts: [{ key: "a", value: 1 }] });
    await first.commit({ puts: [{ key: "b", value: [2] }] });
    await first.close();
    const second = await openLmdbStore(path);
    expect(await second.list("")).toEqual([
      { key: "a", value: 1, revision: 1 },
      { key: "b", value: [2], revision: 2 },
    ]);
    expect(await second.commit({ puts: [{ key: "c", value: 3 }] })).toEqual({ committed: true, revision: 3 });
    await second.close();
  });

  it("is readable by its owner alone, whatever the umask, and so is one of an earlier version", async () => {
    const path = newPath();
    const modes = (): string[] => [path, `${path}-lock`].map((file) => (statSync(file).mode & 0o777).toString(8));
    const first = await openLmdbStore(path);
    expect(modes()).toEqual(["600", "600"]);
    await first.close();
    for (const file of [path, `${path}-lock`]) chmodSync(file, 0o644);
    const second = await openLmdbStore(path);
    expect(modes()).toEqual(["600", "600"]);
    await second.close();
  });

  it("writes what waits when it is closed", async () => {
    const path = newPath();
    const store = await openLmdbStore(path);
    const commit = store.commit({ puts: [{ key: "a", value: 1 }] });
    await store.close();
    expect(await commit).toEqual({ committed: true, revision: 1 });
  });

  const DAMAGE: readonly [string, (path: string) => void][] = [
    ["all zero", (path) => writeFileSync(path, Buffer.alloc(32768))],
    ["of something else", (path) => writeFileSync(path, Buffer.alloc(32768, "not a database "))],
    ["ten bytes long", (path) => writeFileSync(path, "0123456789")],
    ["cut off before its reserve", (path) => truncateSync(path, 65536)],
    ["without its first page", (path) => overwrite(path, 0, Buffer.alloc(4096, 0xff))],
    ["overwritten from the third page on", (path) => overwrite(path, 8192, Buffer.alloc(statSync(path).size - 12288, 0xff))],
  ];
  it.each(DAMAGE)("says DATA_LOSS of a file %s, names it and survives", async (_what, damage) => {
    const path = await filled();
    damage(path);
    const failure = await openLmdbStore(path).then(
      async (store) => {
        // Damage that LMDB doesn't notice must be found when the records are read.
        try {
          return await store.list("");
        } finally {
          await store.close();
        }
      },
      (error) => error,
    );
    expect(failure).toMatchObject({ code: "DATA_LOSS" });
    expect(failure.message).toContain(path);
    expect(failure.message).toContain("restore it from a backup");
  });

  it("ends its thread only after that has loaded LMDB, however soon the damage is found", async () => {
    const path = await filled();
    overwrite(path, 0, Buffer.alloc(4096));
    const emit = vi.spyOn(Worker.prototype, "emit");
    const { terminate } = Worker.prototype;
    const hadAnswered: boolean[] = [];
    vi.spyOn(Worker.prototype, "terminate").mockImplementation(function (this: Worker) {
      hadAnswered.push(emit.mock.calls.some(([event], at) => event === "message" && emit.mock.contexts[at] === this));
      return terminate.call(this);
    });
    onTestFinished(() => void vi.restoreAllMocks());
    await expect(openLmdbStore(path)).rejects.toMatchObject({ code: "DATA_LOSS" });
    expect(hadAnswered).toEqual([true]);
  });

  it("gives up a reader that comes to no end", async () => {
    const path = await filled();
    const script = `const db = require("lmdb").open({ path: ${JSON.stringify(path)}, ...${JSON.stringify(LMDB_OPTIONS)} });
      db.transactionSync(() => { console.log("held"); Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0); });`;
    const holder = spawn(process.execPath, ["-e", script], { cwd: ROOT, stdio: ["ignore", "pipe", "inherit"] });
    try {
      await once(holder.stdout, "data");
      expect(await probeLmdb(path, LMDB_OPTIONS, 300)).toBe(
        "a test read didn't finish within 0.3 s: its pages form a loop, or another process holds its lock",
      );
    } finally {
      holder.kill("SIGKILL");
      await once(holder, "close");
    }
    expect(await probeLmdb(path, LMDB_OPTIONS)).toBeNull();
  });

  it("says DATA_LOSS of a record whose bytes changed, by its checksum", async () => {
    const path = newPath();
    const store = await openLmdbStore(path);
    await store.commit({ puts: [{ key: "network/a", value: "10.0.0.0/24" }] });
    await store.close();
    const raw = open<string, string>({ path, noSubdir: true, encoding: "string" });
    raw.putSync("network/a", raw.get("network/a")!.replace("10.0", "10.1"));
    await raw.close();
    const again = await openLmdbStore(path);
    await expect(again.get("network/a")).rejects.toMatchObject({ code: "DATA_LOSS", message: expect.stringContaining("network/a") });
    await again.close();
  });

  it("acknowledges nothing into a file that was moved away, and goes on when it is back", async () => {
    const path = newPath();
    const store = await openLmdbStore(path);
    await store.commit({ puts: [{ key: "a", value: 1 }] });
    const change = () => store.commit({ puts: [{ key: "b", value: 2 }] });
    renameSync(path, `${path}.away`);
    await expect(change()).rejects.toMatchObject({ code: "UNAVAILABLE", message: expect.stringMatching(/the file is gone \(ENOENT\)/) });
    writeFileSync(path, "");
    await expect(change()).rejects.toThrow(/another file is in its place/);
    renameSync(`${path}.away`, path);
    expect(await change()).toEqual({ committed: true, revision: 2 });
    // Also with its whole folder.
    renameSync(dirname(path), `${dirname(path)}.away`);
    await expect(store.commit({ deletes: ["a"] })).rejects.toMatchObject({ code: "UNAVAILABLE" });
    renameSync(`${dirname(path)}.away`, dirname(path));
    expect(await store.list("")).toHaveLength(2);
    await store.close();
  });

  it("names a folder in the file's place", async () => {
    const path = newPath();
    mkdirSync(path);
    await expect(openLmdbStore(path)).rejects.toMatchObject({ code: "UNAVAILABLE", message: expect.stringContaining("move it away") });
  });

  it("outgrows the map that it began with", async () => {
    const store = await openLmdbStore(newPath(), { mapBytes: 256 * 1024 });
    for (let n = 0; n < 300; n++) await store.commit({ puts: [{ key: `a/${n}`, value: "x".repeat(2000) }] });
    expect(await store.list("a/")).toHaveLength(300);
    await store.close();
  });

  it("says RESOURCE_EXHAUSTED, and not that the file is damaged, should there be no room for a larger map", () => {
    const full = Object.assign(new Error("MDB_MAP_FULL: Environment mapsize limit reached"), { code: -30792 });
    expect(lmdbFailure("/s", "write", full)).toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      message: expect.stringContaining("cannot write the store /s"),
    });
  });
});
