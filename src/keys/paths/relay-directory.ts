// What all searches for paths share: which peers are relays, and at which address others see this host. It passes notes between hosts and
// relays on to the peer that they are about, or to relaying.ts if this host is the relay.

import type { DeclaredMtus } from "../../datapath/datapath-api.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { isStreamAddress } from "../../net/stream-address.ts";
import type { PeerAbility } from "../key-service.ts";
import { isSameRemote, type Talk, type TrafficLog } from "./liveness.ts";
import type { Note } from "./notes.ts";
import type { PathHost, PathPeer } from "./path-host.ts";
import type { OwnSocketAddresses, RelayAddress } from "./paths.ts";
import type { Relaying } from "./relaying.ts";

/** The settings for relays. They may depend on the host's role, and so change. */
export interface RelaySettings {
  /** How much traffic this host relays for others; 0: none. */
  readonly mbit: number;
  /** Whether this host never sends through relays. */
  readonly avoid: boolean;
}

export interface RelayDirectoryOptions {
  readonly settings: RelaySettings;
  readonly traffic: TrafficLog;
  readonly relaying: Relaying;
  readonly peer: (address: string) => PathPeer | undefined;
  readonly peers: () => Iterable<PathPeer>;
  readonly monotonicMs: () => number;
  readonly needStream: (member: number) => void;
  readonly declaredMtus: (address: string) => DeclaredMtus;
  readonly tell: (address: string, note: Note) => Promise<void>;
}

export class RelayDirectory implements PathHost {
  readonly #options: RelayDirectoryOptions;
  #abilities: ReadonlyMap<string, PeerAbility> = new Map();
  #relaying: readonly string[] = [];
  /** Where each relay sees this host. */
  readonly #seen = new Map<string, SocketAddress>();
  /** The relays that haven't answered the last request. */
  readonly #asked = new Set<string>();
  onChange: () => void = () => {};

  constructor(options: RelayDirectoryOptions) {
    this.#options = options;
  }

  setAbilities(abilities: ReadonlyMap<string, PeerAbility>): void {
    this.#abilities = abilities;
    this.#relaying = [...abilities].flatMap(([address, { relays }]) => (relays ? [address] : []));
    for (const relay of this.#seen.keys()) if (!this.#relaying.includes(relay)) this.#seen.delete(relay);
  }

  /** Whether paths to peers may have to be found. */
  get isUsed(): boolean {
    return this.#abilities.size > 0;
  }

  abilityOf(address: string): PeerAbility | undefined {
    return this.#abilities.get(address);
  }

  /** A relay that is itself only reached through another can't relay for this host. */
  #all(): RelayAddress[] {
    return this.#relaying.flatMap((address) => {
      const { directPlace: place, seeker } = this.#options.peer(address) ?? {};
      return place && seeker ? [{ address, id: seeker.id, place }] : [];
    });
  }

  relays(): readonly RelayAddress[] {
    return this.#options.settings.avoid ? [] : this.#all();
  }

  relayAt(place: SocketAddress): string | null {
    return this.#all().find((one) => isSameRemote(one.place, place))?.address ?? null;
  }

  ownPlaces(): OwnSocketAddresses {
    const places: SocketAddress[] = [];
    for (const seen of this.#seen.values()) if (!places.some((one) => isSameRemote(one, seen))) places.push(seen);
    return { places, shifts: places.some((one) => places.some(({ address, port }) => address === one.address && port !== one.port)) };
  }

  talkWith(address: string): Talk {
    return this.#options.traffic.talkWith(address);
  }

  heardFrom(address: string): void {
    this.#options.traffic.heardFrom(address);
  }

  tell(address: string, note: Note): Promise<void> {
    if (note.kind === "register") this.#asked.add(address);
    return this.#options.tell(address, note);
  }

  takeUnanswered(relay: string): boolean {
    return this.#asked.delete(relay);
  }

  needStream(member: number): void {
    this.#options.needStream(member);
  }

  declaredMtus(address: string): DeclaredMtus {
    return this.#options.declaredMtus(address);
  }

  widen(relay: string): void {
    this.#options.peer(relay)?.seeker?.widen();
  }

  changed(): void {
    this.onChange();
  }

  async relaying(from: { readonly address: string; readonly id: string }, note: Note, seen: SocketAddress): Promise<void> {
    const { settings, relaying, peers, monotonicMs } = this.#options;
    if (note.kind === "register") return await relaying.register(from, note, { seen, isOn: settings.mbit > 0, nowMs: monotonicMs() });
    if (!this.#relaying.includes(from.address)) return;
    if (note.kind === "registered") {
      this.#asked.delete(from.address);
      if (!isStreamAddress(note.seen.address)) this.#seen.set(from.address, note.seen);
      for (const { seeker } of peers()) if (seeker?.spi === note.spi) return await seeker.registered(from.address, note.refusal);
    } else if (note.kind === "coming") {
      for (const { seeker } of peers()) if (seeker?.id === note.host) return await seeker.comesBy(from.address);
    }
  }

  forget(address: string): void {
    this.#seen.delete(address);
    this.#asked.delete(address);
  }
}
