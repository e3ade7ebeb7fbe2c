import { describe, expect, it } from "vitest";
import { clusterState } from "../../../../src/store/migrations/005-cluster-state.ts";
import type { Edit, Entries } from "../../../../src/store/migrations/migration.ts";
import type { Json } from "../../../../src/store/store.ts";

type Stored = Readonly<Record<string, Json>>;

const DUMMY = { "(needs a newer Weft)": "$2b$04$..." };

function edited(step: (entries: Entries) => Iterable<Edit>, stored: Stored): Stored {
  const edits = step(new Map(Object.entries(stored)));
  return JSON.parse(JSON.stringify({ ...stored, ...Object.fromEntries(edits) }));
}

/** Also checks that the step can be repeated. */
function after(step: (entries: Entries) => Iterable<Edit>, stored: Stored): Stored {
  const once = edited(step, stored);
  expect(edited(step, once)).toEqual(once);
  return once;
}

const host = (stored: Stored): Stored => after(clusterState.host!, stored);

describe("a host's store", () => {
  it("says that its home and its way of joining are unknown, unless it has them", () => {
    expect(host({ "cluster/self": { id: "a" } })).toEqual({ "cluster/self": { id: "a", home: null, roams: null } });
    const known = { "cluster/self": { home: ["192.0.2.1"], roams: true } };
    expect(host(known)).toEqual(known);
  });

  it("has the real revision of a partial copy", () => {
    const position = { store: "s", revision: 0, part: { revision: 7, networks: ["n"] } };
    expect(host({ "cluster/rows/copy": position })).toEqual({ "cluster/rows/copy": { store: "s", revision: 7, part: ["n"] } });
  });

  it("loses the cluster's addresses only if it is certainly a worker's", () => {
    const address = { "cluster/rows/address/n/10.0.0.2": { node: "a" } };
    const worker = { "secret/cluster": { authorityKey: null } };
    expect(host({ ...worker, ...address })).toEqual(worker);
    for (const other of [{}, { "secret/cluster": { authorityKey: "key" } }, { ...worker, "cluster/rows/meta/store": { id: "s" } }])
      expect(host({ ...other, ...address })).toEqual({ ...other, ...address });
  });

  it("loses the dummy password, but not in the cluster's rows", () => {
    const row = { "cluster/rows/service/c": { service: { passwords: DUMMY } } };
    const stored = {
      "service/a": { name: "a", passwords: DUMMY },
      "service/b": { passwords: { ...DUMMY, ann: "hash" } },
      "project/shop": { services: [{ record: { passwords: DUMMY }, since: "then" }] },
    };
    expect(host({ ...stored, ...row })).toEqual({
      "service/a": { name: "a" },
      "service/b": { passwords: { ann: "hash" } },
      "project/shop": { services: [{ record: {}, since: "then" }] },
      ...row,
    });
  });
});

it.each<[string, Json, Json | undefined]>([
  ["service/a", { service: { passwords: DUMMY }, vips: [] }, { service: {}, vips: [] }],
  [
    "project/a",
    { services: [{ record: { passwords: { ...DUMMY, ann: "hash" } } }] },
    { services: [{ record: { passwords: { ann: "hash" } } }] },
  ],
  ["claim/a/b", { services: [{ kept: { passwords: DUMMY } }, { name: "db" }] }, { services: [{ kept: {} }, { name: "db" }] }],
  ["certificate/apart/a", ["web"], undefined],
  ["project/damaged", "damaged", "damaged"],
  ["service/damaged", { service: 7 }, { service: 7 }],
])("migrates the row %s", (key, stored, migrated) => {
  expect(clusterState.row!(key, stored)).toEqual(migrated);
});

it("starts the deploy rule once, and admits the hosts that need that to their services", () => {
  const member = (node: string, service: string): Json => ({ node, member: { service } });
  const rows = {
    "node/m": { role: "manager", labels: {} },
    "node/w": { role: "worker", labels: { rack: "7" } },
    "node/d": { role: "worker", labels: { "weft.door": "on" } },
    "service/1": { service: { name: "web", labels: {} } },
    "service/2": { service: { name: "login", labels: {} } },
    "service/3": { service: { name: "door", labels: { "weft.door": "managed" } } },
    ...Object.fromEntries(["m1", "d1", "w1", "w2", "w3", "w4", "x1"].map((id) => [`endpoint/n/${id}`, member(id[0]!, id[1]!)])),
  };
  expect(after(clusterState.rows!, rows)).toEqual({
    ...rows,
    "node/w": { role: "worker", labels: { rack: "7", "weft.admitted": "login,web" } },
    "meta/deploy": {},
  });
  expect([...clusterState.rows!(new Map(Object.entries({ ...rows, "meta/deploy": {} })))]).toEqual([]);
});
