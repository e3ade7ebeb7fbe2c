// For each table, whose known flows a change takes back.
import { expect, it } from "vitest";
import type { Declaration, DomainDeclaration, TapPortDeclaration } from "../../../../src/datapath/declarations.ts";
import { Delta } from "../../../../src/datapath/desired/delta.ts";
import { concernedDomains } from "../../../../src/datapath/fast-path/concerned-domains.ts";
import { KeyMaterial } from "../../../../src/datapath/key-material.ts";
import { TABLES } from "../../../../src/datapath/tables/all.ts";
import type { FaultDeclaration } from "../../../../src/datapath/tables/faults.ts";
import { paths } from "../../../../src/datapath/tables/paths.ts";
import { linkRule } from "../../../../src/policy/rules.ts";
import { RULE_LIST_UNREACHABLE } from "../../../../wasm/shared/abi.ts";
import { desiredState } from "../../../support/engine/shard.ts";

const mac = (last: string): string => `02:42:0a:00:00:${last}`;

const domain = (id: string, more: Partial<DomainDeclaration> = {}): DomainDeclaration => ({
  ...{ id, vni: id.charCodeAt(0), mtuBytes: 1450, learning: true, proxyNeighbors: true, clampMss: true, fdbLimit: 100, fdbAgeS: 300 },
  ...more,
});

const tap = (id: string, domain: string, more: Partial<TapPortDeclaration> = {}): TapPortDeclaration => ({
  ...{ kind: "tap", id, domain, namespacePath: `/run/netns/${id}`, interfaceName: "eth0", mac: mac("01"), mtuBytes: 1450, isolated: true },
  ...more,
});

const FAULT: FaultDeclaration = {
  ...{ id: "f", both: true, cut: true, reject: false, loss: 0, delayMs: 0, seed: 1 },
  ...{ protocol: "any", first: 0, last: 65535, endsAtMs: 1 },
};

/** Bridge domain A has ports a1, a2 and one with limits, B has b1, and C has nothing. */
const HOST: Declaration = {
  domains: [domain("A"), domain("B"), domain("C")],
  ports: [tap("a1", "A"), tap("a2", "A"), tap("limited", "A"), tap("b1", "B"), { kind: "packet", id: "p", interfaceName: "eth9" }],
  vips: [{ domain: "A", address: "10.0.0.9", affinity: false }],
  limits: [{ port: "limited", lists: "0" }],
  groups: [{ id: "g" }],
  faults: [FAULT],
};

function concerned(before: Declaration, after: Declaration): string {
  const desired = desiredState({ host: HOST, owner: before });
  const { delta, failures } = desired.propose(new Map([["owner", after]]));
  for (const failure of failures.values()) throw failure;
  return [...concernedDomains(delta, desired)].sort().join("");
}

const vtep = { domain: "B", address: "10.9.0.2", port: 4789 };
const HTTP = { protocol: "tcp", first: 80, last: 80 } as const;
const rule = { port: "b1", list: 0, prefix: "10.0.0.0/8", protocol: "any", first: 0, last: 65535, outside: false } as const;
const backend = { domain: "A", vip: "10.0.0.9", address: "10.1.0.3", mac: mac("03"), weight: 1, memberDomain: "B" };
const association = {
  ...({
    id: "s",
    direction: "in",
    peer: "10.9.0.2",
    vxlanPort: 4789,
    spi: 300,
    algorithm: "aes-256-gcm",
    icvBytes: 16,
    esn: true,
  } as const),
  ...{ udpPort: 4500, innerChecksum: false, marksChecksums: false, packetLimit: 9, byteLimit: 9, firstSequence: 0 },
  ...{ notify: false, current: false, key: new KeyMaterial(new Uint8Array(36)) },
};
const fault = { ...FAULT, id: "other" };

