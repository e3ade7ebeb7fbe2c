// What a door makes of stand-in addresses (src/net/stand-ins.ts). Their client is the host, as for its other containers, so `door.trust`
// and the members see no difference. Only the checks of allowlists (visitors.ts) and of programs (host-programs.ts) tell them apart.

import type { NodeRow } from "../../cluster/rows.ts";
import { programsStandIn, STAND_IN_BLOCKS, standInsOfHost } from "../../net/stand-ins.ts";
import { isIpv6 } from "../../net/text.ts";
import { type Route, subroute } from "../caddy-json.ts";

export interface StandInRange {
  readonly range: string;
  /** The address of the host that uses it. */
  readonly client: string;
  /** The address in it that the host's own programs have. */
  readonly programs: string;
}

const rangesOf = (number: number, addresses: readonly string[]): StandInRange[] =>
  ([4, 6] as const).map((family) => ({
    range: standInsOfHost(number, family),
    client: addresses.find((one) => isIpv6(one) === (family === 6)) ?? addresses[0]!,
    programs: programsStandIn(number, family),
  }));

/** For the cluster's door. Short-lived hosts have no containers, and each would reload the doors. */
export function standInRanges(nodes: readonly NodeRow[]): StandInRange[] {
  const lasting = nodes.filter(({ isShortLived }) => !isShortLived).toSorted((a, b) => a.number - b.number);
  return lasting.flatMap(({ number, addresses }) => rangesOf(number, addresses));
}

/** For a host's own door. `gateways`: the host's addresses on the door's network. */
export const ownStandInRanges = (gateways: readonly string[]): StandInRange[] => (gateways.length === 0 ? [] : rangesOf(0, gateways));

/** A matcher for requests from any stand-in. */
export const FROM_STAND_IN: Route = { remote_ip: { ranges: Object.values(STAND_IN_BLOCKS) } };

/** They come before all routes that use the client's address. Nested, so that other visitors pay for one comparison. */
export function standInRoutes(all: readonly StandInRange[]): Route[] {
  const routes = all.map(({ range, client }) => ({
    match: [{ remote_ip: { ranges: [range] } }],
    handle: [{ handler: "vars", client_ip: client }],
  }));
  const ofPrograms = {
    match: [{ remote_ip: { ranges: all.map(({ programs }) => programs) } }],
    handle: [{ handler: "vars", of_host: true }],
  };
  return all.length === 0 ? [] : [{ match: [FROM_STAND_IN], handle: [subroute([...routes, ofPrograms])] }];
}
