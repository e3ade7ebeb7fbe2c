// Completes a host's identity and its copy of the cluster's rows, starts the rule for who may deploy, and removes what only served hosts
// of old releases: the dummy password that closed sites under 0.3.0, and the notes of managers without the cluster's front door.
import type { Json } from "../store.ts";
import { type Edit, type Entries, each, isObject, type JsonObject, type Migration, withoutKeys } from "./migration.ts";

const DUMMY_USER = "(needs a newer Weft)";
const COPY = "cluster/rows/";

/** Returns the object with a field changed, if that is an object too. */
function withField(holder: Json, name: string, change: (value: JsonObject) => Json): Json {
  return isObject(holder) && isObject(holder[name]) ? { ...holder, [name]: change(holder[name]) } : holder;
}

function service(stored: JsonObject): JsonObject {
  const { passwords, ...rest } = stored;
  if (!isObject(passwords) || !Object.hasOwn(passwords, DUMMY_USER)) return stored;
  const { [DUMMY_USER]: _, ...real } = passwords;
  return Object.keys(real).length === 0 ? rest : { ...rest, passwords: real };
}

/** Projects and claims have a list `services`, whose entries have a service's record in this field. */
const withServicesIn =
  (field: string) =>
  (stored: JsonObject): JsonObject =>
    Array.isArray(stored.services) ? { ...stored, services: stored.services.map((one: Json) => withField(one, field, service)) } : stored;

const project = withServicesIn("record");
const claim = withServicesIn("kept");

/** Null: unknown. */
const identity = (stored: JsonObject): JsonObject => ({ home: null, roams: null, ...stored });

/** A copy with the endpoints of only some networks had revision 0, and its real one in `part`. */
function copyPosition(stored: JsonObject): JsonObject {
  const { part } = stored;
  if (!isObject(part) || part.revision === undefined || part.networks === undefined) return stored;
  return { ...stored, revision: part.revision, part: part.networks };
}

/** Managers used to send the addresses of all hosts to workers. */
function* withoutWorkersAddresses(entries: Entries): Generator<Edit> {
  const secrets = entries.get("secret/cluster");
  const isWorker = isObject(secrets) && secrets.authorityKey === null && !entries.has(`${COPY}meta/store`);
  if (isWorker) yield* withoutKeys(entries, `${COPY}address/`);
}

const labelsOf = (row: JsonObject): JsonObject => (isObject(row.labels) ? row.labels : {});

/** The names of the services that have members on each host, by the key of the host's row. The front door has its own rule. */
function servicesByHost(rows: Entries): Map<string, Set<string>> {
  const names = new Map<string, Set<string>>();
  for (const [key, endpoint] of rows) {
    if (!key.startsWith("endpoint/") || !isObject(endpoint) || !isObject(endpoint.member)) continue;
    const row = rows.get(`service/${endpoint.member.service}`);
    const record = isObject(row) ? row.service : undefined;
    if (!isObject(record) || typeof record.name !== "string" || "weft.door" in labelsOf(record)) continue;
    const host = `node/${endpoint.node}`;
    names.set(host, (names.get(host) ?? new Set()).add(record.name));
  }
  return names;
}

/**
 * Admits each host to the services in which it has members, so the rule takes no site down. That happens only once: a service that gets its
 * domain later admits nobody, because any host may have joined it in advance.
 */
function* startDeployRule(rows: Entries): Generator<Edit> {
  if (rows.has("meta/deploy")) return;
  for (const [key, names] of servicesByHost(rows)) {
    const node = rows.get(key);
    if (!isObject(node)) continue;
    const labels = labelsOf(node);
    if (node.role === "manager" || labels["weft.deploy"] === "on" || labels["weft.door"] === "on") continue;
    const before = typeof labels["weft.admitted"] === "string" ? labels["weft.admitted"].split(",") : [];
    yield [key, { ...node, labels: { ...labels, "weft.admitted": [...new Set([...before, ...names])].sort().join(",") } }];
  }
  yield ["meta/deploy", {}];
}

export const clusterState: Migration = {
  format: 5,
  *host(entries) {
    yield* each(entries, "cluster/self", identity);
    yield* each(entries, `${COPY}copy`, copyPosition);
    yield* withoutWorkersAddresses(entries);
    yield* each(entries, "service/", service);
    yield* each(entries, "project/", project);
    yield* each(entries, "claim/", claim);
  },
  row(key, value) {
    if (key.startsWith("certificate/apart/")) return undefined;
    if (!isObject(value)) return value;
    if (key.startsWith("service/")) return withField(value, "service", service);
    if (key.startsWith("project/")) return project(value);
    return key.startsWith("claim/") ? claim(value) : value;
  },
  rows: startDeployRule,
};
