// The key service as the rest of the daemon sees it. Peers' secrets go in, and only security associations come out. The service declares
// them to the datapath and renews them by itself.
//
//   controller ── setPeer, removePeer, hasPeer ──> keys ── associations ──> datapath
//   API ───────── rotate, peers, list ───────────> keys
//
// A peer is identified by its VTEP's address, and has one secret for all networks. The service stores secrets itself
// (`secret/peer/<address>`), separate from the information shown about peers.

import type { AssociationFigures, EspTransport } from "../datapath/datapath-api.ts";
import type { EspAlgorithm } from "../datapath/declarations.ts";
import type { HandshakeKind } from "../datapath/handshakes/envelope.ts";
import type { KeyMaterial } from "../datapath/key-material.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { SocketAddress } from "../net/socket-address.ts";
import type { TcpCause } from "../net/stream-address.ts";

export type { EspTransport };

export const SEED_BYTES_MIN = 32;

/** A secret that both hosts know. It authenticates the handshakes that give them their keys. */
export interface SeedSecret {
  readonly kind: "seed";
  /** At least SEED_BYTES_MIN random bytes. */
  readonly seed: KeyMaterial;
  readonly algorithm?: EspAlgorithm;
  readonly transport: EspTransport;
  /** Names of the two hosts, for hosts that see each other at different addresses (NAT). Null: the underlay address is the name. */
  readonly localId: string | null;
  readonly peerId: string | null;
  /** Its key file lacked the prefix, so the peer may not make handshakes (old-key-files.ts). */
  readonly isFromOldFile?: true;
}

/** One direction with a peer that may not be Weft, as configured by its administrator. */
export interface ManualAssociation {
  readonly spi: number;
  readonly algorithm: EspAlgorithm;
  /** The key followed by 4 bytes of salt. */
  readonly key: KeyMaterial;
  readonly esn: boolean;
  readonly icvBytes: 8 | 12 | 16;
  readonly transport: EspTransport;
  /** UDP port of the peer's ESP; unused if the transport is raw. */
  readonly port: number;
}

export interface ManualSecret {
  readonly kind: "hand";
  readonly out: ManualAssociation;
  readonly in: ManualAssociation;
}

export type PeerSecret = SeedSecret | ManualSecret;

/** The path that ESP takes to a peer. */
export type PeerPath =
  /** `roundTripMs`: null if it hasn't been measured. `overTcp`: it leaves this host in a TCP stream, for `tcpCause`. */
  | { readonly kind: "direct"; readonly roundTripMs: number | null; readonly overTcp?: true; readonly tcpCause?: TcpCause }
  /** `by`: the peer that relays it. `reason`: why it isn't sent directly. */
  | { readonly kind: "relayed"; readonly by: string; readonly roundTripMs: number | null; readonly reason: string; readonly overTcp?: true }
  /** `shut`: the side where UDP seems to be blocked, if that is the reason. */
  | { readonly kind: "none"; readonly reason: string; readonly shut?: "here" | "there" };

/** What probes have shown about the path that ESP takes to a peer. */
export type ProbedMtu =
  /** The path carries the networks' packets of `mtuBytes`. `isShrunk`: it loses longer ones. `losesIpv6`: IPv6 has needed more. */
  | { readonly kind: "known"; readonly mtuBytes: number; readonly isShrunk: boolean; readonly losesIpv6: boolean }
  /** The peer answers no probes. */
  | { readonly kind: "ignored" };

/** What a peer of the cluster can do about paths. */
export interface PeerAbility {
  /** Whether neither host can connect to the other, so that they need a relay to start with. */
  readonly apart: boolean;
  /** Whether it relays other hosts' traffic. */
  readonly relays: boolean;
  /** Its own addresses, where hosts in the same subnet can reach it. */
  readonly nearby: readonly string[];
  /** Where it accepts ESP from this host, if that isn't just its address: at a public one in front of it. */
  readonly places?: readonly SocketAddress[];
  /** Its number in the cluster, if the two hosts can have a TCP stream. */
  readonly streamMember?: number;
}

