// Migrations 2 and 3, on records that lack the fields of later releases.
import { expect, it } from "vitest";
import { DockerRecords } from "../../../../src/docker/records.ts";
import { readRecord } from "../../../../src/records/read.ts";
import { MemoryStore } from "../../../../src/store/memory.ts";
import { FIRST_FORMAT, migrateHost, migrateRow } from "../../../../src/store/migrations/index.ts";
import type { Json } from "../../../../src/store/store.ts";
import { endpoint, network, sandbox } from "../../../support/fakes/dns-world.ts";

const OTHER = "b".repeat(64);

const without = (record: object, ...fields: readonly string[]): object =>
  Object.fromEntries(Object.entries(record).filter(([field]) => !fields.includes(field)));

/** Also checks that a second run changes nothing. */
function migrated(key: string, value: unknown): Json | undefined {
  const edits = migrateHost(new Map([[key, value as Json]]), FIRST_FORMAT);
  const result = edits.has(key) ? edits.get(key) : (value as Json);
  if (result !== undefined) expect(migrateHost(new Map([[key, result]]), FIRST_FORMAT).has(key)).toBe(false);
  return result;
}

it.each([
  ["own", { namespacePath: "/var/lib/weft/netns/a", ownsNamespace: true }, { kind: "own" }],
  ["given", { namespacePath: "/run/netns/mine", ownsNamespace: false, joinedTo: null }, { kind: "given" }],
  ["the host's", { namespacePath: "/proc/self/ns/net", ownsNamespace: false, joinedTo: null }, { kind: "host" }],
  ["shared", { namespacePath: "/run/netns/mine", ownsNamespace: false, joinedTo: OTHER }, { kind: "shared", with: OTHER }],
])("a sandbox's stack is %s", (_name, stored, stack) => {
  const today = sandbox("a");
  const later = ["stack", "dns", "ports", "exposed", "program", "extraHosts", "sysctls", "domainname", "environment", "service"];
  const value = migrated("sandbox/a", { ...without(today, ...later), ...stored });
  expect(value).toEqual({ ...today, namespacePath: stored.namespacePath, stack });
  expect(readRecord("sandbox", value)).toEqual(value);
});

it.each([
  ["web", {}, "user"],
  ["bridge", {}, "default"],
  ["none", {}, "builtin"],
  ["weft_gwbridge", {}, "egress"],
  ["in", { ingress: true }, "ingress"],
])("network %s without a stored role has the one that follows from its record", (name, more, role) => {
  const today = { ...network(name), ...more };
  const stored = { ...without(today, "role", "cluster", "ingress", "configOnly", "configFrom"), ...more };
  expect(readRecord("network", migrated("network/a", stored))).toMatchObject({ ...today, role });
  expect(readRecord("network", migrateRow("network/a", stored as Json, FIRST_FORMAT))).toMatchObject({ ...today, role });
  expect(migrated("network/a", { ...stored, role: "user" })).toMatchObject({ role: "user" });
});

it("completes an endpoint, also as the VIP of a cluster's service", () => {
  const today = endpoint(network("web"), sandbox("a"));
  const stored = without(today, "requested", "links", "gwPriority", "driverOptions", "service");
  expect(migrated("endpoint/a", stored)).toEqual(today);
  expect(migrateRow("service/a", { service: { name: "db", cluster: true }, vips: [stored as Json] }, FIRST_FORMAT)).toEqual({
    service: { name: "db", cluster: true, prefersNear: false },
    vips: [today],
  });
});

it.each([null, "damaged", [1], { ownsNamespace: "yes" }])("leaves the sandbox %j to its reader", (value) => {
  expect(migrated("sandbox/a", value)).toEqual(value);
});

it("completes Docker's records, and stores what is unknown as null", async () => {
  const stored = {
    "network/own": { network: "a", isOwn: true },
    "network/shared": { network: "b", isOwn: false },
    "endpoint/c": { networkId: "own", ipv4: "10.0.0.2", ipv6: "", mac: "02:00:00:00:00:02", joined: null },
    "released/d": { groups: [] },
    "engine/installation": { id: null, containers: [], networks: { gone: { network: "e", isOwn: false } } },
  };
  const store = new MemoryStore();
  await store.commit({ puts: Object.entries(stored).map(([key, value]) => ({ key, value: migrated(`docker/${key}`, value)! })) });
  const records = await DockerRecords.open(store);
  const added = { name: "", isRemoved: false, hasGateway: false, leavesByLan: null, isInternal: null };
  expect(records.hasDamaged("")).toBe(false);
  expect(records.network("own")).toEqual({ network: "a", isOwn: true, isNamed: false, ...added });
  expect(records.network("shared")).toEqual({ network: "b", isOwn: false, ...added });
  expect(records.installation.networks.gone).toMatchObject(added);
  expect(records.endpoint("c")).toMatchObject({ interfaceName: "", stopSignal: null });
  expect(records.knows("d")).toBe(true);
});

it("completes Kubernetes' objects", () => {
  expect(migrated("kubernetes/nodes/a", { name: "a" })).toEqual({ name: "a", createdAt: "" });
  expect(migrated("kubernetes/pods/shop/db", { createdAt: "2026-01-01T00:00:00Z" })).toEqual({ createdAt: "2026-01-01T00:00:00Z" });
  expect(migrated("kubernetes/services/shop/db", { name: "db" })).toEqual({ name: "db", balancers: [] });
});
