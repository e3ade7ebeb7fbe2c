// The cluster's port on this host. Over TCP, it answers other hosts, and serves them if this host is the manager. Over UDP, the hosts probe
// each other. It also has the streams that replace UDP where that is blocked.

import type { Timers } from "../../base/clock.ts";
import { isRoamingAddress } from "../../net/roaming-address.ts";
import type { NodeId, NodeRow } from "../rows.ts";
import { isSameSite } from "../sites.ts";
import { Streams, type StreamUser } from "../tcp-fallback/streams.ts";
import type { ClusterWire, LastRevision, ListenOptions, PeerAnswers } from "../wire.ts";
import { ClosedPorts } from "./closed-ports.ts";
import { Liveness, type LivenessOptions } from "./liveness.ts";
import { PathMtus } from "./path-mtus.ts";
import type { SeenClones } from "./seen-clones.ts";

export interface ClusterPortOptions
  extends Omit<LivenessOptions, "wire" | "port" | "streams" | "askedForStream">,
    Pick<ListenOptions, "manager" | "whyIdle"> {
  readonly wire: ClusterWire;
  readonly espStreams?: StreamUser;
  readonly clusterPort: number;
  readonly timers: Timers;
  /** The answers that don't depend on which host asks. */
  readonly answers: Omit<PeerAnswers, "sync" | "callerAt" | "takeOver" | "announce" | "cloned" | "pathMtu">;
  readonly onPathMtus: () => void;
  readonly mayBeClone: () => boolean;
  readonly clones: SeenClones;
  /** `from`: the manager that is about to stop serving. */
  readonly takeOver: (from: NodeRow | undefined, last: LastRevision) => Promise<void>;
  /** `from`: the host that claims to be a manager, reachable at `places`. */
  readonly announce: (from: NodeRow | undefined, places: readonly string[]) => void;
}

const RETRY_MS = 5000;

export class ClusterPort {
  readonly #options: ClusterPortOptions;
  #listening: { close(): Promise<void> } | null = null;
  #cancelRetry = (): void => {};
  #isClosed = false;
  readonly #gossipStreams: Streams;
  readonly espStreams: Streams;
  /** Null: the port isn't open. */
  liveness: Liveness | null = null;
  /** Which ports are closed between this host and others. Null: this host's port isn't open. */
  overlays: ClosedPorts | null = null;
  /** Null: this host's port isn't open. */
  pathMtus: PathMtus | null = null;
  /** Why the port can't be opened; null: it can. */
  lastError: Error | null = null;

  constructor(options: ClusterPortOptions) {
    this.#options = options;
    const common = { ...options, self: options.self.id, addresses: options.self.addresses };
    this.#gossipStreams = new Streams({
      ...common,
      kind: "gossip",
      user: {
        receive: async (_, records) => this.liveness?.receiveRecords(records),
        opened: (member) => this.liveness?.streamOpened(member),
      },
    });
    this.espStreams = new Streams({
      ...common,
      kind: "esp",
      user: options.espStreams ?? { receive: async () => {} },
      askToConnect: (member) => this.liveness?.askForStream(member),
    });
  }

  /** Call this when hosts have changed. */
  followStreams(): void {
    this.#gossipStreams.follow();
    this.espStreams.follow();
  }

  /** Opens the port in the background, and tries again if another program uses it. */
  openSoon(): void {
    this.open().then(
      () => {
        this.lastError = null;
      },
      (error: Error) => {
        this.lastError = error;
        this.#cancelRetry = this.#options.timers.after(RETRY_MS, () => this.openSoon());
      },
    );
  }

  async open(): Promise<void> {
    const { wire, clusterPort: port, identity, manager, whyIdle, answers, takeOver, announce, self } = this.#options;
    const listening = await wire.listen({
      ...{ addresses: self.addresses, port, identity, manager, whyIdle },
      isMember: (print, role) => {
        const holder = this.#holderOf(print);
        return holder !== undefined && (role === undefined || holder.role === role);
      },
      acceptStream: (print, kind, socket) =>
        (kind === "esp" ? this.espStreams : this.#gossipStreams).accept(this.#holderOf(print)!, socket),
      answers: {
        ...answers,
        sync: (print, states) => this.liveness?.answer(this.#holderOf(print)?.id ?? "", states) ?? new Uint8Array(),
        callerAt: (print) => {
          const caller = this.#holderOf(print);
          return caller === undefined ||
            caller.addresses.every(isRoamingAddress) ||
            !isSameSite(caller, this.#options.replica.nodes.get(self.id) ?? caller)
            ? null
            : caller;
        },
        takeOver: (print, last) => takeOver(this.#holderOf(print), last),
        announce: (print, places) => announce(this.#holderOf(print), places),
        pathMtu: (print, bytes) => {
          const caller = this.#holderOf(print);
          if (caller !== undefined) this.pathMtus?.tell(caller.id, bytes);
        },
        cloned: (print, address) => {
          const original = this.#holderOf(print)?.id ?? "";
          this.#options.clones.note(original, address);
          return manager()?.isFollowedBy(original) === true;
        },
      },
    });
    try {
      if (wire.probes !== undefined) {
        const liveness = new Liveness({
          ...this.#options,
          wire: wire.probes,
          port,
          streams: this.#gossipStreams,
          askedForStream: (member) => this.espStreams.connectBack(member),
        });
        await liveness.start();
        this.liveness = liveness;
      }
    } catch (error) {
      await listening.close();
      throw error;
    }
    this.#listening = listening;
    const distances = (): ReadonlyMap<NodeId, number> => this.liveness?.distances(false) ?? new Map();
    const peers = { ...this.#options, self: self.id, addresses: self.addresses, distances };
    this.overlays = new ClosedPorts(peers);
    this.overlays.start();
    this.pathMtus = new PathMtus(peers);
    this.pathMtus.start();
    if (this.#isClosed) await this.close();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelRetry();
    this.#gossipStreams.close();
    this.espStreams.close();
    await Promise.all([this.overlays?.end(), this.pathMtus?.end()]);
    await this.liveness?.stop();
    await this.#listening?.close();
  }

  #holderOf(print: string): NodeRow | undefined {
    return this.#options.replica.nodeByFingerprint(print);
  }
}
