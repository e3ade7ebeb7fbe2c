// The zones whose names get certificates by DNS-01, as rows: of the cluster, or of this host's store (host-rows.ts).
//
//   certificate/dns/<zone>   its provider, for everybody to see        secret/dns/<zone>   the same, with the credentials
//
// Orders only read the secret row. Workers get no secrets but those below secret/certificate/ (src/cluster/manager/door-rows.ts).
import { z } from "zod";
import type { DoorRows } from "../../cluster/door-rows.ts";
import type { DoorRowChange } from "../../cluster/protocol.ts";
import { CERTIFICATE_PREFIX, SECRET_PREFIX } from "../../cluster/rows.ts";
import { hasEnding } from "../../net/domain.ts";
import type { Json } from "../../store/store.ts";

const [SHOWN, SECRET] = [`${CERTIFICATE_PREFIX}dns/`, `${SECRET_PREFIX}dns/`];

const zone = z.object({
  zone: z.string(),
  provider: z.string(),
  /** The program of the provider "hook". Otherwise empty. */
  hook: z.string(),
  /** How long an order waits for its record to show, at most. */
  waitMs: z.number(),
});
const access = zone.extend({ variables: z.record(z.string(), z.string()) });

export type DnsZone = Readonly<z.infer<typeof zone>>;
export type DnsAccess = Readonly<z.infer<typeof access>>;

export const zonesIn = (rows: DoorRows): DnsZone[] => [...rows.list(SHOWN).values()].flatMap((row) => zone.safeParse(row).data ?? []);

/** The longest zone that contains the name. Of equal ones, the first. */
export const zoneOf = (zones: readonly DnsZone[], name: string): DnsZone | undefined =>
  zones.filter((one) => hasEnding(name, [one.zone])).sort((a, b) => b.zone.length - a.zone.length)[0];

/** Null: there is no such zone, or this host can't read its credentials. */
export const accessTo = (rows: DoorRows, name: string): DnsAccess | null =>
  access.safeParse(rows.list(SECRET + name).get(SECRET + name)).data ?? null;

/** `given`: null removes the zone. */
export function putZone(rows: DoorRows, name: string, given: DnsAccess | null): DoorRowChange[] {
  const change = (key: string, after: Json): DoorRowChange => ({ key, before: rows.list(key).get(key) ?? null, after });
  return [change(SHOWN + name, given && zone.parse(given)), change(SECRET + name, given)];
}

/** Gives the cluster those of a manager's own zones that the cluster's domains need, as after `weft cluster init`. */
export async function moveZones(own: DoorRows, cluster: DoorRows, names: ReadonlySet<string>): Promise<void> {
  const ofHost = zonesIn(own);
  if (ofHost.length === 0) return;
  const all = [...zonesIn(cluster), ...ofHost];
  const used = new Set([...names].map((name) => zoneOf(all, name)));
  for (const { zone: name } of ofHost.filter((one) => used.has(one))) {
    const given = accessTo(own, name);
    // Moving a zone whose credentials can't be read would delete it on both sides.
    if (given === null) continue;
    await cluster.change(putZone(cluster, name, given));
    await own.change(putZone(own, name, null));
  }
}
