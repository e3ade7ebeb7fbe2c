// A manager of an earlier version that has domains on its own networks doesn't open the cluster's door. It notes that in a row, so that the
// other hosts can say why they refuse visitors.
//
//   certificate/apart/<id>   the names of the host's services with domains that aren't the cluster's
import { z } from "zod";
import { someOf } from "../../base/text.ts";
import type { DoorRows } from "../../cluster/door-rows.ts";
import { CERTIFICATE_PREFIX } from "../../cluster/rows.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";

const APART = `${CERTIFICATE_PREFIX}apart/`;

/** Removes the row that this host wrote before its upgrade. */
export async function forgetApart(rows: DoorRows, hostId: string): Promise<void> {
  const key = APART + hostId;
  const before = rows.list(key).get(key) ?? null;
  if (before !== null) await rows.change([{ key, before, after: null }]);
}

/** Why only this other host answers for domains. Null: that isn't so. */
export function whyApart(rows: DoorRows, { id, name }: { readonly id: string; readonly name: string }): Diagnostic | null {
  const services = z.array(z.string()).safeParse(rows.list(APART).get(APART + id)).data ?? [];
  if (services.length === 0) return null;
  const warn = diagnostic("door-old-manager", name);
  return warn`only host ${name} answers for domains, because it has some on host-only networks (${someOf(services)}): ${remedy`upgrade Weft there`}`;
}
