// The bridge driver: networks within one host. Their sandboxes reach each other, and through the gateway's interface they reach the host,
// which routes for them.
//
// The gateway's interface is a TAP, not a kernel bridge. It has the name and the addresses that Docker gives its bridge device, so routes
// and firewall rules for Docker's bridges apply to it. src/nat derives the host's rules from `translation`.

import { addressInUse, invalidArgument } from "../../base/errors.ts";
import { memo } from "../../base/memo.ts";
import { option, say } from "../../base/phrase.ts";
import { shortId } from "../../base/text.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import type { GatewaySkips } from "../../ipam/ipam.ts";
import { subnetPairs } from "../../ipam/pairs.ts";
import { randomMac } from "../../net/mac.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { DEFAULT_BRIDGE, dockerIdOf } from "../../records/roles.ts";
import { freeMac } from "../declarations.ts";
import type { Driver, DriverHost, DriverState, EndpointDraft, HostInterface, Join, NetworkDraft, Translation } from "../driver.ts";
import { checkMtu, joinOptions } from "../options.ts";
import {
  type BridgeState,
  bridgeEndpoint,
  bridgeGateways,
  bridgeHostInterface,
  bridgeLinks,
  bridgeMtu,
  bridgeNetwork,
  bridgeState,
  bridgeTranslation,
} from "./declarations.ts";
import { readBridgeOptions } from "./options.ts";

/** A start needs this several times for each endpoint. A changed network gets a new record. */
const joinOf = memo(
  (network: NetworkRecord): Join => ({
    ...joinOptions(readBridgeOptions(network.options)),
    mtuBytes: bridgeMtu(network.options),
    ...bridgeGateways(network),
  }),
);

export class BridgeDriver implements Driver {
  readonly name = "bridge";
  readonly stateSchema = bridgeState;
  readonly scope = "local";
  readonly stack = "interfaces";
  readonly addressSpace = "local";
  readonly joinsHost = (): boolean => true;
  readonly hasPeers = false;
  readonly readOptions = readBridgeOptions;
  readonly join = joinOf;
  readonly declareEndpoint = bridgeEndpoint;
  readonly declareLinks = bridgeLinks;

  /** As in Docker: the host has no address on an isolated network, nor on an internal one with inhibit_ipv4. */
  skipsGateway({ options, internal }: Pick<NetworkRecord, "options" | "internal">): GatewaySkips {
    const { gatewayModeIpv4, gatewayModeIpv6, inhibitIpv4 } = readBridgeOptions(options);
    return { 4: gatewayModeIpv4 === "isolated" || (inhibitIpv4 && internal), 6: gatewayModeIpv6 === "isolated" };
  }

  async createNetwork(draft: NetworkDraft, host: DriverHost): Promise<DriverState> {
    const options = readBridgeOptions(draft.options);
    if (options.defaultBridge && draft.name !== DEFAULT_BRIDGE) {
      throw invalidArgument(`option com.docker.network.bridge.default_bridge is for the predefined network ${DEFAULT_BRIDGE} only`);
    }
    checkMtu(bridgeMtu(draft.options), draft.enableIpv6);
    if (subnetPairs(draft.ipam).length > 1) {
      throw invalidArgument(
        say`bridge driver doesn't support multiple subnets: use at most one IPv4 and one IPv6 ${option("subnet")}, or use the overlay driver`,
      );
    }
    if ((options.gatewayModeIpv4 === "isolated" || options.gatewayModeIpv6 === "isolated") && !draft.internal) {
      throw invalidArgument(say`gateway mode 'isolated' can only be used for an internal network: add ${option("internal")}`);
    }
    if (options.discover !== null && draft.internal)
      throw invalidArgument(say`weft.discover needs a network that reaches the LAN: leave out the option, or ${option("internal")}`);
    const missing = options.discover?.find((name) => name !== "lan" && !host.hasLink(name));
    if (missing !== undefined)
      throw invalidArgument(`invalid weft.discover: this host has no interface ${missing}: use lan, or another name`);
    const interfaceName = options.bridgeName ?? `br-${shortId(dockerIdOf(draft) ?? draft.id)}`;
    const user = host.networks.find((network) => network.driver === this.name && network.driverState.interfaceName === interfaceName);
    if (user !== undefined) {
      throw addressInUse(
        `bridge name ${interfaceName} is already used by network ${user.name}: choose another com.docker.network.bridge.name`,
      );
    }
    if (host.hasLink(interfaceName)) {
      throw addressInUse(
        say`interface ${interfaceName} already exists on this host: choose another com.docker.network.bridge.name, or leave that out and put the network on that interface with ${option("driver", "macvlan")} ${option("parent", interfaceName)}`,
      );
    }
    const state: BridgeState = { interfaceName, gatewayMac: randomMac(host.randomBytes) };
    return { ...state };
  }

  declareNetwork(network: NetworkRecord): Declaration {
    return network.isIdle ? {} : bridgeNetwork(network);
  }

  translation(network: NetworkRecord): Translation | undefined {
    if (network.isIdle) return undefined;
    const { hostBindingIpv4, masqueradesClients } = readBridgeOptions(network.options);
    return { ...bridgeTranslation(network), hostBindingIpv4, ...(masqueradesClients && { masqueradesClients }) };
  }

  discoversOn({ options }: NetworkRecord): readonly string[] | null {
    return readBridgeOptions(options).discover;
  }

  hostInterfaces(network: NetworkRecord): readonly HostInterface[] {
    return network.isIdle ? [] : [bridgeHostInterface(network)];
  }

  domain({ id }: NetworkRecord): string {
    return id;
  }

  createEndpoint(network: NetworkRecord, draft: EndpointDraft, host: DriverHost): { mac: string; driverState: DriverState } {
    const taken = new Set([...draft.takenMacs, String(network.driverState.gatewayMac)]);
    return { mac: freeMac(network, draft.mac, taken, host), driverState: {} };
  }
}
