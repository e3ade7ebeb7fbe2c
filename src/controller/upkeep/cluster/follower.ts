// Keeps this host in line with the cluster: its networks and services, the other hosts' endpoints on them, and the keys of encrypted ones.
//
//   the cluster's copy of the rows ─ changed ─> follower ─> what this host lacks, or has in excess ─> store, datapath
//
// Each step uses the rows as they are when it runs, not the change that caused it. So steps can be skipped, repeated or delayed without
// changing the result. A step only looks at what the changes concern (due.ts); what fails is repeated with the next comparison.

import { systemTimers, within } from "../../../base/clock.ts";
import { SerialQueue } from "../../../base/serial-queue.ts";
import type { LeavingEndpoint } from "../../../cluster/protocol.ts";
import type { ReplicaChanges } from "../../../cluster/replica.ts";
import type { EndpointRow, NodeId } from "../../../cluster/rows.ts";
import type { ClusterView } from "../../../cluster/view.ts";
import { DOOR_PORTS_LABEL } from "../../../records/doors.ts";
import { awaitsEncryption, isEncrypted } from "../../../records/encryption.ts";
import type { Id, NetworkRecord } from "../../../records/records.ts";
import { remoteDeclarations } from "../../apply/other-hosts.ts";
import { settle, settleRest } from "../../apply/settle.ts";
import { otherHostsOf } from "../../changes/endpoints/meeting.ts";
import { becomesEncrypted, encryptedNetworks } from "../../plan/key-pairs.ts";
import { allRemoteEndpoints, remoteOwner, vtepAddress } from "../../plan/other-hosts.ts";
import { attempt } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { keyPartnersOf } from "../../state/key-partners.ts";
import { projectsOf } from "../../state/projects.ts";
import { hasMoved, isReachedAnew } from "../../state/tracked-rows.ts";
import { Due, isArrival } from "./due.ts";
import { EndedPrograms } from "./ended-programs.ts";
import { rememberListedNames } from "./former-names.ts";
import { HostDrain } from "./host-drain.ts";
import { followAbilities, PairKeys } from "./keys.ts";
import { LateEncryption } from "./late-encryption.ts";
import { HostPaths } from "./paths.ts";
import { followPolicies, followRecords } from "./records.ts";

/** How long a new sandbox waits for the other hosts on its networks. */
const MEET_MS = 3000;

/** Returns an entry for each host that plain traffic doesn't reach, and one for each that encrypted traffic doesn't. */
function awayHosts({ cluster }: Context): Set<string> {
  const away = new Set<string>();
  for (const encrypted of [false, true])
    for (const [id, ms] of cluster?.distances(encrypted) ?? []) if (ms === Number.POSITIVE_INFINITY) away.add(`${id} ${encrypted}`);
  return away;
}

export class ClusterFollower {
  readonly encryption: LateEncryption;
  readonly #context: Context;
  readonly #drain: HostDrain;
  readonly #paths: HostPaths;
  readonly #keys: PairKeys;
  readonly #programs: EndedPrograms;
  #due = new Due();
  #isDrainDue = false;
  readonly #queue = new SerialQueue();
  /** Endpoints of other hosts that have changed since the last step, by id; null: they were removed. */
  #endpoints = new Map<Id, EndpointRow | null>();
  /** Whether a manager answered during the last step. What the key service knows about other hosts depends on that. */
  #wasConnected = false;
  #wasClone: boolean;
  /** The hosts that were away at the last announcement of distances. */
  #away: ReadonlySet<string> = new Set();
  #isWaiting = false;
  #isOver = false;

