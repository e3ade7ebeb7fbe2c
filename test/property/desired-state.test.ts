// The desired state doesn't depend on the order of changes: whatever owners declare, withdraw and fail to declare, single changes lead to
// the same state, the same refusals and the same engine tables as one change by all owners.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type {
  AssociationDeclaration,
  Declaration,
  DomainDeclaration,
  FdbDeclaration,
  NeighborDeclaration,
  PortDeclaration,
  RuleDeclaration,
  VtepDeclaration,
} from "../../src/datapath/declarations.ts";
import { DesiredState } from "../../src/datapath/desired/desired-state.ts";
import { KeyMaterial } from "../../src/datapath/key-material.ts";
import { EngineRows } from "../../src/datapath/sync/engine-rows.ts";
import { applyPatch, callsFor, difference, type Patch, patchBetween } from "../../src/datapath/sync/image.ts";
import { TABLES } from "../../src/datapath/tables/all.ts";
import { domains } from "../../src/datapath/tables/domains.ts";
import { NOTHING_CAPTURED } from "../../src/datapath/tables/table.ts";
import { linkRule } from "../../src/policy/rules.ts";
import { desiredState, underlayPort } from "../support/engine/shard.ts";

const OWNERS = ["a", "b", "c", "d"];
const pick = <T>(...values: T[]): fc.Arbitrary<T> => fc.constantFrom(...values);

// Few different values, so that owners conflict, and some invalid ones.
const domainId = pick("n1", "n1", "n2");
const portId = pick("p1", "p2");
const mac = pick("02:00:00:00:00:01", "02:00:00:00:00:02");
const address = pick("10.9.0.2", "10.9.0.3", "fd09::2");

const domain = fc
  .record({ id: domainId, vni: pick(null, 1, 2, 3), mtuBytes: pick(1500, 1500, 1500, 1400, 1) })
  .map((some): DomainDeclaration => ({ ...some, learning: true, proxyNeighbors: false, clampMss: false, fdbLimit: 10, fdbAgeS: 10 }));
const port = fc
  .record({
    id: portId,
    domain: domainId,
    interfaceName: pick("eth0", "eth1"),
    namespacePath: pick("/a", "/b", null),
    mtuBytes: pick(1500, 1400),
  })
  .map((some): PortDeclaration => ({ ...some, kind: "tap", mac: "02:00:00:00:00:09", isolated: false }));
const fdb: fc.Arbitrary<FdbDeclaration> = fc.record({
  domain: domainId,
  mac,
  to: fc.oneof(
    portId.map((one) => ({ port: one })),
    address.map((one) => ({ vtep: one })),
  ),
});
const neighbor: fc.Arbitrary<NeighborDeclaration> = fc.record({
  domain: domainId,
  address: pick("10.0.0.1", "fd00::1", "fd00::01"),
  mac: pick("02:00:00:00:00:01", "03:00:00:00:00:01"),
});
const vtep: fc.Arbitrary<VtepDeclaration> = fc.record({ domain: domainId, address, port: pick(4789, 4789, 4789, 8472) });

const rule: fc.Arbitrary<RuleDeclaration> = fc
  .record({ client: portId, server: portId, protocol: pick<"tcp" | "udp">("tcp", "udp"), first: pick(80, 81), last: pick(81, 82, 80) })
  .map(({ client, server, ...range }) => linkRule(client, server, range));

const key = new KeyMaterial(new Uint8Array(20));
const association: fc.Arbitrary<AssociationDeclaration> = fc
  .record({
    id: pick("s1", "s2", "s3"),
    direction: pick<"in" | "out">("in", "out"),
    peer: address,
    vxlanPort: pick(4789, 4789, 4789, 8472),
    spi: pick(1000, 2000, 3000, 1),
    current: fc.boolean(),
    packetLimit: pick(2 ** 32 - 1, 2 ** 32),
  })
  .map((some) => ({
    ...some,
    algorithm: "aes-128-gcm",
    icvBytes: 16,
    esn: false,
    udpPort: 4500,
    innerChecksum: false,
    marksChecksums: true,
    byteLimit: 2 ** 38,
    firstSequence: 0,
    notify: false,
    key,
  }));

