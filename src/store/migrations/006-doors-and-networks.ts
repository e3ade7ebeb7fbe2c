// Records what earlier releases left unsaid about front doors, ingress networks and engines' addresses.
import type { Json } from "../store.ts";
import { type Edit, type Entries, each, isObject, type JsonObject, type Migration } from "./migration.ts";

const USES_PATH = "doors/caddy-from-path";
/** The stamp of the Caddy in the package weft-caddy: its path, size and time. */
const PACKAGED_STAMP = /\/weft\/bin\/caddy \S+ \S+$/;

const isEmpty = (value: Json | undefined): boolean => !isObject(value) || Object.keys(value).length === 0;

/** Up to 0.2.0, nothing said whether Weft had created a cluster's ingress network. But Weft's always had the same settings. */
function withCreator(network: JsonObject): JsonObject {
  const { ingress, cluster, name, enableIpv6, options, labels } = network;
  if (ingress !== true || cluster !== true || "isAutomatic" in network) return network;
  return { ...network, isAutomatic: name === "ingress" && enableIpv6 === true && isEmpty(options) && isEmpty(labels) };
}

/** Up to 0.7.0, the daemon set this sysctl in a door's namespace, and left it out of the record. */
function withPortReuse(sandbox: JsonObject): JsonObject {
  const { labels, engine, sysctls = {} } = sandbox;
  const isDoor = engine === undefined && isObject(labels) && "weft.door" in labels;
  return isDoor && isObject(sysctls) ? { ...sandbox, sysctls: { "net.ipv4.tcp_tw_reuse": "1", ...sysctls } } : sandbox;
}

/** Up to 0.5.0, a host preferred the Caddy in PATH, and only the rows of its doors named the program. */
function* caddyChoice(entries: Entries): Generator<Edit> {
  if (entries.has(USES_PATH)) return;
  const stamps = [...entries].filter(([key]) => key.startsWith("doors/started/")).map(([, stamp]) => stamp);
  if (stamps.some((stamp) => typeof stamp === "string" && !PACKAGED_STAMP.test(stamp))) yield [USES_PATH, true];
}

/** The key of an address that an engine had requested used to stay when an endpoint got that address. */
function* withoutTakenAddresses(entries: Entries): Generator<Edit> {
  const taken = new Set<string>();
  for (const [key, endpoint] of entries) {
    if (!key.startsWith("endpoint/") || !isObject(endpoint)) continue;
    for (const address of [endpoint.ipv4, endpoint.ipv6]) if (typeof address === "string") taken.add(`${endpoint.networkId} ${address}`);
  }
  for (const [key, address] of entries) {
    const networkId = /^ipam\/kept\/([^/]+)\//.exec(key)?.[1];
    if (networkId !== undefined && taken.has(`${networkId} ${address}`)) yield [key, undefined];
  }
}

export const doorsAndNetworks: Migration = {
  format: 6,
  *host(entries) {
    yield* each(entries, "network/", withCreator);
    yield* each(entries, "sandbox/", withPortReuse);
    yield* caddyChoice(entries);
    yield* withoutTakenAddresses(entries);
  },
  row: (key, value) => (key.startsWith("network/") && isObject(value) ? withCreator(value) : value),
};
