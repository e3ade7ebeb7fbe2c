import { expect, it } from "vitest";
import { RING_KEY } from "../../../src/cluster/rows.ts";
import { withSealedRing } from "../../../src/cluster/sealed-store.ts";
import type { Change } from "../../../src/store/store.ts";
import { storeCompliance } from "../../compliance/store.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";

storeCompliance("with a sealed ring", async () => withSealedRing(new MemoryStore(), "authority"));

it("shows the ring to managers only", async () => {
  const store = new MemoryStore();
  const [manager, stranger] = [withSealedRing(store, "authority"), withSealedRing(store, "another")];
  const seen: Change[] = [];
  manager.watch("ring/", (changes) => seen.push(...changes));
  const value = { position: 1, keys: ["a secret"] };
  await manager.commit({ puts: [{ key: RING_KEY, value }] });
  expect([seen[0]!.value, (await manager.get(RING_KEY))!.value, (await manager.list(""))[0]!.value]).toEqual([value, value, value]);
  for (const reader of [store, stranger]) {
    const found = (await reader.get(RING_KEY))!.value;
    expect(typeof found).toBe("string");
    expect(Buffer.from(found as string, "base64").toString("latin1")).not.toContain("secret");
  }
});
