// Ranges of routed networks: who gets which, and when they are free again.
import { afterEach, describe, expect, it } from "vitest";
import type { ManagerLink } from "../../../../src/cluster/protocol.ts";
import type { NodeRow } from "../../../../src/cluster/rows.ts";
import type { NetworkRecord } from "../../../../src/records/records.ts";
import { endpointRow, overlayRecord, TestCluster } from "../../../support/fakes/cluster.ts";

function routed(name: string, ...divisions: readonly (readonly [subnet: string, length: number])[]): NetworkRecord {
  const subnets = divisions.map(([subnet]) => subnet);
  const driverState = { divisions: divisions.map(([subnet, length]) => ({ subnet, length })), vnis: [5000] };
  return { ...overlayRecord(name, subnets), driver: "routed", driverState };
}
const pods = routed("pods", ["10.244.0.0/22", 24], ["fd44::/56", 64]);

let cluster: TestCluster;
afterEach(() => cluster.manager.close());

async function founded(): Promise<{ a: ManagerLink; b: ManagerLink; nodeB: NodeRow }> {
  cluster = await TestCluster.found([pods]);
  const { node, link } = await cluster.join("b", 2);
  return { a: cluster.manager.linkFor(cluster.first.id), b: link, nodeB: node };
}
const claim = (link: ManagerLink, ...known: readonly string[]) => link.claimRanges({ networkId: pods.id, known });
const ranges = (node: NodeRow): string[] =>
  [...cluster.manager.replica.rangesOf(pods.id)].flatMap(([first, row]) => (row.node === node.id ? [`${first}/${row.length}`] : [])).sort();
const publication = { endpoints: [], removed: [], complete: true, addresses: [] };

describe("ranges", () => {
  it("belong to one host, are given in both families at once, and grow", async () => {
    const { a, b, nodeB } = await founded();
    await Promise.all([claim(a), claim(b)]);
    const all = [...ranges(cluster.first), ...ranges(nodeB)];
    expect(all.sort()).toEqual(["10.244.0.0/24", "10.244.1.0/24", "fd44:0:0:1::/64", "fd44::/64"]);
    // The answer was lost, and the host asks again.
    await claim(b);
    expect(ranges(nodeB)).toHaveLength(2);
    await claim(b, ...ranges(nodeB).map((range) => range.split("/")[0]!));
    expect(ranges(nodeB)).toContain("10.244.2.0/24");
    expect(ranges(nodeB)).toHaveLength(4);
  });

  it("are reused late, and named when none is left", async () => {
    const { a, b, nodeB } = await founded();
    await claim(a);
    await claim(b);
    await a.releaseRanges({ networkId: pods.id, ranges: ["10.244.0.0", "fd44::", "10.244.1.0"] });
    expect([ranges(cluster.first), ranges(nodeB)]).toEqual([[], ["10.244.1.0/24", "fd44:0:0:1::/64"]]);
    await claim(a);
    expect(ranges(cluster.first)).toEqual(["10.244.2.0/24", "fd44:0:0:2::/64"]);
    await claim(a, "10.244.2.0", "fd44:0:0:2::");
    const known = () => ranges(cluster.first).map((range) => range.split("/")[0]!);
    await claim(a, ...known());
    expect(ranges(cluster.first)).toContain("10.244.0.0/24");
    await b.publish({ ...publication, endpoints: [endpointRow(nodeB, pods, "web", "10.244.1.2/24", "fd44:0:0:1::2/64")] });
    const before = cluster.manager.replica.revision;
    await expect(claim(a, ...known())).rejects.toMatchObject({
      code: "RESOURCE_EXHAUSTED",
      message: expect.stringMatching(
        /hosts have all 4 in 10\.244\.0\.0\/22\. These have no sandboxes: 10\.244\.2\.0\/24 on a, .* `weft route rm RANGE`/,
      ),
    });
    expect(cluster.manager.replica.revision).toBe(before);
  });

  it("go with their host and their network, and not with a publication", async () => {
    const { a, b, nodeB } = await founded();
    await claim(a);
    await claim(b);
    await b.publish(publication);
    expect(ranges(nodeB)).toHaveLength(2);
    await cluster.manager.removeNode(nodeB.id);
    expect([...cluster.manager.replica.rangesOf(pods.id).keys()]).toEqual(["10.244.0.0", "fd44::"]);
    await a.removeNetwork(pods.id);
    expect(cluster.manager.replica.rangesOf(pods.id).size).toBe(0);
  });

  it("are taken back by their endpoints if the rows have lost them, unless another host has them", async () => {
    const { a, b, nodeB } = await founded();
    await claim(a);
    const lost = endpointRow(nodeB, pods, "lost", "10.244.3.9/24", null);
    const late = endpointRow(nodeB, pods, "late", "10.244.0.9/24", null);
    await expect(b.publish({ ...publication, endpoints: [lost, late] })).rejects.toMatchObject({
      code: "ADDRESS_IN_USE",
      message: expect.stringContaining("endpoint late has 10.244.0.9 on network pods, where host a has the range 10.244.0.0"),
    });
    expect(ranges(nodeB)).toEqual(["10.244.3.0/24"]);
    expect([...cluster.manager.replica.endpointsOf(pods.id).values()].map(({ name }) => name)).toEqual(["lost"]);
    expect(cluster.manager.replica.addressesOf(pods.id).size).toBe(0);
  });
});
