// The driver of routed networks, where each host of a cluster has its own range of the subnet. On a host, the network is a bridge with that
// range as its subnet, and has everything that bridges have. Between hosts, packets are routed (transit.ts).
import { z } from "zod";
import { MTU_MAX } from "../../../wasm/shared/limits.ts";
import { VNI_MAX } from "../../../wasm/shared/protocol.ts";
import { forbidden, invalidArgument, unavailable } from "../../base/errors.ts";
import { option, say } from "../../base/phrase.ts";
import { shortId } from "../../base/text.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import type { GatewaySkips } from "../../ipam/ipam.ts";
import { defaultGateway } from "../../ipam/pool.ts";
import type { NatFamily } from "../../nat/types.ts";
import type { Family } from "../../net/address.ts";
import { addressBits, formatAddress } from "../../net/address.ts";
import { randomMac } from "../../net/mac.ts";
import { comparePrefixes, containsAddress, formatPrefix, parseInterfaceAddress, parsePrefix } from "../../net/prefix.ts";
import { divisionsOf, rangeConfig } from "../../records/ranges.ts";
import type { EndpointRecord, NetworkRecord } from "../../records/records.ts";
import { bridgeEndpoint, bridgeHostInterface, bridgeMtu, bridgeNetwork } from "../bridge/declarations.ts";
import { freeMac, interfaceText, macText } from "../declarations.ts";
import type {
  Driver,
  DriverHost,
  DriverState,
  EndpointDraft,
  HostInterface,
  Join,
  NetworkDraft,
  RemoteHost,
  Translation,
  Underlay,
} from "../driver.ts";
import { checkMtu, ETHERNET_MTU_BYTES, joinOptions, MTU_KEY } from "../options.ts";
import { freeVnis, overlayMtu, requireCipher } from "../overlay/overlay.ts";
import { bridgeOptions, ENCAPSULATE, readRoutedOptions } from "./options.ts";
import { type Transit, transitDomain, transitInterface } from "./transit.ts";

const routedState = z.object({
  /** The subnets that all hosts share, and the prefix length of their ranges: see records/ranges.ts. */
  divisions: z.array(z.object({ subnet: z.string(), length: z.int() })).min(1),
  /** The VNI of the domain between hosts. */
  vnis: z.array(z.int().min(1).max(VNI_MAX)).length(1),
  /** The same names and MAC on all hosts, because these interfaces never share a link. */
  interfaceName: interfaceText,
  transitName: interfaceText,
  gatewayMac: macText,
  encrypted: z.boolean().optional(),
  /**
   * Whether its sandboxes reach each other through the host. Pods do, because the host's kernel must see both directions of connections
   * that kube-proxy translates.
   */
  byHost: z.boolean().optional(),
});
type RoutedState = Readonly<z.infer<typeof routedState>>;

/** The cast is safe: the store validates states against the schema when it reads them. */
const stateOf = (network: NetworkRecord): RoutedState => network.driverState as unknown as RoutedState;

/** Networks in the form that the bridge driver uses, by the MTU of the host's link to others. */
const bridges = new WeakMap<NetworkRecord, { readonly mtuBytes: number; readonly bridge: NetworkRecord }>();
function asBridge(network: NetworkRecord, mtuBytes: number): NetworkRecord {
  const known = bridges.get(network);
  if (known?.mtuBytes === mtuBytes) return known.bridge;
  const bridge = { ...network, options: { [MTU_KEY]: String(mtuBytes), ...bridgeOptions(network.options) } };
  bridges.set(network, { mtuBytes, bridge });
  return bridge;
}

export class RoutedDriver implements Driver {
  readonly name = "routed";
  readonly stateSchema = routedState;
  readonly scope = "global";
  readonly stack = "interfaces";
  /** Pools belong to this host. */
  readonly addressSpace = "local";
  /** Room for the ranges of 256 hosts. */
  readonly ipv4Length = 16;
  readonly joinsHost = (): boolean => true;
  readonly hasPeers = false;
  readonly readOptions = readRoutedOptions;
  readonly #underlay: Underlay | null;

  /** `underlay`: as for overlays. */
  constructor(underlay: Underlay | null = null) {
    this.#underlay = underlay;
  }

