// What the service needs from a peer, however it is keyed, and what it provides to one. The service calls a peer's methods one at a time,
// except for `lose`.
import type { Clock } from "../base/clock.ts";
import type { DatapathLog, DatapathService, EspEvent } from "../datapath/datapath-api.ts";
import type { AssociationDeclaration } from "../datapath/declarations.ts";
import type { SocketAddress } from "../net/socket-address.ts";
import type { Json, Put } from "../store/store.ts";
import type { KeyedPeer, PeerAbility } from "./key-service.ts";
import type { PeerTraffic, Talk } from "./paths/liveness.ts";
import type { Note, Refusal } from "./paths/notes.ts";
import type { OwnSocketAddresses, RelayAddress } from "./paths/paths.ts";
import type { TestBudget } from "./seeded/test-budget.ts";

/** What the service provides to its peers. */
export interface PeerHost {
  readonly datapath: Pick<DatapathService, "declare" | "awaitPeer" | "probe" | "tell" | "dumpAssociations">;
  readonly clock: Clock;
  readonly log: DatapathLog;
  readonly underlayAddresses: readonly string[];
  readonly limits: KeyLimits;
  /** 21 random bits. */
  randomTag(): number;
  get(key: string): Promise<Json>;
  list(prefix: string): Promise<readonly Json[]>;
  /** Resolves when the values survive a crash. */
  put(puts: readonly Put[]): Promise<void>;
  /** The epoch of sessions that start now. */
  epoch(): Promise<number>;
  /** For all peers together. */
  readonly tests: TestBudget;
  readonly directory: PathHost;
}

/** What peers that look for a path need to know about the others. */
export interface PathHost {
  /** Undefined: the peer doesn't understand notes, so traffic to it is only sent directly. */
  abilityOf(address: string): PeerAbility | undefined;
  /** The peers that relay and are active. */
  relays(): readonly RelayAddress[];
  /** The relay that sends from this place, or null. */
  relayAt(place: SocketAddress): string | null;
  ownPlaces(): OwnSocketAddresses;
  /** What was sent and received recently. */
  talkWith(address: string): Talk;
  tell(address: string, note: Note): Promise<void>;
  /** A note between a host and a relay, whichever of the two this host is. */
  relaying(from: { readonly address: string; readonly id: string }, note: Note, seen: SocketAddress): Promise<void>;
  /** The kind of path to the peer has changed. */
  changed(): void;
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

export interface Peer {
  readonly address: string;
  readonly view: Omit<KeyedPeer, keyof PeerTraffic>;
  /** Fingerprints of what no other peer can use (KeyClaims). */
  readonly claims: readonly string[];
  /** True if the declared associations aren't the desired ones, or if it is unknown how far they were used. `renew` repairs both. */
  readonly isStale: boolean;
  /** True while the store has an older state than the one in use. */
  readonly isUnstored?: boolean;
  /**
   * Handles the death of the worker. The service calls this immediately instead of queueing it, because a declaration in progress must not
   * restore a used key.
   */
  lose(): void;
  /** Starts a new session: stores its state first, then declares the associations. */
  renew(): Promise<void>;
  /** Shows the peer a new session without waiting for traffic. Absent: the keys are the same in every session. */
  announce?(): Promise<void>;
  /** When the association was built, on the monotonic clock; null if it isn't this peer's. */
  sinceMs(association: string): number | null;
  /** Reports whether the peer's datagrams may come from unknown addresses. */
  readonly roams: boolean;
  /** Returns false for a datagram under an unknown key that isn't this peer's. */
  event(event: PeerEvent): Promise<boolean>;
  tick(): Promise<void>;
  rotate(): Promise<void>;
  /** Where the peer is reached without a relay; null: it isn't, or it hasn't been active yet. */
  readonly directPlace: SocketAddress | null;
  /** Looks for paths to the peer. Null: traffic to it is only sent directly. */
  readonly seeker: PathSeeker | null;
  /** Stores what the next start needs. */
  stop(): Promise<void>;
  /** Overwrites all keys. */
  destroy(): void;
}

/** What a relay needs to know about a peer. */
export interface PathSeeker {
  /** The peer's id in the cluster. */
  readonly id: string;
  /** The SPI that this host uses to send to the peer, without the ring's index. */
  readonly spi: number | null;
  registered(relay: string, refusal: Refusal): Promise<void>;
  /** Sends the peer a datagram now, and looks for a path, without waiting for the next tick. */
  greet(): Promise<void>;
  /** The peer sends through this relay. */
  comesBy(relay: string): Promise<void>;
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
    let entry = this.#entries.get(id);
    if (entry === undefined) {
      entry = { association: build(), sinceMs: this.#clock.monotonicMs() };
      this.#entries.set(id, entry);
    }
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
