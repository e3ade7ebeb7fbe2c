// How faults reach other hosts: which ones can't have them, and what is said then.
import { expect, it } from "vitest";
import type { Cluster } from "../../../src/cluster/cluster.ts";
import type { NodeRow } from "../../../src/cluster/rows.ts";
import { otherHosts } from "../../../src/daemon/fault-hosts.ts";

const row = (id: string, role: string): NodeRow => ({ id, name: `host-${id}`, role }) as NodeRow;

function hostsOf(self: { readonly isManager: boolean } | null): ReturnType<typeof otherHosts> {
  const rows = [row("a", "manager"), row("b", "worker")];
  const cluster = {
    self: self && { id: "a", ...self },
    node: (id: string) => rows.find((one) => one.id === id),
    otherNodes: () => rows,
    calledHosts: () => rows.map(({ id, name }) => ({ id, name, place: null })),
  };
  return otherHosts(cluster as unknown as Cluster, () => "alone");
}

it("refuses hosts that have left, or that can't be called", async () => {
  const hosts = hostsOf({ isManager: true });
  expect([hosts.self, hosts.whyUnreachable()]).toEqual(["host-a", null]);
  await expect(hosts.connect("x")).rejects.toThrow("it has left the cluster");
  await expect(hosts.connect("b")).rejects.toThrow("this host can't connect to it");
});

it("says where the command can run", () => {
  expect(hostsOf({ isManager: false }).whyUnreachable()).toContain("run the command on a manager (host-a)");
  expect(hostsOf(null).whyUnreachable()).toContain("need a Weft cluster");
  expect(hostsOf(null).self).toBe("alone");
});
