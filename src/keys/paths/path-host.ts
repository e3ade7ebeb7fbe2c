// What the search for paths needs from the rest of the key service. It knows nothing of keys, except for the SPI that relays need.
import type { DatapathLog, DatapathService, DeclaredMtus } from "../../datapath/datapath-api.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import type { PeerAbility } from "../key-service.ts";
import type { Talk } from "./liveness.ts";
import type { Note, Refusal } from "./notes.ts";
import type { OwnSocketAddresses, RelayAddress } from "./paths.ts";

export interface RouteHost {
  readonly datapath: Pick<DatapathService, "probe" | "tell">;
  readonly log: DatapathLog;
  readonly limits: { readonly keepaliveS: number };
  readonly directory: PathHost;
  /** Returns 32 bytes that also differ between two reverts to one memory snapshot. */
  random(): Buffer;
}

/** What peers that look for a path need to know about the others. */
export interface PathHost {
  /** Undefined: the peer isn't known as a host of the cluster, so traffic to it is only sent directly. */
  abilityOf(address: string): PeerAbility | undefined;
  /** The peers that relay and are active. */
  relays(): readonly RelayAddress[];
  /** The relay that sends from this place, or null. */
  relayAt(place: SocketAddress): string | null;
  ownPlaces(): OwnSocketAddresses;
  /** What was sent and received recently. */
  talkWith(address: string): Talk;
  /** The peer has answered just now. */
  heardFrom(address: string): void;
  tell(address: string, note: Note): Promise<void>;
  /** Reports once that this host has asked the peer to relay, and has no answer yet. */
  takeUnanswered(relay: string): boolean;
  /** A note between a host and a relay, whichever of the two this host is. */
  relaying(from: { readonly address: string; readonly id: string }, note: Note, seen: SocketAddress): Promise<void>;
  /** Gets or keeps a TCP stream to the host with this number. */
  needStream(member: number): void;
  declaredMtus(address: string): DeclaredMtus;
  /** A path through this relay is too narrow. */
  widen(relay: string): void;
  /** The kind of path to the peer has changed. */
  changed(): void;
}

/** A peer, as other pairs see it. */
export interface PathPeer {
  readonly address: string;
  /** Where the peer is reached without a relay; null: it isn't, or it hasn't been active yet. */
  readonly directPlace: SocketAddress | null;
  /** Looks for paths to the peer. Null: traffic to it is only sent directly. */
  readonly seeker: PathSeeker | null;
}

/** What a relay needs to know about a peer. */
export interface PathSeeker {
  /** The peer's id in the cluster. */
  readonly id: string;
  /** The SPI that this host uses to send to the peer, without the key's index. */
  readonly spi: number | null;
  registered(relay: string, refusal: Refusal): Promise<void>;
  /** Sends the peer a datagram now, and looks for a path, without waiting for the next tick. */
  greet(): Promise<void>;
  /** The peer sends through this relay. */
  comesBy(relay: string): Promise<void>;
  /** The peer relays a path that is too narrow. */
  widen(): void;
}
