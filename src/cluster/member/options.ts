// What a member of a cluster needs from the daemon, and what a manager on it gets of that.

import type { Clock, Timers } from "../../base/clock.ts";
import { unavailable, WeftError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { Machine } from "../../base/machine.ts";
import type { EtcdMemberStatus } from "../../store/etcd/members.ts";
import { CLUSTER_ROWS_PREFIX } from "../../store/keys.ts";
import { partOf } from "../../store/part.ts";
import type { Store } from "../../store/store.ts";
import { fingerprint, issueCertificate } from "../../trust/authority.ts";
import { hashSecret } from "../../trust/token.ts";
import { LINUX_TRAITS } from "../host-traits.ts";
import type { ManagerOptions } from "../manager/manager.ts";
import type { ManagerSecrets } from "../protocol.ts";
import { PROTOCOL_WORDS } from "../protocol-number.ts";
import type { RandomBytes } from "../random-id.ts";
import type { SharedStore } from "../rows.ts";
import type { StreamUser } from "../tcp-fallback/streams.ts";
import type { ClusterWire } from "../wire.ts";
import type { OwnKeys } from "./own-keys.ts";

export interface AgentOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly timers: Timers;
  /** 0 <= n < 1 */
  readonly random: () => number;
  readonly randomBytes: RandomBytes;
  readonly log: Logger;
  readonly wire: ClusterWire;
  /** Where ESP from TCP streams goes. Absent: it is dropped. */
  readonly espStreams?: StreamUser;
  readonly vxlanPort: number;
  readonly clusterPort: number;
  /** Where the settings say managers are, in case none answers elsewhere: "db-1:7946". */
  readonly managers?: readonly string[];
  readonly version: string;
  /** Its current name. If another host has this name in the cluster, this host keeps its old one. */
  readonly nodeName: string;
  /** `owner`: the host that writes. Absent: the cluster's rows are in a file of the serving manager. */
  readonly openSharedStore?: (store: SharedStore, owner: string) => Promise<Store>;
  readonly askSharedStore?: (store: SharedStore) => Promise<readonly EtcdMemberStatus[]>;
  /** See host-traits.ts. Absent: those of a Linux host. */
  readonly traits?: readonly string[];
  /** How much traffic this host relays for others, from the settings. Null or absent: the default for its role. */
  readonly relayMbit?: number | null;
  /** Returns the version of this host's Caddy; empty if it has none. */
  readonly caddy?: () => string;
  /** Returns what this host tells the front doors of other hosts; empty if it has nothing new. */
  readonly doorReport?: () => string;
  /** Absent: this host never doubts that it is the one that wrote its state directory. */
  readonly machine?: Machine;
  /** Reports whether this host has the address. */
  readonly isOwnAddress?: (address: string) => boolean;
}

/** The part of the store with the cluster's rows: all of them on a manager, the copy on other hosts. */
export const ROWS = CLUSTER_ROWS_PREFIX;

/** Empty: the host has no name yet, for example before DHCP answers, and keeps the one that the cluster knows. */
export const nameOf = ({ nodeName }: Pick<AgentOptions, "nodeName">): string => (/^localhost(\.|$)/.test(nodeName) ? "" : nodeName);

/** The field `features` of this host's row. */
export const featuresOf = ({ traits = LINUX_TRAITS }: Pick<AgentOptions, "traits">): string[] => [...PROTOCOL_WORDS, ...traits];

export function managerOptions(
  { store, clock, timers, randomBytes, log, wire, version }: AgentOptions,
  { authority, identity }: Pick<OwnKeys, "authority" | "identity">,
): ManagerOptions {
  const managerSecrets = (): ManagerSecrets => ({ authorityKey: authority().key });
  return {
    store: partOf(store, ROWS),
    clock,
    timers,
    randomBytes,
    log,
    managerSecrets,
    hashSecret,
    version,
    ownAuthority: () => authority().certificate,
    issue: async (publicKey, node, role) => {
      const certificate = issueCertificate(authority(), { publicKey, node, isManager: role === "manager" });
      return { certificate, fingerprint: fingerprint(certificate) };
    },
    answersAt: async (place, node) =>
      await (wire.probes?.ping(place, identity, node) ?? Promise.reject(unavailable("this host can't ask others"))).then(
        () => true,
        // It is the same host: its copy of the rows just lacks this manager.
        (error: unknown) => error instanceof WeftError && error.code === "PERMISSION_DENIED",
      ),
  };
}
