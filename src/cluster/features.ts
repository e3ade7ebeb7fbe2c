// A cluster may have hosts of different versions. These are the features that earlier versions lack and that every host of the cluster must
// support before one can be used.
//
//   features   what a host's daemon supports, by name: in the host's row. Versions that don't list any support none of these
//   needs      what every host must support: the row meta/needs, which changes with the first and the last user of a feature
//
// To add a feature, add an entry to FEATURES. The manager looks for its users in each change of the rows, and refuses the first user while
// a host lacks the feature (manager/needs.ts).
import { forbidden, type WeftError } from "../base/errors.ts";
import { listWords } from "../base/text.ts";
import { type Domain, hasLaterOptions, hasRequestOptions } from "../net/domain.ts";
import { parseComposeReference } from "../records/compose-references.ts";
import type { NetworkRecord, ServiceRecord } from "../records/records.ts";
import { SETTING_LABELS } from "../records/settings.ts";
import type { Json } from "../store/store.ts";

export interface Feature {
  /** Names are never reused. */
  readonly name: string;
  /** What uses it, in the plural: "networks with driver routed". Stored for versions that don't know the feature. */
  readonly what: string;
  /** Returns what in the row uses the feature: "network pods". Null: nothing. */
  readonly userIn: (key: string, value: Json) => string | null;
}

/** Packets between ranges of routed networks aren't always encapsulated. Networks with settings for this need it on all hosts. */
export const DIRECT = "direct";
/** Encrypted traffic to hosts that this one can't reach goes through a relay. Only both ends and the relay need this. */
export const RELAY = "relay";
/** A fault may affect sandboxes on several hosts. Only these hosts need this. */
export const FAULTS = "faults";
/** Certificates of domains are rows. Only the manager that serves needs this. */
export const DOORS = "doors";
/** Orders say which challenge they use. TLS-ALPN-01 needs this on the hosts with front doors, and DNS-01 on the managers. */
export const CHALLENGES = "challenges";
/**
 * A host has keys only for those with which it shares an encrypted network, and tells the managers which subnets and ports it uses. As long
 * as one host lacks this, all pairs have keys, because that host expects them.
 */
export const PARTS = "parts";
/** Hosts call each other at public addresses (sites.ts). All hosts need this once a manager can only be reached there. */
export const PUBLIC = "public-addresses";
/** A network in use becomes encrypted. All hosts need this at that moment, but not afterwards. */
export const ENCRYPTS_LATER = "encrypts-later";
/** A host keeps its containers from sending to other hosts' second ports (src/nat/second-port.ts). Only these hosts may use one. */
export const SECOND_PORT = "second-port";
/** Projects and their claims are rows (src/projects/records.ts). Only managers need this. */
export const PROJECTS = "projects";
/** Hosts claim the networks of their projects (manager/network-claims.ts). Only managers need this. */
export const PROJECT_NETWORKS = "project-networks";
/** Only some hosts may deploy (deploy.ts). Only the managers that serve need this. */
export const DEPLOY = "deploy";
/** A manager removes a network on which hosts only keep addresses for stopped containers. Only managers need this. */
export const KEPT_ADDRESSES = "kept-addresses";
/** Domains have restrictions or `strip`, which earlier versions ignore. All hosts need this, because any may become a door or a manager. */
export const DOMAIN_OPTIONS = "domain-options";
/** Domains have `token`, `preflight` or `plain`. All hosts need this, for the same reason. */
export const REQUEST_OPTIONS = "request-options";
/** A front door never takes the visitors of an unknown proxy for local (src/doors/routes/clients.ts). Without it, `weft status` warns. */
export const KNOWN_CLIENTS = "known-clients";
/** A front door recognises the hosts' own programs (src/doors/routes/host-programs.ts). Only front doors need this. */
export const KNOWN_PROGRAMS = "known-programs";
/** Managers remove short-lived hosts that are gone (manager/expiry.ts). Only the managers that serve need this. */
export const EXPIRY = "expiry";
/** Services with data have an owner (src/projects/data). Only managers need this. */
export const OWNERS = "owners";
/** Projects have ids, and hosts remember their owners (src/projects/data). Only managers need this. */
export const PROJECT_IDS = "project-ids";
/** Hosts report their allowlists and ACME orders (src/doors/cluster/host-reports.ts). Only managers and front doors need this. */
export const DOOR_REPORTS = "door-reports";
/** A host gives no container an address of a front door. Apps can only trust these addresses if all hosts have this. */
export const DOOR_ADDRESSES = "door-addresses";
/** A host replaces its own copies of the cluster's stolen keys (src/doors/certificates/stolen.ts). Only managers need this. */
export const THEFT = "theft";
/** A host reports which stolen certificates it still uses, so that the others can be revoked (src/theft). Only front doors need this. */
export const REVOCATION = "revocation";
/** A host can read networks with `weft.ports.masquerade`. */
export const MASQUERADE = "ports-masquerade";
/** A claim that doesn't mention that option accepts the network's value (controller/checks/network-claim.ts). Only managers need this. */
export const MASQUERADE_CLAIMS = "masquerade-claims";
/** A pair of hosts agrees on its keys by a handshake (src/keys). No host needs this: pairs with a host that lacks it derive their keys. */
export const HANDSHAKE = "handshake";
/** ESP and gossip use the cluster's TCP port where UDP is blocked (tcp-fallback). Only the two hosts need this. */
export const TCP_FALLBACK = "tcp-fallback";
const ENCAPSULATE = "weft.encapsulate";
const EGRESS = "weft.egress";
const INGRESS = "weft.ingress";
const SNOOPING = "weft.multicast.snooping";
const PORTS_MASQUERADE = "weft.ports.masquerade";

