// The overlay driver: networks across hosts. Ethernet frames travel in VXLAN (RFC 7348) between this host, the others of its cluster, and
// static peers (`weft peer add`).
//
// All hosts of a network need the same VNI. In a cluster, they share the network's record. With only static peers, the user sets the VNI on
// each host. Otherwise the driver chooses the lowest free one, which is only the same on another host if the same networks were created
// there.
//
// Frames of an encrypted network always cross the underlay inside ESP. The controller passes only peers with keys for such a network. This
// host may have an endpoint there (gateway.ts). If it has none, controller/plan/gwbridge.ts gives its sandboxes a different egress.
import { MTU_MIN, MTU_MIN_IPV6 } from "../../../wasm/shared/limits.ts";
import { VNI_MAX } from "../../../wasm/shared/protocol.ts";
import { addressInUse, exhausted, invalidArgument, unavailable } from "../../base/errors.ts";
import type { Declaration } from "../../datapath/declarations.ts";
import { subnetPairs } from "../../ipam/pairs.ts";
import { parseAddress } from "../../net/address.ts";
import { macFromAddress } from "../../net/mac.ts";
import { parseInterfaceAddress } from "../../net/prefix.ts";
import { innerLength } from "../../net/tunnel-length.ts";
import { ENCRYPTED_OPTION, isEncrypted } from "../../records/encryption.ts";
import { isProjectNetwork } from "../../records/network-claims.ts";
import type { EndpointRecord, NetworkRecord, PeerRecord } from "../../records/records.ts";
import { isMesh } from "../../records/roles.ts";
import { freeMac, gatewayWithLength, pairIndex } from "../declarations.ts";
import type {
  Driver,
  DriverHost,
  DriverState,
  EndpointDraft,
  HostInterface,
  Join,
  NetworkDraft,
  Translation,
  TunnelHost,
  Underlay,
} from "../driver.ts";
import { checkMtu, joinOptions, MTU_KEY } from "../options.ts";
import {
  interfaceMtu,
  type OverlayState,
  overlayDomain,
  overlayEndpoint,
  overlayNetwork,
  overlayRemote,
  overlaySchema,
  overlayState,
} from "./declarations.ts";
import { admitsHosts, gatewayInterface, gatewayPort, gatewayTranslation, nextHops } from "./gateway.ts";
import { ingressGateway, ingressInterface, ingressTranslation, remoteGateway } from "./ingress.ts";
import { readOverlayOptions, VNI_AUTOMATIC_MIN, VNI_KEY } from "./options.ts";

/**
 * Returns the length of the largest inner packet that fits into one packet of the underlay. A network has one MTU for all peers, so the
 * result is for the longest headers: IPv6 if the host has addresses of both families, and ESP in UDP even if a peer uses raw ESP.
 */
export function overlayMtu(underlay: Underlay, encrypted = false): number {
  return innerLength(underlay.mtuBytes, { ipv6: hasIpv6(underlay), encrypted });
}

const hasIpv6 = ({ addresses }: Underlay): boolean => addresses.some((address) => parseAddress(address).family === 6);

/**
 * By default, a network only carries packets that fit on all hosts, because not every sender of longer packets understands ICMP errors.
 * With IPv6, it always carries 1280 bytes, so one narrow link doesn't take IPv6 away from all hosts.
 */
function commonMtu(host: DriverHost, encrypted: boolean, enableIpv6: boolean): number {
  const { underlay, mtuElsewhere = Number.POSITIVE_INFINITY } = host;
  return Math.max(roomOn(host, Math.min(underlay.mtuBytes, mtuElsewhere), encrypted), enableIpv6 ? MTU_MIN_IPV6 : MTU_MIN);
}

function roomOn({ underlay, hasIpv6Alone = false }: TunnelHost, linkMtuBytes: number, encrypted: boolean): number {
  return innerLength(linkMtuBytes, { ipv6: hasIpv6(underlay) || (encrypted && hasIpv6Alone), encrypted });
}

export class OverlayDriver implements Driver {
  readonly name = "overlay";
  readonly stateSchema = overlaySchema;
  readonly scope = "global";
  readonly stack = "interfaces";
  readonly addressSpace = "global";
  readonly withoutAddresses = true;
  readonly joinsHost = (): boolean => false;
  readonly hasPeers = true;
  readonly needsEgress = true;
  readonly readOptions = readOverlayOptions;
  readonly admitsHosts = admitsHosts;
  readonly declareOtherHost = remoteGateway;
  readonly declareRemote = overlayRemote;
  readonly #underlay: Underlay | null;
  /** The same object for the same network and MTU, because declarations are cached by it. */
  readonly #narrowed = new WeakMap<NetworkRecord, NetworkRecord>();

