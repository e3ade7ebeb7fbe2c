// `Context` is what all operations share. State that only one feature needs goes into that feature's files.
import { expect, expectTypeOf, it } from "vitest";
import type { Context } from "../../../../src/controller/state/context.ts";
import { featureState } from "../../../../src/controller/state/features.ts";

const FIELDS = {
  ...{ absent: 0, attached: 0, clock: 0, cluster: 0, datapath: 0, declared: 0, defaultBridge: 0 },
  ...{ dhcp: 0, door: 0, drivers: 0, egress: 0, faults: 0, features: 0, forPlan: 0, grandfathering: 0 },
  ...{ further: 0, host: 0, inputs: 0, ipam: 0, keys: 0, leases: 0 },
  ...{ leavingElsewhere: 0, locks: 0, log: 0, machines: 0, memberEvents: 0, members: 0, nameServers: 0 },
  ...{ names: 0, namespaces: 0, nat: 0, openNames: 0, openPorts: 0, overShare: 0, pending: 0 },
  ...{ programs: 0, randomBytes: 0, ranges: 0, records: 0, remoteEndpoints: 0, rights: 0, rows: 0 },
  ...{ running: 0, sleepers: 0, spares: 0, state: 0, stateDir: 0, store: 0, underlay: 0, warnings: 0 },
};

it("has at most 50 fields", () => {
  expectTypeOf<keyof typeof FIELDS>().toEqualTypeOf<keyof Context>();
  expect(Object.keys(FIELDS).length).toBeLessThanOrEqual(50);
});

it("gives each controller its own instance of each feature's state", () => {
  const [namesOf, othersOf] = [featureState(() => new Set<string>()), featureState(() => new Set<string>())];
  const [first, second] = [{ features: new Map() }, { features: new Map() }];
  namesOf(first).add("web");
  expect([namesOf({ ...first }), othersOf(first), namesOf(second)].map(({ size }) => size)).toEqual([1, 0, 0]);
});