/** One direction between two other hosts whose ESP this host relays. */
export interface RelayedPair {
  readonly sender: string;
  readonly receiver: string;
  readonly packets: bigint;
  readonly bytes: bigint;
}

export interface PeerTraffic {
  /** RFC 3339; null if nothing was received from the peer since the start. */
  readonly heardAt: string | null;
  /** Packets sent to the peer since then. If there are many, a firewall may be dropping what the peer sends. */
  readonly sentSince: number;
}

/** The public part of a peer and its secret. */
export interface KeyedPeer extends PeerTraffic {
  readonly address: string;
  readonly kind: PeerSecret["kind"];
  /** The kind that has made the current keys. Absent: there are none, or they were configured by hand. */
  readonly handshake?: HandshakeKind;
  /**
   * What keeps a static peer from getting keys until an administrator acts.
   *
   *   old-key-file   it has never answered a handshake, perhaps because its version makes none with that file
   *   equal-ids      both hosts have the same name. Only a secret that 0.7.0 or earlier has stored can have that
   */
  readonly obstacle?: "old-key-file" | "equal-ids";
  readonly transport: EspTransport;
  /** As in its secret. */
  readonly localId?: string | null;
  readonly peerId?: string | null;
  /** UDP port on which the peer's tunnel listens, inside ESP. */
  readonly vxlanPort: number;
  /** How many handshakes have succeeded since the start; null for a peer that is keyed by hand. */
  readonly index: number | null;
  /** When the current key was first used to send, RFC 3339; null if there is none. */
  readonly since: string | null;
  /** Whether an authentic datagram has arrived from the peer since the start. */
  readonly heard: boolean;
  /** Where the peer's ESP is sent; null if not over UDP. */
  readonly remote: SocketAddress | null;
  readonly path: PeerPath;
  /** Absent: the path hasn't been busy yet, or is a TCP stream. */
  readonly mtu?: ProbedMtu;
}

/** A security association without its key. */
export interface AssociationView extends AssociationFigures {
  readonly spi: number;
  readonly peer: string;
  readonly direction: "in" | "out";
  readonly algorithm: EspAlgorithm;
  readonly icvBytes: number;
  readonly esn: boolean;
  readonly transport: EspTransport;
  /** Whether packets to the peer are sent with this association. */
  readonly current: boolean;
  readonly ageS: number;
}

export interface KeyService {
  /** Reads the store and declares the associations of all peers. Call this before networks are declared. */
  start(): Promise<void>;
  stop(): Promise<void>;
  /**
   * Takes ownership of the secret; the caller keeps no copy. Resolves when it survives a crash; rejects with a WeftError and no change. The
   * peer is a host of the cluster if the store has its `cluster/peer/<address>`, and otherwise a static one.
   */
  setPeer(address: string, vxlanPort: number, secret: PeerSecret): Promise<void>;
  /** Does nothing if the peer has no secret. */
  removePeer(address: string): Promise<void>;
  /** Deletes what is still stored about a removed peer that won't come back. Does nothing while a peer has the address. */
  forgetPeer?(address: string): Promise<void>;
  hasPeer(address: string): boolean;
  /** Sends a datagram to each of these peers of the cluster from which nothing has arrived yet, and returns their addresses. */
  greet(addresses: readonly string[]): Promise<readonly string[]>;
  /** The peers of the cluster, by address. Call this whenever they change. Peers without an ability are only reached directly. */
  setAbilities(abilities: ReadonlyMap<string, PeerAbility>): Promise<void>;
  /** Calls the listener when a peer first answers, and when the kind of its path changes. */
  onPath(listener: () => void): void;
  /** What this host relays for others. */
  relayed(): Promise<readonly RelayedPair[]>;
  /** Peers whose keys can't be used, with the reason for each. */
  readonly warnings?: readonly Diagnostic[];
  /** The peers that have a secret, by address. Call `list` first to update their traffic. */
  peers(): readonly KeyedPeer[];
  /** Gives all pairs with a seed new keys, without packet loss. */
  rotate(): Promise<void>;
  list(): Promise<readonly AssociationView[]>;
}
