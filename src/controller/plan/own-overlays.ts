// The overlays that Weft creates for a cluster by itself: `ingress`, and the network of the front doors. Earlier releases created plain
// ones. These are encrypted in place like all others, but at once if a host or a service needs that.
import type { NodeRow } from "../../cluster/rows.ts";
import { isSameSite } from "../../cluster/sites.ts";
import { isGlobalAddress } from "../../net/address.ts";
import { isIpv6 } from "../../net/text.ts";
import { hasDomains } from "../../records/domains.ts";
import { isEncrypted, isOwnOverlay } from "../../records/encryption.ts";
import type { NetworkRecord, ServiceRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import type { ViewContext } from "../state/context.ts";

export const INGRESS_NETWORK = "ingress";

type OverlayContext = Pick<ViewContext, "cluster" | "state">;

export function allHosts({ cluster }: Pick<OverlayContext, "cluster">): readonly NodeRow[] {
  const self = cluster?.node(cluster.self?.id ?? "");
  return self === undefined ? [] : [self, ...cluster!.otherNodes()];
}

/** Reports whether plain traffic wouldn't reach all hosts, or might cross the internet. */
function areHostsFar(context: Pick<OverlayContext, "cluster">): boolean {
  const hosts = allHosts(context);
  if (hosts.some(({ addresses }) => addresses.some(isGlobalAddress))) return true;
  // Only encrypted traffic is relayed between a host without IPv4 and one without IPv6.
  if ([true, false].every((ipv6) => hosts.some(({ addresses }) => addresses.every((one) => isIpv6(one) === ipv6)))) return true;
  return hosts.some((one) => one.isRoaming && hosts.some((other) => other !== one && !isSameSite(one, other)));
}

/** Reports whether one of the service's own networks is encrypted. */
export const isOnEncrypted = (context: Pick<OverlayContext, "state">, { id }: ServiceRecord): boolean =>
  context.state.endpointsOfService(id).some(({ networkId, service }) => {
    const network = context.state.networks.get(networkId);
    return !service?.entrance && network !== undefined && isEncrypted(network);
  });

/** Reports whether clients of a service on an encrypted network come through `ingress`. */
const leadsToEncrypted = (context: OverlayContext): boolean =>
  [...context.state.services.values()].some(
    (one) => one.cluster && (one.ports.length > 0 || hasDomains(one)) && isOnEncrypted(context, one),
  );

/** Reports whether the network is one of Weft's own, and can't wait until all hosts are ready for its encryption. */
export const lacksEncryption = (context: OverlayContext, network: NetworkRecord): boolean =>
  isOwnOverlay(network) && !isEncrypted(network) && (areHostsFar(context) || (isMesh(network) && leadsToEncrypted(context)));
