// The same for the policies of a Kubernetes cluster, whose pods are on one network of Weft and have named ports.
import * as fc from "fast-check";
import { podLabels } from "../../../src/kubernetes/labels.ts";
import { type Kind, type KubernetesObjects, keyOf, readObject } from "../../../src/kubernetes/objects.ts";
import { policiesOf } from "../../../src/kubernetes/policies.ts";
import type { Station } from "../../../src/policy/stations.ts";
import { casesOf, labels, NAME_LABEL, PORTS, type PolicyCase, PROTOCOLS, port, selector, type World } from "./policy-cases.ts";

const NAMES = ["x", "y", "z"];
const PORT_NAMES = ["web", "dns"];

const named = fc.record({ name: fc.constantFrom(...PORT_NAMES), protocol: fc.constantFrom(...PROTOCOLS), port: fc.constantFrom(...PORTS) });

export const clusterPolicyCase = casesOf({
  names: NAMES,
  namespaces: fc
    .tuple(...NAMES.map(() => labels))
    .map((all) => all.map((own, at) => ({ name: NAMES[at]!, labels: { ...own, [NAME_LABEL]: NAMES[at]! } }))),
  namespaceSelector: fc.oneof(
    selector,
    fc.constantFrom(...NAMES).map((name) => ({ matchLabels: { [NAME_LABEL]: name } })),
  ),
  port: fc.oneof(
    port,
    fc.record({ protocol: fc.constantFrom(...PROTOCOLS), port: fc.constantFrom(...PORT_NAMES) }),
    fc.constant({ port: "web" }),
  ),
  ports: fc.array(named, { maxLength: 4 }),
  policyTypes: fc.constantFrom<("Ingress" | "Egress")[]>([], ["Ingress"], ["Egress"], ["Ingress", "Egress"]),
});

/** As the API server sends them. */
function objectsOf({ namespaces, pods, policies }: PolicyCase): KubernetesObjects {
  const read = <K extends Kind>(kind: K, raw: readonly object[]) =>
    new Map(raw.map((one) => readObject(kind, one)).map((one) => [keyOf(one), one] as const));
  return {
    nodes: new Map(),
    services: new Map(),
    slices: new Map(),
    namespaces: read(
      "namespaces",
      namespaces.map((one) => ({ metadata: one })),
    ),
    pods: read(
      "pods",
      pods.map(({ namespace, labels, address, ports = [] }, at) => ({
        metadata: { name: `pod-${at}`, namespace: NAMES[namespace], labels },
        spec: { containers: ports.map(({ port, ...one }) => ({ ports: [{ ...one, containerPort: port }] })) },
        status: { podIPs: [{ ip: address }] },
      })),
    ),
    policies: read("policies", policies),
  };
}

export function clusterWorldOf(one: PolicyCase): World {
  const objects = objectsOf(one);
  const stations = [...objects.pods.values()].map((pod): Station => {
    const labels = podLabels(pod, objects.namespaces.get(pod.namespace)!);
    return { isService: false, names: [], label: (key) => labels[key] ?? null, addresses: pod.addresses };
  });
  return {
    ...{ stations, networkOf: stations.map(() => 0) },
    networks: [{ id: "pods", label: () => null, stations: () => stations, policies: policiesOf(objects) }],
  };
}
