// The nodes and pods of Kubernetes as the cluster that the controller sees. Only the API server changes them, so nothing here writes.

import { isDeepStrictEqual } from "node:util";
import { exhausted, forbidden, unavailable, type WeftError } from "../base/errors.ts";
import { nextGeneration } from "../base/generation.ts";
import { memo } from "../base/memo.ts";
import { option, say } from "../base/phrase.ts";
import type { ReplicaChanges } from "../cluster/replica.ts";
import type { EndpointRow, NodeId, NodeRow, RangeRow } from "../cluster/rows.ts";
import type { ClusterView, Self } from "../cluster/view.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { NetworkPools } from "../ipam/ipam.ts";
import { labelKeys, type PolicyRecord } from "../records/policies.ts";
import type { Id, NetworkRecord } from "../records/records.ts";
import { AddressClaims } from "./claims.ts";
import type { KubernetesObjects, NamespaceObject, NodeObject, PodObject } from "./objects.ts";
import { policiesOf } from "./policies.ts";
import {
  endpointRow,
  nodeId,
  nodeRows,
  POD_NETWORK,
  POD_NETWORK_ID,
  type PodNetworkSettings,
  podNetwork,
  rangeRows,
  serviceRow,
  strayRanges,
} from "./rows.ts";
import { ServiceRules, type ServiceStation } from "./services.ts";

export interface KubernetesViewOptions {
  /** This node's name in Kubernetes. */
  readonly nodeName: string;
  readonly settings: PodNetworkSettings;
  /** Of hosts outside a Weft cluster. */
  readonly pools: NetworkPools;
}

const NOT_HERE = "this host is a Kubernetes node, which manages pods and their hosts: use kubectl";
const refusal = (): WeftError => forbidden(NOT_HERE);

type Change<T> = { readonly before: T | null; readonly after: T | null };

export class KubernetesView implements ClusterView {
  readonly self: Self;
  readonly pools: NetworkPools;
  generation = 0;
  /** Reports of other nodes that Weft ignores, with a remedy. */
  problems: readonly Diagnostic[] = [];
  readonly #claims: AddressClaims;
  readonly #options: KubernetesViewOptions;
  /** Null: nothing is known yet. */
  #network: NetworkRecord | null = null;
  #policies: readonly PolicyRecord[] = [];
  #nodes = new Map<NodeId, NodeRow>();
  #ranges = new Map<string, RangeRow>();
  /** Of pods on other nodes, by id. */
  #endpoints = new Map<Id, EndpointRow>();
  /** An unchanged object returns the same row, which shows others that nothing has changed. */
  #rows = new WeakMap<PodObject, { readonly namespace: NamespaceObject | undefined; readonly row: EndpointRow | null }>();
  readonly #services = new ServiceRules();
  /** As the API server has them. */
  #given: readonly PolicyRecord[] = [];
  /** The labels that policies use. */
  #keys: readonly string[] = [];
  readonly #nodeRowsOf = memo((node: NodeObject): readonly NodeRow[] =>
    nodeRows(node, this.#options.settings, node.name === this.#options.nodeName),
  );

  constructor(options: KubernetesViewOptions) {
    this.#options = options;
    this.self = { id: nodeId(options.nodeName), isManager: false };
    this.pools = options.pools;
    this.#claims = new AddressClaims(options.settings.podCidrs, options.nodeName);
  }

