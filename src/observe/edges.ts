// Turns the kernel's readings into sightings for the history, and into the lines of the live views.
//
// The kernel counts by cgroup and address. Docker says later whose these are, because a container's first connection usually comes before
// its start event. So counts wait in their edge until both ends are known.
import type { Peer, Recorder, Sighting } from "../history/types.ts";
import { protocolName } from "../net/port-spec.ts";
import type { Observed, ObservedEdge } from "../ports/observed.ts";
import type { Cgroup } from "./cgroups.ts";
import { type Container, type Containers, HOST_NETWORK, type Network } from "./containers.ts";
import { DNS_PORT, isLateReply, isReply, mayBeClient, mayBeKeepalive, TCP, UDP, UNDIRECTED } from "./direction.ts";
import { Lookups, NAMES_MAX } from "./lookups.ts";
import { type Attempted, nameAttempts, UNNAMED } from "./naming.ts";
import type { Peers } from "./peers.ts";

/** An edge without traffic is removed after this time, here and in the kernel. */
export const IDLE_MS = 120_000;
/** For one cgroup. The kernel makes room for a torrent client's new peers all the time. */
const EDGES_MAX = 2048;
/** Beyond this, the kernel may have no edge for a call whose reply is still to come. */
const KEPT_EDGES = 256;
/** How long the views show a line after its last packet. */
const SHOWN_MS = 60_000;
/** A lost SYN is repeated after a second. */
const UNANSWERED_MS = 1900;
/** How long counts wait for Docker to tell who has an address. */
const DESCRIBED_MS = 1900;
/** How long a cgroup's edges outlast it. Sockets still send what they have, and the last attempts turn out to be unanswered. */
const LINGER_MS = 10_000;
/** IPv6's hop-by-hop header, ICMP, IGMP and ICMPv6. */
const CONTROL_PROTOCOLS = new Set([0, 1, 2, 58]);

/** The recent traffic of a container with one peer and port. */
export interface Line {
  readonly container: Container;
  readonly network: Network;
  readonly isInbound: boolean;
  readonly local: string;
  /** Empty: the peers beyond the container's limit. */
  readonly address: string;
  readonly peer: Peer;
  readonly peerContainer: Container | undefined;
  /** The peer is this host, also if it has a name. */
  readonly isThisHost: boolean;
  readonly protocol: string;
  readonly port: number;
  readonly firstMs: number;
  lastMs: number;
  sentBytes: number;
  receivedBytes: number;
  connections: number;
  failures: number;
  /** Of the latest attempt. Null: it worked. */
  cause: "port closed" | "no answer" | null;
}

interface Edge extends Attempted {
  readonly group: Group;
  /** The latest reading. */
  seen: ObservedEdge;
  lastMs: number;
  /** What hasn't been passed on, and since when. */
  untold: { sentBytes: number; receivedBytes: number; connections: number; closed: number; readonly sinceMs: number } | null;
  /** Attempts without an outcome so far, the oldest first. */
  readonly pending: { count: number; readonly atMs: number }[];
  /** One for each name or container that has had the address, the latest first. */
  lines: readonly Line[];
  isOfEngine: boolean;
  /** The container has sent a SYN, so it is the client for certain. */
  hasCalled?: true;
}

type Counted = Record<"sentBytes" | "receivedBytes" | "connections" | "closed" | "unanswered", number>;

const NOTHING = { sentBytes: 0, receivedBytes: 0, connections: 0, closed: 0, unanswered: 0, refused: 0 };

interface Group {
  readonly id: number;
  readonly containerId: string;
  readonly fromStart: boolean;
  readonly addedMs: number;
  readonly edges: Map<string, Edge>;
  readonly lookups: Lookups;
  /** The UDP ports on which it has had a client. */
  readonly served: Set<number>;
  /** Those from which it has called while it had more than KEPT_EDGES. */
  readonly calling: Set<number>;
  container: Container | undefined;
  goneMs: number | undefined;
}

/**
 * Reports whether the packets may be the kernel's own: neighbour discovery, multicast reports, and ICMP's errors and replies. Its sockets
 * for these belong to the cgroup that created the namespace. They never receive anything, unlike that of a ping.
 */
const isOfKernel = ({ protocol, peer, receivedBytes }: ObservedEdge): boolean =>
  CONTROL_PROTOCOLS.has(protocol) && (peer !== "" || protocol !== 0) && (receivedBytes === 0 || /^f[ef]..:/.test(peer));

