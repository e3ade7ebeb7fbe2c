// Finds the site that a roaming host shares with others (../sites.ts). Sites have numbers, and the lowest one wins, so hosts of one private
// network agree without talking about it.
import { isPrivateAddress } from "../../net/address.ts";
import type { Identity } from "../../trust/credentials.ts";
import { overlayAddress, placeOf } from "../node-places.ts";
import type { NodeRow } from "../rows.ts";
import { FIRST_SITE, siteOf } from "../sites.ts";
import type { CurrentHost, LocatingWire } from "../wire.ts";

export interface SiteOptions {
  readonly wire: LocatingWire;
  readonly located: () => CurrentHost;
  readonly identity: () => Identity;
  /** As in StoredSelf. */
  readonly roams: boolean | null;
  /** The other hosts, those that are most likely to answer first. */
  readonly hosts: readonly NodeRow[];
}

/** Each one costs two attempts to connect, to addresses that may belong to other machines here. */
const SITES_MAX = 16;
const ASKED_PER_SITE = 2;

/** Undefined: this host shares no site, apart from the one that it starts itself. */
export async function findSite(options: SiteOptions): Promise<number | undefined> {
  const { located, hosts, roams } = options;
  const own = located();
  if (!isPrivateAddress(own.addresses[0]!)) return undefined;
  const { site: current, ...alone } = own;
  const started = siteOf(alone) ?? Number.POSITIVE_INFINITY;
  const members = new Map<number, NodeRow[]>();
  for (const host of hosts) {
    const site = siteOf(host);
    // A host that may have joined with --roaming stays out of the first site.
    if (site === undefined || site >= started || (site === FIRST_SITE && roams === null)) continue;
    const address = overlayAddress(own.addresses, host.addresses);
    const asked = members.get(site) ?? [];
    if (address === null || !isPrivateAddress(address) || own.addresses.includes(address) || asked.length === ASKED_PER_SITE) continue;
    members.set(site, [...asked, host]);
  }
  const sites = [...members.keys()].sort((a, b) => a - b).filter((site, index) => index < SITES_MAX || site === current);
  const isShared = async (site: number): Promise<boolean> =>
    (await Promise.all(members.get(site)!.map((host) => isNear(options, host, site === FIRST_SITE && current !== site)))).includes(true);
  const shared = await Promise.all(sites.map(isShared));
  const found = sites.find((_, index) => shared[index]);
  if (found !== undefined || current === undefined || current >= started) return found;
  // Its hosts may all be down. Only one that answers at its public address, and not at its private one, proves that this host has left.
  const isUp = async ({ id, public: outside }: NodeRow): Promise<boolean> =>
    outside !== undefined && (await options.wire.answers(placeOf(outside), options.identity, id));
  const hasLeft = (await Promise.all((members.get(current) ?? []).map(isUp))).includes(true) && !(await isShared(current));
  return hasLeft ? undefined : current;
}

/**
 * Reports whether the host answers at its private address, and sees this one without a NAT in between. `mustCallBack`: it also has to reach
 * this host, which may have joined as roaming because its firewall lets nothing in.
 */
async function isNear(
  { wire, located, identity }: SiteOptions,
  { id, addresses, clusterPort }: NodeRow,
  mustCallBack: boolean,
): Promise<boolean> {
  const own = located().addresses;
  const place = placeOf({ address: overlayAddress(own, addresses)!, clusterPort });
  if (!(await wire.answers(place, identity, id))) return false;
  const port = mustCallBack ? located().clusterPort : 0;
  const answer = await wire.locate(place, identity, id, { port, known: "", places: [] }).catch(() => null);
  return answer !== null && own.includes(answer.seen) && (!mustCallBack || answer.answered.length > 0);
}
