// Passes on changes of the host's addresses, interfaces and name to the subsystems that depend on them.
import type { Cluster } from "../cluster/cluster.ts";
import type { CnmController } from "../controller/controller.ts";
import type { WeftDatapath } from "../datapath/datapath.ts";
import type { HostWatch } from "../host/host-watch.ts";
import type { Store } from "../store/store.ts";
import type { Common } from "./startup.ts";
import type { HostUnderlay } from "./underlay.ts";

interface HostFollowers {
  readonly store: Store;
  readonly datapath: WeftDatapath;
  readonly cluster: Cluster;
  readonly underlay: HostUnderlay;
  readonly controller: CnmController;
}

/** Adds its jobs to the teardown. */
export function followHost(
  { log, teardown }: Common,
  host: HostWatch,
  { store, datapath, cluster, underlay, controller }: HostFollowers,
): void {
  const moves = underlay.follow(host, { store, datapath, cluster, log }, async (isMtuNew) => {
    if (isMtuNew) await controller.followMtu();
    cluster.hostChanged();
  });
  teardown.push("this host's addresses", () => moves.end());
  const links = host.follow(["links"], "fast-path-interfaces", () => datapath.linksChanged());
  teardown.push("interfaces of known flows", () => links.end());
  const renames = host.follow(["name"], "host-name", async () => cluster.hostChanged());
  teardown.push("this host's name", () => renames.end());
}
