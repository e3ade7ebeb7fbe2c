// Says what a rollback loses, from the entries of the store and of its copy. Objects are compared by the names that users know, because
// `docker compose down` and `up` give them new ids.
import { isDeepStrictEqual } from "node:util";
import { shellWord } from "../base/shell-word.ts";
import { DOOR_LABEL } from "../records/doors.ts";
import { PROJECT_LABEL } from "../records/projects.ts";
import { DOCKER_NETWORK_LABEL } from "../records/roles.ts";
import { CLUSTER_SELF_KEY, DOCKER_PREFIX, NETWORK_PREFIX } from "../store/keys.ts";
import { type Entries, isObject, type JsonObject } from "../store/migrations/migration.ts";

export interface Comparison {
  readonly now: Entries;
  readonly then: Entries;
  /** Whether the cluster's objects stay as they are. */
  readonly keepsCluster: boolean;
}

/** The fields that users set, by the kind of object. */
const FIELDS = {
  network: ["options", "policies"],
  service: ["domains", "passwords", "auth", "ports"],
  sandbox: ["ports", "egress", "ingress"],
  peer: [],
} as const;
type Kind = keyof typeof FIELDS;

const RESTRICTIONS: ReadonlySet<string> = new Set(["policies", "passwords", "auth", "egress", "ingress"]);

const objectAt = (entries: Entries, key: string): JsonObject | undefined => [entries.get(key)].find(isObject);
const labelsOf = ({ labels }: JsonObject): JsonObject => (isObject(labels) ? labels : {});

function nameOf(kind: Kind, { name, address, project, composeName }: JsonObject): string {
  return kind === "service" && project && composeName ? `${project}/${composeName}` : String(composeName ?? name ?? address);
}

/** Reports whether the copy has the host's present identity in a cluster, or both have none. */
export const hasSameMembership = ({ now, then }: Pick<Comparison, "now" | "then">): boolean =>
  objectAt(now, CLUSTER_SELF_KEY)?.id === objectAt(then, CLUSTER_SELF_KEY)?.id;

function lostMembership(comparison: Comparison): string[] {
  const self = objectAt(comparison.now, CLUSTER_SELF_KEY);
  if (self === undefined || hasSameMembership(comparison)) return [];
  const remove = `weft node rm --force ${shellWord(String(self.name))}`;
  return [
    `this host leaves the cluster that it has joined since the upgrade. If the cluster has other hosts, run \`${remove}\` on a manager`,
  ];
}

/** Docker keeps its own networks, and the previous release won't know those that it has created since. */
function lostDockerNetworks({ now, then }: Comparison): JsonObject[] {
  return [...now].flatMap(([key, record]) => {
    if (!key.startsWith(`${DOCKER_PREFIX}network/`) || then.has(key) || !isObject(record) || record.isRemoved) return [];
    return [now.get(`${NETWORK_PREFIX}${record.network}`)].filter(isObject);
  });
}

function dockerNetworkLoss(network: JsonObject): string {
  const name = nameOf("network", network);
  const remedy = network.composeName
    ? `run \`weft project apply --network ${shellWord(name)}\` and \`docker compose up -d\` in its project's folder`
    : "remove it, and create it again";
  return `Docker's network ${name} stops working: afterwards, ${remedy}`;
}

/** `recreated`: the projects whose containers come back with their networks. */
function lostContainers({ now, then }: Comparison, recreated: ReadonlySet<unknown>): string[] {
  return [...now].flatMap(([key, sandbox]) => {
    if (!key.startsWith("sandbox/") || then.has(key) || !isObject(sandbox) || sandbox.engine === undefined) return [];
    return recreated.has(labelsOf(sandbox)[PROJECT_LABEL]) ? [] : `container ${sandbox.name} has no network until you restart it`;
  });
}

/** Leaves out containers, the front door, and what the cluster keeps. */
function objectsIn(entries: Entries, kind: Kind, keepsCluster: boolean): Map<string, JsonObject> {
  const objects = [...entries].flatMap(([key, value]) => (key.startsWith(`${kind}/`) && isObject(value) ? [value] : []));
  const counts = (one: JsonObject): boolean =>
    one.engine === undefined && !(DOOR_LABEL in labelsOf(one)) && !(one.cluster === true && keepsCluster);
  return new Map(objects.filter(counts).map((one) => [nameOf(kind, one), one]));
}

function objectLosses(kind: Kind, name: string, current: JsonObject | undefined, old: JsonObject | undefined): string[] {
  const object = `${kind} ${name}`;
  const either = current ?? old!;
  // These come and go with their containers, and only lose what commands have added.
  const followsContainers = either.project !== undefined || DOCKER_NETWORK_LABEL in labelsOf(either);
  if (current === undefined) return followsContainers ? [] : [`${object} comes back`];
  if (old === undefined && !followsContainers) return [`${object} is removed`];
  return FIELDS[kind].flatMap((field) => {
    if (isDeepStrictEqual(current[field], old?.[field])) return [];
    if (RESTRICTIONS.has(field) && old?.[field] === undefined) return `${object} becomes OPEN: it loses its ${field}`;
    return old === undefined ? [] : `${object} loses the changes of its ${field}`;
  });
}

function changedObjects({ now, then, keepsCluster }: Comparison, kind: Kind): string[] {
  const current = objectsIn(now, kind, keepsCluster);
  const old = objectsIn(then, kind, keepsCluster);
  const names = [...new Set([...current.keys(), ...old.keys()])].sort();
  return names.flatMap((name) => objectLosses(kind, name, current.get(name), old.get(name)));
}

/** Returns a sentence for each loss. */
export function lossesOf(comparison: Comparison): string[] {
  const networks = lostDockerNetworks(comparison);
  return [
    ...lostMembership(comparison),
    ...(Object.keys(FIELDS) as Kind[]).flatMap((kind) => changedObjects(comparison, kind)),
    ...networks.map(dockerNetworkLoss).sort(),
    ...lostContainers(comparison, new Set(networks.flatMap(({ project }) => project ?? []))).sort(),
  ];
}
