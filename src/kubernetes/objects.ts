// Kubernetes objects as the API server sends them, reduced to the fields that Weft needs. Any other changes of an object are ignored; a
// pod's status, for example, changes often.
//
// A field with an unexpected type counts as missing, so that one odd object doesn't keep all others from updating. Only names are required.
import { invalidArgument } from "../base/errors.ts";
import { formatAddress, tryParseAddress } from "../net/address.ts";
import { givesNetAdmin } from "../net/capabilities.ts";
import { PROTOCOLS, type Protocol } from "../net/port-spec.ts";
import { tryParsePrefix } from "../net/prefix.ts";
import { FLANNEL_PREFIX } from "./flannel.ts";

type Labels = Readonly<Record<string, string>>;

export interface NodeObject {
  readonly name: string;
  readonly uid: string;
  /** RFC 3339, set by the API server. */
  readonly createdAt: string;
  /** Its internal addresses, the preferred family first. Clouds without a private network only report external ones. */
  readonly addresses: readonly string[];
  readonly podCidrs: readonly string[];
  /** Only those of Weft and flannel. */
  readonly annotations: Labels;
  readonly labels: Labels;
}

export interface NamespaceObject {
  readonly name: string;
  readonly labels: Labels;
}

export interface NamedPort {
  readonly name: string;
  readonly protocol: Protocol;
  readonly port: number;
}

export interface PodObject {
  readonly name: string;
  readonly namespace: string;
  readonly uid: string;
  readonly createdAt: string;
  /** Empty: it isn't scheduled yet. */
  readonly node: string;
  readonly labels: Labels;
  /** Those that start with "weft.". */
  readonly annotations: Labels;
  readonly addresses: readonly string[];
  /** It uses its node's addresses, and has no interface of its own. */
  readonly isOnHostNetwork: boolean;
  /** Its programs have ended for good, and other pods may get its addresses. */
  readonly hasEnded: boolean;
  /** Set if none of its containers has NET_ADMIN. */
  readonly lacksNetAdmin?: true;
  /** Only named ports. */
  readonly ports: readonly NamedPort[];
}

export interface PolicyObject {
  readonly name: string;
  readonly namespace: string;
  readonly createdAt: string;
  /** As in the manifest; policies.ts reads it. */
  readonly spec: unknown;
}

/** Only services with their own address, which kube-proxy leads to pods. */
export interface ServiceObject {
  readonly name: string;
  readonly namespace: string;
  readonly addresses: readonly string[];
  /** The addresses of its load balancer, which kube-proxy leads to the same pods. The cluster's controllers write them. */
  readonly balancers: readonly string[];
  readonly ports: readonly NamedPort[];
}

/** An EndpointSlice: where some ports of a service lead. */
export interface SliceObject {
  readonly name: string;
  readonly namespace: string;
  readonly service: string;
  readonly ports: readonly NamedPort[];
  /** Without endpoints that get no connections. `pod`: its name; empty: it isn't a pod. */
  readonly endpoints: readonly { readonly addresses: readonly string[]; readonly pod: string }[];
}

/** The kinds by the name of their collection, and an object of each. */
export interface Kinds {
  readonly nodes: NodeObject;
  readonly namespaces: NamespaceObject;
  readonly pods: PodObject;
  readonly policies: PolicyObject;
  readonly services: ServiceObject;
  readonly slices: SliceObject;
}

export type Kind = keyof Kinds;
export const KINDS: readonly Kind[] = ["nodes", "namespaces", "pods", "policies", "services", "slices"];

/** By name, or by "namespace/name" for objects in namespaces. */
export type KubernetesObjects = { readonly [K in Kind]: ReadonlyMap<string, Kinds[K]> };

export const keyOf = (object: { readonly name: string; readonly namespace?: string }): string =>
  object.namespace === undefined ? object.name : `${object.namespace}/${object.name}`;

// ── Reading ──────────────────────────────────────────────────────────────────────────────────────────────────────────
type Fields = Readonly<Record<string, unknown>>;

const fieldsOf = (value: unknown): Fields => (typeof value === "object" && value !== null ? (value as Fields) : {});
const textOf = (value: unknown): string => (typeof value === "string" ? value : "");
const listOf = (value: unknown): readonly Fields[] => (Array.isArray(value) ? value.map(fieldsOf) : []);
const textsOf = (values: readonly unknown[]): string[] => values.map(textOf).filter((text) => text !== "");

/** Nodes may report any text as an address. Invalid addresses are left out, because one of them would keep all nodes from updating. */
const addressesOf = (values: readonly unknown[]): string[] =>
  textsOf(values).flatMap((text) => {
    const address = tryParseAddress(text);
    return address === null ? [] : formatAddress(address);
  });

function labelsOf(value: unknown, isWanted: (key: string) => boolean = () => true): Labels {
  return Object.fromEntries(
    Object.entries(fieldsOf(value)).filter((one): one is [string, string] => typeof one[1] === "string" && isWanted(one[0])),
  );
}

const isOwn = (key: string): boolean => key.startsWith("weft.") || key.startsWith(FLANNEL_PREFIX);

interface Metadata extends Fields {
  readonly name: string;
}

function metadataOf(object: unknown): Metadata {
  const metadata = fieldsOf(fieldsOf(object).metadata);
  const name = textOf(metadata.name);
  if (name === "") throw invalidArgument("it has no metadata.name: the answer isn't from an API server");
  return { ...metadata, name };
}

