// Decides which of the ranges and addresses that nodes claim are accepted. They become routes and rules on all other nodes, and anyone with
// the rights of one kubelet can write its node's range and its pods' addresses.
//
//   a node's range    must be within the pod subnets, and not overlap an older node's range
//   a node's MAC      must not be another node's. flannel's nodes have a MAC that all others send to
//   a pod's address   must be in its node's range. Pods outlive that range if their node is deleted and recreated. So a pod that isn't
//                     younger than its node keeps another address in these subnets, unless a different pod is entitled to it
//
// If this node's own range isn't within the pod subnets, that setting is wrong. Other nodes' ranges are then accepted wherever they are,
// except those that contain a node's address.
//
// The API server sets the creation times, and doesn't let a kubelet delete its node.
import { memo } from "../base/memo.ts";
import { compareText, someOf } from "../base/text.ts";
import { type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { parseAddress } from "../net/address.ts";
import { comparePrefixes, containsAddress, containsPrefix, type Prefix, parsePrefix, prefixesOverlap } from "../net/prefix.ts";
import { flannelOf } from "./flannel.ts";
import type { KubernetesObjects, NodeObject, PodObject } from "./objects.ts";
import { isOfFlannel, nodeMac } from "./rows.ts";

type Nodes = KubernetesObjects["nodes"];
type Pods = KubernetesObjects["pods"];

/** The objects with the ranges and addresses that are valid. Unchanged objects are the same as the last time. */
export interface Checked {
  readonly nodes: Nodes;
  readonly pods: Pods;
  /** What was rejected, one sentence for each kind. */
  readonly problems: readonly Diagnostic[];
}

interface Claim {
  readonly node: NodeObject;
  readonly text: string;
  readonly range: Prefix;
}

const SETTING = remedy`set it to the value of kube-controller-manager's --cluster-cidr on all nodes`;
const ignored = diagnostic("kubernetes-report-ignored");

const NONE: readonly string[] = [];

const byAge = (a: NodeObject | PodObject, b: NodeObject | PodObject): number =>
  compareText(a.createdAt, b.createdAt) || compareText(a.uid, b.uid);

export class AddressClaims {
  readonly #subnets: readonly Prefix[];
  readonly #self: string;
  /** The last nodes, and the result for them. */
  #given: readonly NodeObject[] = [];
  #nodes: Omit<Checked, "pods"> = { nodes: new Map(), problems: [] };
  readonly #ranges = memo((node: NodeObject): readonly Prefix[] => node.podCidrs.map((text) => parsePrefix(text)));
  /** A pod's addresses that aren't in these ranges of its node. */
  readonly #outside = new WeakMap<PodObject, { readonly ranges: readonly Prefix[] | undefined; readonly addresses: readonly string[] }>();
  readonly #reduced = new WeakMap<object, { readonly to: string; readonly object: object }>();

  /** `self`: the name of this node. */
  constructor(podCidrs: readonly string[], self: string) {
    this.#self = self;
    this.#subnets = podCidrs.map((cidr) => parsePrefix(cidr));
  }

  check(objects: { readonly nodes: Nodes; readonly pods: Pods }): Checked {
    const given = [...objects.nodes.values()];
    if (given.length !== this.#given.length || given.some((node, at) => node !== this.#given[at])) {
      this.#given = given;
      this.#nodes = this.#checkNodes(given);
    }
    const { nodes, problems } = this.#nodes;
    const refused = this.#refused(objects.pods);
    if (refused.size === 0) return { nodes, pods: objects.pods, problems };
    const pods = Array.from(objects.pods, ([key, pod]): [string, PodObject] => {
      const without = refused.get(pod);
      if (without === undefined) return [key, pod];
      return [key, this.#reduce(pod, { addresses: pod.addresses.filter((one) => !without.includes(one)) })];
    });
    const examples = Array.from(refused, ([pod, all]) => `${pod.namespace}/${pod.name} on ${pod.node} (${all.join(", ")})`);
    const problem = ignored`pods report addresses that don't belong to their nodes, so Weft sends nothing there: ${someOf(examples)}. ${remedy`Delete these pods, and check the node if it happens again`}`;
    return { nodes, pods: new Map(pods), problems: [...problems, problem] };
  }

  #checkNodes(given: readonly NodeObject[]): Omit<Checked, "pods"> {
    const claims = given.flatMap((node) => node.podCidrs.map((text): Claim => ({ node, text, range: parsePrefix(text) })));
    const isInside = ({ range }: Claim): boolean => this.#subnets.some((subnet) => containsPrefix(subnet, range));
    const wrong = claims.filter((one) => one.node.name === this.#self && !isInside(one));
    const hosts = wrong.length === 0 ? [] : given.flatMap(({ addresses }) => addresses.map((text) => parseAddress(text)));
    const mayCount = (one: Claim): boolean =>
      isInside(one) ||
      (wrong.some(({ range }) => range.family === one.range.family) && !hosts.some((address) => containsAddress(one.range, address)));
    const outside = claims.filter((one) => !mayCount(one));
    const taken = overlapping(claims.filter(mayCount));
    const refused = new Map<NodeObject, string[]>();
    for (const { node, text } of [...outside, ...taken]) refused.getOrInsert(node, []).push(text);
    const forgers = withOthersMac(given);
    const nodes = given.map((node): [string, NodeObject] => {
      const without = refused.get(node) ?? [];
      const isForger = forgers.includes(node);
      if (without.length === 0 && !isForger) return [node.name, node];
      const podCidrs = node.podCidrs.filter((one) => !without.includes(one));
      return [node.name, this.#reduce(node, { podCidrs, ...(isForger && { annotations: {} }) })];
    });
    const examples = (all: readonly Claim[]): string => someOf(all.map(({ node, text }) => `${text} of ${node.name}`));
    const unreachable = given.filter(({ podCidrs, addresses }) => podCidrs.length > 0 && addresses.length === 0);
    const problems = [
      wrong.length > 0 &&
        ignored`kubernetes.podCidrs lacks this node's range ${wrong.map(({ text }) => text).join(" and ")}, so Weft can't check what other nodes report: ${SETTING}`,
      outside.length > 0 &&
        ignored`these nodes have ranges outside kubernetes.podCidrs, so their pods can't be reached: ${examples(outside)}: ${SETTING}`,
      taken.length > 0 &&
        ignored`the ranges of these nodes already belong to older nodes, so their pods can't be reached: ${examples(taken)}. ${remedy`Delete these nodes, so that they get new ranges`}`,
      forgers.length > 0 &&
        ignored`ignoring flannel's annotations that contain the MAC of another node, on ${someOf(forgers.map(({ name }) => name))}. ${remedy`Restart flanneld there`}`,
      unreachable.length > 0 &&
        ignored`these nodes have neither an InternalIP nor an ExternalIP, so their pods can't be reached: ${someOf(unreachable.map(({ name }) => name))}. ${remedy`Check kubelet there, or the cloud's controller`}`,
    ];
    return { nodes: new Map(nodes), problems: problems.filter((one) => one !== false) };
  }

  /** The pods' rejected addresses. */
  #refused(pods: Pods): ReadonlyMap<PodObject, readonly string[]> {
    const strays = [...pods.values()].filter((pod) => this.#outsideOf(pod).length > 0);
    const refused = new Map<PodObject, readonly string[]>();
    if (strays.length === 0) return refused;
    const wanted = new Set(strays.flatMap((pod) => this.#outsideOf(pod)));
    const taken = new Set<string>();
    for (const pod of pods.values()) {
      const outside = this.#outsideOf(pod);
      if (hasOwn(pod)) for (const one of pod.addresses) if (wanted.has(one) && !outside.includes(one)) taken.add(one);
    }
    for (const pod of strays.sort(byAge)) {
      const without = this.#outsideOf(pod).filter((one) => taken.has(one) || !this.#mayKeep(pod, one));
      for (const one of this.#outsideOf(pod)) if (!without.includes(one)) taken.add(one);
      if (without.length > 0) refused.set(pod, without);
    }
    return refused;
  }

  #mayKeep(pod: PodObject, text: string): boolean {
    const address = parseAddress(text);
    if (!this.#subnets.some((subnet) => containsAddress(subnet, address))) return false;
    const node = this.#nodes.nodes.get(pod.node);
    if (node !== undefined) return pod.createdAt <= node.createdAt;
    // Its node may be back in a moment.
    return ![...this.#nodes.nodes.values()].some((one) => this.#rangesOf(one)!.some((range) => containsAddress(range, address)));
  }

  #rangesOf(node: NodeObject | undefined): readonly Prefix[] | undefined {
    return node && this.#ranges(node);
  }

  #outsideOf(pod: PodObject): readonly string[] {
    if (!hasOwn(pod)) return NONE;
    const ranges = this.#rangesOf(this.#nodes.nodes.get(pod.node));
    const known = this.#outside.get(pod);
    if (known !== undefined && known.ranges === ranges) return known.addresses;
    const addresses = pod.addresses.filter((text) => !ranges?.some((range) => containsAddress(range, parseAddress(text))));
    this.#outside.set(pod, { ranges, addresses });
    return addresses;
  }

  #reduce<T extends object>(object: T, to: Partial<T>): T {
    const [known, text] = [this.#reduced.get(object), JSON.stringify(to)];
    if (known?.to === text) return known.object as T;
    const reduced = { ...object, ...to };
    this.#reduced.set(object, { to: text, object: reduced });
    return reduced;
  }
}

/** Other pods have their node's address, or no longer have any. */
const hasOwn = (pod: PodObject): boolean => pod.node !== "" && !pod.isOnHostNetwork && !pod.hasEnded;

/** Returns the nodes whose annotations contain the MAC of an older flannel node, or of any Weft node. */
function withOthersMac(nodes: readonly NodeObject[]): NodeObject[] {
  const ofFlannel = nodes.filter(isOfFlannel).sort(byAge);
  if (ofFlannel.length === 0) return [];
  const owners = new Map(nodes.map((node) => [nodeMac(node.name), node]));
  return ofFlannel.filter((node) => {
    const own = Object.values(flannelOf(node)!.macs).filter((mac) => mac !== null);
    if (own.some((mac) => owners.has(mac))) return true;
    for (const mac of own) owners.set(mac, node);
    return false;
  });
}

/** If ranges overlap, the oldest node keeps its own. Returns the others. */
function overlapping(claims: readonly Claim[]): Claim[] {
  const groups: Claim[][] = [];
  for (const claim of [...claims].sort((a, b) => comparePrefixes(a.range, b.range))) {
    const last = groups.at(-1);
    if (last !== undefined && containsPrefix(last[0]!.range, claim.range)) last.push(claim);
    else groups.push([claim]);
  }
  return groups.flatMap((group) => {
    if (group.length === 1) return [];
    const kept: Claim[] = [];
    return group
      .sort((a, b) => byAge(a.node, b.node))
      .filter((claim) => {
        const isTaken = kept.some(({ range }) => prefixesOverlap(range, claim.range));
        if (!isTaken) kept.push(claim);
        return isTaken;
      });
  });
}
