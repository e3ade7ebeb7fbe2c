// The rules for every store (src/store/store.ts). The tests in test/unit/store apply them to each implementation.
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { Change, Json, Store, Transaction } from "../../src/store/store.ts";

export function storeCompliance(name: string, make: () => Promise<Store>): void {
  describe(`store compliance: ${name}`, () => {
    let store: Store;
    beforeEach(async () => {
      store = await make();
    });
    afterEach(() => store.close());

    const put = (key: string, value: Json) => store.commit({ puts: [{ key, value }] });
    /** Commits and returns the revision, which increases by one or more. */
    const written = async (transaction: Transaction): Promise<number> => {
      const result = await store.commit(transaction);
      if (!result.committed) throw new Error(`conflict at ${result.conflict}`);
      return result.revision;
    };

    it("has nothing at first", async () => {
      expect(await store.list("")).toEqual([]);
      expect(await store.get("network/a")).toBeNull();
    });

    it("gives back what was put, with the revision of its commit", async () => {
      const value = { text: "ü", number: 1.5, list: [1, null, true], nested: { a: "b" } };
      const revision = await written({ puts: [{ key: "network/a", value }] });
      expect(revision).toBeGreaterThan(0);
      expect(await store.get("network/a")).toEqual({ key: "network/a", value, revision });
    });

    it("keeps no reference to a value", async () => {
      const value = { list: [1] };
      await put("a", value);
      value.list.push(2);
      const read = (await store.get("a"))!.value as { list: number[] };
      expect(read.list).toEqual([1]);
      read.list.push(3);
      expect((await store.get("a"))!.value).toEqual({ list: [1] });
    });

    it("lists by prefix in the order of keys", async () => {
      for (const key of ["network/b", "endpoint/a", "network/a", "networks", "network/aa", "z"]) await put(key, key);
      expect((await store.list("network/")).map((entry) => entry.key)).toEqual(["network/a", "network/aa", "network/b"]);
      expect((await store.list("")).map((entry) => entry.key)).toEqual([
        "endpoint/a",
        "network/a",
        "network/aa",
        "network/b",
        "networks",
        "z",
      ]);
      expect(await store.list("nothing")).toEqual([]);
    });

    it("writes all of a transaction under one revision", async () => {
      const before = await written({ puts: [{ key: "old", value: 1 }] });
      const revision = await written({
        puts: [
          { key: "a", value: 1 },
          { key: "b", value: 2 },
        ],
        deletes: ["old", "never"],
      });
      expect((await store.list("")).map(({ key, revision }) => [key, revision])).toEqual([
        ["a", revision],
        ["b", revision],
      ]);
      expect(revision).toBeGreaterThan(before);
    });

    it("writes nothing when a check fails, and names the key", async () => {
      const revision = await written({ puts: [{ key: "a", value: 1 }] });
      const stale = await store.commit({ checks: [{ key: "a", revision: revision + 6 }], puts: [{ key: "b", value: 1 }], deletes: ["a"] });
      expect(stale).toEqual({ committed: false, conflict: "a" });
      const taken = await store.commit({ checks: [{ key: "a", revision: 0 }], puts: [{ key: "a", value: 2 }] });
      expect(taken).toEqual({ committed: false, conflict: "a" });
      expect(await store.list("")).toEqual([{ key: "a", value: 1, revision }]);
    });

    it("writes when checks hold: the right revision, or absence", async () => {
      const before = await written({ puts: [{ key: "a", value: 1 }] });
      const revision = await written({
        checks: [
          { key: "a", revision: before },
          { key: "b", revision: 0 },
        ],
        puts: [{ key: "a", value: 2 }],
      });
      expect(revision).toBeGreaterThan(before);
      expect(await store.get("a")).toEqual({ key: "a", value: 2, revision });
    });

    it("lets one of many that race for a key win", async () => {
      const results = await Promise.all(
        Array.from({ length: 20 }, (_, index) => store.commit({ checks: [{ key: "a", revision: 0 }], puts: [{ key: "a", value: index }] })),
      );
      expect(results.filter((result) => result.committed)).toHaveLength(1);
      expect((await store.get("a"))!.value).toBe(results.findIndex((result) => result.committed));
    });

    it("tells nobody of a commit that changes nothing, and returns the revision", async () => {
      const revision = await written({ puts: [{ key: "a", value: 1 }] });
      let told = 0;
      store.watch("", () => told++);
      expect(await written({ deletes: ["never"] })).toBeGreaterThanOrEqual(revision);
      expect(told).toBe(0);
      expect(await written({ puts: [{ key: "b", value: 1 }] })).toBeGreaterThan(revision);
    });

    it("tells watchers of their prefix, in order, before the commit resolves", async () => {
      const heard: Change[] = [];
      const stop = store.watch("network/", (changes) => heard.push(...changes));
      const commits = [
        { puts: [{ key: "network/a", value: 1 }] },
        { puts: [{ key: "endpoint/a", value: 1 }] },
        { puts: [{ key: "network/a", value: 2 }] },
        { deletes: ["network/a"] },
      ].map(written);
      const first = await commits[0]!;
      expect(heard[0]).toEqual({ key: "network/a", value: 1, deleted: false, revision: first });
      const [, , third, fourth] = await Promise.all(commits);
      expect(heard.map(({ value, deleted, revision }) => [value, deleted, revision])).toEqual([
        [1, false, first],
        [2, false, third],
        [null, true, fourth],
      ]);
      stop();
      await put("network/b", 1);
      expect(heard).toHaveLength(3);
    });

    it("does not tell watchers of a refused transaction", async () => {
      let told = 0;
      store.watch("", () => told++);
      await store.commit({ checks: [{ key: "a", revision: 9 }], puts: [{ key: "a", value: 1 }] });
      expect(told).toBe(0);
    });

    it("refuses work once closed, and closes twice", async () => {
      await store.close();
      await store.close();
      await expect(put("a", 1)).rejects.toMatchObject({ code: "UNAVAILABLE" });
      await expect(store.get("a")).rejects.toMatchObject({ code: "UNAVAILABLE" });
      await expect(store.list("")).rejects.toMatchObject({ code: "UNAVAILABLE" });
    });
  });
}
