// When a host gives up on the programs of a host that is away. test/e2e/ended-programs.test.ts has real connections.
import { expect, it, vi } from "vitest";
import { PORTABLE } from "../../../../src/cluster/host-traits.ts";
import { AWAY_MS, EndedPrograms } from "../../../../src/controller/upkeep/cluster/ended-programs.ts";

const ROWS = [
  { name: "job", node: "runner", ipv4: "10.0.0.2/24", ipv6: "fd00::2/64", isProgram: true },
  { name: "vm", node: "runner", ipv4: "10.0.0.3/24", ipv6: null },
  { name: "other", node: "laptop", ipv4: "10.0.0.4/24", ipv6: null, isProgram: true },
].map((row) => ({ ...row, networkId: "lab" }));

function scene() {
  const distances = new Map([
    ["runner", 1],
    ["laptop", 1],
  ]);
  const due = new Set<() => void>();
  const after = (ms: number, run: () => void): (() => void) => {
    expect(ms).toBe(AWAY_MS);
    due.add(run);
    return () => void due.delete(run);
  };
  const abortConnections = vi.fn(async () => 1);
  const context = {
    cluster: {
      otherNodes: () => [...distances.keys()].map((id) => ({ id, features: [PORTABLE] })),
      distances: () => distances,
      endpointsOf: () => ROWS,
    },
    state: {
      networks: new Map([["lab", {}]]),
      endpointsOfNetwork: () => [{ sandboxId: "db" }, { sandboxId: null }],
      sandboxes: new Map([["db", { name: "db", namespacePath: "/db" }]]),
    },
    namespaces: { inode: () => 1, abortConnections },
    log: () => {},
  };
  const programs = new EndedPrograms(context as never, { after }, () => {});
  return {
    abortConnections,
    distances,
    setDistance(ms: number): void {
      distances.set("runner", ms);
      programs.followHosts();
    },
    async passTime(): Promise<void> {
      for (const run of due) if (due.delete(run)) run();
      await programs.abortConnections();
    },
  };
}

it("ends the connections to the programs of a host that stays away, once, and to nothing else", async () => {
  const { abortConnections, setDistance, passTime } = scene();
  for (let round = 0; round < 2; round++) {
    setDistance(Number.POSITIVE_INFINITY);
    await passTime();
  }
  expect(abortConnections.mock.calls).toEqual([["/db", ["10.0.0.2", "fd00::2"]]]);
});

it("keeps them if the host returns in time", async () => {
  const { abortConnections, setDistance, passTime } = scene();
  setDistance(Number.POSITIVE_INFINITY);
  setDistance(1);
  await passTime();
  expect(abortConnections).not.toHaveBeenCalled();
});

it("keeps them if a path to the host has returned without an event", async () => {
  const { abortConnections, distances, setDistance, passTime } = scene();
  setDistance(Number.POSITIVE_INFINITY);
  distances.set("runner", 1);
  await passTime();
  expect(abortConnections).not.toHaveBeenCalled();
});
