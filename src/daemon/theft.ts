// Connects the replacement after a theft to this host's cluster, peers and settings.
import { systemClock, systemTimers } from "../base/clock.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Config } from "../config/load.ts";
import type { CnmController } from "../controller/controller.ts";
import { Replacement, type ReplacementOptions } from "../theft/replacement.ts";

/** Returns what `weft cluster ca --rotate --stolen` runs. */
export function createReplacement(config: Config, controller: CnmController, cluster: Cluster): Replacement {
  const changeKey: ReplacementOptions["changeKey"] = async (oldKey, newKey, signal) => {
    // Node's module for HTTPS would delay each start.
    const { changeAccountKey } = await import("../doors/certificates/key-change.ts");
    try {
      return await changeAccountKey({ directory: config.acme.directory, root: config.acme.root, signal }, oldKey, newKey);
    } catch (error) {
      // This request uses no proxy, so it may never reach the CA. The cluster then gets a new account, and the user is told.
      if (!signal.aborted && (process.env.https_proxy || process.env.HTTPS_PROXY)) return "unknown";
      throw error;
    }
  };
  return new Replacement({
    cluster,
    changeKey,
    clock: systemClock,
    timers: systemTimers,
    host: () => ({
      keyedPeers: controller.peers.list().flatMap(({ address, keyed }) => (keyed === null ? [] : address)),
      hasNotifyUrl: config.notify.url !== null,
      hasOwnDomains: controller.doors.servicesWithDomains().some((service) => !service.cluster),
    }),
  });
}
