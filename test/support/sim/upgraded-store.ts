// What a daemon does to the state directory of the previous release before it uses it.
import { FIRST_FORMAT, migrateHost } from "../../../src/store/migrations/index.ts";
import { MemoryStore } from "../fakes/memory-store.ts";

/** Returns a migrated copy. The directory stays as it is, and so is the way back. */
export async function upgradedStore(directory: MemoryStore): Promise<MemoryStore> {
  const store = new MemoryStore(directory);
  const entries = new Map((await store.list("")).map(({ key, value }) => [key, value]));
  const edits = [...migrateHost(entries, FIRST_FORMAT)];
  await store.commit({
    puts: edits.flatMap(([key, value]) => (value === undefined ? [] : { key, value })),
    deletes: edits.flatMap(([key, value]) => (value === undefined ? key : [])),
  });
  return store;
}
