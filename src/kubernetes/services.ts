// Lets pods with egress policies reach services. The engine sees such packets before kube-proxy has chosen a pod. So a service's address is
// allowed if all its pods are, on the ports that lead to allowed ports.
//
// A packet can't be checked after kube-proxy if it leaves for another node directly. `externalIPs` aren't allowed, because anyone who may
// create a service can choose them, and until kube-proxy has its rules, packets would reach any machine with such an address.
import { memo } from "../base/memo.ts";
import { addressBits, parseAddress } from "../net/address.ts";
import type { Protocol } from "../net/port-spec.ts";
import { containsAddress, containsPrefix, formatPrefix, type Prefix, parsePrefix, prefixOf } from "../net/prefix.ts";
import { covers, isMeant, type Peer } from "../policy/decide.ts";
import type { Station, StationNetwork } from "../policy/stations.ts";
import type { PolicyPeer, PolicyRecord, PolicyRule } from "../records/policies.ts";
import { podLabels } from "./labels.ts";
import type { KubernetesObjects, PodObject, ServiceObject, SliceObject } from "./objects.ts";

/** Where a port of a service leads. */
interface Target {
  readonly peer: Peer;
  readonly port: number;
}

interface ServicePort {
  readonly protocol: Protocol;
  readonly port: number;
  readonly targets: readonly Target[];
}

/** A service with its pods. It stays the same object as long as none of that changes. */
interface Balanced {
  readonly name: string;
  readonly addresses: readonly string[];
  readonly balancers: readonly string[];
  readonly ports: readonly ServicePort[];
}

/** All pods are on one network, so no peer refers to another. */
const NETWORK: StationNetwork = { id: "", label: () => null, stations: () => [] };

/** The ports of a service in a policy: "tcp:443". */
interface Verdict {
  /** These only lead to allowed ports of pods. */
  readonly allowed: readonly string[];
  /** The policy itself opens these at one or more of the service's own addresses. */
  readonly open: readonly string[];
  /** The policy itself opens these at all of the service's addresses: it may have one of each family. */
  readonly wholly: readonly string[];
}

export interface WithServices {
  readonly policies: readonly PolicyRecord[];
  /** The addresses of services, and the labels that policies use to select them. */
  readonly services: readonly ServiceStation[];
}

export interface ServiceStation {
  /** Kubernetes' name for it: "NAME.NAMESPACE.svc". */
  readonly name: string;
  readonly addresses: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
}

