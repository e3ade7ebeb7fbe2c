// What the history is told, and what it keeps. Peers are services and names instead of containers and addresses, so that a row outlasts
// redeploys and the changing addresses of a CDN.

/** The other end of a service's connections. */
export interface Peer {
  /**
   * service: a container of this host, or of the cluster. name: a server that the container looked up. address: one that it didn't look up,
   * or a private client. host: this host, unless the container looked it up. internet: a public client, or public servers beyond the
   * limit. others: other peers beyond it.
   */
  readonly kind: "service" | "name" | "address" | "host" | "internet" | "others";
  /** "shop/db", "api.example" or "192.0.2.7". Empty for host, internet and others. */
  readonly name: string;
  /** Its address is a public one. */
  readonly isPublic: boolean;
}

export interface Counts {
  /** Those that worked. */
  readonly connections: number;
  /** By the service, whether it is the client or the server. */
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** Attempts that the server rejected, because nothing listens on the port. */
  readonly closed: number;
  readonly unanswered: number;
  /** Attempts that an allowlist or a policy refused. */
  readonly refused: number;
}

/** Traffic of one service with one peer and port. The counts are those since the previous sighting. */
export interface Sighting extends Counts {
  /** "project/service", or else the container's name, or its image if Docker generated the name. */
  readonly service: string;
  readonly direction: "out" | "in";
  readonly peer: Peer;
  /** tcp, udp, sctp, icmp, icmpv6 or a number. Empty for a refused name, and for any protocol beyond the limit. */
  readonly protocol: string;
  /** The server's port. 0: there is none, or it isn't known. */
  readonly port: number;
  /** It went through a tunnel in the container's namespace, such as a VPN. Allowlists only see the tunnel's own packets. */
  readonly isTunnelled?: true | undefined;
  /** The peer's name is a guess, because the service has looked up several names with this address. */
  readonly sharedAddress?: string | undefined;
  /** The peer's name leads to this address: this host's, or another host's on one of Weft's networks. An allowlist needs both. */
  readonly hostAddress?: string | undefined;
  /** If the server is this host or a name: which of its addresses the service has called lately. */
  readonly calledAddresses?: readonly string[] | undefined;
  /** The names that the service has asked for first, such as that of an SRV record. Absent: only the peer's. */
  readonly askedNames?: readonly string[] | undefined;
  /** The service had the address from another source than its resolver, so no name in an allowlist would open it. */
  readonly isDirect?: true | undefined;
  /** A list in audit mode would have refused the latest attempt. */
  readonly isAudited?: true | undefined;
  /** The service uses the host's network. Rows don't keep this. */
  readonly isOnHost?: boolean;
}

export const RESULTS = ["ok", "closed", "unanswered", "refused"] as const;
export type Result = (typeof RESULTS)[number];

/** The outcome that a notice reports. Later traffic changes the row's own. */
export type NoticedEvent = Pick<Sighting, "isAudited"> & { readonly result: Result };

/** The sum of a kind of sightings. Times are milliseconds since 1970, and 0 for never. */
export interface Row extends Sighting {
  readonly firstMs: number;
  readonly lastMs: number;
  readonly workedMs: number;
  readonly refusedMs: number;
  /** When it caused a notice. */
  readonly noticedMs: number;
  /** What had happened then. Absent: it has caused none. */
  readonly notice?: NoticedEvent | undefined;
  /** Of the latest attempt. */
  readonly result: Result;
}

export interface Service {
  readonly name: string;
  readonly firstMs: number;
  readonly lastMs: number;
  /** Its notices from before this time have been posted. */
  readonly postedMs: number;
  readonly isStartRecorded: boolean;
  /** When it last looked up a name that none of its rows has. That name isn't kept. */
  readonly otherLookupMs?: number | undefined;
}

export interface Gap {
  readonly fromMs: number;
  readonly untilMs: number;
}

/** All that the history knows. */
export interface Contents {
  /** When the record begins. */
  readonly fromMs: number;
  /** When it begins for sandboxes and virtual machines. */
  readonly sandboxesFromMs: number;
  /** When containers were last observed. */
  readonly untilMs: number;
  /** The hash of the URL that has received a first message. Empty: none. */
  readonly greeted: string;
  readonly gaps: readonly Gap[];
  readonly services: readonly Service[];
  readonly rows: readonly Row[];
}

/** Receives what src/observe sees. No method throws or waits. */
export interface Recorder {
  /** Called for each container when observation finds it. `fromStart`: it was observed from its first packet. */
  present(service: string, fromStart: boolean): void;
  add(sighting: Sighting): void;
  /** Returns the UDP port at which the service has called this address. Undefined: it hasn't. */
  calledUdpPort(service: string, address: string): number | undefined;
  hasRow(subject: Pick<Sighting, "service" | "direction" | "peer" | "protocol" | "port" | "isTunnelled">): boolean;
  /** Called for the names outside that a container's resolver has answered. */
  lookedUp(service: string, name: string): void;
  /** The same, but for the service that has the network namespace, and so the allowlist. */
  answered(service: string, name: string): void;
  /** Called about once a second while containers are observed. Longer pauses are gaps in the history. */
  tick(): void;
}
