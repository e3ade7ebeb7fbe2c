// The keys of the cluster's domains that count as stolen. `weft cluster ca --rotate --stolen` lists them (src/theft).
//
//   certificate/stolen   ACME accounts, roots for private names, and certificates, by their public parts
//
// The row stays, because a manager's own rows have copies of the cluster's keys (cluster/sharing.ts), also after it was demoted. Each host
// replaces its copies when it sees the row. It also reports which of the certificates it still uses, and those aren't revoked yet.
import { hash } from "node:crypto";
import { z } from "zod";
import type { DoorRows } from "../../cluster/door-rows.ts";
import type { DoorRowChange } from "../../cluster/protocol.ts";
import { CERTIFICATE_PREFIX } from "../../cluster/rows.ts";
import type { Json } from "../../store/store.ts";
import { authorityId } from "../../trust/authority.ts";
import { Certificates, earlierIn, type Held, type Single } from "./rows.ts";

const KEY = `${CERTIFICATE_PREFIX}stolen`;

const certificate = z.object({
  names: z.array(z.string()),
  source: z.string(),
  serial: z.string(),
  notAfter: z.string(),
  /** As in `Held`. */
  unknownUntil: z.string().optional(),
  revokedAt: z.string().optional(),
  /** Why Weft can't have it revoked. */
  refusal: z.string().optional(),
});
const stolen = z.looseObject({
  /** Thumbprints. */
  accounts: z.array(z.string()).default([]),
  /** The ids of their keys. */
  roots: z.array(z.string()).default([]),
  certificates: z.array(certificate).default([]),
});
export type StolenCertificate = Readonly<z.infer<typeof certificate>>;
export type Stolen = Readonly<z.infer<typeof stolen>>;

const rowIn = (rows: DoorRows): Json => rows.list(KEY).get(KEY) ?? null;

/** Returns what the cluster's rows list as stolen. */
export const stolenIn = (rows: DoorRows): Stolen => stolen.safeParse(rowIn(rows)).data ?? stolen.parse({});

/** Returns the change that adds or replaces entries, and drops the certificates that had expired before. */
export function addStolen(rows: DoorRows, added: Partial<Stolen>, nowMs: number): DoorRowChange {
  const known = stolenIn(rows);
  const valid = known.certificates.filter(({ notAfter }) => Date.parse(notAfter) > nowMs);
  const bySerial = new Map([...valid, ...(added.certificates ?? [])].map((one) => [one.serial, certificate.parse(one)]));
  const after = {
    ...known,
    accounts: [...known.accounts, ...(added.accounts ?? [])],
    roots: [...known.roots, ...(added.roots ?? [])],
    certificates: [...bySerial.values()],
  };
  return { key: KEY, before: rowIn(rows), after: after as Json };
}

/** Returns the certificates in `rows` whose keys are stolen. */
export function heldStolen(rows: Certificates, { certificates }: Stolen): Held[] {
  const serials = new Set(certificates.map(({ serial }) => serial));
  return rows.held.filter(({ serial }) => serials.has(serial));
}

/** Returns the replaced and removed certificates that are stolen, and that the CA hasn't refused to revoke. They may have expired. */
export function unrevokedIn(rows: DoorRows): Held[] {
  const serials = new Set(stolenIn(rows).certificates.flatMap(({ serial, refusal }) => (refusal === undefined ? serial : [])));
  return serials.size === 0 ? [] : earlierIn(rows).filter(({ serial }) => serials.has(serial));
}

/** Which stolen certificates a host still uses, by `shortSerial`. It only counts while the list has this `listId`. */
export interface StolenUse {
  readonly list: string;
  readonly used: string[];
}

/** A host's report has room for a thousand of these. Two that are equal only delay a revocation. */
export const shortSerial = (serial: string): string => serial.slice(-10);

/** Changes when the list gets or loses a certificate. */
export function listId({ certificates }: Stolen): string {
  const serials = certificates.map(({ serial }) => serial).sort();
  return hash("sha256", serials.join(), "base64url");
}

/**
 * Returns this host's report. Undefined: nothing waits for it, or it isn't known yet. `shown` returns the serial numbers that its doors
 * have loaded, or null if it can't tell. What is in the rows counts too, because a door may load it at any time.
 */
export function stolenUse(own: DoorRows, cluster: DoorRows, shown: () => readonly string[] | null): StolenUse | undefined {
  const loaded = unrevokedIn(cluster).length === 0 ? null : shown();
  if (loaded === null) return undefined;
  const list = stolenIn(cluster);
  const serials = new Set([...loaded, ...[own, cluster].flatMap((rows) => new Certificates(rows).held.map(({ serial }) => serial))]);
  return { list: listId(list), used: list.certificates.flatMap(({ serial }) => (serials.has(serial) ? shortSerial(serial) : [])) };
}

/**
 * Returns the changes that make the issuer replace these certificates, except for the user's own. Doors show them until then. A wait after
 * a refusal stays, because the CA may have asked for it. `used`: the names of all domains.
 */
export function renewStolen(rows: Certificates, held: readonly Held[], used: ReadonlySet<string>): DoorRowChange[] {
  return held.flatMap((one) => {
    if (one.source === "own") return [];
    // It would be used again if its domain returned.
    if (!used.has(one.id) || rows.forName(one.id)?.id !== one.id) return rows.remove(one);
    return rows.orderOf(one.id).isWanted ? [] : rows.putOrder(one.id, { isWanted: true });
  });
}

/** Replaces the copies of stolen keys in this host's own rows. `used`: the names that this host gets certificates for. */
export async function replaceStolenCopies(own: DoorRows, cluster: DoorRows, used: () => ReadonlySet<string>): Promise<void> {
  if (rowIn(cluster) === null) return;
  const list = stolenIn(cluster);
  const local = new Certificates(own);
  const shared = new Certificates(cluster);
  // A worker can't read the cluster's new key, so its issuer creates one.
  const replace = (which: Single): DoorRowChange[] => {
    const publicPart = shared.publicPart(which);
    const key = shared.keyOf(which);
    return publicPart === null || key === null ? local.removeSingle(which) : local.putSingle(which, publicPart, key);
  };
  const root = local.publicPart("authority");
  const isRootStolen = root !== null && list.roots.includes(authorityId(root));
  const signed = isRootStolen ? local.held.filter(({ source }) => source === "private") : [];
  const held = new Set([...heldStolen(local, list), ...signed]);
  await local.commit([
    ...(list.accounts.includes(local.publicPart("account") ?? "") ? replace("account") : []),
    ...(isRootStolen ? replace("authority") : []),
    ...(held.size === 0 ? [] : renewStolen(local, [...held], used())),
  ]);
}