export class ServiceRules {
  #known = new Map<string, { readonly from: readonly unknown[]; readonly service: Balanced }>();
  /** Load balancers, by address. */
  #shared = new Map<string, Balanced & { readonly from: readonly Balanced[] }>();
  readonly #verdicts = memo((_policy: PolicyRecord, egress: readonly PolicyRule[]) =>
    memo((service: Balanced) => verdictOf(egress, service)),
  );
  readonly #completed = new WeakMap<PolicyRecord, { readonly from: string; readonly policy: PolicyRecord }>();

  /**
   * Returns the policies with a rule for each service port that they allow. A label says which services are meant, so all pods share it. If
   * nothing is added to a policy, or the same as before, it remains the same object.
   */
  complete(policies: readonly PolicyRecord[], objects: KubernetesObjects): WithServices {
    if (!policies.some(({ egress }) => egress !== undefined && egress.length > 0)) return { policies, services: [] };
    const inside = this.#balanced(objects);
    const services = [...inside, ...this.#balancers(inside)].map((service) => ({ service, labels: {} as Record<string, string> }));
    const range = serviceRanges(inside.flatMap(({ addresses }) => addresses));
    const completed = policies.map((policy) => {
      const { name, egress } = policy;
      if (egress === undefined || egress.length === 0) return policy;
      const all = services.map((one) => ({ ...one, verdict: this.#verdictOf(policy, egress, one.service) }));
      // A block of addresses may contain a service's address, but exclude a pod behind it. A load balancer's address is outside: there,
      // blocks are taken literally.
      const isTooWide = all.slice(0, inside.length).some(({ verdict: { open, allowed } }) => open.some((port) => !allowed.includes(port)));
      const ports = new Set<string>();
      for (const [at, { labels, verdict }] of all.entries()) {
        for (const port of verdict.allowed) {
          if (verdict.wholly.includes(port) && (!isTooWide || at >= inside.length)) continue;
          ports.add(port);
          labels[labelOf(name, port)] = "";
        }
      }
      return ports.size === 0 && !isTooWide ? policy : this.#completedBy(policy, egress, [...ports].sort(), isTooWide ? range : []);
    });
    return {
      policies: completed,
      services: services.map(({ service: { name, addresses }, labels }) => ({ name, addresses, labels })),
    };
  }

  /** `closed`: ranges removed from blocks of addresses. */
  #completedBy(policy: PolicyRecord, egress: readonly PolicyRule[], ports: readonly string[], closed: readonly Prefix[]): PolicyRecord {
    const from = [...ports, ...closed.map(formatPrefix)].join();
    const known = this.#completed.get(policy);
    if (known?.from === from) return known.policy;
    const rules = ports.map((port): PolicyRule => {
      const [protocol, number] = port.split(":") as [Protocol, string];
      return {
        peers: [{ kind: "sandboxes", selector: { labels: { [labelOf(policy.name, port)]: "" } } }],
        ports: [{ protocol, first: Number(number), last: Number(number) }],
      };
    });
    const completed = { ...policy, egress: [...egress.map((rule) => without(rule, closed)), ...rules] };
    this.#completed.set(policy, { from, policy: completed });
    return completed;
  }

  #verdictOf(policy: PolicyRecord, egress: readonly PolicyRule[], service: Balanced): Verdict {
    return this.#verdicts(policy, egress)(service);
  }

  /** Each address of load balancers as a service. Several services can share one, with different ports. */
  #balancers(services: readonly Balanced[]): Balanced[] {
    const sharing = new Map<string, Balanced[]>();
    for (const service of services) for (const address of service.balancers) sharing.getOrInsert(address, []).push(service);
    this.#shared = new Map(
      Array.from(sharing, ([address, from]) => {
        const known = this.#shared.get(address);
        if (known?.from.length === from.length && known.from.every((one, at) => one === from[at])) return [address, known];
        return [address, { from, name: from[0]!.name, addresses: [address], balancers: [], ports: from.flatMap(({ ports }) => ports) }];
      }),
    );
    return [...this.#shared.values()];
  }

  #balanced({ services, slices, pods, namespaces }: KubernetesObjects): Balanced[] {
    const ofService = Map.groupBy(slices.values(), (slice) => `${slice.namespace}/${slice.service}`);
    const next = new Map<string, { readonly from: readonly unknown[]; readonly service: Balanced }>();
    for (const [key, service] of services) {
      const own = ofService.get(key) ?? [];
      if (service.addresses.length === 0 || own.length === 0) continue;
      const podOf = (name: string): PodObject | undefined => pods.get(`${service.namespace}/${name}`);
      const members = own.flatMap(({ endpoints }) => endpoints.map(({ pod }) => podOf(pod)));
      const from = [service, namespaces.get(service.namespace), ...own, ...members];
      const known = this.#known.get(key);
      if (known?.from.length === from.length && known.from.every((one, at) => one === from[at])) next.set(key, known);
      else next.set(key, { from, service: balance(service, own, (endpoint) => stationOf(podBehind(endpoint, podOf), namespaces)) });
    }
    this.#known = next;
    return [...next.values()].map(({ service }) => service);
  }
}

type Endpoint = SliceObject["endpoints"][number];

/** Anyone who writes a slice can put any pod in it, so one with other addresses is ignored. */
function podBehind({ pod, addresses }: Endpoint, podOf: (name: string) => PodObject | undefined): PodObject | undefined {
  const found = podOf(pod);
  return addresses.every((one) => found?.addresses.includes(one)) ? found : undefined;
}