/** An entry that is added, changed (null: its key has all of it) and removed, with the bridge domains that each step concerns. */
const CASES: readonly (readonly [what: string, Declaration, Declaration | null, added: string, changed: string, removed: string])[] = [
  ["a domain", { domains: [domain("D")] }, { domains: [domain("D", { mtuBytes: 1400 })] }, "D", "D", "D"],
  ["a port", { ports: [tap("b2", "B")] }, { ports: [tap("b2", "B", { isolated: false })] }, "", "B", "B"],
  ["a port that changes its domain", { ports: [tap("b2", "B")] }, { ports: [tap("b2", "C")] }, "", "BC", "B"],
  [
    "a port that Docker moves into its container",
    { ports: [tap("b2", "B", { namespacePath: null, interfaceName: "weft7" })] },
    { ports: [tap("b2", "B", { movedFrom: "weft7" })] },
    ...(["", "", "B"] as const),
  ],
  ["an uplink", { ports: [{ kind: "uplink", id: "u", domain: "C", parent: "p", vid: 0, passthru: false }] }, null, "C", "", "C"],
  ["a parent", { ports: [{ kind: "packet", id: "q", interfaceName: "eth8" }] }, null, "", "", ""],
  [
    "a pinned MAC",
    { fdb: [{ domain: "A", mac: mac("02"), to: { port: "a1" } }] },
    { fdb: [{ domain: "A", mac: mac("02"), to: { port: "a2" } }] },
    ...(["", "A", "A"] as const),
  ],
  [
    "a neighbour",
    { neighbors: [{ domain: "A", address: "10.0.0.2", mac: mac("02") }] },
    { neighbors: [{ domain: "A", address: "10.0.0.2", mac: mac("03") }] },
    ...(["", "A", "A"] as const),
  ],
  ["a VTEP with its host", { vteps: [vtep] }, { vteps: [{ ...vtep, port: 4790 }] }, "", "B", "B"],
  ["a path", { paths: [{ ...vtep, mtuBytes: 1400 }] }, { paths: [{ ...vtep, mtuBytes: 1300 }] }, "", "", ""],
  ["a link", { rules: [linkRule("a1", "a2", HTTP)] }, null, "", "", "A"],
  ["limits", { limits: [{ port: "b1", lists: "0" }] }, { limits: [{ port: "b1", lists: "0 1" }] }, "B", "B", "B"],
  ["an allowed address", { rules: [rule] }, null, "", "", "B"],
  ["an unreachable member", { rules: [{ ...rule, list: RULE_LIST_UNREACHABLE }] }, null, "B", "", "B"],
  ["an address of a group", { rules: [{ ...rule, port: null, group: "g" }] }, null, "", "", "A"],
  ["an address that isn't outside", { rules: [{ ...rule, port: null }] }, null, "A", "", "A"],
  ["a group", { groups: [{ id: "h" }] }, null, "", "", ""],
  [
    "a VIP",
    { vips: [{ domain: "B", address: "10.1.0.9", affinity: false }] },
    { vips: [{ domain: "B", address: "10.1.0.9", affinity: true }] },
    ...(["B", "B", "B"] as const),
  ],
  ["a member of a VIP", { backends: [backend] }, { backends: [{ ...backend, weight: 0 }] }, "AB", "AB", "AB"],
  ["a fault", { faults: [fault] }, { faults: [{ ...fault, cut: false }] }, "ABC", "ABC", "ABC"],
  [
    "a sandbox in a fault",
    { faultSides: [{ fault: "f", port: "b1", sends: true, receives: true, name: 1 }] },
    { faultSides: [{ fault: "f", port: "b1", sends: true, receives: false, name: 1 }] },
    ...(["B", "B", "B"] as const),
  ],
  [
    "another host's sandbox in a fault",
    { faultRemotes: [{ domain: "B", address: mac("09"), sends: ["f"], receives: [], name: 1 }] },
    { faultRemotes: [{ domain: "B", address: mac("09"), sends: [], receives: ["f"], name: 1 }] },
    ...(["B", "B", "B"] as const),
  ],
  ["a key", { associations: [association] }, null, "", "", ""],
  ["a session to relay", { relays: [{ spi: 512, sender: "10.9.0.2", receiver: "10.9.0.3" }] }, null, "", "", ""],
];

it.each(CASES)("%s", (_, entry, other, added, changed, removed) => {
  expect([concerned({}, entry), other === null ? "" : concerned(entry, other), concerned(entry, {})]).toEqual([added, changed, removed]);
});

it("covers all tables", () => {
  const tested = new Set(CASES.flatMap(([, entry]) => Object.keys(entry)));
  expect(TABLES.map(({ name }) => name).filter((name) => name !== "hosts" && !tested.has(name))).toEqual([]);
});

it("a new sandbox with all that it brings concerns nothing, and its removal concerns its domain", () => {
  const sandbox: Declaration = {
    ports: [tap("b2", "B")],
    fdb: [{ domain: "B", mac: mac("02"), to: { port: "b2" } }],
    neighbors: [{ domain: "B", address: "10.1.0.2", mac: mac("02") }],
    rules: [linkRule("b2", "b1", HTTP)],
  };
  expect([concerned({}, sandbox), concerned(sandbox, {})]).toEqual(["", "B"]);
});

it("a table without a rule concerns all domains", () => {
  const delta = new Delta();
  delta.add({ ...paths, name: "new" }, "key", { before: undefined, after: {} });
  expect([...concernedDomains(delta, desiredState({ host: HOST }))].sort()).toEqual(["A", "B", "C"]);
});
