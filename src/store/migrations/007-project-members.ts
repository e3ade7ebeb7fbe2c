// Turns what Weft has guessed about projects on several hosts into choices, and gives each copy in a claim its role. No container gets
// another database by that:
//
//   the host                                    becomes
//   has run the cluster's project               shared. Its copies of services with data are in `spares` or `replicas`
//   was kept apart for good, as a laptop was    separate
//   has used its own data, and had to choose    undecided. `own` has what it kept to itself on the cluster's networks
import type { Json } from "../store.ts";
import { type Edit, type Entries, each, isObject, type JsonObject, type Migration } from "./migration.ts";

const ROWS = "cluster/rows/";

const objectIn = (value: Json | undefined): JsonObject => (isObject(value) ? value : {});
const listIn = (value: Json | undefined): readonly Json[] => (Array.isArray(value) ? value : []);
const objectsIn = (value: Json | undefined): JsonObject[] => listIn(value).filter(isObject);
const named = (list: Json | undefined, name: Json | undefined): JsonObject | undefined => objectsIn(list).find((one) => one.name === name);

const ROLES = new Map<Json | undefined, string>([
  ["sole", "owner"],
  ["lent", "owner"],
  ["replica", "copy"],
  ["second", "spare"],
  ["remote", "spare"],
]);

/** For a claim on the cluster's networks. In one of version 0.5.0, only the services with data had a role, and there was no `data`. */
function withRoles(claim: JsonObject): JsonObject {
  const unlisted = listIn(claim.names).map((name) => ({ name, ...(named(claim.copies, name) && { hasData: true }) }));
  const data: JsonObject = isObject(claim.data) ? claim.data : { services: unlisted };
  if (!Array.isArray(data.services) || !data.services.every(isObject)) return claim;
  const own = listIn(data.own);
  const services = objectsIn(data.services).map((copy) => {
    const word = named(claim.copies, copy.name);
    const role = own.includes(copy.name!) ? "own" : ROLES.get(word?.role);
    return copy.role !== undefined || copy.isLocal || !role
      ? copy
      : { ...copy, role, ...(word?.since !== undefined && { isRunning: true }) };
  });
  const membership = data.membership ?? (data.isSeparate ? "separate" : own.length > 0 ? "waiting" : "member");
  return { ...claim, data: { ...data, membership, services } };
}

/** What one host has stored about one project. */
interface Stored {
  readonly sharing: JsonObject;
  /** With roles. Undefined: it has no containers on the cluster's networks. */
  readonly claim: JsonObject | undefined;
  readonly row: JsonObject;
  readonly node: Json | undefined;
  readonly isLaptop: boolean;
}

function choiceOf({ sharing, claim, row, node, isLaptop }: Stored): JsonObject {
  const { choice, id, joined } = sharing;
  const alone = objectIn(sharing.alone);
  const foreign: Json[] = objectsIn(row.services).flatMap(({ name, owner }) => (owner === node ? [] : [name!]));
  const isOwner = foreign.length < objectsIn(row.services).length;
  const keepsVisitors = (row.id === undefined || isOwner) && { keepsVisitors: true };
  if (choice === "separate") return { choice, ...keepsVisitors };
  const hasOtherId = id !== undefined && row.id !== undefined && id !== row.id;
  if (hasOtherId) return isOwner ? { choice: "separate" } : {};
  const told = row.id === undefined ? undefined : objectIn(claim?.data).membership;
  if (choice === "shared" || told === "member" || (row.id !== undefined && isOwner)) return { choice: "shared" };

  const usesOwn = sharing.isApart === true || [...listIn(sharing.own), ...listIn(alone.data)].some((name) => foreign.includes(name));
  const hasRun = joined === undefined ? claim !== undefined || listIn(sharing.uses).length > 0 : ["", row.id].includes(joined);
  const lacksId = row.id !== undefined && id === undefined && (claim === undefined ? !hasRun && alone.hasIpam : told === "other");
  if (sharing.hasClashed || lacksId || (isLaptop && (usesOwn || (alone.hasIpam && foreign.length > 0)))) return { choice: "separate" };
  if (usesOwn && row.id === undefined && sharing.alone === undefined) return { own: sharing.own ?? [], keepsVisitors: true };
  return hasRun && !usesOwn && told === undefined ? { choice: "shared" } : {};
}

