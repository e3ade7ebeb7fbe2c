// A cluster of a manager, a worker on its link, and a worker behind a NAT.
import { Daemon, eventually } from "../daemon.ts";
import type { Lab } from "../hosts.ts";
import { addressOf, clusterHosts, join } from "./cluster-hosts.ts";
import { Laptop } from "./laptops.ts";

export interface NatCluster {
  /** The manager. */
  readonly a: Daemon;
  readonly b: Daemon;
  /** Behind the NAT. */
  readonly c: Daemon;
}

/** All hosts know the encrypted overlay `shop`. `args`: for the daemons. */
export async function natCluster(lab: Lab, args: readonly string[] = []): Promise<NatCluster> {
  const cluster = await clusterHosts(lab, 2, args);
  const [a, b] = cluster.daemons as [Daemon, Daemon];
  const c = await Daemon.start(lab, (await Laptop.on(lab, cluster, "c", addressOf(2))).host, { nodeName: "c", args });
  await join({ ...cluster, daemons: [a, b, c] });
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  for (const daemon of [b, c])
    await eventually("the host knows the network", async () => (await daemon.must("network", "ls")).includes("shop"));
  return { a, b, c };
}