function stationOf(pod: PodObject | undefined, namespaces: KubernetesObjects["namespaces"]): Station | null {
  const namespace = namespaces.get(pod?.namespace ?? "");
  if (pod === undefined || pod.isOnHostNetwork || namespace === undefined) return null;
  const labels = podLabels(pod, namespace);
  const label = (key: string): string | null => (Object.hasOwn(labels, key) ? labels[key]! : null);
  return { isService: false, names: [], label, addresses: pod.addresses };
}

function balance(service: ServiceObject, slices: readonly SliceObject[], station: (endpoint: Endpoint) => Station | null): Balanced {
  const ports = service.ports.map(({ name, protocol, port }): ServicePort => {
    const targets = slices.flatMap((slice) =>
      slice.ports
        .filter((one) => one.name === name && one.protocol === protocol)
        .flatMap((one) =>
          slice.endpoints.map((endpoint): Target => {
            const found = station(endpoint);
            return { port: one.port, peer: { station: found, network: found && NETWORK, addresses: endpoint.addresses } };
          }),
        ),
    );
    return { protocol, port, targets };
  });
  const { addresses, balancers } = service;
  return { name: `${service.name}.${service.namespace}.svc`, addresses, balancers, ports };
}

// Kubernetes' own keys have no colon.
const labelOf = (policy: string, port: string): string => `service:${policy}:${port}`;

function verdictOf(egress: readonly PolicyRule[], { addresses, ports }: Balanced): Verdict {
  const allows = (peer: Peer, protocol: Protocol, first: number): boolean =>
    egress.some(
      (rule) =>
        (rule.peers.length === 0 || rule.peers.some((one) => isMeant(one, peer, NETWORK))) &&
        (rule.ports.length === 0 || rule.ports.some((one) => covers(one, { protocol, first }))),
    );
  const isOpen = (address: string, { protocol, port }: ServicePort): boolean =>
    allows({ station: null, network: null, addresses: [address] }, protocol, port);
  const keysOf = (isWanted: (port: ServicePort) => boolean): string[] =>
    ports.flatMap((one) => (one.targets.length > 0 && isWanted(one) ? `${one.protocol}:${one.port}` : []));
  return {
    allowed: keysOf(({ protocol, targets }) => targets.every(({ peer, port }) => allows(peer, protocol, port))),
    open: keysOf((one) => addresses.some((address) => isOpen(address, one))),
    wholly: keysOf((one) => addresses.every((address) => isOpen(address, one))),
  };
}

/** The smallest prefix of each family that contains all these addresses: the cluster's service range, or part of it. */
function serviceRanges(addresses: readonly string[]): Prefix[] {
  const all = addresses.map((text) => parseAddress(text));
  return ([4, 6] as const).flatMap((family) => {
    const [first, ...others] = all.filter((one) => one.family === family);
    if (first === undefined) return [];
    let length = addressBits(family);
    while (others.some((one) => !containsAddress(prefixOf(first, length), one))) length--;
    return prefixOf(first, length);
  });
}

const EVERYBODY: readonly PolicyPeer[] = ["0.0.0.0/0", "::/0"].map((prefix) => ({ kind: "prefix", prefix, except: [] }));

/** Blocks that contain addresses of services explicitly keep them. */
function without({ peers, ports }: PolicyRule, closed: readonly Prefix[]): PolicyRule {
  if (closed.length === 0) return { peers, ports };
  const narrowed = (peers.length === 0 ? EVERYBODY : peers).map((peer): PolicyPeer => {
    if (peer.kind !== "prefix") return peer;
    const block = parsePrefix(peer.prefix);
    const holes = closed.filter((one) => one.length > block.length && containsPrefix(block, one)).map(formatPrefix);
    return { ...peer, except: [...peer.except, ...holes] };
  });
  return { peers: narrowed, ports };
}
