// Whether a host uses its static peers' keys, depending on what it has stored about its machine.
import { expect, it } from "vitest";
import { WeftError } from "../../../src/base/errors.ts";
import { CopiedPeers } from "../../../src/keys/copied-peers.ts";
import { ESP_MACHINE_KEY } from "../../../src/store/keys.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";

const PEER = "192.0.2.2";

async function holdsBack(store: MemoryStore): Promise<boolean> {
  const copied = new CopiedPeers({ id: "a", firmware: "", macs: [] }, ["192.0.2.1"]);
  await copied.read(store, [PEER]);
  return copied.has(PEER);
}

it("uses the keys if an earlier version has stored no machine", async () => {
  expect(await holdsBack(new MemoryStore())).toBe(false);
});

it("holds them back if the stored machine has another format, or a wrong checksum", async () => {
  const store = new MemoryStore();
  await store.commit({ puts: [{ key: ESP_MACHINE_KEY, value: { machine: 7 } }] });
  expect(await holdsBack(store)).toBe(true);
  store.get = () => Promise.reject(new WeftError("DATA_LOSS", "damaged"));
  expect(await holdsBack(store)).toBe(true);
});
