// The addon's part in observing containers (native/src/observe). A cgroup's id is the inode of its folder.

/** One cgroup's traffic with one peer and port, since the previous reading. */
export interface ObservedEdge {
  readonly cgroup: number;
  readonly isInbound: boolean;
  /** The container's own address. Empty: it isn't known. */
  readonly local: string;
  /** In the edge's first packet. */
  readonly localPort: number;
  /** Empty: all peers beyond the cgroup's limit. */
  readonly peer: string;
  /** Whether those peers have private addresses. */
  readonly isPrivate: boolean;
  /** IP protocol number. 0: any, beyond the limit. */
  readonly protocol: number;
  /** The server's port. */
  readonly port: number;
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** SYNs that the container sent, without retransmissions. */
  readonly attempts: number;
  /** Those that were accepted. A new edge without a SYN counts as one. */
  readonly connections: number;
  /** Attempts that the server rejected. */
  readonly resets: number;
  /** Set by src/observe/tunnels.ts. */
  readonly isTunnelled?: true;
}

/** A peer of the kernel's WireGuard, with all that was ever exchanged with it. */
export interface WireguardPeer {
  readonly address: string;
  readonly port: number;
  readonly localPort: number;
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

/** What a socket has received from port 53. */
export interface ObservedAnswer {
  readonly cgroup: number;
  /** It came over TCP, so it may start with a length. */
  readonly isStream: boolean;
  /** It came from a loopback address; and from Docker's or Weft's resolver there. */
  readonly isLocal: boolean;
  readonly isResolver: boolean;
  readonly message: Buffer;
}

export interface Observed {
  readonly edges: readonly ObservedEdge[];
  readonly answers: readonly ObservedAnswer[];
  /** Packets that weren't counted because the kernel's tables were full. */
  readonly missedPackets: number;
}

export interface Observing {
  /** Counts the traffic of the children of this cgroup, except for `ignored` ones, until `stopObserving` or the end of the process. */
  startObserving(folder: string, ignored: number[]): Promise<void>;
  stopObserving(): Promise<void>;
  /** Returns what has changed. Removes the edges of `ignored` and `gone` cgroups, and those that haven't changed for `idleMs`. */
  readObserved(ignored: number[], gone: number[], idleMs: number): Promise<Observed>;
}
