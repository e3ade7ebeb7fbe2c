// Chooses the endpoint with a container's default route, for each family. Docker would choose among those whose drivers have given it a
// gateway, by `gw_priority`, then networks with both families, then by name. Weft orders its own networks the same way, but:
//
//   - Networks with `weft.gateway` or an allowlist come before its others. Among equals, one with `weft.egress` wins.
//   - It takes the route from Docker's bridges, so that its policies apply. A bridge with a higher priority keeps it, except from a network
//     with `weft.egress`, or if the container has its own.
//   - It leaves the route to LAN networks and other drivers, unless its own network has a higher priority.
//   - It leaves the route on docker_gwbridge if that isn't a stub, because another network needs it.
import { compareText } from "../../base/text.ts";
import type { ByFamily, StoredEndpoint } from "../mirror/files/container.ts";

export const FAMILIES = [4, 6] as const;

/** An endpoint whose traffic to the outside can go through this host's address on a Weft network. */
export interface Exit {
  readonly gateways: ByFamily<string>;
  /** Whether the network has `weft.gateway` or an allowlist. */
  readonly isPreferred: boolean;
  readonly hasEgressList: boolean;
}

export interface Place extends StoredEndpoint {
  readonly exit?: Exit | undefined;
}

export const gatewaysOf = (place: Place): ByFamily<string> => place.exit?.gateways ?? place.gateways;

const familyCount = (gateways: ByFamily<string>): number => FAMILIES.filter((family) => gateways[family] !== undefined).length;
const first = <T>(test: (one: T) => boolean | undefined, a: T, b: T): number => Number(test(b) === true) - Number(test(a) === true);

/** libnetwork's Endpoint.Less. */
const dockersOrder = (a: Place, b: Place): number =>
  b.priority - a.priority ||
  first((one) => !one.isOnGatewayBridge, a, b) ||
  familyCount(b.gateways) - familyCount(a.gateways) ||
  compareText(a.network.name, b.network.name);

const ownOrder = (a: Place, b: Place): number =>
  first(({ exit }) => exit?.isPreferred, a, b) ||
  b.priority - a.priority ||
  first(({ exit }) => exit?.hasEgressList, a, b) ||
  familyCount(gatewaysOf(b)) - familyCount(gatewaysOf(a)) ||
  compareText(a.network.name, b.network.name);

/** The endpoints to which Docker gives the default routes. */
export function dockersChoice(places: readonly Place[]): ByFamily<Place> {
  const sorted = places.filter(({ network }) => !network.isInternal).sort(dockersOrder);
  const [ipv4, ipv6] = FAMILIES.map((family) => sorted.find(({ gateways }) => gateways[family] !== undefined));
  return { 4: ipv4, 6: ipv6 };
}

/** The endpoints that should have the default routes. `places` doesn't include a stub. `hasOwnList`: the container has `weft.egress`. */
export function chooseRoutes(places: readonly Place[], hasOwnList = false): ByFamily<Place> {
  const exits = places.filter(({ exit }) => exit !== undefined).sort(ownOrder);
  const isLimited = exits[0]?.exit?.hasEgressList === true;
  const others = dockersChoice(places.filter(({ exit }) => exit === undefined));
  const byDocker = dockersChoice(places);
  const [ipv4, ipv6] = FAMILIES.map((family) => {
    // The other family would be a way around the allowlist.
    const own = exits.find(({ exit }) => exit!.gateways[family] !== undefined && (!isLimited || exit!.hasEgressList));
    const other = others[family];
    if (other === undefined) return own;
    if (other.network.driver === "bridge" && !other.isOnGatewayBridge)
      return isLimited || (hasOwnList && exits.length > 0) || (own !== undefined && own.priority >= other.priority) ? own : other;
    const yields = own?.exit?.isPreferred ? byDocker[family] === other : own === undefined || own.priority <= other.priority;
    return yields || other.isOnGatewayBridge ? other : own;
  });
  return { 4: ipv4, 6: ipv6 };
}
