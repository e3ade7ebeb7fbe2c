// Keeps this host in line with the cluster: its networks and services, the other hosts' endpoints on them, and the keys of encrypted ones.
//
//   the cluster's copy of the rows ─ changed ─> follower ─> what this host lacks, or has in excess ─> store, datapath
//
// Each step uses the rows as they are when it runs, not the change that caused it. So steps can be skipped, repeated or delayed without
// changing the result. A step only looks at what the changes concern (due.ts); what fails is repeated with the next comparison.

import { systemTimers, within } from "../../../base/clock.ts";
import { notFound, type WeftError } from "../../../base/errors.ts";
import { SerialQueue } from "../../../base/serial-queue.ts";
import type { HostPath } from "../../../cluster/host-path.ts";
import type { EndpointUse, LeavingEndpoint, NetworkAddress, PortAnswer, SubnetUse } from "../../../cluster/protocol.ts";
import type { ReplicaChanges } from "../../../cluster/replica.ts";
import type { EndpointRow, InUse, NodeId, NodeRow } from "../../../cluster/rows.ts";
import type { ClusterHost, ClusterView, NodeAction, OwnEndpoint } from "../../../cluster/view.ts";
import { formatPrefix, parsePrefix } from "../../../net/prefix.ts";
import { bareAddress } from "../../../net/text.ts";
import { toldLabels } from "../../../policy/stations.ts";
import { DOOR, mayBeDoor } from "../../../records/doors.ts";
import { type Id, type NetworkRecord, type PublishedPort, sharedPart } from "../../../records/records.ts";
import { remoteDeclarations } from "../../apply/other-hosts.ts";
import { refusedPorts, retryPorts } from "../../apply/service-ports.ts";
import { settle, settleRest } from "../../apply/settle.ts";
import { moveDisplacedHost } from "../../changes/endpoints/displaced.ts";
import { takeNetwork } from "../../changes/networks/take.ts";
import { shareService } from "../../changes/services/change.ts";
import { wakeMember } from "../../changes/sleep/members.ts";
import { hostRow } from "../../plan/host-endpoints.ts";
import { hostPaths } from "../../plan/host-paths.ts";
import { inUseHere, usedWithin } from "../../plan/in-use.ts";
import { encryptedNetworks } from "../../plan/key-pairs.ts";
import { memberPart } from "../../plan/member-states.ts";
import { remoteOwner, vtepAddress } from "../../plan/other-hosts.ts";
import { hostOwnersOf } from "../../plan/owners.ts";
import { isEncrypted } from "../../plan/peers.ts";
import { hasEnded } from "../../plan/programs.ts";
import { attempt } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import type { EventAction, WakeCall } from "../../types.ts";
import { usesOfOthers } from "../../views/traffic.ts";
import { Due, hasMoved, isArrival, isReachedAnew } from "./due.ts";
import { HostDrain, isDraining } from "./host-drain.ts";
import { followAbilities, PairKeys } from "./keys.ts";
import { HostPaths } from "./paths.ts";
import { dropNetwork, dropService } from "./removal.ts";
import { takeService } from "./services.ts";

/** How long a new sandbox waits for the other hosts on its networks. */
const MEET_MS = 3000;
const WARNING_KEY = "of the cluster: ";

const missing = (name: string): WeftError =>
  notFound(
    `the cluster has no network ${name}, but this host does: the manager was restored from an older backup. Move the sandboxes to another network, and remove this one with \`weft network rm ${name}\` on this host`,
  );
const missingService = (name: string): WeftError =>
  notFound(
    `the cluster has no service ${name}, but this host does: the manager was restored from an older backup. Remove it with \`weft service rm ${name}\` on this host, and create it again`,
  );

export class ClusterFollower implements ClusterHost {
  readonly #context: Context;
  readonly #drain: HostDrain;
  readonly #paths: HostPaths;
  readonly #keys: PairKeys;
  #due = new Due();
  #isDrainDue = false;
  readonly #queue = new SerialQueue();
  /** Endpoints of other hosts that have changed since the last step, by id; null: they were removed. */
  #endpoints = new Map<Id, EndpointRow | null>();
  #isWaiting = false;
  #isOver = false;

  readonly #report: (action: EventAction, id: string, name: string) => void;

