// The TCP fallback: where UDP is blocked, two hosts exchange their datagrams in TLS connections to the cluster's port. ESP and gossip each
// have their own, so failure detection never waits behind traffic. This class only provides the streams. src/keys/paths/tcp-path.ts and
// src/gossip decide when to use them.
import type { Duplex } from "node:stream";
import { isDeepStrictEqual } from "node:util";
import type { Clock, Timers } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { Identity } from "../../trust/credentials.ts";
import { nearFamilyFirst, placesOf } from "../node-places.ts";
import type { Replica } from "../replica.ts";
import type { NodeId, NodeRow } from "../rows.ts";
import { canCall } from "../sites.ts";
import type { ClusterWire, StreamKind } from "../wire.ts";
import { HostStreams } from "./host-streams.ts";

const TICK_MS = 1000;

/** What sends and receives the datagrams. `member`: the other host's number. */
export interface StreamUser {
  /** A promise holds further records back. */
  receive(member: number, records: Uint8Array<ArrayBuffer>): Promise<void> | void;
  /** How many more bytes `send` takes. Null: there is no stream. */
  setRoom?(member: number, bytes: number | null): void;
  opened?(member: number): void;
}

export interface StreamsOptions {
  readonly kind: StreamKind;
  readonly user: StreamUser;
  readonly wire: Pick<ClusterWire, "connectStream">;
  readonly replica: Replica;
  readonly self: NodeId;
  readonly addresses: readonly string[];
  readonly identity: () => Identity;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Logger;
  /** Asks the host to connect to this one. */
  readonly askToConnect?: (member: number) => void;
}

export class Streams {
  readonly #options: StreamsOptions;
  /** `node`: the host's row when its first stream began. */
  readonly #hosts = new Map<number, { readonly node: NodeRow; readonly streams: HostStreams }>();
  #cancelTick: (() => void) | null = null;
  #isClosed = false;

  constructor(options: StreamsOptions) {
    this.#options = options;
  }

  isOpen(member: number): boolean {
    return this.#hosts.get(member)?.streams.isOpen === true;
  }

  /** The hosts to which a stream is open. */
  open(): number[] {
    return [...this.#hosts.keys()].filter((member) => this.isOpen(member));
  }

  /** Returns how many more bytes `send` takes. */
  room(member: number): number {
    return this.#hosts.get(member)?.streams.sender?.room ?? 0;
  }

  /** Drops the records if there is no stream. */
  send(member: number, records: Uint8Array): void {
    this.#hosts.get(member)?.streams.sender?.send(records);
  }

  /** Gets a stream to the host, or keeps it. Call this again and again while it is needed. */
  need(member: number): void {
    this.#withMember(member)?.need();
  }

  /** Call this when the host has asked for a stream. */
  connectBack(member: number): void {
    this.#withMember(member)?.connectBack();
  }

  /** `node`: the member whose certificate the client has. */
  accept(node: NodeRow, socket: Duplex): void {
    if (this.#isClosed) socket.destroy();
    else this.#with(node).accept(socket);
  }

  #withMember(member: number): HostStreams | undefined {
    if (this.#isClosed || this.#options.wire.connectStream === undefined) return undefined;
    const known = this.#hosts.get(member);
    if (known !== undefined) return known.streams;
    const node = [...this.#options.replica.nodes.values()].find(({ number }) => number === member);
    if (node === undefined || node.id === this.#options.self) return undefined;
    return this.#with(node);
  }

  #with(node: NodeRow): HostStreams {
    const { id, number: member, name } = node;
    const known = this.#hosts.get(member);
    if (known !== undefined) return known.streams;
    const { kind, user, wire, replica, self, addresses, identity, clock, timers, log, askToConnect } = this.#options;
    let attempts = 0;
    const streams = new HostStreams({
      clock,
      timers,
      hasTransfers: kind === "esp",
      connect: () => {
        const places = nearFamilyFirst(placesOf(replica.nodes.get(id) ?? node, replica.nodes.get(self)), addresses);
        return places.length === 0 ? null : wire.connectStream!(places[attempts++ % places.length]!, identity(), id, kind);
      },
      askToConnect: () => {
        const here = replica.nodes.get(self);
        if (here !== undefined && canCall(replica.nodes.get(id), here)) askToConnect?.(member);
      },
      receive: (records) => user.receive(member, records),
      roomChanged: (bytes) => user.setRoom?.(member, bytes),
      opened: () => {
        attempts = 0;
        user.opened?.(member);
      },
      closed: (reason) => log.debug({ node: name, kind, reason }, "a TCP stream has ended"),
    });
    this.#hosts.set(member, { node, streams });
    this.#cancelTick ??= timers.after(TICK_MS, () => this.#tick());
    return streams;
  }

  #tick(): void {
    for (const [member, { streams }] of this.#hosts) {
      streams.tick();
      if (streams.isUnused) this.#hosts.delete(member);
    }
    this.#cancelTick = this.#hosts.size === 0 ? null : this.#options.timers.after(TICK_MS, () => this.#tick());
  }

  /** Call this when hosts have changed. A stream ends with the membership or the certificate that it began with. */
  follow(): void {
    for (const [member, { node, streams }] of this.#hosts) {
      if (isDeepStrictEqual(this.#options.replica.nodes.get(node.id)?.fingerprints, node.fingerprints)) continue;
      this.#hosts.delete(member);
      streams.close("the host was removed, or has a new certificate");
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTick?.();
    for (const { streams } of this.#hosts.values()) streams.close("this host has closed the cluster's port");
    this.#hosts.clear();
  }
}