  constructor(context: Context) {
    this.#context = context;
    this.#wasClone = context.cluster?.self?.isClone === true;
    this.encryption = new LateEncryption(context);
    this.#drain = new HostDrain(context);
    this.#paths = new HostPaths(context);
    this.#keys = new PairKeys(context, () => this.#partnersChanged());
    this.#programs = new EndedPrograms(context, systemTimers, () => this.#soon());
    otherHostsOf(context).meet = (networks) => this.#meet(networks);
    otherHostsOf(context).peersChanged = () => {
      this.#due.keys = true;
      this.#soon();
    };
    projectsOf(context).nameFreed = () => {
      this.#due.all = true;
      this.#soon();
    };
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

  /** A host is down or up again. Members on hosts that are down get no new connections. */
  livenessChanged(): void {
    this.#distancesChanged();
    this.#soon();
  }

  /** Partners and locations also decide which hosts are away. They change with each join, which mustn't recompute all services. */
  #checkDistances(): void {
    if (awayHosts(this.#context).symmetricDifference(this.#away).size > 0) this.#distancesChanged();
  }

  #distancesChanged(): void {
    this.#away = awayHosts(this.#context);
    this.#context.rows?.distancesChanged();
    if (!this.#isOver) this.#programs.followHosts();
  }

  pathMtusChanged(): void {
    this.#due.paths = true;
    this.#soon();
  }

  changed(changes: ReplicaChanges): void {
    const { nodes, networks, policies, services, endpoints } = changes;
    const { cluster, rows } = this.#context;
    const keyPartners = keyPartnersOf(this.#context);
    rows?.rowsChanged(changes);
    const remembered = rememberListedNames(this.#context, endpoints);
    if (remembered !== null) void this.#queue.run(() => remembered);
    if (nodes.size + (changes.projects?.size ?? 0) > 0) {
      projectsOf(this.#context).touch();
      projectsOf(this.#context).changed();
    }
    const due = this.#due;
    const relays = cluster?.node(cluster.self?.id ?? "")?.relays === true;
    for (const { before, after } of endpoints) {
      // With a member of a service, all hosts may need this host as their relay.
      due.keys ||= isArrival(before, after) && (!keyPartners.has(after.node) || (relays && after.member !== undefined));
      const { id } = (after ?? before)!;
      this.#endpoints.set(id, after);
      if (after === null) this.#programs.removed(before!);
      if ((after?.member?.since ?? Number.POSITIVE_INFINITY) >= (this.#context.leavingElsewhere.get(id) ?? 0))
        this.#context.leavingElsewhere.delete(id);
    }
    for (const id of services) due.services.add(id);
    for (const id of policies ?? []) due.policies.add(id);
    for (const id of networks) due.networks.add(id);
    for (const [id, { before, after }] of nodes) {
      const isSelf = id === cluster?.self?.id;
      if (before !== null && after === null) this.#keys.removed(before);
      if (isReachedAnew(before, after)) {
        due.hosts = true;
        due.all ||= isSelf;
        if (before !== null && hasMoved(before, after)) due.moved.add(id);
      }
      // Only managers take over services.
      due.all ||= isSelf && before?.role !== after?.role;
      due.all ||= isSelf && before?.labels[DOOR_PORTS_LABEL] !== after?.labels[DOOR_PORTS_LABEL];
    }
    this.#soon();
  }

  /** Names and members lead to hosts that are reachable. */
  #pathChanged(): void {
    this.#context.cluster?.pathsChanged();
    this.#due.paths = true;
    this.livenessChanged();
  }

  /** Only the paths to partners count. */
  #partnersChanged(): void {
    this.#context.cluster?.pathsChanged();
    this.#checkDistances();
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
    this.#programs.end();
    await this.#queue.run(() => {});
  }

  async follow(): Promise<void> {
    this.#due.all = true;
    this.#context.rows?.membershipChanged();
    await this.#queue.run(() => this.#step());
  }

  /** A worker gets the endpoints of a network when it first has an address there, and pairs of hosts get keys when they first need them. */
  async #meet(wanted: readonly Pick<NetworkRecord, "id">[]): Promise<void> {
    const { cluster, state } = this.#context;
    const networks = wanted.flatMap(({ id }) => state.networks.get(id) ?? []).filter((network) => network.cluster);
    if (!cluster?.self || networks.length === 0) return;
    const meet = async (): Promise<void> => {
      await cluster.awaitEndpointsOf(networks.map(({ id }) => id));
      if (!networks.some((network) => isEncrypted(network) || becomesEncrypted(this.#context, network))) {
        if (this.#endpoints.size > 0) await this.#declareEndpoints();
        return;
      }
      this.#due.keys = true;
      await this.#queue.run(() => this.#step());
      await this.#keys.greeted();
    };
    await attempt(this.#context, "applying the endpoints of other hosts", () => within(systemTimers, MEET_MS, meet()));
  }

  /** Notes that members on other hosts are leaving. The rows contain the same some milliseconds later, unless no manager answers. */
  noteLeaving(endpoints: readonly LeavingEndpoint[]): Promise<void> {
    return this.#queue.run(() => this.#noteLeaving(endpoints));
  }

  async #noteLeaving(endpoints: readonly LeavingEndpoint[]): Promise<void> {
    const { cluster, leavingElsewhere } = this.#context;
    for (const { networkId, id, since } of endpoints) {
      const member = cluster?.endpointsOf(networkId).find((row) => row.id === id)?.member;
      if (member === undefined || (member.since ?? 0) >= since || leavingElsewhere.get(id) === since) continue;
      leavingElsewhere.set(id, since);
    }
    await settleRest(this.#context);
  }

  async #step(): Promise<void> {
    if (this.#isOver) return;
    this.#isWaiting = false;
    const { cluster, log } = this.#context;
    if (cluster === undefined) return;
    const due = this.#due;
    this.#due = new Due();
    const hasConnectionChanged = cluster.isConnected !== this.#wasConnected;
    this.#wasConnected = cluster.isConnected;
    try {
      if (due.moved.size > 0) this.#checkDistances();
      if (this.#wasClone !== (cluster.self?.isClone === true)) await this.#followCloning(!this.#wasClone);
      if (due.all || due.hosts) await this.#followHosts(cluster);
      else if (hasConnectionChanged) await followAbilities(this.#context, cluster);
      if (due.all || due.networks.size > 0) await this.#prepareEncryption(cluster, due);
      for (const id of due.policies) await followPolicies(this.#context, cluster, due, id);
      if (due.all || due.networks.size + due.services.size > 0) {
        await followRecords(this.#context, cluster, due, (network) => {
          for (const row of cluster.endpointsOf(network)) this.#endpoints.set(row.id, row);
        });
      }
      if (due.all || due.hosts || due.keys || due.networks.size + due.services.size > 0) await this.#followPlaces(cluster, due);
      if (due.all || due.hosts || due.paths) await this.#paths.follow(cluster);
      await this.#declareEndpoints();
      this.#drain.follow();
      this.encryption.follow(cluster);
      if (due.all || due.hosts || due.networks.size + due.services.size > 0) projectsOf(this.#context).changed();
    } catch (error) {
      this.#due.all = true;
      log("error", "cannot apply the state of the cluster on this host", { error: (error as Error).message });
    }
  }

  /** A clone reaches no other host, and serves no data. Keys that are in use would draw its twin's traffic here. */
  async #followCloning(isClone: boolean): Promise<void> {
    const context = this.#context;
    for (const row of allRemoteEndpoints(context)) this.#endpoints.set(row.id, row);
    projectsOf(context).touch();
    projectsOf(context).changed();
    if (isClone && context.state.clusterPeers.size > 0) await this.#keys.remove([...context.state.clusterPeers.keys()]);
    this.#wasClone = isClone;
  }

  /** A network that becomes encrypted gets its keys first. Without them, it would lose the other hosts, and the connections to them. */
  async #prepareEncryption(cluster: ClusterView, due: Due): Promise<void> {
    const plain = [...this.#context.state.networks.values()].filter(awaitsEncryption);
    if (!plain.some(({ id }) => cluster.networks()?.some((row) => row.id === id && isEncrypted(row)))) return;
    await this.#keys.follow(cluster);
    due.all = true;
  }

  async #followHosts(cluster: ClusterView): Promise<void> {
    await this.#paths.release(cluster);
    await settleRest(this.#context);
    await followAbilities(this.#context, cluster);
  }

  /** Updates keys and routes, and finds the endpoints that are reached in another way because of that. */
  async #followPlaces(cluster: ClusterView, due: Due): Promise<void> {
    const { drivers, remoteEndpoints, state } = this.#context;
    if (cluster.networks() === null) return this.#keys.keep(cluster);
    const keyed = new Set(await this.#keys.follow(cluster));
    await this.#keys.forgetDeparted();
    if (due.all || due.hosts || due.networks.size + keyed.size > 0) {
      await settleRest(this.#context);
      await attempt(this.#context, "setting the routes to other hosts' ranges", () => this.#context.ranges.apply());
    }
    const networks = due.all || due.moved.size > 0 ? [...state.networks.values()] : keyed.size > 0 ? encryptedNetworks(this.#context) : [];
    for (const network of networks) {
      if (!network.cluster || drivers.get(network.driver).declareRemote === undefined) continue;
      const encrypted = isEncrypted(network);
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
    await this.#programs.abortConnections();
    const due = this.#endpoints;
    this.#endpoints = new Map();
    const refused = (owner: string, { message: error }: Error): void => {
      log("warn", "a sandbox on another host can't be reached", { endpoint: owner, error });
      remoteEndpoints.delete(owner.slice(remoteOwner("").length)); // the next comparison retries
    };
    await settle(this.#context, [], { remote: remoteDeclarations(this.#context, due), refused });
  }
}
