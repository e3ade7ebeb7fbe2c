// Lets an operation wait until other hosts can reach its new endpoints. upkeep/cluster/follower.ts does the work.
import type { NetworkRecord } from "../../../records/records.ts";
import { featureState } from "../../state/features.ts";

interface OtherHosts {
  /** Resolves when what was just attached to these networks reaches the other hosts on them, or after some seconds. */
  meet: (networks: readonly Pick<NetworkRecord, "id">[]) => Promise<void>;
  /** Call this when a static peer was added or removed, because the cluster's keys and plain overlays depend on that. */
  peersChanged: () => void;
}

export const otherHostsOf = featureState((): OtherHosts => ({ meet: async () => {}, peersChanged: () => {} }));