  constructor(context: Context, report: (action: EventAction, id: string, name: string) => void) {
    this.#context = context;
    this.#report = report;
    this.#drain = new HostDrain(context);
    this.#paths = new HostPaths(context);
    this.#keys = new PairKeys(context);
    context.others.meet = (networks) => this.#meet(networks);
    context.keys?.onPath(() => this.#pathChanged());
    context.members.onChange = () => {
      if (this.#isDrainDue) return;
      this.#isDrainDue = true;
      void this.#queue.run(() => {
        this.#isDrainDue = false;
        if (!this.#isOver) this.#drain.follow();
      });
    };
  }

  nodeEvent(action: NodeAction, { id, name }: NodeRow): void {
    this.#report(action, id, name);
    if (action === "create" || action === "update") return;
    this.#distancesChanged(); // members on hosts that are down get no new connections
    this.#soon();
  }

  changed({ nodes, networks, policies, services, endpoints }: ReplicaChanges): void {
    const { cluster, inputs, keyPartners } = this.#context;
    const due = this.#due;
    const relays = cluster?.node(cluster.self?.id ?? "")?.relays === true;
    for (const { before, after } of endpoints) {
      // With a member of a service, all hosts may need this host as their relay.
      due.keys ||= isArrival(before, after) && (!keyPartners.has(after.node) || (relays && after.member !== undefined));
      const { id } = (after ?? before)!;
      this.#endpoints.set(id, after);
      if ((after?.member?.since ?? Number.POSITIVE_INFINITY) >= (this.#context.leavingElsewhere.get(id) ?? 0))
        this.#context.leavingElsewhere.delete(id);
      for (const row of [before, after]) {
        if (row !== null) inputs.changed(`cluster.endpointsOf ${row.networkId}`);
        if (row?.member !== undefined) inputs.changed(`cluster.membersOf ${row.member.service}`);
      }
    }
    for (const id of services) due.services.add(id);
    for (const id of policies ?? []) due.policies.add(id);
    for (const id of networks) {
      due.networks.add(id);
      inputs.changed(`cluster.rangesOf ${id}`);
    }
    for (const [id, { before, after }] of nodes) {
      const isSelf = id === cluster?.self?.id;
      if (isReachedAnew(before, after)) {
        due.hosts = true;
        due.all ||= isSelf;
        if (before !== null && hasMoved(before, after)) due.moved.add(id);
        inputs.changed("cluster.otherNodes");
        this.#hostsChanged([id]);
        inputs.changed(`cluster.node ${id}`);
      }
      // Only managers take over services.
      due.all ||= isSelf && before?.role !== after?.role;
      if (before?.availability !== after?.availability) inputs.changed(`cluster.node ${id}`);
      if ((before !== null && mayBeDoor(before)) !== (after !== null && mayBeDoor(after))) this.#doorChanged(id);
      if (isDraining(before) !== isDraining(after)) this.#drainChanged();
      if (before !== null && before.drain?.state !== "drained" && after?.drain?.state === "drained")
        this.#report("drained", after.id, after.name);
    }
    this.#soon();
  }

  /** Marks the owners of these hosts as due, or of all hosts. No declaration has read a new host's row, so no input leads to them. */
  #hostsChanged(hosts?: readonly NodeId[]): void {
    const { inputs, state } = this.#context;
    for (const network of state.networks.values()) for (const owner of hostOwnersOf(this.#context, network, hosts)) inputs.due.add(owner);
  }

  /** Names and members lead to hosts that are reachable. */
  #pathChanged(): void {
    this.#context.cluster?.pathsChanged();
    this.#due.paths = true;
    this.#distancesChanged();
    this.#soon();
  }

  #distancesChanged(): void {
    for (const isEncrypted of ["", " false", " true", " undefined"]) this.#context.inputs.changed(`cluster.distances${isEncrypted}`);
  }

  /** Only doors on hosts that may run one count. */
  #doorChanged(host: NodeId): void {
    const { inputs, state } = this.#context;
    const door = state.serviceByName(DOOR);
    inputs.changed(`cluster.node ${host}`);
    if (door !== undefined) inputs.changed(`cluster.membersOf ${door.id}`);
  }

  /** A draining host leaves services to hosts that aren't. */
  #drainChanged(): void {
    const { inputs, state } = this.#context;
    for (const { id, service } of state.sandboxes.values()) if (service !== null) inputs.changed(`members.state ${id}`);
  }

