// Turns the seeds of peers into secrets for handshakes. Up to 0.7.0, a pair could also derive its keys from the seed and two counters.
//
// The counters go in the same transaction as the secrets of that kind. Without them, keys derived from such a secret could repeat nonces.
import type { Json } from "../store.ts";
import { type Edit, type Entries, isObject, type Migration, withoutKeys } from "./migration.ts";

const SECRETS = "secret/peer/";

export const handshakeKeys: Migration = {
  format: 4,
  *host(entries) {
    for (const [key, value] of entries) {
      if (!key.startsWith(SECRETS) || !isObject(value) || !isObject(value.secret) || value.secret.kind !== "seed") continue;
      const address = key.slice(SECRETS.length);
      yield [key, { ...value, secret: { ...value.secret, kind: "handshake" } }];
      // Hosts of a cluster answer a handshake in any case. A static peer only does so after its own upgrade.
      if (!entries.has(`cluster/peer/${address}`)) yield [`esp/old-file/${address}`, true];
      yield* lastAddress(entries, address);
    }
    yield* withoutKeys(entries, "esp/epoch", "esp/pair/", "esp/choice/");
  },
};

/** A pair that derived its keys kept the peer's last address with its counter. The first handshake needs it to get through a NAT. */
function lastAddress(entries: Entries, address: string): Edit[] {
  const key = `esp/address/${address}`;
  const ring = entries.get(`esp/pair/${address}`);
  if (entries.has(key) || makesHandshakes(entries.get(`esp/choice/${address}`))) return [];
  if (!isObject(ring) || !isObject(ring.remote) || ring.fingerprint === undefined) return [];
  return [[key, { ...ring.remote, fingerprint: ring.fingerprint }]];
}

const makesHandshakes = (stored: Json | undefined): boolean =>
  isObject(stored) && isObject(stored.choice) && stored.choice.keys === "handshake";