/** `value` may be of another version, so any field may be missing. */
const networkIf =
  (uses: (network: Partial<NetworkRecord>) => boolean, what = "network"): Feature["userIn"] =>
  (key, value) => {
    const network = ((key.startsWith("network/") && value) || {}) as Partial<NetworkRecord>;
    return uses(network) ? `${what} ${network.name}` : null;
  };

const networksWith = (option: string): Feature["userIn"] => networkIf(({ options = {} }) => option in options);

const serviceIf =
  (uses: (service: Partial<ServiceRecord>) => boolean | undefined): Feature["userIn"] =>
  (key, value) => {
    const { service } = ((key.startsWith("service/") && value) || {}) as { readonly service?: Partial<ServiceRecord> };
    return service && uses(service) ? `service ${service.name}` : null;
  };

/** What this version supports. */
export const FEATURES: readonly Feature[] = [
  { name: "protocol-2", what: "protocol 2", userIn: () => null },
  {
    ...{ name: "routed", what: "networks with driver routed" },
    userIn: networkIf(({ driver }) => driver === "routed"),
  },
  {
    ...{ name: DIRECT, what: "networks with --encapsulate" },
    userIn: networksWith(ENCAPSULATE),
  },
  {
    // Without these, hosts would let sandboxes of such networks reach everything, and let everything reach them.
    ...{ name: "egress", what: "networks with option weft.egress" },
    userIn: networksWith(EGRESS),
  },
  {
    ...{ name: "ingress", what: "networks with option weft.ingress" },
    userIn: networksWith(INGRESS),
  },
  {
    // Earlier versions can't read such a list.
    ...{ name: "compose-names", what: "networks with PROJECT/SERVICE in weft.egress or weft.ingress" },
    userIn: networkIf(({ options }) => {
      const words = [EGRESS, INGRESS].flatMap((option) => listWords(options?.[option] ?? ""));
      return words.some((word) => parseComposeReference(word.replace(/:.*/, "")) !== null);
    }),
  },
  {
    // Earlier versions can't read such a list.
    ...{ name: "private-wildcards", what: "networks with +private in weft.egress" },
    userIn: networkIf(({ options }) => options?.[EGRESS]?.includes("+private") === true),
  },
  {
    ...{ name: "policies", what: "networks with policies" },
    userIn: networkIf(({ policies }) => policies !== undefined, "policy of network"),
  },
  {
    ...{ name: RELAY, what: "ways by other hosts" },
    userIn: () => null,
  },
  {
    ...{ name: FAULTS, what: "faults between hosts" },
    userIn: () => null,
  },
  {
    ...{ name: DOORS, what: "certificates of domains" },
    userIn: () => null,
  },
  {
    ...{ name: CHALLENGES, what: "certificates by TLS-ALPN-01 and DNS-01" },
    userIn: () => null,
  },
  { name: HANDSHAKE, what: "keys with forward secrecy", userIn: () => null },
  { name: TCP_FALLBACK, what: "the TCP fallback", userIn: () => null },
  { name: EXPIRY, what: "removal of short-lived hosts", userIn: () => null },
  { name: OWNERS, what: "owners of projects' data", userIn: () => null },
  { name: PROJECT_IDS, what: "ids of projects", userIn: () => null },
  { name: DOOR_REPORTS, what: "private names in allowlists", userIn: () => null },
  { name: THEFT, what: "replacement of stolen keys", userIn: () => null },
  { name: REVOCATION, what: "revocation of stolen certificates", userIn: () => null },
  { name: DOOR_ADDRESSES, what: "fixed addresses of front doors", userIn: () => null },
  { name: KNOWN_PROGRAMS, what: "restricted domains behind tunnels", userIn: () => null },
  { name: KNOWN_CLIENTS, what: "restricted domains behind proxies", userIn: () => null },
  {
    ...{ name: DEPLOY, what: "permissions to deploy" },
    userIn: () => null,
  },
  {
    ...{ name: PARTS, what: "keys for only some pairs of hosts" },
    userIn: () => null,
  },
  {
    ...{ name: ENCRYPTS_LATER, what: "networks that become encrypted" },
    userIn: () => null,
  },
  {
    ...{ name: PROJECT_NETWORKS, what: "networks that Compose files claim" },
    userIn: () => null,
  },
  {
    ...{ name: SECOND_PORT, what: "TCP to a second UDP port" },
    userIn: () => null,
  },
  {
    ...{ name: PROJECTS, what: "labels of containers on workers" },
    userIn: () => null,
  },
  {
    ...{ name: KEPT_ADDRESSES, what: "addresses of stopped containers" },
    userIn: () => null,
  },
  {
    ...{ name: "sleep", what: "services with --sleep" },
    userIn: serviceIf(({ sleep }) => sleep !== undefined),
  },
  {
    // Without this, members on some hosts would have no limit, or leave with another address.
    ...{ name: "settings", what: "services with --bandwidth, --egress-address or --advertise" },
    userIn: serviceIf(({ labels }) => SETTING_LABELS.some((label) => label in (labels ?? {}))),
  },
  {
    // Earlier versions can't read such a service.
    ...{ name: "https", what: "domains with the option https" },
    userIn: serviceIf(({ domains }) => domains?.some(({ protocol }) => protocol === "https")),
  },
  {
    // Earlier versions would append the whole path.
    name: "redirect-paths",
    what: "domains with a path in redirect=",
    userIn: serviceIf(({ domains }) => domains?.some(({ redirect }) => redirect?.includes("/"))),
  },
  {
    ...{ name: DOMAIN_OPTIONS, what: "domains with from=, password=, auth= or strip" },
    userIn: (key, value) => {
      const { service } = ((key.startsWith("service/") && value) || {}) as { readonly service?: { domains?: Domain[]; name?: unknown } };
      return service?.domains?.some(hasLaterOptions) ? `service ${service.name}` : null;
    },
  },
  {
    name: REQUEST_OPTIONS,
    what: "domains with token, preflight or plain",
    userIn: serviceIf(({ domains }) => domains?.some(hasRequestOptions)),
  },
  {
    // Earlier versions can't create a network with an option that they don't know.
    ...{ name: "snooping", what: `networks with option ${SNOOPING}` },
    userIn: networksWith(SNOOPING),
  },
  { name: MASQUERADE, what: `networks with option ${PORTS_MASQUERADE}`, userIn: networksWith(PORTS_MASQUERADE) },
  { name: MASQUERADE_CLAIMS, what: `claims that leave out ${PORTS_MASQUERADE}`, userIn: () => null },
  {
    ...{ name: PUBLIC, what: "managers in another private network than the first one" },
    userIn: (key, value) => {
      const { role, isRoaming, name } = ((key.startsWith("node/") && value) || {}) as Readonly<Record<string, unknown>>;
      return role === "manager" && isRoaming === true ? `manager ${name}` : null;
    },
  },
];

export const namesOf = (features: readonly Feature[]): string[] => features.map(({ name }) => name);

/** What every host must support: by the feature's name, what uses it, in the plural. */
export type Needs = Readonly<Record<string, string>>;

/** Returns the error for a host that lacks what its cluster needs, and null if it lacks nothing. `who`: "host b", "this host". */
export function refuseLacking(who: string, needs: Needs, features: readonly string[]): WeftError | null {
  const missing = Object.keys(needs).filter((name) => !features.includes(name));
  if (missing.length === 0) return null;
  const named = missing.map((name) => `${name} (${needs[name]})`).join(", ");
  return forbidden(
    `${who} can't be in this cluster, because its version of Weft doesn't support what the cluster uses: ${named}. Install a newer version on it, or stop using these features: \`weft cluster status\` on a manager lists them`,
  );
}
