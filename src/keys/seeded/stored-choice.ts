// Whether a pair of a cluster makes handshakes, so that a restart without a manager doesn't go back to seeded keys. It isn't a part of the
// pair's secret, because version 0.6.0 must be able to read that after a downgrade.
import { z } from "zod";
import type { KeyMaterial } from "../../datapath/key-material.ts";
import { espChoiceKey } from "../../store/keys.ts";
import type { Put } from "../../store/store.ts";
import type { PeerHost } from "../peer.ts";
import { fingerprint } from "../seeds.ts";

const choice = z.discriminatedUnion("keys", [
  z.object({ keys: z.literal("handshake") }),
  /** `ignoredUntilMs`: initiations up to this time may be replays from before the peer's downgrade. */
  z.object({ keys: z.literal("fallen-back"), ignoredUntilMs: z.number() }),
]);

const stored = z.object({ fingerprint: z.string(), choice });

export type Choice = Readonly<z.infer<typeof choice>>;

export const HANDSHAKES: Choice = { keys: "handshake" };

export const choicePut = (address: string, seed: KeyMaterial, chosen: Choice): Put => ({
  key: espChoiceKey(address),
  value: { fingerprint: fingerprint(seed), choice: chosen },
});

/** Null: the pair has never made a handshake. An entry that can't be read may say that it has. */
export async function readChoice(host: Pick<PeerHost, "get">, address: string, seed: KeyMaterial): Promise<Choice | null> {
  const value = await host.get(espChoiceKey(address)).catch(() => undefined);
  if (value === null) return null;
  const { data } = stored.safeParse(value);
  if (data === undefined) return HANDSHAKES;
  return data.fingerprint === fingerprint(seed) ? data.choice : null;
}
