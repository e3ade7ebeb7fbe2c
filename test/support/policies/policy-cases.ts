// Random pods, Kubernetes' policies and packets, and what Weft says of them: by the engine's rules and by the control plane.
import * as fc from "fast-check";
import type { RuleDeclaration } from "../../../src/datapath/declarations.ts";
import { decide, type Peer } from "../../../src/policy/decide.ts";
import { readManifest } from "../../../src/policy/manifest.ts";
import { type Direction, policiesOn, policyGroups, policyRules } from "../../../src/policy/policies.ts";
import type { Station, StationNetwork } from "../../../src/policy/stations.ts";
import type { PolicyRecord } from "../../../src/records/policies.ts";
import { PORT_FLAG_HOST, RULE_LIST_CALLERS } from "../../../wasm/shared/abi.ts";
import { concat, ethernet, ipv4, ipv6, rawL4, SYN, tcp, u16, udp } from "../engine/packet-builder.ts";
import { type Build, Engine } from "../engine/wasm.ts";

/** The field names match the program in policy-oracle/. */
export interface PolicyCase {
  readonly namespaces: readonly { readonly name: string; readonly labels: Readonly<Record<string, string>> }[];
  readonly pods: readonly {
    readonly namespace: number;
    readonly labels: Readonly<Record<string, string>>;
    readonly address: string;
    readonly ports?: readonly { readonly name: string; readonly protocol: "TCP" | "UDP" | "SCTP"; readonly port: number }[];
  }[];
  readonly policies: readonly object[];
  readonly packets: readonly {
    readonly from: string;
    readonly to: string;
    readonly protocol: "TCP" | "UDP" | "SCTP";
    readonly port: number;
  }[];
}

export const NAME_LABEL = "kubernetes.io/metadata.name";
export const [KEYS, VALUES, PORTS] = [
  ["pod", "tier"],
  ["a", "b", "c"],
  [53, 80, 81, 443],
];
export const PROTOCOLS = ["TCP", "UDP", "SCTP"] as const;
const PODS = 6;
export type Namespaces = PolicyCase["namespaces"];
const OUTSIDE = ["198.51.100.1", "198.51.100.130"];
const inFamily = (is6: boolean, address: string): string => (is6 ? `2001:db8::${address.split(".").slice(2).join(":")}` : address);

export const labels = fc.dictionary(fc.constantFrom(...KEYS), fc.constantFrom(...VALUES), { maxKeys: 2, noNullPrototype: true });
const expression = fc.oneof(
  fc.record({
    key: fc.constantFrom(...KEYS),
    operator: fc.constantFrom("In", "NotIn"),
    values: fc.uniqueArray(fc.constantFrom(...VALUES), { minLength: 1 }),
  }),
  fc.record({ key: fc.constantFrom(...KEYS), operator: fc.constantFrom("Exists", "DoesNotExist") }),
);
export const selector = fc.oneof(
  fc.constant({}),
  labels.map((matchLabels) => ({ matchLabels })),
  fc.array(expression, { minLength: 1, maxLength: 2 }).map((matchExpressions) => ({ matchExpressions })),
);
const namespaceSelector = fc.oneof(
  fc.constant({}),
  fc.constantFrom("x", "y").map((name) => ({ matchLabels: { [NAME_LABEL]: name } })),
  fc.constant({ matchExpressions: [{ key: "team", operator: "Exists" }] }),
);
export const port: fc.Arbitrary<object> = fc.oneof(
  fc.record({ protocol: fc.constantFrom(...PROTOCOLS), port: fc.constantFrom(...PORTS) }),
  fc.constant({ protocol: "TCP", port: 80, endPort: 81 }),
  fc.record({ protocol: fc.constantFrom(...PROTOCOLS) }),
);

/** The building blocks of cases, in addition to the common ones. */
export interface CaseParts {
  readonly namespaces: fc.Arbitrary<Namespaces>;
  readonly namespaceSelector: fc.Arbitrary<object>;
  readonly port: fc.Arbitrary<object>;
  /** The ports of a pod. */
  readonly ports: fc.Arbitrary<NonNullable<PolicyCase["pods"][number]["ports"]>> | null;
  /** An empty value is omitted. */
  readonly policyTypes: fc.Arbitrary<("Ingress" | "Egress")[]>;
  readonly names: readonly string[];
}

