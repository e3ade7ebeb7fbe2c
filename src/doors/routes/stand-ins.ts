// What a door makes of stand-in addresses (src/net/stand-ins.ts). Their client is the host, as for its other containers, so `from=`,
// `door.private` and the members see no difference. Only the check of the allowlist reads the stand-in itself (visitors.ts).

import { someOf } from "../../base/text.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import { ignoresStandIns } from "../../controller/plan/stand-ins.ts";
import { type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import { STAND_IN_BLOCKS, standInsOfHost } from "../../net/stand-ins.ts";
import { isIpv6 } from "../../net/text.ts";
import { type Route, subroute } from "../caddy-json.ts";

export interface StandInRange {
  readonly range: string;
  /** The address of the host that uses it. */
  readonly client: string;
}

/** Short-lived hosts have no containers, and each would reload the doors. */
export function standInRanges(nodes: readonly NodeRow[]): StandInRange[] {
  const lasting = nodes.filter(({ isShortLived }) => !isShortLived).toSorted((a, b) => a.number - b.number);
  return lasting.flatMap(({ number, addresses }) =>
    ([4, 6] as const).map((family) => ({
      range: standInsOfHost(number, family),
      client: addresses.find((one) => isIpv6(one) === (family === 6)) ?? addresses[0]!,
    })),
  );
}

/** A matcher for requests from any stand-in. */
export const FROM_STAND_IN: Route = { remote_ip: { ranges: Object.values(STAND_IN_BLOCKS) } };

/** They come before all routes that use the client's address. Nested, so that other visitors pay for one comparison. */
export function standInRoutes(all: readonly StandInRange[]): Route[] {
  const routes = all.map(({ range, client }) => ({
    match: [{ remote_ip: { ranges: [range] } }],
    handle: [{ handler: "vars", client_ip: client }],
  }));
  return all.length === 0 ? [] : [{ match: [FROM_STAND_IN], handle: [subroute(routes)] }];
}

/** `names`: the cluster's private names in the allowlists of this host's containers. */
export function lenientHosts(nodes: readonly NodeRow[], names: readonly string[]): Diagnostic[] {
  if (names.length === 0) return [];
  return nodes.filter(ignoresStandIns).map(({ name }) => {
    const warn = diagnostic("door-ignores-allowlists", name);
    return warn`an allowlist on this host that has ${someOf(names)} opens all of the cluster's private sites, because host ${name} can't tell which ones a container may visit: ${remedy`upgrade Weft there`}`;
  });
}