  /** Applies the API server's objects, and returns the differences. */
  update(said: KubernetesObjects): ReplicaChanges {
    const { settings, nodeName } = this.#options;
    const { problems, ...checked } = this.#claims.check(said);
    this.problems = problems;
    const objects = { ...said, ...checked };
    const given = policiesOf(objects);
    const keys = given === this.#given ? this.#keys : labelKeys(given);
    this.#given = given;
    if (!isDeepStrictEqual(keys, this.#keys)) [this.#keys, this.#rows] = [keys, new WeakMap()];
    const nodes = new Map([...objects.nodes.values()].flatMap((node) => this.#nodeRowsOf(node)).map((row) => [row.id, row]));
    const rows = [...objects.pods.values()].flatMap((pod) => this.#endpointRow(pod, objects.namespaces.get(pod.namespace)) ?? []);
    const { policies, services } = this.#services.complete(given, objects);
    const elsewhere = rows.filter(({ node }) => node !== this.self.id);
    const endpoints = new Map([...elsewhere, ...services.map((one) => this.#serviceRow(one))].map((row) => [row.id, row]));
    const ofNodes = [...objects.nodes.values()].flatMap((node) => rangeRows(node, node.name === nodeName));
    const ranges = new Map([...ofNodes, ...strayRanges(objects.nodes, elsewhere)]);
    const isSameNetwork = this.#network !== null && isDeepStrictEqual(policies, this.#policies) && isDeepStrictEqual(ranges, this.#ranges);
    if (this.#network === null || !isDeepStrictEqual(policies, this.#policies)) {
      this.#policies = policies;
      this.#network = podNetwork(settings, policies);
    }
    const changes: ReplicaChanges = {
      nodes: new Map(differences(this.#nodes, nodes)),
      networks: new Set(isSameNetwork ? [] : [POD_NETWORK_ID]),
      ...{ services: new Set(), addresses: new Set(), doorRows: new Set() },
      endpoints: differences(this.#endpoints, endpoints).map(([, change]) => change),
    };
    if (changes.nodes.size + changes.networks.size + changes.endpoints.length > 0) this.generation = nextGeneration(this.generation);
    [this.#nodes, this.#ranges, this.#endpoints] = [nodes, ranges, endpoints];
    return changes;
  }

  #endpointRow(pod: PodObject, namespace: NamespaceObject | undefined): EndpointRow | null {
    const known = this.#rows.get(pod);
    if (known !== undefined && known.namespace === namespace) return known.row;
    const row = endpointRow(pod, namespace, this.#keys);
    this.#rows.set(pod, { namespace, row });
    return row;
  }

  #serviceRow(service: ServiceStation): EndpointRow {
    const row = serviceRow(service);
    const known = this.#endpoints.get(row.id);
    return known !== undefined && isDeepStrictEqual(known, row) ? known : row;
  }

  /** A node keeps its range as long as it exists, so the last known state is right for this node. */
  get isConnected(): boolean {
    return this.#network !== null;
  }

  networks(): readonly NetworkRecord[] | null {
    return this.#network === null ? null : [this.#network];
  }

  services(): readonly [] | null {
    return this.#network === null ? null : [];
  }

  /** Networks of a cluster that this host was in before. */
  isGone(id: Id): boolean {
    return id !== POD_NETWORK_ID;
  }

  membersOf(): readonly EndpointRow[] {
    return [];
  }

  withheld(): readonly EndpointRow[] {
    return [];
  }

  otherNodes(): readonly NodeRow[] {
    return [...this.#nodes.values()].filter(({ id }) => id !== this.self.id);
  }

  otherNode(id: NodeId): NodeRow | undefined {
    return id === this.self.id ? undefined : this.#nodes.get(id);
  }

  node(id: NodeId): NodeRow | undefined {
    return this.#nodes.get(id);
  }

  nodesOn(networks: readonly Id[]): readonly NodeRow[] {
    return networks.includes(POD_NETWORK_ID) ? this.otherNodes() : [];
  }

  async askUses(): Promise<never> {
    throw unavailable("Kubernetes nodes don't query each other");
  }

  endpointsOf(networkId: Id): readonly EndpointRow[] {
    return networkId === POD_NETWORK_ID ? [...this.#endpoints.values()] : [];
  }

  /** Pods keep no addresses. */
  publishedOn(): readonly EndpointRow[] {
    return [];
  }

  async withEndpointsOf<T>(_: readonly Id[], view: (isComplete: boolean) => T): Promise<T> {
    return view(true);
  }

  async awaitEndpointsOf(): Promise<void> {}

  inUseBy(): null {
    return null;
  }

  rangesOf(networkId: Id): ReadonlyMap<string, RangeRow> {
    return networkId === POD_NETWORK_ID ? this.#ranges : new Map();
  }

  /** Kubernetes assigns a node's range only once. */
  async claimRanges(_: Id, known: readonly string[]): Promise<void> {
    const { nodeName } = this.#options;
    if (known.length === 0) {
      throw unavailable(
        `node ${nodeName} has no range for pods yet: its field spec.podCIDR is empty. Start kube-controller-manager with --allocate-node-cidrs and --cluster-cidr`,
      );
    }
    throw exhausted(
      `all pod addresses of node ${nodeName} are in use: lower maxPods in kubelet's configuration, or create the node again with a larger range`,
    );
  }

  async releaseRanges(): Promise<never> {
    throw refusal();
  }

  /** The API server reports when a node is gone, and pings find the path to it. */
  distances(): ReadonlyMap<NodeId, number> {
    return new Map();
  }

  whyNoManager(): string {
    return NOT_HERE;
  }

  async createNetwork({ name }: NetworkRecord): Promise<never> {
    throw forbidden(
      say`network ${name} would span several hosts, but this host is a Kubernetes node and can't be in a Weft cluster: leave out ${option("driver")} for a network on this host only`,
    );
  }

  async changeNetwork(): Promise<never> {
    throw refusal();
  }

  async removeNetwork(): Promise<never> {
    throw forbidden(
      `network ${POD_NETWORK} is the pod network of Kubernetes: to remove it, remove the setting kubernetes.config and restart the daemon`,
    );
  }

  async changeService(): Promise<never> {
    throw refusal();
  }

  async reportDrain(): Promise<void> {}
  membersChanged(): void {}
  hostChanged(): void {}
  pathsChanged(): void {}

  pairSeed(): never {
    throw refusal();
  }
}

function differences<T>(before: ReadonlyMap<string, T>, after: ReadonlyMap<string, T>): [string, Change<T>][] {
  const changed = [...after].flatMap(([key, row]): [string, Change<T>][] =>
    before.get(key) === row ? [] : [[key, { before: before.get(key) ?? null, after: row }]],
  );
  const gone = [...before].flatMap(([key, row]): [string, Change<T>][] => (after.has(key) ? [] : [[key, { before: row, after: null }]]));
  return [...changed, ...gone];
}
