// How far the replacement after a theft has come. It is a row of the cluster, so the command continues after a crash, on any manager.
//
//   certificate/theft   exists until Weft has replaced and revoked all that it can
//
// Each step changes this row in the same transaction as the secrets, so no step happens twice.
import { z } from "zod";
import { WeftError } from "../base/errors.ts";
import type { DoorRows } from "../cluster/door-rows.ts";
import type { DoorRowChange } from "../cluster/protocol.ts";
import { CERTIFICATE_PREFIX } from "../cluster/rows.ts";
import type { Json } from "../store/store.ts";

const KEY = `${CERTIFICATE_PREFIX}theft`;

const record = z.object({
  beganAt: z.string(),
  /** The fingerprint of the cluster's stolen CA. */
  former: z.string(),
  /** The fingerprint of its successor, once no host trusts the stolen one. */
  authority: z.string().exactOptional(),
  /** The ids of the hosts that have got new secrets, or could have. */
  holders: z.array(z.string()),
  /** The thumbprint of the key that the ACME account is getting. */
  nextAccount: z.string().exactOptional(),
  /** changed: the account has a new key. abandoned: the cluster has another account, and the old one may still work. */
  account: z.enum(["none", "changed", "abandoned"]).exactOptional(),
  /** Set once the stolen certificates are listed: how many there were, and whether the root for private names was replaced. */
  domains: z.object({ certificates: z.int(), hasNewRoot: z.boolean() }).exactOptional(),
});
export type TheftRecord = Readonly<z.infer<typeof record>>;

const rowIn = (rows: DoorRows): Json => rows.list(KEY).get(KEY) ?? null;

/** Null: no replacement is under way. One that can't be read begins again. */
export const recordIn = (rows: DoorRows): TheftRecord | null => record.safeParse(rowIn(rows)).data ?? null;

/** Returns the change that stores the record. Null removes it. */
export const putRecord = (rows: DoorRows, after: TheftRecord | null): DoorRowChange => ({
  key: KEY,
  before: rowIn(rows),
  after: after as Json,
});

/** The issuer changes the same rows. A change that loses against it is made again in the next round. */
export async function unlessChanged(change: Promise<void>): Promise<void> {
  try {
    await change;
  } catch (error) {
    if (!(error instanceof WeftError && error.code === "UNAVAILABLE")) throw error;
  }
}
