// Where sandboxes may connect through the host's sockets. The engine has already applied their allowlists. But a relayed connection
// comes from the host itself, which its own programs, its cloud and its peers trust. So these are closed:
//
//   always                 loopback, multicast and broadcast; other networks of this host; the ports with which Weft's hosts talk
//   unless it is named     the machine's own addresses, link-local IPv4 addresses, and the services of clouds. The gateway's address
//                          stands for the machine's loopback
//
// An address is named if the sandbox's own allowlist has it with a port. Other spellings of such an address are always closed.
import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import type { NatPlan, Sender } from "../../nat/types.ts";
import { type Address, addressBits, addressBytes, formatAddress, parseAddress } from "../../net/address.ts";
import { containsAddress, type Prefix, parsePrefix } from "../../net/prefix.ts";
import { secondPortNumber } from "../../net/second-port.ts";
import { isCloudService } from "../../policy/clouds.ts";
import type { Place } from "../../tcp/errors.ts";
import { isLocal, listedAddresses } from "../relay/own-addresses.ts";
import type { Senders } from "../relay/senders.ts";
import type { MemoryNamespaces } from "../stations/namespaces.ts";
import { isOnLoopback, portOf } from "../underlay/loopback.ts";
import { embeddedAddresses, isNat64 } from "./embedded.ts";

const NEVER: readonly Prefix[] = [
  ...["0.0.0.0/8", "127.0.0.0/8", "224.0.0.0/3"],
  // The first has ::1, IPv4-mapped and IPv4-compatible addresses, and local NAT64 prefixes, whose layout is unknown.
  ...["::/8", "fe80::/10", "ff00::/8"],
].map((text) => parsePrefix(text));
const LINK_LOCAL = parsePrefix("169.254.0.0/16");
const LOOPBACK = { 4: "127.0.0.1", 6: "::1" } as const;

export interface Attempt {
  /** Those of the gateway at which it has arrived. */
  readonly senders: Senders;
  readonly protocol: "tcp" | "udp";
  readonly source: Place;
  readonly destination: Place;
}

export interface Admitted {
  /** Where the host's socket connects. */
  readonly target: Place;
  /** Reports whether it is still allowed. `own`: the addresses of the machine's NICs. */
  lasts(own: ReadonlySet<string>): boolean;
}

const isNever = (address: Address): boolean => !isNat64(address) && NEVER.some((prefix) => containsAddress(prefix, address));
const isOfLink = (address: Address): boolean => containsAddress(LINK_LOCAL, address) || isCloudService(address);

function names({ named }: Sender, { protocol, destination: { address, port } }: Attempt): boolean {
  const single = `${address}/${addressBits(parseAddress(address).family)}`;
  return named.some(
    (one) => one.prefix === single && one.first > 0 && one.first <= port && port <= one.last && ["any", protocol].includes(one.protocol),
  );
}

export class Guards {
  readonly #namespaces: MemoryNamespaces;
  readonly #vxlanPort: number;
  #plan: NatPlan = { networks: [], publications: [], relays: [] };
  #peers: ReadonlySet<string> = new Set();
  /** The ports that are closed at all peers and at this host. */
  #clusterPorts: Readonly<Record<Attempt["protocol"], ReadonlySet<number>>> = { tcp: new Set(), udp: new Set() };
  /** The ports of 127.0.0.1 that this host and its peers use for both protocols. */
  #loopbackPorts: ReadonlySet<number> = new Set();

  constructor(namespaces: MemoryNamespaces, vxlanPort: number) {
    this.#namespaces = namespaces;
    this.#vxlanPort = vxlanPort;
  }

  follow(plan: NatPlan): void {
    const { tunnels = [], tunnelEnds = [], calls = [], callPort = null } = plan;
    const peers = [...tunnels, ...calls].map(({ address }) => address);
    const ownPorts = callPort === null ? [] : [callPort];
    // A peer behind a NAT has no tunnel in the plan, but its ports are closed all the same.
    const vxlanPorts = [this.#vxlanPort, ...[...tunnels, ...tunnelEnds].map(({ port }) => port)];
    this.#plan = plan;
    this.#peers = new Set(peers);
    this.#clusterPorts = {
      tcp: new Set([...ownPorts, ...calls.map(({ port }) => port)]),
      udp: new Set([ESP_UDP_PORT, ...vxlanPorts, ...vxlanPorts.flatMap((port) => secondPortNumber(port) ?? [])]),
    };
    this.#loopbackPorts = new Set([...ownPorts, ...peers.filter(isOnLoopback).map(portOf)]);
  }

  /** Returns null if the attempt is refused. Rejects if the machine's addresses can't be read. */
  async admit(attempt: Attempt): Promise<Admitted | null> {
    const destination = parseAddress(attempt.destination.address);
    const listed = listedAddresses();
    const first = this.#target(attempt, destination, (address) => listed.has(address));
    if (first === null) return null;
    const local = new Set<string>();
    const spellings = first === attempt.destination ? [destination, ...embeddedAddresses(destination)].map(formatAddress) : [];
    for (const address of spellings) if (await isLocal(address)) local.add(address);
    const lasts = (own: ReadonlySet<string>): boolean =>
      this.#target(attempt, destination, (address) => own.has(address) || local.has(address))?.address === first.address;
    return lasts(listed) ? { target: first, lasts } : null;
  }

  #target(attempt: Attempt, destination: Address, isOwn: (address: string) => boolean): Place | null {
    const { senders, protocol, source } = attempt;
    const { address, port } = attempt.destination;
    const network = this.#plan.networks.find(({ interfaceName }) => interfaceName === senders.gateway.name);
    const sender = senders.at(source.address);
    if (sender === undefined || network?.internal !== false || !network[`ipv${destination.family}`]?.masquerade) return null;
    const isClosed = (one: Address): boolean =>
      isNever(one) || this.#isInNetwork(one) || (this.#peers.has(formatAddress(one)) && this.#clusterPorts[protocol].has(port));
    if (embeddedAddresses(destination).some((one) => isClosed(one) || isOfLink(one) || isOwn(formatAddress(one)))) return null;
    const isGateway = !isNever(destination) && senders.gateway.has(Buffer.from(addressBytes(destination)));
    if (!isGateway && isClosed(destination)) return null;
    const isHost = isGateway || isOwn(address);
    if (isHost && this.#isClosedHere(protocol, port)) return null;
    if ((isHost || isOfLink(destination)) && !names(sender, attempt)) return null;
    return isGateway ? { address: LOOPBACK[destination.family], port } : attempt.destination;
  }

  #isInNetwork(address: Address): boolean {
    return this.#namespaces.interfacesIn(null).some((gateway) => gateway.isOnLink(address));
  }

  /** Includes published ports whose sandboxes may tell clients apart: they would take the sandbox for a program of the host. */
  #isClosedHere(protocol: Attempt["protocol"], port: number): boolean {
    if (this.#clusterPorts[protocol].has(port) || this.#loopbackPorts.has(port)) return true;
    const { publications, relays, networks, judging = [] } = this.#plan;
    const mesh = networks.filter(({ spansHosts }) => spansHosts).map(({ interfaceName }) => interfaceName);
    return [...publications, ...relays].some((one) => {
      const isJudging = judging.includes(one.target) || one.addresses?.some(({ interfaceName }) => mesh.includes(interfaceName));
      return isJudging && one.protocol === protocol && one.hostPort <= port && port < one.hostPort + one.count;
    });
  }
}
