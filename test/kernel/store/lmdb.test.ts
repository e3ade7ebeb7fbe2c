// The store on a file system that is full or read-only.
// @needs bundle
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { expect, it } from "vitest";
import { openLmdbStore } from "../../../src/store/lmdb.ts";
import { expectRemedy } from "../../support/diagnostics.ts";
import { temporaryFolder } from "../../support/folders.ts";

const mounted = async (test: (mount: string) => Promise<void>): Promise<void> => {
  const mount = temporaryFolder();
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=1m", "weft-test", mount]);
  try {
    await test(mount);
  } finally {
    execFileSync("umount", [mount]);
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