  /** Packets that leave directly then aren't cut. Inside VXLAN there is less room, which the kernel reports to senders. */
  #asBridge(network: NetworkRecord): NetworkRecord {
    return asBridge(network, Math.min(this.#underlay?.mtuBytes ?? ETHERNET_MTU_BYTES, MTU_MAX));
  }

  /** Each range has its own gateway. */
  skipsGateway(): GatewaySkips {
    return { 4: true, 6: true };
  }

  async createNetwork(draft: NetworkDraft, host: DriverHost): Promise<DriverState> {
    const { name, cluster, ipam, options: given } = draft;
    const options = readRoutedOptions(given);
    if (!cluster) {
      throw forbidden(
        say`network ${name} can't be routed, because this host isn't in a cluster: create one with \`weft cluster init\`, or leave out ${option("driver", "routed")}`,
      );
    }
    if (host.underlay.addresses.length === 0) {
      throw unavailable(`network ${name} needs an address of this host that other hosts can reach: set underlayAddresses`);
    }
    checkMtu(bridgeMtu(bridgeOptions(given)), draft.enableIpv6);
    if (options.encrypted && options.encapsulation === "never") {
      throw invalidArgument(
        say`network ${name} can't be encrypted with ${option("encapsulate", "never")}, because only encapsulated packets are encrypted: leave out one of the two`,
      );
    }
    if (options.encrypted) requireCipher(name, host);
    for (const { subnet, ipRange, gateway, auxAddresses } of ipam) {
      if (ipRange !== null || gateway !== null || Object.keys(auxAddresses).length > 0) {
        throw invalidArgument(
          say`${option("ip-range")}, ${option("gateway")} and ${option("aux-address")} of ${subnet} can't be used: each host has its own range and gateway`,
        );
      }
    }
    const divisions = ipam.map(({ subnet }) => {
      const prefix = parsePrefix(subnet);
      return { prefix, subnet, length: prefix.family === 4 ? options.rangeIpv4 : options.rangeIpv6 };
    });
    for (const { prefix, subnet, length } of divisions) checkDivision(name, prefix.family, subnet, prefix.length, length);
    if (new Set(divisions.map(({ prefix }) => prefix.family)).size < divisions.length) {
      throw invalidArgument(
        say`network ${name} has several subnets of the same family: use at most one IPv4 and one IPv6 ${option("subnet")}`,
      );
    }
    const state: RoutedState = {
      divisions: divisions.map(({ subnet, length }) => ({ subnet, length })),
      vnis: freeVnis(1, host),
      interfaceName: `br-${shortId(draft.id)}`,
      transitName: `rt-${shortId(draft.id)}`,
      gatewayMac: randomMac(host.randomBytes),
      ...(options.encrypted ? { encrypted: true } : {}),
    };
    return { ...state };
  }

  withRanges(network: NetworkRecord, ranges: readonly string[], retired: readonly string[] = []): NetworkRecord {
    const sorted = ranges.map((range) => parsePrefix(range)).sort(comparePrefixes);
    const ipam = sorted.map((range) => {
      const subnet = formatPrefix(range);
      return rangeConfig(subnet, formatAddress(defaultGateway(range)), retired.includes(subnet));
    });
    return { ...network, ipam };
  }

  declareNetwork(network: NetworkRecord): Declaration {
    if (network.ipam.length === 0) return {};
    const declared = bridgeNetwork(this.#asBridge(network));
    if (!stateOf(network).byHost) return declared;
    return { ...declared, domains: declared.domains!.map((domain) => ({ ...domain, ownSources: true })) };
  }

  declareHosts(network: NetworkRecord, self: number, others: readonly RemoteHost[]): Declaration {
    return network.ipam.length === 0 ? {} : transitDomain(network, this.#transit(network), self, others);
  }

  transit(network: NetworkRecord): ReturnType<NonNullable<Driver["transit"]>> {
    const { encapsulation } = readRoutedOptions(network.options);
    const { transitName, encrypted } = stateOf(network);
    return { encapsulation: encrypted ? "always" : encapsulation, interfaceName: transitName };
  }

  chosenOptions(network: NetworkRecord): Readonly<Record<string, string>> {
    return { [ENCAPSULATE]: this.transit(network).encapsulation };
  }

  hostInterfaces(network: NetworkRecord): readonly HostInterface[] {
    return network.ipam.length === 0
      ? []
      : [bridgeHostInterface(this.#asBridge(network)), transitInterface(network, this.#transit(network))];
  }

  #transit(network: NetworkRecord): Transit {
    const { transitName, vnis, encrypted = false } = stateOf(network);
    const underlay = this.#underlay ?? { addresses: [], mtuBytes: 1500, vxlanPort: 0 };
    return { interfaceName: transitName, vni: vnis[0]!, mtuBytes: overlayMtu(underlay, encrypted), encrypted };
  }

  translation(network: NetworkRecord): Translation | undefined {
    if (network.ipam.length === 0) return undefined;
    const { masquerade, gatewayModeIpv4, gatewayModeIpv6 } = readRoutedOptions(network.options);
    const { interfaceName, transitName, byHost } = stateOf(network);
    const familyOf = (family: Family): NatFamily | null => {
      const subnet = divisionsOf(network).find(({ prefix }) => prefix.family === family)?.prefix;
      const ranges = network.ipam.map((config) => config.subnet).filter((range) => parsePrefix(range).family === family);
      if (subnet === undefined || ranges.length === 0) return null;
      return { subnet: formatPrefix(subnet), ranges, mode: family === 4 ? gatewayModeIpv4 : gatewayModeIpv6, masquerade, source: null };
    };
    return {
      ...{ interfaceName, transitName, internal: network.internal, hostBindingIpv4: null },
      ...{ ipv4: familyOf(4), ipv6: familyOf(6) },
      ...(byHost ? { keepsCallers: true } : {}),
    };
  }

  domain({ id }: NetworkRecord): string {
    return id;
  }

  createEndpoint(network: NetworkRecord, draft: EndpointDraft, host: DriverHost): { mac: string; driverState: DriverState } {
    const taken = new Set([...draft.takenMacs, stateOf(network).gatewayMac]);
    return { mac: freeMac(network, draft.mac, taken, host), driverState: {} };
  }

  join(network: NetworkRecord, endpoint: Pick<EndpointRecord, "ipv4" | "ipv6">): Join {
    /** The gateway of the endpoint's range, or of any range if it has no address yet. */
    const gatewayOf = (family: Family): string | null => {
      const text = family === 4 ? endpoint.ipv4 : endpoint.ipv6;
      const ranges = network.ipam.filter(({ subnet }) => parsePrefix(subnet).family === family);
      const own = ranges.find(({ subnet }) => text !== null && containsAddress(parsePrefix(subnet), parseInterfaceAddress(text).address));
      return (own ?? ranges[0])?.gateway ?? null;
    };
    const routes = divisionsOf(network).flatMap(({ prefix }) => {
      const gateway = gatewayOf(prefix.family);
      if (gateway === null) return [];
      const whole = { destination: formatPrefix(prefix), gateway };
      if (!stateOf(network).byHost) return whole;
      const near = halvesAround(network, gateway).map((destination) => ({ destination, gateway }));
      return [{ destination: `${gateway}/${addressBits(prefix.family)}` }, whole, ...near];
    });
    return {
      ...joinOptions(readRoutedOptions(network.options)),
      mtuBytes: bridgeMtu(this.#asBridge(network).options),
      ...{ gatewayIpv4: network.internal ? null : gatewayOf(4), gatewayIpv6: network.internal ? null : gatewayOf(6), routes },
    };
  }

  declareEndpoint(network: NetworkRecord, endpoint: EndpointRecord, namespacePath: string): Declaration {
    return bridgeEndpoint(this.#asBridge(network), endpoint, namespacePath);
  }
}

/**
 * The halves of the gateway's range. Routes to them take precedence over the kernel's route to the whole range, which would make sandboxes
 * direct neighbours.
 */
function halvesAround({ ipam }: NetworkRecord, gateway: string): string[] {
  const range = ipam.find((one) => one.gateway === gateway);
  if (range === undefined) return [];
  const { family, value, length } = parsePrefix(range.subnet);
  const half = 1n << BigInt(addressBits(family) - length - 1);
  return [value + half, value].map((first) => formatPrefix({ family, value: first, length: length + 1 }));
}

function checkDivision(name: string, family: Family, subnet: string, whole: number, length: number): void {
  if (length > whole && length <= addressBits(family)) return;
  const wanted = family === 4 ? option("host-prefix") : option("weft.range.ipv6");
  const larger = family === 4 ? option("subnet", `0.0.0.0/${length - 4}`) : option("subnet", `::/${length - 8}`);
  throw invalidArgument(
    say`network ${name} can't give each host a /${length} of ${subnet}: use a larger subnet, let Weft choose one with ${larger}, or use smaller ranges with ${wanted}`,
  );
}
