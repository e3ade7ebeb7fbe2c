// A host that has domains on its own networks runs its own door, and so doesn't open the cluster's. It notes that in a row, so that the
// other hosts can say why they refuse visitors.
//
//   certificate/apart/<id>   the names of the host's services with domains that aren't the cluster's
import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { someOf } from "../base/text.ts";
import type { DoorRows } from "../cluster/door-rows.ts";
import { CERTIFICATE_PREFIX } from "../cluster/rows.ts";
import type { NetworkRecord } from "../records/records.ts";
import { isMadeForDocker } from "../records/roles.ts";

const APART = `${CERTIFICATE_PREFIX}apart/`;

/** `services` is empty if the host doesn't keep its own door. */
export async function noteApart(rows: DoorRows, hostId: string, services: readonly string[]): Promise<void> {
  const key = APART + hostId;
  const [before, after] = [rows.list(APART).get(key) ?? null, services.length === 0 ? null : [...services]];
  if (rows.mayChange && !isDeepStrictEqual(before, after)) await rows.change([{ key, before, after }]);
}

/** What `noteApart` has noted. */
export const servicesApart = (rows: DoorRows, hostId: string): string[] =>
  z.array(z.string()).safeParse(rows.list(APART).get(APART + hostId)).data ?? [];

const REDEPLOY =
  "on a manager, `docker compose down` and `docker compose up -d` move a project to an overlay, unless its network has to be a bridge. Remove and recreate an external network yourself. If your firewall's rules name interfaces, check the status afterwards, because visitors then use another interface";

/** `host`: null for this one. `networks`: those that the first service has to leave. */
export function apartText(host: string | null, services: readonly string[], networks: readonly NetworkRecord[] = []): string {
  const reason = `${services.length === 1 ? "service" : "services"} ${someOf(services)} ${services.length === 1 ? "isn't" : "aren't"} cluster-wide`;
  if (host !== null) return `only host ${host} answers for domains, because its ${reason}: \`weft status\` there says how to change that`;
  const separate = `this host runs a separate front door, which other hosts don't forward to, because its ${reason}`;
  if (networks.some(isMadeForDocker)) return `${separate}: ${REDEPLOY}`;
  const left = networks.map(({ name }) => ` --network-rm ${name}`).join("");
  return `${separate}: move ${services.length === 1 ? "it" : "them"} to an overlay, as with \`weft service update --network-add OVERLAY${left} ${services[0]}\`, and connect the members to that`;
}

/** For a worker that has left the cluster's door. `names`: the cluster's domains that its own door doesn't serve. */
export const notForwardedText = (names: readonly string[]): string =>
  `this host has domains on its own networks, so it runs its own front door, and doesn't pass on visitors of ${someOf(names)}: point DNS for the cluster's domains to other hosts only. \`weft domain ls\` on a manager shows their state`;