/** Services that seem to have no data count too, because a folder under /etc wasn't data. Docker's next list takes the others out. */
function replicasOf({ sharing, claim, row }: Stored): Json[] {
  const answers = ({ role, copies, isLocal }: JsonObject): boolean => role !== "spare" && role !== "own" && copies !== "true" && !isLocal;
  // With an id, only the label asked for copies.
  const hasAnswered = ({ name, copies, isReplicated }: JsonObject): boolean =>
    row.id === undefined && (copies === "implied" || isReplicated === true) && Object.hasOwn(objectIn(sharing.domains), String(name));
  const copies = [
    ...objectsIn(objectIn(claim?.data).services).filter(answers),
    ...objectsIn(row.services).filter((entry) => hasAnswered(entry) && !named(objectIn(claim?.data).services, entry.name)),
  ];
  return copies.map(({ name }) => ({ name: name!, movedAt: objectIn(named(row.services, name)?.moved).at ?? "" }));
}

function isLaptopIn(entries: Entries, node: Json | undefined): boolean {
  const row = entries.get(`${ROWS}node/${node}`);
  if (!isObject(row)) return false;
  const labels = objectIn(row.labels);
  return row.role !== "manager" && labels["weft.deploy"] !== "on" && labels["weft.door"] !== "on" && labels["weft.admitted"] === undefined;
}

function* ofProject(entries: Entries, project: string): Generator<Edit> {
  const stored = objectIn(entries.get(`claim/${project}`));
  const spans = listIn(stored.names).length > 0 && listIn(stored.networks).some((id) => objectIn(entries.get(`network/${id}`)).cluster);
  const claim = spans || isObject(stored.data) ? withRoles(stored) : undefined;
  if (claim !== undefined) yield [`claim/${project}`, claim];

  const before = entries.get(`sharing/${project}`);
  // Every earlier record has `uses`.
  if (before === undefined ? claim === undefined : !Array.isArray(objectIn(before).uses)) return;
  const sharing = objectIn(before);
  const node = objectIn(entries.get("cluster/self")).id;
  const facts = { sharing, claim, row: objectIn(entries.get(`${ROWS}owner/${project}`)), node, isLaptop: isLaptopIn(entries, node) };
  const choice = choiceOf(facts);
  const usesOwners = choice.choice === "shared" || choice.own !== undefined;
  const replicas = usesOwners ? replicasOf(facts) : [];
  const spares = objectsIn(objectIn(claim?.data).services).flatMap(({ name, role }) => (role === "spare" ? [name!] : []));
  const after = {
    ...choice,
    ...(usesOwners && spares.length > 0 && { spares }),
    ...(sharing.id !== undefined && { id: sharing.id }),
    ...(sharing.seen !== undefined && { seen: sharing.seen }),
    ...(replicas.length > 0 && { replicas }),
  };
  yield [`sharing/${project}`, claim === undefined && Object.keys(after).length === 0 ? undefined : after];
}

/** A host remembered its domains, to tell a replica from a staging copy. */
function withoutDomains({ domains, ...project }: JsonObject): Json | undefined {
  const isEmpty = Object.values(project).every((value) => Array.isArray(value) && value.length === 0);
  return domains !== undefined && isEmpty ? undefined : project;
}

export const projectMembers: Migration = {
  format: 7,
  *host(entries) {
    const projects = new Set(Array.from(entries.keys(), (key) => /^(?:claim|sharing)\/(.*)$/.exec(key)?.[1]));
    for (const project of projects) if (project !== undefined) yield* ofProject(entries, project);
    yield* each(entries, "project/", withoutDomains);
  },
  row: (key, value) =>
    key.startsWith("claim/") && isObject(value) && (listIn(value.names).length > 0 || isObject(value.data)) ? withRoles(value) : value,
};
