// Each case also runs the migration on its own result.
import { describe, expect, it } from "vitest";
import { doorsAndNetworks } from "../../../../src/store/migrations/006-doors-and-networks.ts";
import type { JsonObject } from "../../../../src/store/migrations/migration.ts";
import type { Json } from "../../../../src/store/store.ts";

function once(stored: JsonObject): JsonObject {
  const entries = new Map(Object.entries(stored));
  for (const [key, value] of [...doorsAndNetworks.host!(entries)]) {
    if (value === undefined) entries.delete(key);
    else entries.set(key, value);
  }
  return Object.fromEntries(entries);
}

function migrated(stored: JsonObject): JsonObject {
  const result = once(stored);
  expect(once(result)).toEqual(result);
  return result;
}

describe("an ingress network", () => {
  const INGRESS = { name: "ingress", ingress: true, cluster: true, enableIpv6: true, options: {}, labels: {} };

  it.each<[JsonObject, boolean | undefined]>([
    [{}, true],
    [{ name: "entrance" }, false],
    [{ enableIpv6: false }, false],
    [{ options: { encrypted: "false" } }, false],
    [{ labels: { team: "ops" } }, false],
    [{ isAutomatic: false }, false],
    [{ isAutomatic: true, options: { encrypted: "" } }, true],
    [{ cluster: false }, undefined],
    [{ ingress: false }, undefined],
  ])("with %j is Weft's own: %s, in a host's store and in the cluster's rows", (fields, isAutomatic) => {
    const before = { ...INGRESS, ...fields };
    const after = { ...before, isAutomatic };
    expect(migrated({ "network/1": before })).toEqual({ "network/1": after });
    expect(doorsAndNetworks.row!("network/1", before)).toEqual(after);
  });

  it("stays as it is in a host's copy of the rows", () => {
    expect(migrated({ "cluster/rows/network/1": INGRESS })).toEqual({ "cluster/rows/network/1": INGRESS });
  });
});

it("adds the reuse of ports to the sysctls of doors, but not of other sandboxes", () => {
  const door = { labels: { "weft.door": "managed" }, sysctls: { "net.ipv4.tcp_migrate_req": "1" } };
  const others = { "sandbox/2": { ...door, engine: "docker" }, "sandbox/3": { ...door, labels: {} } };
  expect(migrated({ "sandbox/1": door, ...others })).toEqual({
    "sandbox/1": { ...door, sysctls: { "net.ipv4.tcp_migrate_req": "1", "net.ipv4.tcp_tw_reuse": "1" } },
    ...others,
  });
});

it.each<[JsonObject, boolean | undefined]>([
  [{}, undefined],
  [{ "doors/started/1": "/usr/bin/caddy 40000 1700000000000.5" }, true],
  [{ "doors/started/1": "/usr/lib/weft/bin/caddy 40000 1700000000000.5" }, undefined],
  [{ "doors/started/1": "/opt/caddy 40000 1", "doors/caddy-from-path": false }, false],
])("with %j, the host keeps the Caddy in PATH: %s", (stored, usesPath) => {
  expect(migrated(stored)).toEqual({ ...stored, "doors/caddy-from-path": usesPath });
});

it("forgets the addresses of an engine that an endpoint on the same network has", () => {
  const staying = {
    "endpoint/1": { networkId: "lab", ipv4: "10.1.0.9/24", ipv6: "fd00::9/64" },
    "ipam/kept/lab/10.1.0.10": "10.1.0.10/24",
    "ipam/kept/other/10.1.0.9": "10.1.0.9/24",
  };
  expect(migrated({ ...staying, "ipam/kept/lab/10.1.0.9": "10.1.0.9/24", "ipam/kept/lab/fd00::9": "fd00::9/64" })).toEqual(staying);
});

it.each<[Json]>([[null], [7], [[]], [{ labels: 1, sysctls: "none" }]])("leaves the damaged value %j unchanged", (value) => {
  const stored = Object.fromEntries(
    ["network/1", "sandbox/1", "endpoint/1", "doors/started/1", "ipam/kept/1/a"].map((key) => [key, value]),
  );
  expect(migrated(stored)).toEqual(stored);
  expect(doorsAndNetworks.row!("network/1", value)).toEqual(value);
});
