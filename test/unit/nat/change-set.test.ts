// The kernel gets only what differs between two shortened plans. That must be what differs between the whole plans, whichever field changes.
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { changeSet, reduced } from "../../../src/nat/change-set.ts";
import { rulesOf } from "../../../src/nat/rules.ts";
import type { NatNetwork, NatPlan, Opened, Publication } from "../../../src/nat/types.ts";

const RUNS = Number(process.env.WEFT_PROPERTY_RUNS ?? 30);
const OPENED: Opened = { ipv4: ["eth0"], ipv6: [], bridges: [] };

const network = (n: number, more: Partial<NatNetwork> = {}): NatNetwork => ({
  ...{ interfaceName: `br-${n}`, internal: false, ipv6: null },
  ipv4: { subnet: `10.1.${n}.0/24`, mode: "nat", masquerade: true, source: null },
  ...more,
});
const NETWORKS = [
  network(0),
  network(1, { transitName: "rt-1" }),
  network(2, { transitName: "rt-2", keepsCallers: true }),
  network(3, { spansHosts: true }),
  network(4, { isShared: true, exposed: ["192.168.0.0/16"] }),
];
/** Two ports of each of three sandboxes. */
const PUBLICATIONS = [0, 1, 2, 0, 1, 2].map(
  (n, at): Publication => ({
    ...{ family: 4, protocol: "tcp", hostAddress: "0.0.0.0", hostPort: 8000 + at, count: 1 },
    ...{ interfaceName: `br-${n}`, mode: n === 1 ? "routed" : "nat", target: `10.1.${n}.2`, targetPort: 80 },
  }),
);
/** Two of the hosts are behind one NAT. */
const HOSTS = [
  { address: "192.0.2.1", port: 4789 },
  { address: "192.0.2.1", port: 40001 },
  { address: "192.0.2.2", port: 4789 },
];

const some = <T>(...items: T[]): fc.Arbitrary<T[]> => fc.subarray(items);

/** Values for each field. A new field of plans doesn't compile without its line. */
const FIELDS: { readonly [Field in keyof NatPlan]-?: fc.Arbitrary<Exclude<NatPlan[Field], undefined>> } = {
  networks: some(...NETWORKS),
  publications: some(...PUBLICATIONS),
  relays: fc.constant([]),
  proxied: fc.constant([]),
  confined: fc.constant([]),
  dockerGateways: some("br-0"),
  beside: some({ interfaceName: "br-4", address: "10.1.0.2" }),
  masqueraded: some("10.1.0.2", "10.1.4.2"),
  dockerBridges: some("docker0", "br-old"),
  dockerSources: some({ interfaceName: "br-0", address: null }, { interfaceName: "br-4", address: "10.1.4.2" }),
  isStrict: fc.constant(true),
  stubs: some({ address: "127.9.0.1", target: "10.1.0.2" }, { address: "127.9.0.2", target: "10.1.4.2" }),
  unproxied: some({ protocol: "tcp" as const, hostAddress: "0.0.0.0", hostPort: 81, count: 1 }),
  gates: some(...[8000, 8001].map((port) => ({ protocol: "tcp" as const, address: "0.0.0.0", port, count: 1, admitted: [] }))),
  stations: some({ parent: "eth0", address: "192.0.2.77" }, { parent: "eth0", address: "192.0.2.78" }),
  departures: some({ from: "10.1.0.2", as: "192.0.2.9" }, { from: "10.1.0.3", as: "192.0.2.9" }),
  standIns: some({ from: "10.1.0.2", to: "10.1.3.9", as: "248.1.0.1" }, { from: "10.1.0.2", to: "10.1.3.9", as: "248.1.0.7" }),
  programs: some({ to: "10.1.3.9", as: "248.1.0.0" }, { from: ["127.0.0.0/8", "10.1.4.1"], to: "10.1.4.9", as: "248.0.0.0" }),
  detours: some({ from: "10.1.0.2", to: "192.0.2.1", as: "10.1.3.9" }, { from: "10.1.0.3", to: "192.0.2.1", as: "10.1.3.9" }),
  near: some(...["10.1.1.16/28", "10.1.1.17/32"].map((range) => ({ range, uplink: "eth0", interfaceName: "br-1" }))),
  own: some({ address: "10.1.4.2", returns: true }, { address: "10.1.4.2", returns: false }, { address: "10.1.4.3", returns: true }),
  tunnels: some(...HOSTS),
  calls: some(...HOSTS),
  secondPorts: some(...HOSTS),
  tunnelEnds: some({ address: "192.0.2.9", port: 4789 }, { address: "192.0.2.10", port: 4789 }),
  secondPort: fc.constantFrom(1, 2).map((cookie) => ({ port: 4790, first: 4789, cookie })),
  judging: some("10.1.2.2", "10.1.0.2"),
  hostAddresses: some("10.1.0.1", "192.0.2.9"),
  sources: some("10.1.0.200", "10.9.0.1"),
  callPort: fc.constantFrom(null, 7946),
  source: fc.constantFrom("192.0.2.9", "192.0.2.10").map((ipv4) => ({ ipv4, ipv6: null })),
};

const NAMES = Object.keys(FIELDS) as (keyof NatPlan)[];
const valuesOf = (field: keyof NatPlan): [string, fc.Arbitrary<unknown>] => [field, FIELDS[field]];

const plans = fc.record(FIELDS, { requiredKeys: ["networks", "publications", "relays"] }) as fc.Arbitrary<NatPlan>;

/** Returns the words of the commands in a fixed order; null if the table is replaced. */
function change(before: NatPlan, now: NatPlan): string[] | null {
  const commands = changeSet(rulesOf(before, OPENED), rulesOf(now, OPENED));
  return commands?.split(/[\n,{}]\s*/).sort() ?? null;
}

it.each(NAMES)("finds the same change of %s in shortened plans as in whole ones", async (field) => {
  // Now and then, another field changes at the same time.
  const changes = fc.subarray(NAMES, { maxLength: 1 }).chain((more) => fc.record(Object.fromEntries([field, ...more].map(valuesOf))));
  await fc.assert(
    fc.property(plans, changes, (before, changed) => {
      const now: NatPlan = { ...before, ...changed };
      expect(change(...reduced(before, now))).toEqual(change(before, now));
    }),
    { numRuns: RUNS },
  );
});

it("replaces the table when the host's address changes, with which its programs reach the routing mesh", () => {
  const at = (ipv4: string): NatPlan => ({ networks: NETWORKS, publications: [], relays: [], source: { ipv4, ipv6: null } });
  expect(change(...reduced(at("192.0.2.9"), at("192.0.2.10")))).toBeNull();
});

it("keeps answering a host on its second port after another host behind the same NAT has left", () => {
  const plan: NatPlan = { networks: NETWORKS, publications: [], relays: [], secondPort: { port: 4790, first: 4789, cookie: 1 } };
  const [before, now] = reduced({ ...plan, secondPorts: HOSTS }, { ...plan, secondPorts: HOSTS.slice(1) });
  expect(changeSet(rulesOf(before, OPENED), rulesOf(now, OPENED))).toBe("delete element inet weft weft_second4 { 192.0.2.1 . 4789 }\n");
});
