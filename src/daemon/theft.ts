// Connects the replacement after a theft to this host's cluster, peers and settings.
import { systemClock, systemTimers } from "../base/clock.ts";
import { job } from "../base/jobs.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Config } from "../config/load.ts";
import type { CnmController } from "../controller/controller.ts";
import { Replacement, type ReplacementOptions } from "../theft/replacement.ts";
import type { Revoke } from "../theft/revocation.ts";
import type { Teardown } from "./teardown.ts";

const REVOKE_EVERY_MS = 10_000;

function revokeWith({ acme }: Config): Revoke {
  return async (directory, pair, signal) => {
    const { revokeCertificate } = await import("../doors/certificates/revoke.ts");
    const isCurrent = directory === acme.directory;
    try {
      return await revokeCertificate({ directory, root: isCurrent ? acme.root : null, signal }, pair);
    } catch (error) {
      if (signal.aborted || isCurrent) throw error;
      // A former CA may be gone for good. So the user is told instead.
      return `its CA was ${directory}: ${(error as Error).message}`;
    }
  };
}

/** Returns what `weft cluster ca --rotate --stolen` runs, and starts the revocations in the background. */
export function createReplacement(config: Config, controller: CnmController, cluster: Cluster, teardown: Teardown): Replacement {
  const changeKey: ReplacementOptions["changeKey"] = async (oldKey, newKey, signal) => {
    // Node's module for HTTPS would delay each start.
    const { changeAccountKey } = await import("../doors/certificates/key-change.ts");
    return await changeAccountKey({ directory: config.acme.directory, root: config.acme.root, signal }, oldKey, newKey);
  };
  const replacement = new Replacement({
    cluster,
    changeKey,
    revoke: revokeWith(config),
    clock: systemClock,
    timers: systemTimers,
    host: () => ({
      keyedPeers: controller.peers.list().flatMap(({ address, keyed }) => (keyed === null ? [] : address)),
      hasNotifyUrl: config.notify.url !== null,
      hasOwnDomains: controller.doors.servicesWithDomains().some((service) => !service.cluster),
    }),
  });
  const ending = new AbortController();
  const revoking = job("revocations", () => replacement.revoker.work(ending.signal), { everyMs: REVOKE_EVERY_MS });
  teardown.push("revocations", () => {
    ending.abort();
    return revoking.end();
  });
  return replacement;
}
