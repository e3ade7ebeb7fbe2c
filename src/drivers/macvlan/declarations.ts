// Declares macvlan networks: a bridge domain, an uplink, which is one VLAN of the parent's packet socket, and a TAP for each endpoint.
//
// Networks on the same VLAN of the same parent are one link to the parent's switch. They share a bridge domain named after the parent, and
// each network declares it identically. The domain learns no MAC addresses: those of sandboxes are static entries, and all others are
// behind the uplink.
import { z } from "zod";
import { FDB_AGE_S_DEFAULT, FDB_DOMAIN_LIMIT_DEFAULT, MTU_MAX, MTU_MIN_IPV6 } from "../../../wasm/shared/limits.ts";
import { VID_MAX } from "../../../wasm/shared/protocol.ts";
import type { Declaration, PortDeclaration } from "../../datapath/declarations.ts";
import { subnetPairs } from "../../ipam/pairs.ts";
import type { EndpointRecord, NetworkRecord } from "../../records/records.ts";
import { interfaceText, macText, mtuBytes, pairIndex, tapEndpoint } from "../declarations.ts";
import type { Parent } from "../driver.ts";
import { MTU_KEY } from "../options.ts";
import { parentText } from "../parent.ts";
import { MODES } from "./options.ts";

export const macvlanSchema = z.object({
  /** Null: the network has no parent. */
  parent: z.object({ interfaceName: interfaceText, vid: z.int().min(0).max(VID_MAX) }).nullable(),
  mode: z.enum(MODES),
  mtuBytes,
  /** In mode passthru, the parent's MAC address, which its sandbox uses. */
  mac: macText.nullable(),
});
export type MacvlanState = Readonly<z.infer<typeof macvlanSchema>>;

/** The cast is safe: the store validates states against the schema when it reads them. */
export const macvlanState = (network: Pick<NetworkRecord, "driverState">): MacvlanState => network.driverState as unknown as MacvlanState;

/** Names the network's bridge domain. Networks with the same domain share a link. */
export function macvlanDomain(network: NetworkRecord): string {
  const { parent } = macvlanState(network);
  return parent === null ? network.id : `parent/${parentText(parent)}`;
}

export function macvlanNetwork(network: NetworkRecord): Declaration {
  const { parent, mode } = macvlanState(network);
  const domain = macvlanDomain(network);
  return {
    domains: [
      {
        id: domain,
        vni: null,
        // No limit: the interfaces at both ends have their own MTUs.
        mtuBytes: MTU_MAX,
        learning: false,
        proxyNeighbors: false,
        clampMss: false,
        fdbLimit: FDB_DOMAIN_LIMIT_DEFAULT,
        fdbAgeS: FDB_AGE_S_DEFAULT,
      },
    ],
    ports: parent === null ? [] : uplink(parent, domain, mode === "passthru"),
  };
}

function uplink(parent: Parent, domain: string, passthru: boolean): PortDeclaration[] {
  const { interfaceName, vid } = parent;
  const socket = `parent/${interfaceName}`;
  return [
    { kind: "packet", id: socket, interfaceName },
    { kind: "uplink", id: `${socket}.${vid}`, domain, parent: socket, vid, passthru },
  ];
}

export function macvlanEndpoint(network: NetworkRecord, endpoint: EndpointRecord, namespacePath: string): Declaration {
  const [{ mode }, mtuBytes] = [macvlanState(network), macvlanMtu(network, endpoint)];
  const declaration = tapEndpoint(endpoint, { domain: macvlanDomain(network), namespacePath, mtuBytes, isolated: false });
  const ports = (declaration.ports ?? []).map((port) => (port.id === endpoint.id ? { ...port, macvlan: mode } : port));
  return { ...declaration, ports };
}

/** A DHCP server may lower the network's MTU, unless the user has chosen it. Below IPv6's minimum, the kernel would turn IPv6 off. */
export function macvlanMtu(network: NetworkRecord, { dhcp }: Pick<EndpointRecord, "dhcp">): number {
  const { mtuBytes } = macvlanState(network);
  if (dhcp?.mtuBytes === undefined || Number(network.options[MTU_KEY]) > 0) return mtuBytes;
  return Math.min(mtuBytes, Math.max(dhcp.mtuBytes, network.enableIpv6 ? MTU_MIN_IPV6 : 0));
}

/** The gateways are routers on the parent's network, in the subnet of the endpoint. A DHCP server names its own. */
export function macvlanGateways(
  network: NetworkRecord,
  endpoint: Pick<EndpointRecord, "ipv4" | "ipv6" | "dhcp">,
): { gatewayIpv4: string | null; gatewayIpv6: string | null } {
  if (network.internal || macvlanState(network).parent === null) return { gatewayIpv4: null, gatewayIpv6: null };
  const pair = subnetPairs(network.ipam)[pairIndex(network, endpoint)];
  return {
    gatewayIpv4: endpoint.dhcp === undefined ? (pair?.ipv4?.gateway ?? null) : endpoint.dhcp.router,
    gatewayIpv6: pair?.ipv6?.gateway ?? null,
  };
}