function readNode(object: Fields): NodeObject {
  const metadata = metadataOf(object);
  const [spec, status] = [fieldsOf(object.spec), fieldsOf(object.status)];
  const cidrs = Array.isArray(spec.podCIDRs) ? spec.podCIDRs : [spec.podCIDR];
  const [internal, external] = ["InternalIP", "ExternalIP"].map((wanted) =>
    addressesOf(listOf(status.addresses).map(({ type, address }) => (type === wanted ? address : ""))),
  ) as [string[], string[]];
  return {
    name: metadata.name,
    uid: textOf(metadata.uid),
    createdAt: textOf(metadata.creationTimestamp),
    addresses: internal.length > 0 ? internal : external,
    podCidrs: textsOf(cidrs).filter((text) => tryParsePrefix(text) !== null),
    annotations: labelsOf(metadata.annotations, isOwn),
    labels: labelsOf(metadata.labels),
  };
}

function readNamespace(object: Fields): NamespaceObject {
  const metadata = metadataOf(object);
  return { name: metadata.name, labels: labelsOf(metadata.labels) };
}

/** Sidecar containers are among the initContainers, with this policy. */
const RUNS_ALONG = "Always";
const ENDED = ["Succeeded", "Failed"];

function readPod(object: Fields): PodObject {
  const metadata = metadataOf(object);
  const [spec, status] = [fieldsOf(object.spec), fieldsOf(object.status)];
  const containers = [...listOf(spec.containers), ...listOf(spec.initContainers).filter((one) => one.restartPolicy === RUNS_ALONG)];
  return {
    name: metadata.name,
    namespace: textOf(metadata.namespace),
    uid: textOf(metadata.uid),
    createdAt: textOf(metadata.creationTimestamp),
    node: textOf(spec.nodeName),
    labels: labelsOf(metadata.labels),
    annotations: labelsOf(metadata.annotations, isOwn),
    addresses: addressesOf(listOf(status.podIPs).map(({ ip }) => ip)),
    isOnHostNetwork: spec.hostNetwork === true,
    hasEnded: ENDED.includes(textOf(status.phase)),
    ...([spec.containers, spec.initContainers, spec.ephemeralContainers].flatMap(listOf).some(hasNetAdmin) ? {} : { lacksNetAdmin: true }),
    ports: containers.flatMap(({ ports }) => listOf(ports).flatMap(readPort)),
  };
}

function hasNetAdmin({ securityContext }: Fields): boolean {
  const { privileged, capabilities } = fieldsOf(securityContext);
  const { add } = fieldsOf(capabilities);
  return privileged === true || textsOf(Array.isArray(add) ? add : []).some(givesNetAdmin);
}

const protocolOf = (given: unknown): Protocol | undefined => PROTOCOLS.find((one) => one === (textOf(given) || "TCP").toLowerCase());

function readPort({ name, protocol, containerPort }: Fields): NamedPort[] {
  const known = protocolOf(protocol);
  if (known === undefined || textOf(name) === "" || typeof containerPort !== "number") return [];
  return [{ name: textOf(name), protocol: known, port: containerPort }];
}

function readPolicy(object: Fields): PolicyObject {
  const metadata = metadataOf(object);
  return {
    ...{ name: metadata.name, namespace: textOf(metadata.namespace) },
    ...{ createdAt: textOf(metadata.creationTimestamp), spec: object.spec ?? {} },
  };
}

/** The ports of services and slices can have no name, if there is only one. */
function readServicePort({ name, protocol, port }: Fields): NamedPort[] {
  const known = protocolOf(protocol);
  return known === undefined || typeof port !== "number" ? [] : [{ name: textOf(name), protocol: known, port }];
}

function readService(object: Fields): ServiceObject {
  const metadata = metadataOf(object);
  const { clusterIPs, ports, type } = fieldsOf(object.spec);
  const { ingress } = fieldsOf(fieldsOf(object.status).loadBalancer);
  return {
    ...{ name: metadata.name, namespace: textOf(metadata.namespace) },
    addresses: addressesOf(Array.isArray(clusterIPs) ? clusterIPs : []),
    // In Proxy mode, packets go to the load balancer itself.
    balancers: type === "LoadBalancer" ? addressesOf(listOf(ingress).map(({ ip, ipMode }) => (ipMode === "Proxy" ? "" : ip))) : [],
    ports: listOf(ports).flatMap(readServicePort),
  };
}

function readSlice(object: Fields): SliceObject {
  const metadata = metadataOf(object);
  const endpoints = listOf(object.endpoints).flatMap(({ addresses, conditions, targetRef }) => {
    const { ready, serving } = fieldsOf(conditions);
    const { kind, name } = fieldsOf(targetRef);
    // kube-proxy uses pods that are ending if there are no others.
    if (ready === false && serving !== true) return [];
    return [{ addresses: addressesOf(Array.isArray(addresses) ? addresses : []), pod: kind === "Pod" ? textOf(name) : "" }];
  });
  return {
    ...{ name: metadata.name, namespace: textOf(metadata.namespace), endpoints },
    service: textOf(fieldsOf(metadata.labels)["kubernetes.io/service-name"]),
    ports: listOf(object.ports).flatMap(readServicePort),
  };
}

const READERS: { readonly [K in Kind]: (object: Fields) => Kinds[K] } = {
  nodes: readNode,
  namespaces: readNamespace,
  pods: readPod,
  policies: readPolicy,
  services: readService,
  slices: readSlice,
};

/** Throws if the object has no name. Other fields that are missing or have the wrong type count as empty. */
export const readObject = <K extends Kind>(kind: K, object: unknown): Kinds[K] => READERS[kind](fieldsOf(object));
