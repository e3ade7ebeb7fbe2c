// What the service needs from a peer, however it is keyed, and what it provides to one. The service calls a peer's methods one at a time,
// except for `lose`.
import type { Clock } from "../base/clock.ts";
import type { DatapathService, EspEvent } from "../datapath/datapath-api.ts";
import type { AssociationDeclaration } from "../datapath/declarations.ts";
import type { Json, Put } from "../store/store.ts";
import type { KeyedPeer, PeerTraffic } from "./key-service.ts";
import type { PathPeer, RouteHost } from "./paths/path-host.ts";

/** What the service provides to its peers. */
export interface PeerHost extends RouteHost {
  readonly datapath: Pick<
    DatapathService,
    "declare" | "awaitPeer" | "expectHandshakes" | "sendHandshake" | "probe" | "tell" | "dumpAssociations"
  >;
  readonly clock: Clock;
  readonly underlayAddresses: readonly string[];
  readonly limits: KeyLimits;
  get(key: string): Promise<Json>;
  list(prefix: string): Promise<readonly Json[]>;
  /** Resolves when the values survive a crash. */
  put(puts: readonly Put[]): Promise<void>;
}

export interface KeyLimits {
  readonly rekeyS: number;
  readonly packetLimit: number;
  readonly byteLimit: number;
  /** Time between two datagrams that keep a NAT mapping alive; 0 for none. */
  readonly keepaliveS: number;
}

/** Events that a peer handles itself. */
export type PeerEvent = Exclude<EspEvent, { kind: "lost" | "path-mtu" }>;

export interface Peer extends PathPeer {
  readonly view: Omit<KeyedPeer, keyof PeerTraffic>;
  /** Fingerprints of what no other peer can use (KeyClaims). */
  readonly claims: readonly string[];
  /** True if the declared associations aren't the desired ones, or if it is unknown how far they were used. `renew` repairs both. */
  readonly isStale: boolean;
  /**
   * Handles the death of the worker. The service calls this immediately instead of queueing it, because a declaration in progress must not
   * restore a used key.
   */
  lose(): void;
  /** Starts a new session. Any state that it needs is stored before the associations are declared. */
  renew(): Promise<void>;
  /** When the association was built, on the monotonic clock; null if it isn't this peer's. */
  sinceMs(association: string): number | null;
  /** Reports whether the peer's datagrams may come from unknown addresses. */
  readonly roams: boolean;
  event(event: PeerEvent): Promise<void>;
  tick(): Promise<void>;
  rotate(): Promise<void>;
  /** Stores what the next start needs. */
  stop(): Promise<void>;
  /** Overwrites all keys. */
  destroy(): void;
}

/** The owner of the peer's declarations in the datapath. */
export const ownerOf = (address: string): string => `keys/${address}`;

/**
 * The associations that a peer has built, by id. An association remains the same object while it is in use, because the datapath
 * recognises new keys by the object's identity.
 */
export class BuiltAssociations {
  readonly #clock: Clock;
  #losses = 0;
  #entries = new Map<string, { readonly association: AssociationDeclaration; readonly sinceMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the association with this id, and builds it if there is none. */
  ensure(id: string, build: () => AssociationDeclaration): AssociationDeclaration {
    const entry = this.#entries.getOrInsertComputed(id, () => ({ association: build(), sinceMs: this.#clock.monotonicMs() }));
    return entry.association;
  }

  /** How often the worker died with all associations. Callers compare it before and after they wait. */
  get losses(): number {
    return this.#losses;
  }

  lose(): void {
    this.#losses++;
    this.keepOnly([]);
  }

  sinceMs(id: string): number | null {
    return this.#entries.get(id)?.sinceMs ?? null;
  }

  /** Removes all other associations and overwrites their keys. */
  keepOnly(kept: readonly AssociationDeclaration[]): void {
    const ids = new Set(kept.map(({ id }) => id));
    for (const [id, { association }] of this.#entries) {
      if (ids.has(id)) continue;
      association.key.destroy();
      this.#entries.delete(id);
    }
  }
}

/** The properties of an association between two hosts of Weft, apart from its key. */
export interface AssociationTerms {
  readonly peer: string;
  readonly vxlanPort: number;
  /** Null for ESP over IP protocol 50. */
  readonly udpPort: number | null;
  readonly packetLimit: number;
  readonly byteLimit: number;
}

/** Inbound associations have no limits, because the sender enforces its own. */
export function associationWith(
  key: Pick<AssociationDeclaration, "id" | "direction" | "spi" | "algorithm" | "key">,
  { peer, vxlanPort, udpPort, packetLimit, byteLimit }: AssociationTerms,
): AssociationDeclaration {
  const isIn = key.direction === "in";
  return {
    ...key,
    peer,
    vxlanPort,
    icvBytes: 16,
    esn: true,
    udpPort,
    innerChecksum: false,
    marksChecksums: true,
    packetLimit: isIn ? Number.MAX_SAFE_INTEGER : packetLimit,
    byteLimit: isIn ? Number.MAX_SAFE_INTEGER : byteLimit,
    firstSequence: 0,
    notify: isIn,
    current: !isIn,
  };
}
