// A cluster that also has a host of an earlier version, which can be upgraded, and one behind a NAT.
// @needs release:9ff34374

import { Daemon, eventually, WEFT } from "../daemon.ts";
import type { Lab } from "../hosts.ts";
import { addressOf, clusterHosts, hostOnLink } from "../topologies/cluster-hosts.ts";
import { Laptop } from "../topologies/laptops.ts";
import { earlierWeft } from "./earlier.ts";

export interface MixedCluster {
  /** The manager. */
  readonly a: Daemon;
  /** The earlier version. */
  readonly b: Daemon;
  /** Behind the NAT. */
  readonly c: Daemon;
  upgrade(): Promise<void>;
}

/** All hosts know the encrypted overlay `shop`. `args`: for the daemons of the current version. */
export async function mixedCluster(lab: Lab, args: readonly string[] = []): Promise<MixedCluster> {
  let weft = earlierWeft("9ff34374");
  const { link } = await clusterHosts(lab, 0);
  const a = await Daemon.start(lab, await hostOnLink(lab, link, 0, "a"), { nodeName: "a", args });
  const b = await Daemon.start(lab, await hostOnLink(lab, link, 1, "b"), {
    nodeName: "b",
    get weft() {
      return weft;
    },
    get args() {
      return weft === WEFT ? args : [];
    },
  });
  const c = await Daemon.start(lab, (await Laptop.on(lab, { link }, "c", addressOf(2))).host, { nodeName: "c", args });
  await a.must("cluster", "init", "--advertise-address", addressOf(0));
  const token = (await a.must("cluster", "token", "worker", "-q")).trim();
  for (const daemon of [b, c]) await daemon.must("cluster", "join", "--token", token, addressOf(0));
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  for (const daemon of [b, c])
    await eventually("the host knows the network", async () => (await daemon.must("network", "ls")).includes("shop"));
  const upgrade = async (): Promise<void> => {
    await b.sigterm();
    weft = WEFT;
    await b.start();
  };
  return { a, b, c, upgrade };
}
