// Runs cases of Kubernetes for NetworkPolicy on one host or on several. In each of them `weft policy explain` has to say what happens, even
// to clients of published ports.
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../daemon.ts";
import { Lab } from "../hosts.ts";
import { clusterHosts, join } from "../topologies/cluster-hosts.ts";
import { PodMatrix, type UpstreamCase } from "./pod-matrix.ts";

const SUBNETS = ["--subnet", "10.89.0.0/24", "--ipv6", "--subnet", "fd89::/64"];

async function podsOn(lab: Lab, count: number): Promise<PodMatrix> {
  const cluster = await clusterHosts(lab, count);
  const outside = await lab.host("out");
  await lab.wire([outside, "up0", "10.79.0.99/24", "fd79::99/64"], [cluster.link, "port99"]);
  await cluster.link.ip("link set port99 master br0");
  if (count > 1) await join(cluster);
  await cluster.daemons[0]!.must("network", "create", ...(count > 1 ? ["-d", "overlay"] : []), ...SUBNETS, "pods");
  for (const daemon of cluster.daemons)
    await eventually("the network is there", async () => (await daemon.must("network", "ls", "-q", "--filter", "name=pods")) !== "");
  const addresses = cluster.daemons.map((_, index) => [`10.79.0.${index + 1}`, `fd79::${index + 1}`]);
  const pods = new PodMatrix(lab, cluster.daemons, addresses, { host: outside, addresses: ["10.79.0.99", "fd79::99"] });
  await pods.begin();
  return pods;
}

/** Call this in a file or a `describe`. */
export function upstreamPolicies(count: number, cases: readonly UpstreamCase[]): void {
  const lab = new Lab();
  let pods: PodMatrix;
  beforeAll(async () => {
    pods = await podsOn(lab, count);
  });
  afterAll(() => lab.dispose());

  it.each(cases.map(({ name, steps }) => [name, steps] as const))("%s", async (_, steps) => {
    for (const step of steps) {
      await pods.prepare(step);
      // The change is already in force on a single host. In a cluster, the other hosts follow.
      const isFollowed = async (): Promise<boolean> => String(await pods.probed(step)) === String(step.expected);
      if (count > 1) await eventually("the others follow", isFollowed, 5000).catch(() => {});
      expect(await pods.probed(step)).toEqual(step.expected);
      for (let host = 0; host < count; host++) expect([host, await pods.explained(step, host)]).toEqual([host, step.expected]);
      if (step.protocol === "SCTP") continue;
      const { explained, reached } = await pods.outside(step);
      expect(reached).toBe(explained);
    }
  });
}
