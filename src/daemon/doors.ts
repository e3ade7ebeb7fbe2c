// Creates this host's part of the front door.
import type { Logger } from "../base/log.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Config } from "../config/load.ts";
import type { CnmController } from "../controller/controller.ts";
import { hostNameServers } from "../dns/resolv-conf.ts";
import { Doors } from "../doors/doors.ts";
import { HostRows } from "../doors/host-rows.ts";
import { Programs } from "../netns/programs.ts";
import { native } from "../ports/native.ts";
import { DOORS_PREFIX } from "../store/keys.ts";
import { partOf } from "../store/part.ts";
import type { Store } from "../store/store.ts";
import { outerAddresses } from "./rootless.ts";

const OF_KUBERNETES = "this host is a Kubernetes node, where Weft doesn't support domains: use an ingress controller";

/** Its reconciler isn't started yet. */
export async function createDoors(config: Config, log: Logger, store: Store, controller: CnmController, cluster: Cluster): Promise<Doors> {
  const { WEFT_ROOTLESS: outer, WEFT_HELPER: helper = "" } = process.env;
  const doors = new Doors({
    ...{ config, log, controller, cluster, native: native(), programs: new Programs(native(), config.stateDir) },
    own: await HostRows.open(partOf(store, DOORS_PREFIX)),
    nameServers: () => hostNameServers(config.resolvConf),
    ...(outer !== undefined && { outerAddresses: () => outerAddresses(helper, outer) }),
    whyUnavailable: config.kubernetes.config === null ? null : OF_KUBERNETES,
  });
  controller.doors.attach(doors);
  return doors;
}
