// Marks the traffic that goes through a tunnel in a container's namespace, such as a VPN. The BPF programs count a socket's packets on any
// interface, but the network and its allowlists only see the tunnel's own.
//
// A socket takes its address from the interface on which its packets leave, so that address tells. An address that Docker doesn't know
// isn't enough: Docker in Docker has such addresses too, and masquerades them.
import type { Native } from "../ports/native.ts";
import type { Observed, ObservedEdge } from "../ports/observed.ts";
import { UDP } from "./direction.ts";

/** How long an address counts as an ordinary one. A VPN that reconnects has none for a while. */
const ORDINARY_MS = 10_000;
/** For one namespace. A container can send from any number of addresses. */
const ADDRESSES_MAX = 64;
/** How often WireGuard's peers are read, while its tunnel is in use. */
const PEERS_MS = 5000;
const FORGOTTEN_MS = 120_000;

export interface TunnelOptions {
  readonly native: Pick<Native, "links" | "addresses" | "wireguardPeers">;
  /** The path of the network namespace of a cgroup's processes. Null: it has none left. */
  readonly namespaceOf: (cgroup: number) => string | null;
  /** The cgroup of the container whose network this one uses, or else the same. */
  readonly ownerOf: (cgroup: number) => number;
  /** Reports whether the address is the host's, or one that Docker or Weft has given to a container. */
  readonly isAssigned: (address: string) => boolean;
}

interface Namespace {
  /** The addresses of its tunnels. */
  readonly inside: Set<string>;
  /** Its other addresses, and when that was checked. */
  readonly ordinary: Map<string, number>;
  /** The kernel's WireGuard interfaces. */
  wireguard: readonly string[];
  /** What had been exchanged with each of their peers. */
  counted: ReadonlyMap<string, Pick<ObservedEdge, "sentBytes" | "receivedBytes">>;
  countedMs: number;
  usedMs: number;
}

export class Tunnels {
  readonly #options: TunnelOptions;
  /** By the cgroups of their owners. */
  readonly #namespaces = new Map<number, Namespace>();

  constructor(options: TunnelOptions) {
    this.#options = options;
  }

  /** Returns the reading with marked edges. If a namespace can't be read, its traffic stays unmarked, so that lists still allow it. */
  async mark(reading: Observed, nowMs: number): Promise<Observed> {
    const { ownerOf, isAssigned } = this.#options;
    const edges: ObservedEdge[] = [];
    for (const edge of reading.edges) {
      const owner = ownerOf(edge.cgroup);
      const namespace = edge.local === "" || isAssigned(edge.local) ? null : await this.#namespace(owner, edge.local, nowMs);
      if (!namespace?.inside.has(edge.local)) edges.push(edge);
      else edges.push({ ...edge, isTunnelled: true }, ...(await this.#wireguardEdges(owner, namespace, nowMs)));
    }
    for (const [owner, { usedMs }] of this.#namespaces) if (nowMs - usedMs > FORGOTTEN_MS) this.#namespaces.delete(owner);
    return { ...reading, edges };
  }

  /** Looks at the namespace's interfaces, unless it is known whose the address is. */
  async #namespace(owner: number, address: string, nowMs: number): Promise<Namespace> {
    const namespace: Namespace = this.#namespaces.get(owner) ?? {
      inside: new Set(),
      ordinary: new Map(),
      wireguard: [],
      counted: new Map(),
      countedMs: Number.NEGATIVE_INFINITY,
      usedMs: nowMs,
    };
    this.#namespaces.set(owner, namespace);
    namespace.usedMs = nowMs;
    const { inside, ordinary } = namespace;
    for (const [one, atMs] of ordinary) if (nowMs - atMs > ORDINARY_MS) ordinary.delete(one);
    if (inside.has(address) || ordinary.has(address) || ordinary.size >= ADDRESSES_MAX) return namespace;
    ordinary.set(address, nowMs);
    await this.#readInterfaces(owner, namespace).catch(() => {});
    return namespace;
  }

  async #readInterfaces(owner: number, namespace: Namespace): Promise<void> {
    const { native, namespaceOf } = this.#options;
    const path = namespaceOf(owner);
    if (path === null) return;
    const [links, addresses] = await Promise.all([native.links(path), native.addresses(path)]);
    // A TAP has the same kind as a TUN, and may be the interface of one of Weft's networks.
    const tunnels = links.filter(({ kind, mac }) => (kind === "tun" && mac === "") || kind === "wireguard");
    namespace.wireguard = tunnels.flatMap(({ kind, name }) => (kind === "wireguard" ? name : []));
    // Without its peers, a list would lack the VPN's server.
    for (const name of namespace.wireguard) await native.wireguardPeers(path, name);
    if (namespace.inside.size > ADDRESSES_MAX) namespace.inside.clear();
    for (const { interfaceName, address } of addresses)
      if (tunnels.some(({ name }) => name === interfaceName)) namespace.inside.add(address);
  }

  /** The kernel's WireGuard sends and receives past the hooks of cgroups, so its own counters stand in. */
  async #wireguardEdges(cgroup: number, namespace: Namespace, nowMs: number): Promise<ObservedEdge[]> {
    if (namespace.wireguard.length === 0 || nowMs - namespace.countedMs < PEERS_MS) return [];
    namespace.countedMs = nowMs;
    const { native, namespaceOf } = this.#options;
    const path = namespaceOf(cgroup);
    if (path === null) return [];
    const lists = await Promise.all(namespace.wireguard.map((name) => native.wireguardPeers(path, name).catch(() => [])));
    const peers = new Map(lists.flat().map((peer) => [`${peer.address} ${peer.port}`, peer]));
    const { counted } = namespace;
    namespace.counted = peers;
    return Array.from(peers, ([key, peer]): ObservedEdge => {
      const before = counted.get(key);
      return {
        cgroup,
        isInbound: false,
        local: "",
        localPort: peer.localPort,
        peer: peer.address,
        isPrivate: false,
        protocol: UDP,
        port: peer.port,
        sentBytes: Math.max(0, peer.sentBytes - (before?.sentBytes ?? 0)),
        receivedBytes: Math.max(0, peer.receivedBytes - (before?.receivedBytes ?? 0)),
        attempts: 0,
        connections: Number(before === undefined),
        resets: 0,
      };
    }).filter(({ sentBytes, receivedBytes }) => sentBytes + receivedBytes > 0);
  }
}
