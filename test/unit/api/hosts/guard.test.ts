// Who may call each method at the cluster's port. A new method must be added here, unless it is only for managers.
import { afterAll, beforeAll, expect, it } from "vitest";
import { refusal } from "../../../../src/api/hosts/guard.ts";
import { BETWEEN } from "../../../../src/api/hosts/services.ts";
import { idOf, TestCluster } from "../../../support/fakes/cluster.ts";

const METHODS = Object.entries(BETWEEN).flatMap(([service, methods]) =>
  Object.entries(methods).map(([method, { path }]) => ({ name: `${service}.${method}`, path })),
);

const names = (service: keyof typeof BETWEEN, methods: string): string[] => methods.split(" ").map((method) => `${service}.${method}`);
const FOR_STRANGERS = names("enrolment", "Join Knock Hail");
const FOR_REMOVED = [...FOR_STRANGERS, ...names("peer", "Standing Announce Locate")];
const FOR_WORKERS = [
  ...FOR_REMOVED,
  ...names("manager", "Follow Describe Claim Release ClaimRanges ReleaseRanges Publish ReportDrain ReportInUse"),
  ...names("manager", "Endpoints CountEndpoints Leave DoorKeys Renew ChangeProject"),
  ...names("manager", "ClaimNetwork KeepNetworks"),
  ...names("peer", "Ping Hail Sync TakeOver Uses RefusedPorts UsedSubnets Wake"),
];

let cluster: TestCluster;
const fingerprints: Record<string, string | null> = { "a client without a certificate": null, "a removed host": idOf("removed") };

beforeAll(async () => {
  cluster = await TestCluster.found([]);
  fingerprints["a manager"] = cluster.first.fingerprints[0]!;
  fingerprints["a worker"] = (await cluster.join("b", 2)).node.fingerprints[0]!;
});
afterAll(() => cluster.manager.close());

function allowed(caller: string, serves: boolean): string[] {
  const isMember = (fingerprint: string, role?: string): boolean => {
    const node = cluster.manager.nodeOf(fingerprint);
    return node !== null && (role === undefined || node.role === role);
  };
  const membership = { manager: () => (serves ? cluster.manager : null), whyIdle: () => null, isMember };
  return METHODS.flatMap(({ name, path }) => (refusal(path, fingerprints[caller]!, membership) === null ? [name] : [])).sort();
}

it.each([
  ["a client without a certificate", FOR_STRANGERS],
  ["a removed host", FOR_REMOVED],
  ["a worker", FOR_WORKERS],
  ["a manager", METHODS.map(({ name }) => name)],
])("lets %s call its methods and no others", (caller, methods) => {
  expect(allowed(caller, true)).toEqual(methods.toSorted());
  expect(allowed(caller, false)).toEqual(methods.filter((name) => name.startsWith("peer.")).sort());
});
