// Who this host is in its cluster, as it is stored: its names and numbers apart from its secrets. Only the certificate is ever sent.

import { z } from "zod";
import { WeftError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { changeOf, type Machine, storedMachine, updated } from "../../base/machine.ts";
import { readBy } from "../../records/read.ts";
import { CLUSTER_SECRETS_KEY as SECRETS_KEY, CLUSTER_SELF_KEY as SELF_KEY } from "../../store/keys.ts";
import type { Json, Put, Store } from "../../store/store.ts";
import type { RandomBytes } from "../random-id.ts";
import { hostLocation } from "../rows.ts";

const self = z.object({
  clusterId: z.string().min(1),
  id: z.string().min(1),
  number: z.int().min(1),
  name: z.string().min(1),
  /** Where others currently reach this host. */
  addresses: z.array(z.string()).min(1),
  /** The addresses that count again as soon as this host has one of them: see own-place.ts. Null: unknown, until other hosts answer. */
  home: z.array(z.string()).min(1).nullable(),
  /** Whether they were chosen with --advertise-address. */
  isAdvertised: z.literal(true).optional(),
  /** What --advertise-address names instead, if that is a public address or a DNS name. */
  advertised: z.object({ host: z.string().min(1), clusterPort: z.int(), espPort: z.int() }).optional(),
  /** What this host has last found out about its public address and its site: see locator.ts. */
  location: hostLocation.optional(),
  /** Whether it has joined with --roaming. Null: unknown. */
  roams: z.boolean().nullable(),
  authorities: z.array(z.string()).min(1),
  certificate: z.string(),
  /** Where managers were reachable when this host joined. The rows have newer addresses, but those may be outdated too. */
  managers: z.array(z.string()),
  /** The DNS names by which it has joined: "db-1.example:7946". They may still lead to a manager when its address has changed. */
  managerNames: z.array(z.string()).optional(),
  /** How it has last reached other hosts through its HTTP proxy: see proxy-routes.ts. */
  proxyRoutes: z.array(z.object({ place: z.string(), target: z.object({ host: z.string(), port: z.int() }), node: z.string() })).optional(),
  /** How often this host has started as a member. Stored before its first use, so a restart outbids old claims about the host. */
  life: z.int().min(0),
  /** Random numbers of the latest starts. Managers use them to tell this host from another one with a copy of its state directory. */
  starts: z.array(z.string()).optional(),
  /** The machine that this host is known to be, and whether it has found that it is a clone instead: see clone-check.ts. */
  machine: storedMachine.optional(),
  isClone: z.literal(true).optional(),
  /** When an administrator last let a clone replace the machine that was this host. */
  replacedAt: z.string().optional(),
  joinedAt: z.string(),
});
export type StoredSelf = Readonly<z.infer<typeof self>>;

const secrets = z.object({
  /** PEM: the key of the certificate. */
  key: z.string(),
  /** PEM: X25519. */
  exchangeKey: z.string(),
  /** PEM: the authority's key. Null: this host is a worker. */
  authorityKey: z.string().nullable(),
});
export type StoredSecrets = Readonly<z.infer<typeof secrets>>;

/**
 * The initial place of a host that gets these addresses when it enters a cluster. `advertised`: addresses chosen by the administrator;
 * empty: none.
 */
export const firstPlace = (addresses: string[], advertised: string): Pick<StoredSelf, "addresses" | "home" | "isAdvertised"> => ({
  ...{ addresses, home: addresses },
  ...(advertised === "" ? {} : { isAdvertised: true }),
});

export interface Membership {
  readonly self: StoredSelf;
  readonly secrets: StoredSecrets;
}

const START_BYTES = 8;
const STARTS_KEPT = 20;

/** Null: this host isn't in a cluster. */
export async function readMembership(store: Store): Promise<Membership | null> {
  const [stored, hidden] = await Promise.all([store.get(SELF_KEY), store.get(SECRETS_KEY)]);
  if (stored === null) return null;
  try {
    return { self: readBy(self, stored.value), secrets: readBy(secrets, hidden?.value ?? null) };
  } catch (error) {
    const { message } = error as Error;
    throw new WeftError("DATA_LOSS", `cannot read this host's membership in its cluster (${message}): leave with --force, and join again`);
  }
}

const putOf = (key: string, value: object): Put => ({ key, value: value as Json });

export async function writeMembership(store: Store, { self, secrets }: Membership): Promise<void> {
  await store.commit({ puts: [putOf(SELF_KEY, self), putOf(SECRETS_KEY, secrets)] });
}

export async function deleteMembership(store: Store): Promise<void> {
  await store.commit({ deletes: [SELF_KEY, SECRETS_KEY] });
}

interface Starting {
  readonly store: Store;
  readonly log: Logger;
  readonly randomBytes: RandomBytes;
  readonly machine?: Machine;
}

/**
 * Counts this start. If the count can't be stored, the host keeps its last number, because a full disk mustn't cut it off from its cluster.
 */
export async function nextLife({ store, log, randomBytes, machine }: Starting, membership: Membership): Promise<Membership> {
  const { self } = membership;
  const starts = [...(self.starts ?? []), Buffer.from(randomBytes(START_BYTES)).toString("hex")].slice(-STARTS_KEPT);
  const same = machine !== undefined && changeOf(self.machine, machine) === null ? { machine: updated(self.machine, machine) } : {};
  const next = { ...membership, self: { ...self, life: self.life + 1, starts, ...same } };
  try {
    await writeMembership(store, next);
    return next;
  } catch (error) {
    log.warn(
      { err: error },
      "cannot update the start counter: other hosts may confuse this host's gossip with that from before the restart",
    );
    return membership;
  }
}