  /** `underlay`: this host's current one. Null: links to other hosts carry whatever MTU the networks chose. */
  constructor(underlay: Underlay | null = null) {
    this.#underlay = underlay;
  }

  /**
   * The network with its MTU on this host. The stored MTU suits the hosts that existed when the network was created. Another host's link
   * may have a smaller MTU, and this host's may change; its sandboxes then accept and send packets that fit.
   */
  #here(network: NetworkRecord): NetworkRecord {
    const state = overlayState(network);
    const fitting = this.#underlay === null ? state.mtuBytes : overlayMtu(this.#underlay, state.encrypted);
    if (fitting >= state.mtuBytes) return network;
    let narrowed = this.#narrowed.get(network);
    if (narrowed === undefined || overlayState(narrowed).mtuBytes !== fitting) {
      narrowed = { ...network, driverState: { ...state, mtuBytes: fitting } };
      this.#narrowed.set(network, narrowed);
    }
    return narrowed;
  }

  async createNetwork(draft: NetworkDraft, host: DriverHost): Promise<DriverState> {
    const options = readOverlayOptions(draft.options);
    // A project's overlay is the same on a single host, where it has no peers.
    if (host.underlay.addresses.length === 0 && !isProjectNetwork(draft)) {
      throw unavailable(
        "overlay networks need an address of this host that other hosts can reach: create a cluster with `weft cluster init`, or start the daemon with --underlay-address",
      );
    }
    if (options.encrypted) requireCipher(draft.name, host);
    const fitting = overlayMtu(host.underlay, options.encrypted);
    const mtuBytes = options.mtuBytes ?? Math.min(fitting, commonMtu(host, options.encrypted, draft.enableIpv6));
    if (mtuBytes > fitting) {
      const orPlain = mtuBytes <= overlayMtu(host.underlay) ? ". A network with encrypted=false has room for it" : "";
      throw invalidArgument(
        `MTU ${mtuBytes} is too large: the underlay's is ${host.underlay.mtuBytes}, which leaves ${fitting} inside ${options.encrypted ? "VXLAN in ESP" : "VXLAN"}; lower ${MTU_KEY} or raise the MTU of the underlay${orPlain}`,
      );
    }
    checkMtu(mtuBytes, draft.enableIpv6);
    const taken = takenVnis(host);
    const count = subnetPairs(draft.ipam).length;
    const vnis = options.vnis.length > 0 ? given(options.vnis, count, taken) : automatic(count, taken);
    const state: OverlayState = { vnis, mtuBytes, ...(options.encrypted ? { encrypted: true } : {}) };
    return { ...state };
  }

  declareNetwork(network: NetworkRecord, peers: readonly PeerRecord[]): Declaration {
    const here = this.#here(network);
    const declared = overlayNetwork(here, peers);
    return network.host === undefined ? declared : { ...declared, ...gatewayPort(here, network.host) };
  }

  encrypted(network: NetworkRecord, host: DriverHost): NetworkRecord {
    requireCipher(network.name, host);
    const state = overlayState(network);
    const room = MTU_KEY in network.options ? overlayMtu(host.underlay, true) : commonMtu(host, true, network.enableIpv6);
    const driverState = { ...state, mtuBytes: Math.min(state.mtuBytes, room), encrypted: true };
    return { ...network, options: { ...network.options, [ENCRYPTED_OPTION]: "" }, driverState };
  }

  lacksRoomToEncrypt(network: NetworkRecord, host: TunnelHost, linkMtuBytes: number): boolean {
    const needed = [readOverlayOptions(network.options).mtuBytes ?? 0, network.enableIpv6 ? MTU_MIN_IPV6 : 0];
    return needed.some((bytes) => bytes <= roomOn(host, linkMtuBytes, false) && bytes > roomOn(host, linkMtuBytes, true));
  }

  renumbered(network: NetworkRecord, host: DriverHost): NetworkRecord {
    const state = overlayState(network);
    return { ...network, driverState: { ...state, vnis: freeVnis(state.vnis.length, host) } };
  }

  mayRenumber({ options }: NetworkRecord): boolean {
    return !(VNI_KEY in options);
  }

  /** Shows the VNIs, in Docker's form, and the MTU if the network is encrypted or its MTU isn't the one that this host's link suggests. */
  chosenOptions(network: NetworkRecord): Readonly<Record<string, string>> {
    const { vnis, mtuBytes } = overlayState(this.#here(network));
    const isTold = isEncrypted(network) || (this.#underlay !== null && mtuBytes !== overlayMtu(this.#underlay));
    return { [VNI_KEY]: vnis.join(","), ...(isTold && { [MTU_KEY]: String(mtuBytes) }) };
  }

  translation(network: NetworkRecord): Translation | undefined {
    if (isMesh(network)) return ingressTranslation(network);
    return network.host === undefined ? undefined : gatewayTranslation(network);
  }

  hostInterfaces(network: NetworkRecord): readonly HostInterface[] {
    if (isMesh(network)) return [ingressInterface(network)];
    return network.host === undefined ? [] : [gatewayInterface(network, network.host)];
  }

  declareHosts(network: NetworkRecord, self: number): Declaration {
    return ingressGateway(this.#here(network), self);
  }

  domain(network: NetworkRecord, endpoint: Pick<EndpointRecord, "ipv4" | "ipv6">): string {
    return overlayDomain(network, pairIndex(network, endpoint));
  }

  createEndpoint(network: NetworkRecord, draft: EndpointDraft, host: DriverHost): { mac: string; driverState: DriverState } {
    const derived = draft.mac === null ? macOf(draft) : null;
    const isFree = derived !== null && !draft.takenMacs.has(derived);
    return { mac: isFree ? derived : freeMac(network, draft.mac, draft.takenMacs, host), driverState: {} };
  }

  join(network: NetworkRecord): Join {
    return { ...joinOptions(readOverlayOptions(network.options)), mtuBytes: interfaceMtu(this.#here(network)), ...nextHops(network) };
  }

  declareEndpoint(network: NetworkRecord, endpoint: EndpointRecord, namespacePath: string): Declaration {
    return overlayEndpoint(this.#here(network), endpoint, namespacePath);
  }

  /** The addresses reserved for a gateway. On overlays no station has them, so each machine finds its own service there. */
  routerAddresses(network: NetworkRecord, endpoint: Pick<EndpointRecord, "ipv4" | "ipv6">): readonly string[] {
    const pair = subnetPairs(network.ipam)[pairIndex(network, endpoint)];
    return [pair?.ipv4, pair?.ipv6].flatMap((config) => (config && gatewayWithLength(config)) ?? []);
  }
}

export function requireCipher(name: string, host: DriverHost): void {
  const { by, reason } = host.cipher();
  if (by !== "none") return;
  throw unavailable(
    `network ${name} can't be encrypted, because no cipher passes its test on this host (${reason}): change datapath.crypto, build Weft again, or set the option encrypted=false`,
  );
}

/** Derives the MAC address from the IP address, so ARP entries stay valid when the address moves to another host. */
function macOf(draft: EndpointDraft): string | null {
  const text = draft.ipv4 ?? draft.ipv6;
  return text === null ? null : macFromAddress(parseInterfaceAddress(text).address);
}

/** The names of the networks that have a VNI. */
function takenVnis({ networks, keptVnis = [] }: Pick<DriverHost, "networks" | "keptVnis">): Map<number, string> {
  const taken = new Map(keptVnis.map(({ name, vni }) => [vni, name]));
  for (const { driverState, name } of networks) {
    if (Array.isArray(driverState.vnis)) for (const vni of driverState.vnis) taken.set(vni, name);
  }
  return taken;
}

export const freeVnis = (count: number, host: Pick<DriverHost, "networks" | "keptVnis">): number[] => automatic(count, takenVnis(host));

function given(vnis: readonly number[], count: number, taken: ReadonlyMap<number, string>): readonly number[] {
  if (vnis.length !== count) {
    throw invalidArgument(
      `${VNI_KEY} has ${vnis.length} VXLAN network identifiers, but the network has ${count} subnets: specify one for each`,
    );
  }
  for (const vni of vnis) {
    const user = taken.get(vni);
    if (user !== undefined)
      throw addressInUse(`VXLAN network identifier ${vni} is already used by network ${user}: choose another in ${VNI_KEY}`);
  }
  return vnis;
}

function automatic(count: number, taken: ReadonlyMap<number, string>): number[] {
  const vnis: number[] = [];
  for (let vni = VNI_AUTOMATIC_MIN; vnis.length < count; vni++) {
    if (vni > VNI_MAX) throw exhausted(`all VXLAN network identifiers from ${VNI_AUTOMATIC_MIN} to ${VNI_MAX} are in use: remove networks`);
    if (!taken.has(vni)) vnis.push(vni);
  }
  return vnis;
}
