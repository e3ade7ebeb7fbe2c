// What seeded keys need on the disk: each pair's ring, and the number of this host's starts. A damaged one fails closed (../stored.ts).
import { z } from "zod";
import type { KeyMaterial } from "../../datapath/key-material.ts";
import { ESP_EPOCH_KEY, espPairKey } from "../../store/keys.ts";
import type { Json, Store } from "../../store/store.ts";
import type { PeerHost } from "../peer.ts";
import { fingerprint } from "../seeds.ts";
import { readStored } from "../stored.ts";

const session = z.object({ epoch: z.int().min(0), tag: z.int().min(0) });

const storedRing = z.object({
  /** Fingerprint of the seed that the ring belongs to. */
  fingerprint: z.string(),
  index: z.int().min(0),
  peer: session.nullable(),
  /** Where the peer's ESP is sent. Absent: to the peer's own address. */
  remote: z
    .object({ address: z.string(), port: z.int().min(1).max(65535) })
    .nullable()
    .optional(),
});

type StoredRing = Readonly<z.infer<typeof storedRing>>;

/** How far the ring of a pair has advanced, the peer's newest session, and where the peer is. */
export type Ring = Omit<StoredRing, "fingerprint">;

const epoch = z.int().min(0);

/** Null if nothing is stored. */
export const readStoredRing = (value: Json, address: string): StoredRing | null =>
  value === null ? null : readStored(storedRing, `key ring of peer ${address}`, value);

export const readStoredEpoch = (value: Json): number => (value === null ? 0 : readStored(epoch, "count of this host's starts", value));

/** Reads the ring that belongs to `seed`. A ring of another seed is ignored. */
export async function readRing(host: Pick<PeerHost, "get">, address: string, seed: KeyMaterial): Promise<Ring> {
  const stored = readStoredRing(await host.get(espPairKey(address)), address);
  return stored?.fingerprint === fingerprint(seed) ? stored : { index: 0, peer: null };
}

/** Resolves when the ring survives a crash. */
export async function storeRing(host: Pick<PeerHost, "put">, address: string, seed: KeyMaterial, ring: Ring): Promise<void> {
  const value = { fingerprint: fingerprint(seed), ...ring };
  await host.put([{ key: espPairKey(address), value: value as unknown as Json }]);
}

/** Numbers the starts of this host, so no two sessions derive the same key. A number is stored before its first use. */
export class EpochCounter {
  readonly #store: Store;
  #epoch: number | null = null;

  constructor(store: Store) {
    this.#store = store;
  }

  /** The epoch of this start. */
  async current(): Promise<number> {
    return this.#epoch ?? (await this.next());
  }

  async next(): Promise<number> {
    const entry = await this.#store.get(ESP_EPOCH_KEY);
    const next = Math.max(readStoredEpoch(entry?.value ?? null), this.#epoch ?? 0) + 1;
    await this.#store.commit({ puts: [{ key: ESP_EPOCH_KEY, value: next }], deletes: [] });
    this.#epoch = next;
    return next;
  }
}
