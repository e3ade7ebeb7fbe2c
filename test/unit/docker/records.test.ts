// What the plugin stores about containers that Docker has removed.
import { expect, it } from "vitest";
import { DockerRecords } from "../../../src/docker/records.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";

const LISTS = { egress: ["api.example.com:443"] };

it("keeps the allowlists of the last thousand removed containers, because a backup may bring them back", async () => {
  const store = new MemoryStore();
  const before = await DockerRecords.open(store);
  // The store orders its keys the other way.
  const ids = Array.from({ length: 1003 }, (_, n) => `c${9999 - n}`);
  for (const id of ids) await before.keepLists(id, LISTS);
  await before.setGivenLabels(ids[5]!, ["weft.egress"]);
  await (await DockerRecords.open(store)).forgetContainers(new Set([ids[0]!]));
  const after = await DockerRecords.open(store);
  expect(ids.filter((id) => after.keptLists(id) === undefined)).toEqual(ids.slice(1, 3));
  expect([after.keptLists(ids[5]!), after.givenLabels(ids[5]!)]).toEqual([LISTS, undefined]);
});
