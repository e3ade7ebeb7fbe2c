// Gives networks, endpoints, sandboxes and services the fields that releases have added over time, with the values that keep their meaning.
// A sandbox's `stack` replaces `ownsNamespace` and `joinedTo`.
import type { Json } from "../store.ts";
import { each, isObject, type JsonObject, type Migration } from "./migration.ts";

const ROLES_BY_NAME = new Map<Json | undefined, string>([
  ["bridge", "default"],
  ["default", "default"],
  ["host", "builtin"],
  ["none", "builtin"],
  ["weft_gwbridge", "egress"],
]);

function network(stored: JsonObject): JsonObject {
  const role = ROLES_BY_NAME.get(stored.name) ?? (stored.ingress === true ? "ingress" : "user");
  return { role, cluster: false, ingress: false, configOnly: false, configFrom: null, ...stored };
}

const endpoint = (stored: JsonObject): JsonObject => ({
  requested: { ipv4: null, ipv6: null, linkLocal: [] },
  links: [],
  gwPriority: 0,
  driverOptions: {},
  service: null,
  ...stored,
});

function stackOf({ namespacePath, ownsNamespace, joinedTo = null }: JsonObject): Json {
  if (joinedTo !== null) return { kind: "shared", with: joinedTo };
  if (namespacePath === "/proc/self/ns/net") return { kind: "host" };
  return { kind: ownsNamespace ? "own" : "given" };
}

function sandbox(stored: JsonObject): JsonObject {
  const { ownsNamespace, joinedTo: _, ...rest } = stored;
  if (typeof ownsNamespace !== "boolean") return stored;
  return {
    stack: stackOf(stored),
    dns: { servers: [], search: [], options: [] },
    ports: [],
    exposed: [],
    program: null,
    extraHosts: [],
    sysctls: {},
    domainname: "",
    environment: [],
    service: null,
    ...rest,
  };
}

const service = (stored: JsonObject): JsonObject => ({ cluster: false, prefersNear: false, ...stored });

function serviceRow(stored: JsonObject): JsonObject {
  if (!isObject(stored.service) || !Array.isArray(stored.vips)) return stored;
  return { ...stored, service: service(stored.service), vips: stored.vips.map((vip: Json) => (isObject(vip) ? endpoint(vip) : vip)) };
}

export const recordDefaults: Migration = {
  format: 2,
  *host(entries) {
    yield* each(entries, "network/", network);
    yield* each(entries, "endpoint/", endpoint);
    yield* each(entries, "sandbox/", sandbox);
    yield* each(entries, "service/", service);
  },
  row(key, value) {
    if (!isObject(value)) return value;
    if (key.startsWith("network/")) return network(value);
    return key.startsWith("service/") ? serviceRow(value) : value;
  },
};
