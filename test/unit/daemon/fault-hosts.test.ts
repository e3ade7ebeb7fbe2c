// How faults reach other hosts: which ones can't have them, and what is said then.
import { expect, it } from "vitest";
import type { Cluster } from "../../../src/cluster/cluster.ts";
import { FAULTS, FEATURES, namesOf } from "../../../src/cluster/features.ts";
import type { NodeRow } from "../../../src/cluster/rows.ts";
import { otherHosts } from "../../../src/daemon/fault-hosts.ts";

/** Versions that say what they can do, and lack this. Earlier ones say nothing. */
const OLDER = namesOf(FEATURES).filter((name) => name !== FAULTS);

const row = (id: string, role: string, features?: readonly string[]): NodeRow =>
  ({ id, name: `host-${id}`, role, ...(features && { features }) }) as unknown as NodeRow;

function hostsOf(self: { readonly isManager: boolean } | null): ReturnType<typeof otherHosts> {
  const rows = [row("a", "manager"), row("b", "worker", namesOf(FEATURES)), row("c", "worker", OLDER), row("d", "worker")];
  const cluster = {
    self: self && { id: "a", ...self },
    node: (id: string) => rows.find((one) => one.id === id),
    otherNodes: () => rows,
    calledHosts: () => rows.map(({ id, name }) => ({ id, name, place: null })),
  };
  return otherHosts(cluster as unknown as Cluster, () => "alone");
}

it("refuses hosts that have left, whose version is older, or that can't be called", async () => {
  const hosts = hostsOf({ isManager: true });
  expect([hosts.self, hosts.whyUnreachable()]).toEqual(["host-a", null]);
  await expect(hosts.connect("x")).rejects.toThrow("it has left the cluster");
  for (const old of ["c", "d"])
    await expect(hosts.connect(old)).rejects.toThrow("its version of Weft doesn't support faults between hosts");
  await expect(hosts.connect("b")).rejects.toThrow("this host can't connect to it");
});

it("says where the command can run", () => {
  expect(hostsOf({ isManager: false }).whyUnreachable()).toContain("run the command on a manager (host-a)");
  expect(hostsOf(null).whyUnreachable()).toContain("need a Weft cluster");
  expect(hostsOf(null).self).toBe("alone");
});
