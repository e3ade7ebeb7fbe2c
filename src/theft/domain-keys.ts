// Replaces the keys of the cluster's domains: that of the ACME account, the root for private names, and those of the certificates.
// Call these functions only when no host trusts the stolen CA any more. Until then, each new secret would be sealed for that one too.
import type { DoorRows } from "../cluster/door-rows.ts";
import type { DoorRowChange } from "../cluster/protocol.ts";
import { SECRET_PREFIX } from "../cluster/rows.ts";
import { thumbprintOf } from "../doors/certificates/acme.ts";
import type { KeyChange } from "../doors/certificates/key-change.ts";
import { Certificates, earlierIn } from "../doors/certificates/rows.ts";
import { addStolen, heldStolen, renewStolen, stolenIn } from "../doors/certificates/stolen.ts";
import { authorityId, createNodeKey } from "../trust/authority.ts";
import { createSiteAuthority } from "../trust/site-authority.ts";
import { putRecord, recordIn, type TheftRecord } from "./record.ts";

/** The account's next key is stored before the CA hears of it. Issuers don't read this row, so they register no account for it. */
const NEXT_ACCOUNT = `${SECRET_PREFIX}next-account`;

/** Asks the CA to give the account of `oldKey` the new one. */
export type ChangeKey = (oldKey: string, newKey: string) => Promise<KeyChange>;

/** Returns the record. Throws if another command has removed it. */
function currentRecord(rows: DoorRows): TheftRecord {
  const record = recordIn(rows);
  if (record === null) throw new Error("another command has finished the replacement");
  return record;
}

/** Gives the ACME account a new key. If that rejects, the old key stays in use. */
export async function replaceAccount(rows: DoorRows, changeKey: ChangeKey, nowMs: number): Promise<void> {
  for (let record = currentRecord(rows); record.account === undefined; record = currentRecord(rows)) {
    const next = rows.list(NEXT_ACCOUNT).get(NEXT_ACCOUNT);
    if (typeof next === "string") await switchAccount(rows, next, changeKey, nowMs);
    else if (new Certificates(rows).publicPart("account") === null) await rows.change([putRecord(rows, { ...record, account: "none" })]);
    else {
      const { privateKey } = createNodeKey();
      const noted = putRecord(rows, { ...record, nextAccount: thumbprintOf(privateKey) });
      await rows.change([noted, { key: NEXT_ACCOUNT, before: null, after: privateKey }]);
    }
  }
}

async function switchAccount(rows: DoorRows, next: string, changeKey: ChangeKey, nowMs: number): Promise<void> {
  const certificates = new Certificates(rows);
  const oldKey = certificates.keyOf("account");
  const outcome = oldKey === null ? "unknown" : await changeKey(oldKey, next);
  const record = currentRecord(rows);
  // The CA may already have a key that an earlier replacement has left. That one is stolen too, and is replaced in the next round.
  const isNew = record.nextAccount === thumbprintOf(next);
  await rows.change([
    ...certificates.putSingle("account", thumbprintOf(next), next),
    { key: NEXT_ACCOUNT, before: next, after: null },
    addStolen(rows, { accounts: [certificates.publicPart("account") ?? []].flat() }, nowMs),
    ...(isNew ? [putRecord(rows, { ...record, account: outcome === "changed" ? "changed" : "abandoned" })] : []),
  ]);
}

function newRoot(certificates: Certificates, nowMs: number): DoorRowChange[] {
  const { certificate, key } = createSiteAuthority(nowMs);
  return certificates.putSingle("authority", certificate, key);
}

/** Lists all certificates as stolen, replaces the root for private names, and orders new certificates. `used`: the domains' names. */
export async function replaceCertificates(rows: DoorRows, used: ReadonlySet<string>, nowMs: number): Promise<void> {
  const record = currentRecord(rows);
  const certificates = new Certificates(rows);
  // A domain may have been removed since, and then gets no new certificate.
  if (record.domains !== undefined)
    return await certificates.commit(renewStolen(certificates, heldStolen(certificates, stolenIn(rows)), used));
  const root = certificates.publicPart("authority");
  const domains = { certificates: certificates.held.filter(({ source }) => source !== "own").length, hasNewRoot: root !== null };
  await rows.change([
    putRecord(rows, { ...record, domains }),
    addStolen(rows, { certificates: [...certificates.held, ...earlierIn(rows)], roots: root === null ? [] : [authorityId(root)] }, nowMs),
    ...(root === null ? [] : newRoot(certificates, nowMs)),
    ...renewStolen(certificates, certificates.held, used),
  ]);
}