const peerOf = (is6: boolean, { namespaceSelector }: CaseParts) => {
  const block = (cidr: string, except?: string[]): object => ({ ipBlock: { cidr, ...(except && { except }) } });
  const blocks = is6
    ? [block("2001:db8::100:0/112"), block("2001:db8::/32", ["2001:db8::100:130/128"]), block("fd00::/126", ["fd00::2/128"]), block("::/0")]
    : [block("198.51.100.0/25"), block("198.51.0.0/16", ["198.51.100.128/25"]), block("10.0.0.0/29", ["10.0.0.2/31"]), block("0.0.0.0/0")];
  return fc.oneof(
    selector.map((podSelector) => ({ podSelector })),
    namespaceSelector.map((one) => ({ namespaceSelector: one })),
    fc.record({ podSelector: selector, namespaceSelector }),
    fc.constantFrom(...blocks),
  );
};

const rulesOf = (is6: boolean, side: "from" | "to", parts: CaseParts) =>
  fc.array(
    fc
      .record({ peers: fc.array(peerOf(is6, parts), { maxLength: 2 }), ports: fc.array(parts.port, { maxLength: 2 }) })
      .map(({ peers, ports }) => ({ ...(peers.length > 0 && { [side]: peers }), ...(ports.length > 0 && { ports }) })),
    { maxLength: 2 },
  );

const policiesOf = (is6: boolean, parts: CaseParts) =>
  fc.array(
    fc
      .record({
        ...{ namespace: fc.constantFrom(...parts.names), podSelector: selector },
        ...{ ingress: rulesOf(is6, "from", parts), egress: rulesOf(is6, "to", parts) },
        policyTypes: parts.policyTypes,
      })
      .map(({ namespace, podSelector, policyTypes, ingress, egress }) => ({
        spec: {
          ...{ podSelector, ...(policyTypes.length > 0 && { policyTypes }) },
          ...(!(policyTypes.length > 0 && !policyTypes.includes("Ingress")) && { ingress }),
          ...(!(policyTypes.length > 0 && !policyTypes.includes("Egress")) && { egress }),
        },
        namespace,
      })),
    { minLength: 1, maxLength: 4 },
  );

/** Every pod sends once to every other pod and outside, and receives once from each. */
export const casesOf = (parts: CaseParts): fc.Arbitrary<PolicyCase> =>
  fc.boolean().chain((is6) =>
    fc
      .record({
        pods: fc.array(fc.record({ namespace: fc.nat(parts.names.length - 1), labels, ...(parts.ports && { ports: parts.ports }) }), {
          ...{ minLength: PODS, maxLength: PODS },
        }),
        policies: policiesOf(is6, parts),
        kinds: fc.array(fc.record({ protocol: fc.constantFrom(...PROTOCOLS), port: fc.constantFrom(...PORTS) }), {
          minLength: 7,
          maxLength: 7,
        }),
        namespaces: parts.namespaces,
      })
      .map(({ pods, policies, kinds, namespaces }) => {
        const addressed = pods.map((pod, at) => ({ ...pod, address: is6 ? `fd00::${at + 1}` : `10.0.0.${at + 1}` }));
        const outside = OUTSIDE.map((address) => inFamily(is6, address));
        const places = [...addressed.map(({ address }) => address), ...outside];
        const pairs = places.flatMap((from) => places.filter((to) => to !== from).map((to) => ({ from, to })));
        return {
          namespaces,
          pods: addressed,
          policies: policies.map(({ namespace, spec }, at) => ({
            ...{ apiVersion: "networking.k8s.io/v1", kind: "NetworkPolicy", metadata: { name: `p${at}`, namespace } },
            spec,
          })),
          packets: pairs
            .filter(({ from, to }) => !(outside.includes(from) && outside.includes(to)))
            .map((pair, at) => ({ ...pair, ...kinds[at % kinds.length]! })),
        };
      }),
  );

/** For `weft policy apply`, where a namespace is a network. */
export const policyCase = casesOf({
  namespaces: fc.constant([
    { name: "x", labels: { [NAME_LABEL]: "x", team: "one" } },
    { name: "y", labels: { [NAME_LABEL]: "y" } },
  ]),
  ...{ names: ["x", "y"], namespaceSelector, port, ports: null },
  policyTypes: fc.constantFrom<("Ingress" | "Egress")[]>(["Ingress"], ["Egress"], ["Ingress", "Egress"]),
});

export interface World {
  readonly networks: readonly (StationNetwork & { readonly policies: readonly PolicyRecord[] })[];
  readonly stations: readonly Station[];
  /** The network of each pod. */
  readonly networkOf: readonly number[];
}

export function worldOf({ namespaces, pods, policies }: PolicyCase): World {
  const read = policies.map((one) => readManifest(one, "case"));
  const stations = pods.map(
    (pod): Station => ({ isService: false, names: [], label: (key) => pod.labels[key] ?? null, addresses: [pod.address] }),
  );
  return {
    ...{ stations, networkOf: pods.map(({ namespace }) => namespace) },
    networks: namespaces.map(({ name, labels }, at) => ({
      ...{ id: name, label: (key: string) => labels[key] ?? null },
      stations: () => stations.filter((_, index) => pods[index]!.namespace === at),
      policies: read.filter(({ namespace }) => namespace === name).map(({ policy }) => ({ ...policy, createdAt: "" })),
    })),
  };
}

