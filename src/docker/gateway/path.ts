// Decides what Join tells Docker about an endpoint's way out. Docker can't show the ports of a plugin's network in `docker ps`. It only
// shows those on its own bridges, and adds an endpoint on docker_gwbridge if no network has a gateway. So there are three paths:
//
//   stub      Join returns no gateway. Docker registers the ports on docker_gwbridge, and Weft disconnects that interface (gateways.ts)
//   gateway   Join returns this host's address. Docker sets the default route, and asks Weft to publish the ports, which it doesn't show
//   shared    Weft can't be the gateway. The container uses docker_gwbridge
import type { NetworkRecord } from "../../records/records.ts";
import { GATEWAY_BRIDGE, type StoredContainer, type StoredNetwork } from "../mirror/files/container.ts";
import { BINDING_OPTION } from "../mirror/settings.ts";
import type { PortBinding } from "../protocol/messages.ts";

const ANYWHERE = "0.0.0.0";

export interface Binding extends Pick<NetworkRecord, "options" | "enableIpv6"> {
  /** Where ports without an address are published, unless the options say it; null: on all addresses. */
  readonly defaultBinding: string | null;
}

export interface Joining {
  /** Its networks whose paths this function chooses. They get the same one, so that Docker chooses among all of them. */
  readonly networks: readonly Binding[];
  readonly container: StoredContainer;
  readonly published: readonly PortBinding[];
  readonly exposesPorts: boolean;
  /** Null: Docker has never answered. */
  readonly version: string | null;
  /** Whether a user has given one of its interfaces a name that the stub could get. */
  readonly hasNumberedName: boolean;
  /** Reports whether the container's endpoint on this network gets its path from `stubOrGateway`, too. */
  isAlike(network: StoredNetwork): boolean;
}

/** For a network without `weft.gateway` and without an allowlist, where this host can be the gateway. */
export function stubOrGateway(joining: Joining): "stub" | "gateway" {
  const { container, published, exposesPorts, hasNumberedName, isAlike } = joining;
  if (hasNumberedName || (published.length > 0 && !joining.networks.every((one) => isBoundAlike(one, joining)))) return "gateway";
  // With a gateway, Docker might prefer this network to one that should have the default route.
  const networks = [...container.planned, ...container.endpoints].map(({ network }) => network);
  const isAmongEquals = networks.every((one) => one !== undefined && (one.isInternal || isAlike(one)));
  return published.length === 0 && !exposesPorts && isAmongEquals ? "gateway" : "stub";
}

/** Reports whether Docker would bind the ports on docker_gwbridge where they belong, or at fewer addresses if its creator wanted that. */
function isBoundAlike(network: Binding, { container, published, version }: Joining): boolean {
  // Up to Docker 24, an internal bridge has a gateway. It comes before docker_gwbridge, so no ports would be bound.
  const isOld = version === null || Number.parseInt(version, 10) < 25;
  if (isOld && container.planned.some((one) => one.network?.isInternal && one.network.driver === "bridge")) return false;
  const gatewayBridge = container.networks.find(({ name }) => name === GATEWAY_BRIDGE);
  const isRouted = (options: Readonly<Record<string, unknown>>): boolean =>
    [4, 6].some((family) => options[`com.docker.network.bridge.gateway_mode_ipv${family}`] === "routed");
  if (isRouted(network.options) || isRouted(gatewayBridge?.options ?? {})) return false;
  // Docker would send IPv6 clients to the stub.
  if (gatewayBridge?.hasIpv6 && !network.enableIpv6) return false;
  const binding = network.options[BINDING_OPTION] ?? network.defaultBinding ?? ANYWHERE;
  return binding === ANYWHERE || binding === gatewayBridge?.options[BINDING_OPTION] || published.every(({ HostIP }) => HostIP);
}