  #soon(): void {
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    void this.#queue.run(() => this.#step());
  }

  async end(): Promise<void> {
    this.#isOver = true;
    this.#drain.end();
    this.#keys.end();
    await this.#queue.run(() => {});
  }

  async follow(): Promise<void> {
    this.#due.all = true;
    this.#context.inputs.changed("cluster.self");
    this.#hostsChanged();
    this.#distancesChanged();
    await this.#queue.run(() => this.#step());
  }

  /** A worker gets the endpoints of a network when it first has an address there, and pairs of hosts get keys when they first need them. */
  async #meet(wanted: readonly Pick<NetworkRecord, "id">[]): Promise<void> {
    const { cluster, state } = this.#context;
    const networks = wanted.flatMap(({ id }) => state.networks.get(id) ?? []).filter((network) => network.cluster);
    if (!cluster?.self || networks.length === 0) return;
    const meet = async (): Promise<void> => {
      await cluster.awaitEndpointsOf(networks.map(({ id }) => id));
      if (!networks.some((network) => isEncrypted(this.#context, network))) {
        if (this.#endpoints.size > 0) await this.#declareEndpoints();
        return;
      }
      this.#due.keys = true;
      await this.#queue.run(() => this.#step());
      await this.#keys.greeted();
    };
    await attempt(this.#context, "applying the endpoints of other hosts", () => within(systemTimers, MEET_MS, meet()));
  }

  ownEndpoints(ids: Iterable<Id> = this.#context.state.networks.keys()): readonly OwnEndpoint[] {
    const { state } = this.#context;
    const networks = [...ids].flatMap((id) => state.networks.get(id) ?? []).filter(({ cluster }) => cluster);
    const ofSandboxes = networks.flatMap(({ id, policies }) =>
      state.endpointsOfNetwork(id).flatMap((endpoint): OwnEndpoint[] => {
        const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
        if (sandbox === undefined) return [];
        const labels = policies && toldLabels(policies, sandbox.labels);
        const member = memberPart(this.#context, sandbox);
        return [{ endpoint, sandbox, hasEnded: hasEnded(this.#context, sandbox), ...(labels && { labels }), member }];
      }),
    );
    return [...ofSandboxes, ...networks.flatMap((network) => hostRow(this.#context, network) ?? [])];
  }

  paths(): ReadonlyMap<NodeId, HostPath> {
    return hostPaths(this.#context);
  }

  isUntried(node: NodeId): boolean {
    return !this.#context.keyPartners.has(node) && encryptedNetworks(this.#context).length > 0;
  }

  link(): Pick<NodeRow, "attached" | "mtuBytes"> {
    const { attached, underlay } = this.#context;
    return { attached: attached.subnets.map(formatPrefix), mtuBytes: underlay.mtuBytes };
  }

  async uses(endpoints: readonly LeavingEndpoint[]): Promise<readonly EndpointUse[]> {
    await this.#queue.run(() => this.#noteLeaving(endpoints));
    return await usesOfOthers(this.#context, endpoints);
  }

  /** The rows contain the same some milliseconds later, unless no manager answers. */
  async #noteLeaving(endpoints: readonly LeavingEndpoint[]): Promise<void> {
    const { cluster, leavingElsewhere } = this.#context;
    for (const { networkId, id, since } of endpoints) {
      const member = cluster?.endpointsOf(networkId).find((row) => row.id === id)?.member;
      if (member === undefined || (member.since ?? 0) >= since || leavingElsewhere.get(id) === since) continue;
      leavingElsewhere.set(id, since);
    }
    await settleRest(this.#context);
  }

  refusedPorts(service: Id, ports: readonly PublishedPort[]): Promise<PortAnswer> {
    return refusedPorts(this.#context, ports, service);
  }

  async usedSubnets(subnets: readonly string[]): Promise<readonly SubnetUse[]> {
    const prefixes = subnets.map((text) => parsePrefix(text));
    const uses = await usedWithin(this.#context, prefixes, this.#who);
    return uses.map(({ prefix, what }) => ({ prefix: formatPrefix(prefix), what }));
  }

  async wake(sandbox: Id, call: WakeCall): Promise<void> {
    void wakeMember(this.#context, sandbox, call);
  }

  inUse(): Promise<InUse> {
    return inUseHere(this.#context, this.#who);
  }

  /** This host in the messages of others. */
  get #who(): string {
    const { cluster } = this.#context;
    const name = cluster?.node(cluster.self?.id ?? "")?.name;
    return name === undefined ? "this host" : `host ${name}`;
  }

  ownAddresses(): readonly NetworkAddress[] {
    const { state, leases } = this.#context;
    const networks = [...state.networks.values()].filter(({ cluster }) => cluster);
    const endpoints = networks.flatMap(({ id }) => state.endpointsOfNetwork(id));
    const own = endpoints.filter(({ service }) => !state.services.get(service?.id ?? "")?.cluster);
    const hosts = networks.flatMap(({ id: networkId, host }) =>
      host === undefined ? [] : { networkId, ipv4: host.ipv4, ipv6: host.ipv6 },
    );
    const stored = [...own, ...hosts].flatMap(({ networkId, ipv4, ipv6 }) =>
      [ipv4, ipv6].filter((text) => text !== null).map((text) => ({ networkId, address: bareAddress(text) })),
    );
    const asked = leases.asked.filter(({ network }) => state.networks.get(network)?.cluster);
    return [...stored, ...asked.map(({ network, address }) => ({ networkId: network, address: bareAddress(address) }))];
  }

  overlays(): readonly NetworkRecord[] {
    return [...this.#context.state.networks.values()].filter(({ scope }) => scope === "global").map(sharedPart);
  }

  async #step(): Promise<void> {
    if (this.#isOver) return;
    this.#isWaiting = false;
    const { cluster, log } = this.#context;
    if (cluster === undefined) return;
    const due = this.#due;
    this.#due = new Due();
    try {
      if (due.all || due.hosts) await this.#followHosts(cluster, due);
      for (const id of due.policies) await this.#followPolicies(cluster, due, id);
      if (due.all || due.networks.size + due.services.size > 0) await this.#followRecords(cluster, due);
      if (due.all || due.hosts || due.keys || due.networks.size + due.services.size > 0) await this.#followPlaces(cluster, due);
      if (due.all || due.hosts || due.paths) await this.#paths.follow(cluster);
      await this.#declareEndpoints();
      this.#drain.follow();
    } catch (error) {
      this.#due.all = true;
      log("error", "cannot apply the state of the cluster on this host", { error: (error as Error).message });
    }
  }

  async #followHosts(cluster: ClusterView, due: Due): Promise<void> {
    await this.#paths.release(cluster);
    // This host may have another address for the others.
    if (due.all) for (const part of ["addresses", "mtuBytes", "vxlanPort"]) this.#context.inputs.changed(`underlay.${part}`);
    await settleRest(this.#context);
    await followAbilities(this.#context, cluster);
  }

  /** A network that this host lacks, or couldn't change the last time, needs the whole step. */
  async #followPolicies(cluster: ClusterView, due: Due, id: Id): Promise<void> {
    const { state, warnings } = this.#context;
    const network = cluster.networks()?.find((one) => one.id === id);
    if (network === undefined || !state.networks.has(id) || warnings.has(WARNING_KEY + id)) due.networks.add(id);
    else await this.#guard(id, () => takeNetwork(this.#context, network));
  }

  /** A service needs its networks: it is removed before them, and added after them. */
  async #followRecords(cluster: ClusterView, due: Due): Promise<void> {
    const { state, warnings } = this.#context;
    const [networks, services] = [cluster.networks(), cluster.services()];
    if (networks === null || services === null) return;
    // Each change is a reason to try again what has failed.
    const isDue = (id: Id): boolean => due.all || due.networks.has(id) || due.services.has(id) || warnings.has(WARNING_KEY + id);
    const wanted = new Set([...networks, ...services.map(({ service }) => service)].map(({ id }) => id));
    for (const key of warnings.keys()) {
      const id = key.slice(WARNING_KEY.length);
      if (key.startsWith(WARNING_KEY) && !wanted.has(id) && !state.networks.has(id) && !state.services.has(id)) warnings.delete(key);
    }
    for (const { id, name, cluster: isShared } of [...state.services.values()]) {
      if (!isShared || wanted.has(id)) continue;
      await this.#guard(id, async () => {
        if (!cluster.isGone(id)) throw missingService(name);
        await dropService(this.#context, id);
      });
    }
    for (const { id, name, cluster: isShared } of [...state.networks.values()]) {
      if (!isShared || wanted.has(id)) continue;
      await this.#guard(id, async () => {
        if (!cluster.isGone(id)) throw missing(name);
        await dropNetwork(this.#context, id);
      });
    }
    for (const network of networks.filter(({ id }) => isDue(id))) {
      const isNew = !state.networks.has(network.id);
      due.networks.add(network.id);
      await this.#guard(network.id, async () => {
        await takeNetwork(this.#context, network);
        await moveDisplacedHost(this.#context, network.id);
      });
      if (isNew) for (const row of cluster.endpointsOf(network.id)) this.#endpoints.set(row.id, row);
    }
    for (const row of services) {
      if (isDue(row.service.id) || row.vips.some(({ networkId }) => due.networks.has(networkId)))
        await this.#guard(row.service.id, () => takeService(this.#context, row));
    }
    await retryPorts(this.#context);
    if (cluster.self === null || cluster.whyNoManager() !== null) return;
    for (const service of [...state.services.values()])
      if (!service.cluster) await this.#guard(service.id, () => shareService(this.#context, service));
  }

  /** Updates keys and routes, and finds the endpoints that are reached in another way because of that. */
  async #followPlaces(cluster: ClusterView, due: Due): Promise<void> {
    const { drivers, remoteEndpoints, state } = this.#context;
    if (cluster.networks() === null) return this.#keys.keep(cluster);
    const keyed = new Set(await this.#keys.follow(cluster));
    if (due.all || due.hosts || due.networks.size + keyed.size > 0) {
      await settleRest(this.#context);
      await attempt(this.#context, "setting the routes to other hosts' ranges", () => this.#context.ranges.apply());
    }
    const networks = due.all || due.moved.size > 0 ? [...state.networks.values()] : keyed.size > 0 ? encryptedNetworks(this.#context) : [];
    for (const network of networks) {
      if (!network.cluster || drivers.get(network.driver).declareRemote === undefined) continue;
      const encrypted = isEncrypted(this.#context, network);
      // Null: the host's endpoints are declared again in any case.
      const vteps = new Map<NodeId, string | null>();
      for (const node of cluster.nodesOn([network.id])) {
        const address = vtepAddress(this.#context, node, encrypted);
        const isKeyed = encrypted && keyed.has(address ?? "");
        if (isKeyed || due.all || due.moved.has(node.id)) vteps.set(node.id, isKeyed ? null : `${address} ${node.vxlanPort}`);
      }
      for (const row of vteps.size === 0 ? [] : cluster.endpointsOf(network.id)) {
        if (vteps.has(row.node) && !this.#endpoints.has(row.id) && remoteEndpoints.get(row.id)?.vtep !== vteps.get(row.node))
          this.#endpoints.set(row.id, row);
      }
    }
  }

  async #declareEndpoints(): Promise<void> {
    const { remoteEndpoints, log } = this.#context;
    const due = this.#endpoints;
    this.#endpoints = new Map();
    const refused = (owner: string, { message: error }: Error): void => {
      log("warn", "a sandbox on another host can't be reached", { endpoint: owner, error });
      remoteEndpoints.delete(owner.slice(remoteOwner("").length)); // the next comparison retries
    };
    await settle(this.#context, [], { remote: remoteDeclarations(this.#context, due), refused });
  }

  /** If a network or service can't be added or removed, a warning remains as long as that is the case. */
  async #guard(id: Id, work: () => Promise<void>): Promise<void> {
    const { warnings, log } = this.#context;
    try {
      await work();
      warnings.delete(WARNING_KEY + id);
    } catch (error) {
      const { message } = error as Error;
      if (warnings.get(WARNING_KEY + id) !== message) log("warn", message);
      warnings.set(WARNING_KEY + id, message);
    }
  }
}
