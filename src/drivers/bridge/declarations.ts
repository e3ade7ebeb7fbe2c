// Declares bridge networks: one bridge domain, a TAP for the gateway in the daemon's own namespace, and a TAP for each endpoint.
import { z } from "zod";
import { BRIDGE_MTU_BYTES } from "../../config/defaults.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import { subnetPairs } from "../../ipam/pairs.ts";
import type { GatewayMode, NatFamily, NatNetwork } from "../../nat/types.ts";
import { parseInterfaceAddress } from "../../net/prefix.ts";
import { linkRule } from "../../policy/rules.ts";
import type { EndpointRecord, IpamConfig, NetworkRecord } from "../../records/records.ts";
import { EGRESS_NETWORK } from "../../records/roles.ts";
import { gatewayWithLength, interfaceText, macText, neighbors, tapEndpoint } from "../declarations.ts";
import type { HostInterface, LinkPair } from "../driver.ts";
import { readBridgeOptions } from "./options.ts";

export const bridgeState = z.object({ interfaceName: interfaceText, gatewayMac: macText });
export type BridgeState = Readonly<z.infer<typeof bridgeState>>;

/** The cast is safe: the store validates states against the schema when it reads them. */
const stateOf = (network: NetworkRecord): BridgeState => network.driverState as unknown as BridgeState;

export const bridgeMtu = (options: Readonly<Record<string, string>>): number => readBridgeOptions(options).mtuBytes ?? BRIDGE_MTU_BYTES;

/** Returns the addresses of the gateway's interface. */
function gatewayAddresses(network: NetworkRecord): string[] {
  const { inhibitIpv4, gatewayModeIpv4, gatewayModeIpv6 } = readBridgeOptions(network.options);
  const without = { 4: inhibitIpv4 || gatewayModeIpv4 === "isolated", 6: gatewayModeIpv6 === "isolated" };
  return network.ipam
    .map(gatewayWithLength)
    .filter((text) => text !== null)
    .filter((text) => !without[parseInterfaceAddress(text).address.family]);
}

/** Describes how the host routes for the network. */
export function bridgeTranslation(network: NetworkRecord): NatNetwork {
  const options = readBridgeOptions(network.options);
  const pair = subnetPairs(network.ipam)[0];
  const family = (config: IpamConfig | null | undefined, mode: GatewayMode, source: string | null): NatFamily | null =>
    config ? { subnet: config.subnet, mode, masquerade: options.masquerade, source } : null;
  return {
    interfaceName: stateOf(network).interfaceName,
    internal: network.internal,
    ...(options.enableIcc ? { routesBack: true } : {}),
    ipv4: family(pair?.ipv4, options.gatewayModeIpv4, options.hostIpv4),
    ipv6: family(pair?.ipv6, options.gatewayModeIpv6, options.hostIpv6),
  };
}

export function bridgeNetwork(network: NetworkRecord): Declaration {
  const options = readBridgeOptions(network.options);
  const { interfaceName, gatewayMac } = stateOf(network);
  const port = `${network.id}/gateway`;
  const domain = network.id;
  const mtuBytes = bridgeMtu(network.options);
  const place = { namespacePath: null, interfaceName, mac: gatewayMac, mtuBytes };
  return {
    domains: [
      {
        id: domain,
        vni: null,
        mtuBytes,
        learning: true,
        // All stations are on this host, so ARP requests reach them.
        proxyNeighbors: false,
        clampMss: false,
        fdbLimit: options.fdbLimit,
        fdbAgeS: options.fdbAgeS,
        ...(options.snooping ? {} : { floodGroups: true }),
        // Only advertised sandboxes may be heard on the LAN, and they are known by their addresses.
        ...(options.discover === null ? {} : { hostListens: true }),
      },
    ],
    ports: [{ kind: "tap", id: port, domain, ...place, isolated: false, isHost: true, veth: true }],
    fdb: [{ domain, mac: gatewayMac, to: { port } }],
    neighbors: neighbors(domain, gatewayMac, gatewayAddresses(network)),
  };
}

export function bridgeHostInterface(network: NetworkRecord): HostInterface {
  const { gatewayModeIpv4, gatewayModeIpv6 } = readBridgeOptions(network.options);
  // Otherwise sandboxes could reach the host at a link-local address.
  const withoutIpv6 = (network.enableIpv6 ? gatewayModeIpv6 : gatewayModeIpv4) === "isolated";
  return {
    name: stateOf(network).interfaceName,
    addresses: gatewayAddresses(network),
    up: true,
    ...(withoutIpv6 ? { withoutIpv6 } : {}),
  };
}

export function bridgeEndpoint(network: NetworkRecord, endpoint: EndpointRecord, namespacePath: string): Declaration {
  return tapEndpoint(endpoint, {
    domain: network.id,
    namespacePath,
    mtuBytes: bridgeMtu(network.options),
    isolated: !readBridgeOptions(network.options).enableIcc,
    veth: true,
    isLast: network.name === EGRESS_NETWORK,
  });
}

/** If sandboxes can't reach each other, a link opens the ports that the other one serves, in both directions, as in Docker. */
export function bridgeLinks(network: NetworkRecord, links: readonly LinkPair[]): Declaration {
  if (readBridgeOptions(network.options).enableIcc) return {};
  const rules = links.flatMap(({ client, server, ports }) =>
    ports.map(({ protocol, ports: range }) => linkRule(client.id, server.id, { protocol, ...range })),
  );
  return { rules };
}

/** The gateway of an internal network has an interface, but no sandbox routes through it. */
export function bridgeGateways(network: NetworkRecord): { gatewayIpv4: string | null; gatewayIpv6: string | null } {
  if (network.internal) return { gatewayIpv4: null, gatewayIpv6: null };
  const pair = subnetPairs(network.ipam)[0];
  const { inhibitIpv4 } = readBridgeOptions(network.options);
  return { gatewayIpv4: inhibitIpv4 ? null : (pair?.ipv4?.gateway ?? null), gatewayIpv6: pair?.ipv6?.gateway ?? null };
}
