// The store on a file system that is full or read-only.
// @needs bundle
import { execFileSync } from "node:child_process";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { refillReserve } from "../../../src/base/reserve.ts";
import { openLmdbStore } from "../../../src/store/lmdb.ts";
import { copyPathOf } from "../../../src/store/lmdb-copy.ts";
import { refill } from "../../../src/store/lmdb-reserve.ts";
import { FORMAT } from "../../../src/store/migrations/index.ts";
import { expectRemedy } from "../../support/diagnostics.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { readStoreFile, writeStoreFile } from "../../support/store-files.ts";

const mounted = async (test: (mount: string) => Promise<void>): Promise<void> => {
  const mount = temporaryFolder();
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=1m", "weft-test", mount]);
  try {
    await test(mount);
  } finally {
    // The library never closes a file that it has opened on a read-only file system.
    execFileSync("umount", ["--lazy", mount]);
  }
};

it("says RESOURCE_EXHAUSTED when the disk is full, keeps what was there and goes on", () =>
  mounted(async (mount) => {
    const store = await openLmdbStore(join(mount, "store.mdb"));
    let failure: unknown;
    let stored = 0;
    for (; stored < 1000 && failure === undefined; stored++) {
      await store.commit({ puts: [{ key: `a/${stored}`, value: "x".repeat(2000) }] }).catch((error) => {
        failure = error;
      });
    }
    expect(failure).toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      message: expect.stringMatching(/no space left.*ENOSPC.*free some space/),
    });
    expect(await store.list("a/")).toHaveLength(stored - 1);
    await expectRemedy(
      "store-unwritable",
      () => [store.warning],
      async ({ remedy }) => {
        expect(remedy).toContain("free some space");
        execFileSync("mount", ["-o", "remount,size=4m", mount]);
        expect(await store.commit({ deletes: ["a/0", "a/1", "a/2"] })).toEqual({ committed: true, revision: stored });
      },
    );
    await store.close();
  }));

it("says FORBIDDEN on a read-only file system", () =>
  mounted(async (mount) => {
    execFileSync("mount", ["-o", "remount,ro", mount]);
    await expect(openLmdbStore(join(mount, "store.mdb"))).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringMatching(/EROFS.*read-only/),
    });
  }));

const OLD = { "kubernetes/nodes/b": { name: "b" } };
const CHANGE = { puts: [{ key: "a", value: 1 }] };

const fill = (mount: string): void => expect(() => writeFileSync(join(mount, "filler"), Buffer.alloc(2 ** 23))).toThrow("ENOSPC");

it("migrates a store and keeps its copy on a full disk, with the reserves of the earlier release", () =>
  mounted(async (mount) => {
    const path = join(mount, "store.mdb");
    execFileSync("mount", ["-o", "remount,size=6m", mount]);
    await writeStoreFile(path, 1, OLD);
    refill(path, 2 ** 16);
    refillReserve(mount);
    fill(mount);
    const store = await openLmdbStore(path);
    expect(await store.commit(CHANGE)).toMatchObject({ committed: true });
    await store.close();
    expect(await readStoreFile(path)).toMatchObject({ format: FORMAT, entries: { a: 1, "kubernetes/nodes/b": { createdAt: "" } } });
    expect(existsSync(copyPathOf(path))).toBe(true);
  }));

it.each([
  ["full", "ENOSPC", fill, (mount: string) => rmSync(join(mount, "filler"))],
  [
    "read-only",
    "EROFS",
    (mount: string) => execFileSync("mount", ["-o", "remount,ro", mount]),
    (mount: string) => execFileSync("mount", ["-o", "remount,rw", mount]),
  ],
])("opens a store of an earlier format on a %s disk, and migrates it when that ends", (_kind, errno, begin, end) =>
  mounted(async (mount) => {
    const path = join(mount, "store.mdb");
    await writeStoreFile(path, 1, OLD);
    begin(mount);
    const store = await openLmdbStore(path);
    expect(await store.get("kubernetes/nodes/b")).toMatchObject({ value: { name: "b", createdAt: "" } });
    await expect(store.commit(CHANGE)).rejects.toThrow(errno);
    end(mount);
    expect(await store.commit(CHANGE)).toMatchObject({ committed: true });
    await store.close();
    expect(await readStoreFile(path)).toMatchObject({ format: FORMAT, entries: { a: 1, "kubernetes/nodes/b": { createdAt: "" } } });
    expect(existsSync(copyPathOf(path))).toBe(true);
  }),
);