/** One digit per packet, as decided by the logic behind `weft policy explain`. */
export function decided(one: PolicyCase, { networks, stations, networkOf } = worldOf(one)): string {
  const peerAt = (address: string): Peer => {
    const at = one.pods.findIndex((pod) => pod.address === address);
    return at < 0 ? { station: null, network: null, addresses: [address] } : peerOfPod(at);
  };
  const peerOfPod = (at: number): Peer => ({
    ...{ station: stations[at]!, network: networks[networkOf[at]!]! },
    addresses: [one.pods[at]!.address],
  });
  return one.packets
    .map(({ from, to, protocol, port: first }) => {
      const isOpen = (direction: Direction, subject: Peer, peer: Peer): boolean => {
        if (subject.station === null) return true;
        const own = networks.find(({ id }) => id === subject.network!.id)!;
        const wanted = { protocol: protocol.toLowerCase() as "tcp", first };
        const { closing, allowing } = decide(own.policies, direction, { subject: subject.station, peer, own }, wanted);
        return closing.length === 0 || allowing !== null;
      };
      const [caller, server] = [peerAt(from), peerAt(to)];
      return isOpen("egress", caller, server) && isOpen("ingress", server, caller) ? "1" : "0";
    })
    .join("");
}

const GATEWAY = 20;
const mac = (port: number): string => `02:00:00:00:00:${port.toString(16).padStart(2, "0")}`;

/** The same as decided by the engine. All pods are on one bridge domain, and outside addresses are behind its gateway. */
export function forwarded(build: Build, one: PolicyCase, { networks, stations, networkOf } = worldOf(one)): string {
  const engine = new Engine(build);
  engine.domain(0);
  engine.tap(GATEWAY, 0, PORT_FLAG_HOST);
  engine.pin(0, mac(GATEWAY), { port: GATEWAY });
  const portOf = (address: string): number => one.pods.findIndex((pod) => pod.address === address) + 1 || GATEWAY;
  for (const { address } of one.pods) {
    engine.tap(portOf(address), 0);
    engine.pin(0, mac(portOf(address)), { port: portOf(address) });
    engine.neighbor(0, address, mac(portOf(address)));
  }
  const groups = new Map<string, number>();
  const groupOf = (id: string): number => groups.get(id) ?? groups.set(id, groups.size).size - 1;
  const numbers = { any: 0, tcp: 6, udp: 17, sctp: 132 };
  const set = ({ port, group, list, prefix, protocol, first, last }: RuleDeclaration): void => {
    const options = { list, protocol: numbers[protocol], first, last };
    if (port === null) engine.member(groupOf(group!), prefix);
    else if (group !== undefined) engine.groupRule(Number(port), groupOf(group), options);
    else engine.rule(Number(port), prefix, options);
  };
  for (const network of networks) for (const rule of policyGroups(network, network.policies, () => networks).rules ?? []) set(rule);
  for (const [at, station] of stations.entries()) {
    const network = networks[networkOf[at]!]!;
    const lists = (["egress", "ingress"] as const).flatMap((direction) => {
      const policies = policiesOn(network.policies, direction, station);
      if (policies.length === 0) return [];
      const list = direction === "egress" ? 0 : RULE_LIST_CALLERS;
      return { list, rules: policyRules({ port: String(at + 1), list, network: network.id }, policies, direction) };
    });
    if (lists.length > 0)
      engine.limit(
        at + 1,
        lists.map(({ list }) => list),
      );
    for (const rule of lists.flatMap(({ rules }) => rules)) set(rule);
  }
  return one.packets
    .map(({ from, to, protocol, port }, at) => {
      const ports = { source: 10_000 + at, destination: port };
      const payload =
        protocol === "TCP"
          ? tcp({ ...ports, flags: SYN, sequence: 1 }, new Uint8Array())
          : protocol === "UDP"
            ? udp(ports, new Uint8Array(4))
            : rawL4(132, concat(u16(ports.source), u16(port), new Uint8Array(8)));
      const ends = { source: from, destination: to };
      const frame = ethernet(
        { source: mac(portOf(from)), destination: mac(portOf(to)) },
        from.includes(":") ? ipv6(ends, payload) : ipv4(ends, payload),
      );
      return engine.run([{ port: portOf(from), frame }]).some((sent) => sent.port === portOf(to)) ? "1" : "0";
    })
    .join("");
}