const some = <T>(one: fc.Arbitrary<T>, maxLength: number): fc.Arbitrary<T[]> => fc.array(one, { maxLength });
const declaration: fc.Arbitrary<Declaration> = fc.record({
  domains: some(domain, 2),
  ports: some(port, 2),
  fdb: some(fdb, 2),
  neighbors: some(neighbor, 2),
  vteps: some(vtep, 2),
  associations: some(association, 2),
  rules: some(rule, 2),
});
const network = (id: string, vni: number | null): DomainDeclaration => ({
  id,
  vni,
  mtuBytes: 1500,
  learning: true,
  proxyNeighbors: false,
  clampMss: false,
  fdbLimit: 10,
  fdbAgeS: 10,
});
const tap = (id: string, of: string, interfaceName: string): PortDeclaration => ({
  kind: "tap",
  id,
  domain: of,
  namespacePath: "/a",
  interfaceName,
  mac: "02:00:00:00:00:09",
  mtuBytes: 1500,
  isolated: false,
});
const secured = { id: pick("s1", "s2", "s3"), spi: pick(1000, 2000, 3000), peer: pick("10.9.0.2", "10.9.0.3") };
const secure = (one: Pick<AssociationDeclaration, "id" | "direction" | "spi" | "peer" | "current">): AssociationDeclaration => ({
  ...one,
  vxlanPort: 4789,
  algorithm: "aes-128-gcm",
  icvBytes: 16,
  esn: false,
  udpPort: 4500,
  innerChecksum: false,
  marksChecksums: false,
  packetLimit: 1000,
  byteLimit: 1000,
  firstSequence: 0,
  notify: false,
  key,
});
/** Objects that are usually valid and that others depend on: networks, endpoints, peers, entries. */
const sound: fc.Arbitrary<Declaration> = fc.oneof(
  fc.record({ id: domainId, vni: pick(null, 1, 2, 3) }).map(({ id, vni }) => ({ domains: [network(id, vni)] })),
  fc.constant({ domains: [network("n1", 1), network("n2", 2)] }),
  fc.record({ id: portId, of: domainId, name: pick("eth0", "eth1", "eth2") }).map(({ id, of, name }) => ({ ports: [tap(id, of, name)] })),
  fc
    .record({ id: portId, of: domainId, name: pick("eth0", "eth1", "eth2"), mac })
    .map(({ id, of, name, mac: own }) => ({ ports: [tap(id, of, name)], fdb: [{ domain: of, mac: own, to: { port: id } }] })),
  fc.record({ id: portId, of: domainId, mac }).map(({ id, of, mac: own }) => ({ fdb: [{ domain: of, mac: own, to: { port: id } }] })),
  fc.record({ of: domainId, port: pick(4789, 8472) }).map(({ of, port: udp }) => ({
    vteps: [{ domain: of, address: "10.9.0.2", port: udp }],
  })),
  fc.record({ of: domainId, mac }).map(({ of, mac: own }) => ({ fdb: [{ domain: of, mac: own, to: { vtep: "10.9.0.2" } }] })),
  fc.record({ ...secured, direction: fc.constant("in" as const) }).map((one) => ({ associations: [secure({ ...one, current: false })] })),
  fc.record({ ...secured, direction: fc.constant("out" as const), other: pick("s1", "s2", "s3") }).map(({ other, ...one }) => ({
    associations: [secure({ ...one, current: true }), ...(other === one.id ? [] : [secure({ ...one, id: other, current: false })])],
  })),
  pick(["p1", "p2"] as const, ["p2", "p1"] as const).map(([client, server]) => ({
    rules: [linkRule(client, server, { protocol: "tcp", first: 80, last: 81 })],
  })),
  domainId.map((of) => ({ neighbors: [{ domain: of, address: "10.0.0.1", mac: "02:00:00:00:00:01" }] })),
);
const step = fc.record({ owner: pick(...OWNERS), declaration: fc.oneof({ weight: 8, arbitrary: sound }, declaration, fc.constant(null)) });

type Entries = Record<string, Map<string, object>>;

const entriesIn = (desired: DesiredState): Entries =>
  Object.fromEntries(TABLES.map((table) => [table.name, new Map([...desired.all(table)].map((entry) => [table.key(entry), entry]))]));

/** Returns the owners after a change that succeeds. The changed owner is the last one. */
function after(owners: ReadonlyMap<string, Declaration>, owner: string, declared: Declaration | null): Map<string, Declaration> {
  const next = new Map(owners);
  next.delete(owner);
  if (declared !== null) next.set(owner, declared);
  return next;
}

const change = (owner: string, declared: Declaration | null): ReadonlyMap<string, Declaration | null> => new Map([[owner, declared]]);