/** How the container has come to the server's address. Unless it was observed from its start, it may have looked one up before. */
function originOf({ lookups, fromStart }: Group, { peer, address, isInbound }: Line): Partial<Sighting> {
  if (peer.kind === "address") return fromStart && !isInbound ? { isDirect: true } : {};
  const found = peer.kind === "name" ? lookups.find(address, peer.name) : undefined;
  return found === undefined ? {} : { calledAddresses: [address], askedNames: [found.asked], ...(found.isDirect && { isDirect: true }) };
}

export class Edges {
  /** Without those that the engine reports, and those inside tunnels. */
  readonly lines = new Set<Line>();
  readonly #containers: Containers;
  readonly #peers: Peers;
  readonly #recorder: Recorder | null;
  readonly #groups = new Map<number, Group>();
  /** The latest cgroup of each container. */
  readonly #byContainer = new Map<string, Group>();
  /** Cgroups that aren't of this Docker's containers. */
  readonly #foreign = new Set<number>();
  /** Groups whose container isn't known yet, or is gone. */
  readonly #changing = new Set<Group>();
  /** Edges with untold counts or pending attempts. */
  readonly #open = new Set<Edge>();
  #orders: { ignored: number[]; gone: number[] } = { ignored: [], gone: [] };

  constructor(containers: Containers, peers: Peers, recorder: Recorder | null) {
    [this.#containers, this.#peers, this.#recorder] = [containers, peers, recorder];
  }

  /** Reports whether the container's cgroup is among the observed ones. */
  observes({ id }: Container): boolean {
    return this.#byContainer.has(id);
  }

  /** The cgroup of the container whose network this one uses, or else the same. */
  ownerOf(cgroup: number): number {
    const container = this.#containers.all.get(this.#groups.get(cgroup)?.containerId ?? "");
    const owner = container && this.#containers.ownerOf(container);
    return this.#byContainer.get(owner?.id ?? "")?.id ?? cgroup;
  }

  /** Reports whether counts that were read up to that time still wait for Docker's description. */
  holdsBack(readMs: number): boolean {
    return [...this.#open].some(({ untold }) => untold !== null && untold.sinceMs <= readMs);
  }

  /** Reports whether a reading has a cgroup that `follow` wasn't told of. */
  lacksCgroups({ edges, answers }: Observed): boolean {
    return [edges, answers].some((all) => all.some(({ cgroup }) => !this.#groups.has(cgroup) && !this.#foreign.has(cgroup)));
  }

  /** `fromStart`: the programs were attached before these cgroups were created. */
  follow(
    { added, gone }: { readonly added: readonly Cgroup[]; readonly gone: readonly Cgroup[] },
    fromStart: boolean,
    nowMs: number,
  ): void {
    for (const { id, container, isOlder, sandbox } of added) {
      if (container === null) this.#ignore(id);
      else {
        const names = { containerId: container, container: sandbox, lookups: new Lookups() };
        const group: Group = {
          id,
          ...names,
          served: new Set(),
          calling: new Set(),
          fromStart: fromStart && !isOlder,
          addedMs: nowMs,
          edges: new Map(),
          goneMs: undefined,
        };
        this.#groups.set(id, group);
        this.#byContainer.set(container, group);
        this.#changing.add(group);
        if (sandbox !== undefined) this.#recorder?.present(sandbox.service, group.fromStart);
      }
    }
    for (const { id } of gone) {
      const group = this.#groups.get(id);
      if (this.#foreign.delete(id)) this.#orders.gone.push(id);
      if (group === undefined) continue;
      group.goneMs = nowMs;
      this.#changing.add(group);
    }
  }

  /** The cgroups that the kernel should ignore or forget, since the last call. */
  orders(): { readonly ignored: number[]; readonly gone: number[] } {
    const orders = this.#orders;
    this.#orders = { ignored: [], gone: [] };
    return orders;
  }

  take({ edges, answers }: Observed, nowMs: number): void {
    this.#peers.begin(nowMs);
    for (const answer of answers) this.#groupOf(answer.cgroup)?.lookups.add(answer, nowMs);
    nameAttempts(
      edges.flatMap((seen) => this.#count(seen, nowMs) ?? []),
      nowMs,
    );
    for (const group of this.#changing) this.#review(group, nowMs);
    for (const { group, seen } of this.#open) {
      const { container } = group;
      if (container !== undefined && container.owner === undefined && container.places.length === 0)
        this.#containers.noteAddress(container, seen.local);
    }
    for (const edge of this.#open) this.#tell(edge, nowMs);
    for (const group of this.#groups.values()) this.#tellLookups(group);
  }

  /** No list is needed for the names of neighbours, nor for those that a blocklist answers with 0.0.0.0. */
  #tellLookups({ container, lookups }: Group): void {
    if (container === undefined) return;
    const isNear = (one: string): boolean =>
      ["0.0.0.0", "::"].includes(one) || this.#isOfNeighbour(one) || this.#peers.at(one, false).peer.kind === "service";
    for (const [name, addresses] of lookups.news) {
      if (!name.includes(".") || addresses.some(isNear)) continue;
      this.#recorder?.lookedUp(container.service, name);
      this.#recorder?.answered((this.#containers.ownerOf(container) ?? container).service, name);
    }
    lookups.news.clear();
  }

  /** Forgets what has been idle. */
  expire(nowMs: number): void {
    for (const line of this.lines) if (nowMs - line.lastMs > SHOWN_MS) this.lines.delete(line);
    for (const { edges } of this.#groups.values()) {
      for (const [key, edge] of edges) {
        if (nowMs - edge.lastMs <= IDLE_MS) continue;
        edges.delete(key);
        this.#open.delete(edge);
      }
    }
  }

  #groupOf(cgroup: number): Group | undefined {
    const group = this.#groups.get(cgroup);
    // It was removed before anybody saw its name.
    if (group === undefined && !this.#foreign.has(cgroup)) this.#orders.gone.push(cgroup);
    return group;
  }

  #ignore(cgroup: number): void {
    this.#foreign.add(cgroup);
    this.#orders.ignored.push(cgroup);
  }

  #review(group: Group, nowMs: number): void {
    if (group.container === undefined) {
      group.container = this.#containers.all.get(group.containerId);
      if (group.container !== undefined) this.#recorder?.present(group.container.service, group.fromStart);
    }
    const { container, goneMs, addedMs } = group;
    if (container !== undefined && goneMs === undefined) this.#changing.delete(group);
    else if (goneMs !== undefined && nowMs - goneMs > (container === undefined ? IDLE_MS : LINGER_MS)) {
      // With live restore, a container may end while Docker is down.
      if (container !== undefined && !this.#containers.isFollowed && this.#byContainer.get(container.id) === group)
        this.#containers.stopped(container);
      // Its successor, which may have other allowlists, may have started before it ended.
      if (container !== undefined) this.#recorder?.present(container.service, false);
      this.#remove(group);
      this.#orders.gone.push(group.id);
    } else if (container === undefined && goneMs === undefined && nowMs > addedMs && this.#containers.isForeign(group.containerId)) {
      this.#remove(group);
      this.#ignore(group.id);
    }
  }

  #remove(group: Group): void {
    this.#groups.delete(group.id);
    this.#changing.delete(group);
    if (this.#byContainer.get(group.containerId) === group) this.#byContainer.delete(group.containerId);
    for (const edge of group.edges.values()) this.#open.delete(edge);
  }

  #count(seen: ObservedEdge, nowMs: number): Edge | undefined {
    const group = this.#groupOf(seen.cgroup);
    if (group === undefined) return undefined;
    const key = `${seen.isInbound} ${seen.peer || seen.isPrivate} ${seen.protocol} ${seen.port} ${seen.isTunnelled}`;
    if (isOfKernel(seen)) return undefined;
    const edge: Edge = group.edges.get(key) ?? {
      group,
      seen,
      lastMs: nowMs,
      untold: null,
      pending: [],
      named: UNNAMED,
      areNamesTold: true,
      lines: [],
      isOfEngine: false,
    };
    const isFirst = !group.edges.delete(key);
    group.edges.set(key, edge);
    if (group.edges.size > EDGES_MAX) this.#dropOldest(group);
    this.#open.add(edge);
    [edge.seen, edge.lastMs] = [seen, nowMs];
    edge.untold ??= { sentBytes: 0, receivedBytes: 0, connections: 0, closed: 0, sinceMs: nowMs };
    edge.untold.sentBytes += seen.sentBytes;
    edge.untold.receivedBytes += seen.receivedBytes;
    // The reading in which a ping began is left out if its answer came later.
    edge.untold.connections += isFirst && CONTROL_PROTOCOLS.has(seen.protocol) && seen.peer !== "" ? 1 : seen.connections;
    edge.untold.closed += seen.resets;
    if (seen.attempts > 0) edge.pending.push({ count: seen.attempts, atMs: nowMs });
    if (seen.attempts > 0) edge.hasCalled = true;
    if (seen.isInbound && seen.protocol === UDP) group.served.add(seen.port);
    if (group.calling.size > EDGES_MAX) group.calling.clear();
    if (!seen.isInbound && seen.protocol === UDP && group.edges.size > KEPT_EDGES) group.calling.add(seen.localPort);
    // An answer most likely belongs to the latest attempt.
    for (let answered = seen.connections + seen.resets; answered > 0 && edge.pending.length > 0;) {
      const latest = edge.pending.at(-1)!;
      const count = Math.min(answered, latest.count);
      [answered, latest.count] = [answered - count, latest.count - count];
      if (latest.count === 0) edge.pending.pop();
    }
    return edge;
  }

  #dropOldest({ edges }: Group): void {
    const [key, { lines }] = edges.entries().next().value!;
    for (const line of lines) this.lines.delete(line);
    edges.delete(key);
  }

  /** Reports whether Docker may be about to tell more about either end. */
  #isEarly(container: Container, { seen: { peer }, untold }: Edge, nowMs: number): boolean {
    if (untold === null || nowMs - untold.sinceMs > DESCRIBED_MS) return false;
    return !container.isRunning || (!this.#containers.holderOf(peer)?.isRunning && this.#isOfNeighbour(peer));
  }

  #isOfNeighbour(address: string): boolean {
    return !this.#containers.gateways.has(address) && this.#containers.networkAt(address) !== undefined;
  }

  /** A server may send the first datagram after a restart or a pause. The edge counts as outbound if the history has that server. */
  #correctKeepalive(container: Container, edge: Edge): void {
    const { seen, group } = edge;
    if (!mayBeKeepalive(this.#containers.ownerOf(container) ?? container, seen)) return;
    const port = this.#recorder?.calledUdpPort(container.service, seen.peer);
    if (port === undefined) return;
    group.served.delete(seen.port);
    edge.seen = { ...seen, isInbound: false, port, localPort: seen.port };
    edge.hasCalled = true;
  }

  /**
   * Reports whether a call to a neighbour's address is meant for the service that had it before. Containers that are recreated together
   * swap addresses, while the last calls are still to be read, and while clients remember the old ones.
   */
  #isForFormerHolder(client: Container, { seen, lines }: Edge, hasFailed: boolean, readMs: number): boolean {
    const former = lines[0]?.peer;
    if (seen.isInbound || former?.kind !== "service" || this.#peers.at(seen.peer, false).peer.name === former.name) return false;
    const holder = this.#containers.holderOf(seen.peer);
    return hasFailed || !client.isRunning || (holder !== undefined && holder.sinceMs > readMs);
  }

  #tell(edge: Edge, nowMs: number): void {
    const { group, pending } = edge;
    const { container } = group;
    if (container === undefined || this.#isEarly(container, edge, nowMs)) return;
    if (isReply(container, edge)) edge.seen = { ...edge.seen, isInbound: true, port: edge.seen.localPort };
    else this.#correctKeepalive(container, edge);
    const { seen } = edge;
    const readMs = edge.untold?.sinceMs ?? nowMs;
    const { sentBytes = 0, receivedBytes = 0, connections = 0, closed = 0 } = edge.untold ?? {};
    let unanswered = 0;
    while (pending.length > 0 && nowMs - pending[0]!.atMs > UNANSWERED_MS) unanswered += pending.shift()!.count;
    edge.untold = null;
    if (pending.length === 0) this.#open.delete(edge);
    if (sentBytes + receivedBytes + connections + closed + unanswered === 0) return;
    if (isLateReply(this.#containers.ownerOf(container) ?? container, seen, group.calling)) return;

    const isNew = connections + closed + unanswered > 0;
    // Bytes belong to the connections that are open, whatever name or container has got the address since. Datagrams have none.
    const isOpen = edge.lines.length > 0 && !isNew && seen.protocol === TCP;
    const isSame = isOpen || this.#isForFormerHolder(container, edge, connections === 0 && isNew, readMs);
    const { names, isGuess } = edge.named;
    const untoldNames = isSame || edge.areNamesTold ? names.slice(0, 1) : names;
    edge.areNamesTold ||= !isSame;
    const others = new Set(
      untoldNames
        .slice(1)
        .reverse()
        .map((name) => this.#identify(edge, container, name, nowMs)),
    );
    const line = isSame ? edge.lines[0]! : this.#identify(edge, container, names[0], nowMs);
    others.delete(line);
    // The client's edge has the same connections.
    if (line.isInbound && line.peerContainer !== undefined && this.observes(line.peerContainer)) return;
    const counts = { sentBytes, receivedBytes, connections, closed, unanswered, refused: 0 };
    if (
      edge.isOfEngine &&
      !seen.isInbound &&
      receivedBytes === 0 &&
      (closed + unanswered > 0 || seen.protocol !== TCP) &&
      !this.#peers.allows(seen)
    ) {
      // The engine reports its refusals itself. To the socket, they look like a silent server, or like a datagram that was sent.
      if (seen.protocol !== TCP) return;
      counts.closed = counts.unanswered = 0;
    }
    const subject = {
      service: container.service,
      direction: seen.isInbound ? "in" : "out",
      protocol: line.protocol,
      port: seen.port,
      isTunnelled: seen.isTunnelled,
    } as const;
    // Each further name gets one attempt. The bytes can't be told apart, and stay with the latest name.
    const outcome = (["connections", "closed", "unanswered"] as const).find((key) => counts[key] > 0);
    if (outcome !== undefined) counts[outcome] = Math.max(1, counts[outcome] - others.size);
    const one = { ...NOTHING, [outcome ?? "connections"]: Number(outcome !== undefined || !isNew) };
    const guess = isGuess ? { sharedAddress: line.address } : {};
    // A name may lead to a host. Unless it is one of this host's domains, an allowlist needs the address too.
    const isNamedHost = line.peer.kind === "name" && (line.isThisHost || this.#peers.isOfOtherHost(line.address));
    const host = isNamedHost ? { hostAddress: line.address } : line.peer.kind === "host" ? { calledAddresses: [line.address] } : {};
    for (const each of [...others, line]) {
      const own = each === line ? counts : one;
      if (!edge.isOfEngine && !seen.isTunnelled) this.#show(each, own, nowMs);
      // A VPN's server is still one after a restart of the daemon, which has missed the first packet.
      const isUndirected = mayBeClient(edge, each) && !this.#recorder?.hasRow({ ...subject, peer: each.peer });
      this.#recorder?.add({
        ...subject,
        ...own,
        isOnHost: each.network === HOST_NETWORK,
        ...(isUndirected ? UNDIRECTED : { ...guess, ...host, ...originOf(group, each), peer: each.peer }),
      });
    }
  }

  /** Returns the edge's line for a name by which the container has looked up the address, and makes it the latest. */
  #identify(edge: Edge, container: Container, lookedUp: string | undefined, nowMs: number): Line {
    const { isInbound, local, peer: address, isPrivate, protocol, port } = edge.seen;
    const beyond: Peer = { kind: isPrivate ? "others" : "internet", name: "", isPublic: !isPrivate };
    const known = address === "" ? { peer: beyond } : this.#peers.at(address, isInbound);
    const isThisHost = known.peer.kind === "host";
    // A resolver looks up the names of name servers for its clients, and these tell what people browse.
    const name = (known.peer.kind === "address" || isThisHost) && !isInbound && port !== DNS_PORT ? lookedUp : undefined;
    const peer: Peer = name === undefined ? known.peer : { kind: "name", name, isPublic: known.peer.isPublic };
    const peerContainer = "container" in known ? known.container : undefined;
    const before = edge.lines.find(
      (one) => one.peer.kind === peer.kind && one.peer.name === peer.name && one.peerContainer === peerContainer,
    );
    if (before !== undefined) {
      if (before !== edge.lines[0]) edge.lines = [before, ...edge.lines.filter((one) => one !== before)];
      return before;
    }
    const network = this.#peers.networkOf(container, local);
    edge.isOfEngine = !edge.seen.isTunnelled && this.#peers.isOfEngine(network, edge.seen);
    const line: Line = {
      ...{ container, network, isInbound, local, address, peer, peerContainer, isThisHost, protocol: protocolName(protocol), port },
      ...{ firstMs: nowMs, lastMs: nowMs, sentBytes: 0, receivedBytes: 0, connections: 0, failures: 0, cause: null },
    };
    // Earlier lines stay in the views until they expire, unless the container floods them.
    for (const old of edge.lines.slice(NAMES_MAX - 1)) this.lines.delete(old);
    edge.lines = [line, ...edge.lines.slice(0, NAMES_MAX - 1)];
    return line;
  }

  #show(line: Line, counts: Counted, nowMs: number): void {
    line.lastMs = nowMs;
    line.sentBytes += counts.sentBytes;
    line.receivedBytes += counts.receivedBytes;
    line.connections += counts.connections;
    line.failures += counts.closed + counts.unanswered;
    if (counts.connections > 0) line.cause = null;
    else if (counts.closed + counts.unanswered > 0) line.cause = counts.closed > 0 ? "port closed" : "no answer";
    this.lines.add(line);
  }
}
