// The ingress network of a cluster: an overlay with a gateway on each host, and without sandboxes. Clients of a service's published ports
// may connect to any host. Its kernel passes their packets to the engine through this gateway, with the clients' own addresses, and the
// answers return through the same gateway.
//
// All gateways have the same address, because only its own kernel sees each of them. Their MACs distinguish them, and are derived from the
// cluster's numbers for its hosts.
//
// Packets of a host and its sandboxes enter this network with the host's own address. Other hosts have the same private subnets, so a
// member would treat such a client as its neighbour.
import { type Declaration, gatewayMac } from "../../datapath/declarations.ts";
import { subnetPairs } from "../../ipam/pairs.ts";
import type { NatFamily } from "../../nat/types.ts";
import type { IpamConfig, NetworkRecord } from "../../records/records.ts";
import { gatewayWithLength, neighbors } from "../declarations.ts";
import type { HostInterface, RemoteHost, Translation } from "../driver.ts";
import { interfaceMtu, overlayDomain } from "./declarations.ts";

const INTERFACE = "weft_ingress";

const gateways = (network: NetworkRecord): string[] => network.ipam.map(gatewayWithLength).filter((text) => text !== null);

/** No traffic leaves the network directly, so nothing is masqueraded. */
export function ingressTranslation(network: NetworkRecord): Translation {
  const pair = subnetPairs(network.ipam)[0];
  const family = (config: IpamConfig | null | undefined): NatFamily | null =>
    config ? { subnet: config.subnet, mode: "nat", masquerade: false, source: null } : null;
  return {
    ...{ interfaceName: INTERFACE, internal: false, spansHosts: true, hostBindingIpv4: null },
    ...{ ipv4: family(pair?.ipv4), ipv6: family(pair?.ipv6) },
  };
}

export const ingressInterface = (network: NetworkRecord): HostInterface => ({ name: INTERFACE, addresses: gateways(network), up: true });

export function ingressGateway(network: NetworkRecord, self: number): Declaration {
  const domain = overlayDomain(network, 0);
  const port = `${network.id}/gateway`;
  const mac = gatewayMac(self);
  const place = { namespacePath: null, interfaceName: INTERFACE, veth: true } as const;
  return {
    ports: [{ kind: "tap", id: port, domain, ...place, mac, mtuBytes: interfaceMtu(network), isolated: false, isHost: true }],
    fdb: [{ domain, mac, to: { port } }],
    neighbors: neighbors(domain, mac, gateways(network)),
  };
}

/** The gateway of another host. */
export function remoteGateway(network: NetworkRecord, { number, vtep }: RemoteHost): Declaration {
  const domain = overlayDomain(network, 0);
  return { vteps: [{ domain, ...vtep }], fdb: [{ domain, mac: gatewayMac(number), to: { vtep: vtep.address } }] };
}
