// The endpoint of a host on an overlay. It has its own address there, as sandboxes do, so answers from other hosts find it. The host's
// programs reach all sandboxes through it, and its own sandboxes leave through it.
import { shortId } from "../../base/text.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import { subnetPairs } from "../../ipam/pairs.ts";
import type { NatFamily } from "../../nat/types.ts";
import { bareAddress } from "../../net/text.ts";
import type { HostEndpoint, IpamConfig, NetworkRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import { neighbors } from "../declarations.ts";
import type { HostInterface, Join, Translation } from "../driver.ts";
import { interfaceMtu, overlayDomain } from "./declarations.ts";
import { readOverlayOptions } from "./options.ts";

const interfaceOf = ({ id }: Pick<NetworkRecord, "id">): string => `ov-${shortId(id)}`;

/** Reports whether hosts can have an endpoint there. Each pair of subnets is a separate link, and a host has only one address. */
export const admitsHosts = (network: NetworkRecord): boolean =>
  !network.internal && !isMesh(network) && !network.ingress && subnetPairs(network.ipam).length === 1;

export const gatewayInterface = (network: NetworkRecord, { ipv4, ipv6 }: HostEndpoint): HostInterface => ({
  name: interfaceOf(network),
  addresses: [ipv4, ipv6].filter((text) => text !== null),
  up: true,
});

/** The families of a network with one subnet of each. */
export function natFamilies(network: NetworkRecord, masquerade: boolean): Pick<Translation, "ipv4" | "ipv6"> {
  const pair = subnetPairs(network.ipam)[0];
  const family = (config: IpamConfig | null | undefined): NatFamily | null =>
    config ? { subnet: config.subnet, mode: "nat", masquerade, source: null } : null;
  return { ipv4: family(pair?.ipv4), ipv6: family(pair?.ipv6) };
}

export function gatewayTranslation(network: NetworkRecord): Translation {
  const { masqueradesClients } = readOverlayOptions(network.options);
  return {
    ...{ interfaceName: interfaceOf(network), internal: network.internal, isShared: true, hostBindingIpv4: null },
    ...natFamilies(network, true),
    ...(masqueradesClients && { masqueradesClients }),
  };
}

export const gatewayPort = (network: NetworkRecord, { mac, ipv4, ipv6 }: HostEndpoint): Declaration =>
  hostPort(network, interfaceOf(network), mac, [ipv4, ipv6]);

/** Declares this host's interface on the network. */
export function hostPort(network: NetworkRecord, interfaceName: string, mac: string, addresses: readonly (string | null)[]): Declaration {
  const domain = overlayDomain(network, 0);
  const port = `${network.id}/gateway`;
  const place = { namespacePath: null, interfaceName, veth: true } as const;
  return {
    ports: [{ kind: "tap", id: port, domain, ...place, mac, mtuBytes: interfaceMtu(network), isolated: false, isHost: true }],
    fdb: [{ domain, mac, to: { port } }],
    neighbors: neighbors(domain, mac, addresses),
  };
}

/** The next hop of this host's sandboxes. */
export function nextHops({ host }: Pick<NetworkRecord, "host">): Pick<Join, "gatewayIpv4" | "gatewayIpv6"> {
  const [ipv4, ipv6] = host?.isGateway ? [host.ipv4, host.ipv6] : [null, null];
  return { gatewayIpv4: ipv4 && bareAddress(ipv4), gatewayIpv6: ipv6 && bareAddress(ipv6) };
}