describe("the desired state", () => {
  it("is the same after single changes as after one change by all owners", async () => {
    let accepted = 0;
    let refused = 0;
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 40 }), (steps) => {
        let owners: ReadonlyMap<string, Declaration> = new Map();
        const desired = new DesiredState();
        for (const { owner, declaration: declared } of steps) {
          const next = after(owners, owner, declared);
          const whole = new DesiredState();
          const together = whole.propose(next);
          const proposal = desired.propose(change(owner, declared));
          expect(proposal.failures.size).toBe(together.failures.size === 0 ? 0 : 1);
          if (proposal.failures.size > 0) {
            refused++;
            continue;
          }
          accepted++;
          const before = entriesIn(desired);
          desired.commit(proposal);
          whole.commit(together);
          owners = next;
          expect(new Map(desired.declarations())).toEqual(owners);
          expect(entriesIn(desired)).toEqual(entriesIn(whole));
          for (const table of TABLES) {
            for (const [key, one] of proposal.delta.of(table)) {
              expect(one).toEqual({ before: before[table.name]!.get(key), after: entriesIn(desired)[table.name]!.get(key) });
            }
          }
        }
      }),
      { numRuns: 1000 },
    );
    expect(accepted).toBeGreaterThan(1000);
    expect(refused).toBeGreaterThan(1000);
  });

  it("leads to the same tables by patches as all at once", async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 20 }), (steps) => {
        const rows = new EngineRows();
        rows.hostPorts.setUnderlays([{ ...underlayPort("underlay/10.9.0.1", "10.9.0.1"), errors: "path-errors/10.9.0.1" }]);
        const desired = new DesiredState();
        const empty = rows.image(desired, NOTHING_CAPTURED);
        const image = new Map(empty);
        const engine = new Map(empty);
        const apply = (changes: ReadonlyMap<string, Declaration | null>): void => {
          const proposal = desired.propose(changes);
          if (proposal.failures.size > 0) return;
          const patch: Patch = rows.patch(proposal.delta, NOTHING_CAPTURED);
          const calls = callsFor(engine, patch);
          desired.commit(proposal);
          const whole = rows.image(desired, NOTHING_CAPTURED);
          expect(calls).toEqual(expect.arrayContaining(difference(engine, whole)));
          expect(calls.length).toBe(difference(engine, whole).length);
          applyPatch(image, patch);
          applyPatch(engine, patchBetween(engine, whole));
          rows.indexes.release(proposal.delta);
          expect(image).toEqual(whole);
        };
        for (const { owner, declaration: declared } of steps) apply(change(owner, declared));
        // An owner can only be withdrawn after those that depend on it. Two that depend on each other go together.
        for (const _ of OWNERS) for (const owner of OWNERS) apply(change(owner, null));
        apply(new Map(OWNERS.map((owner) => [owner, null])));
        expect([...desired.declarations()]).toEqual([]);
        expect(image).toEqual(empty);
      }),
      { numRuns: 500 },
    );
  });
});

describe("a change of one owner", () => {
  const peers = { vteps: [{ domain: "n1", address: "10.9.0.2", port: 4789 }] };
  const net = { domains: [network("n1", 1)] };

  it.each<[string, Declaration | null, string]>([
    [
      "removes the VNI that another's VTEPs need",
      { domains: [network("n1", null)] },
      "peers depends on what would change: bridge domain n1 has no VNI",
    ],
    ["removes the domain that another's VTEPs need", null, "peers depends on what would change: VTEP 10.9.0.2 of bridge domain n1 needs"],
    [
      "gives an entry other values than another owner",
      { ...net, vteps: [{ domain: "n1", address: "10.9.0.2", port: 8472 }] },
      "VTEP 10.9.0.2 has UDP port 4789, so it can't have 8472 as well",
    ],
  ])("is refused when it %s", (_, declared, reason) => {
    const desired = desiredState({ net, peers });
    expect(desired.propose(change("net", declared)).failures.get("net")?.message).toContain(reason);
  });

  it("is accepted when it removes a VNI that nothing needs", () => {
    const { delta, failures } = desiredState({ net }).propose(change("net", { domains: [network("n1", null)] }));
    expect(failures.size).toBe(0);
    expect([...delta.of(domains).keys()]).toEqual(["n1"]);
  });
});

describe("a change of several owners", () => {
  it("can exchange what only one of them can have", () => {
    const desired = desiredState({ a: { domains: [network("n1", 1)] }, b: { domains: [network("n2", 2)] } });
    const exchange = new Map([
      ["a", { domains: [network("n1", 2)] }],
      ["b", { domains: [network("n2", 1)] }],
    ]);
    expect(desired.propose(exchange).failures.size).toBe(0);
  });
});

describe("one more endpoint beside 500 endpoints and 10,000 neighbours", () => {
  const hex = (n: number): string => n.toString(16).padStart(2, "0");
  const host = (n: number): string => `10.0.${n >> 8}.${n & 255}`;
  const macOf = (n: number): string => `02:00:00:00:${hex(n >> 8)}:${hex(n & 255)}`;
  const endpoint = (n: number): Declaration => ({
    ports: [{ ...tap(`e${n}`, "n1", "eth0"), namespacePath: `/n/${n}` } as PortDeclaration],
    fdb: [{ domain: "n1", mac: macOf(n), to: { port: `e${n}` } }],
    neighbors: [{ domain: "n1", address: host(n), mac: macOf(n) }],
  });
  const everybody: Declaration = {
    domains: [network("n1", 1)],
    neighbors: Array.from({ length: 10_000 }, (_, i) => ({ domain: "n1", address: host(1000 + i), mac: macOf(1000 + i) })),
  };

  it("makes calls for what it declares, not for what exists", () => {
    const desired = desiredState({ net: everybody, ...Object.fromEntries(Array.from({ length: 500 }, (_, i) => [`e${i}`, endpoint(i)])) });
    const rows = new EngineRows();
    const image = rows.image(desired, NOTHING_CAPTURED);
    for (let i = 0; i < 101; i++) {
      const proposal = desired.propose(change("new", i % 2 === 0 ? endpoint(600 + i) : null));
      const patch = rows.patch(proposal.delta, NOTHING_CAPTURED);
      const calls = callsFor(image, patch);
      desired.commit(proposal);
      applyPatch(image, patch);
      rows.indexes.release(proposal.delta);
      expect(calls.length).toBe(3);
    }
  });
});
