// The interface between the controller and the name service: what the controller calls, and how the name service sees records. Neither
// imports the other's code.
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { DhcpLease, EndpointRecord, ExtraHost, Id, NetworkRecord, SandboxRecord } from "../records/records.ts";
import type { Target } from "./allowlists.ts";
import type { Member, NamedService } from "./zone.ts";

export type { Member, NamedService } from "./zone.ts";

/** The value of `--add-host NAME:host-gateway` for the host's own addresses. */
export const HOST_GATEWAY = "host-gateway";

/** The records that answers are computed from. */
export interface NameRecords {
  /** Changes whenever anything below changes. */
  readonly generation: number;
  sandbox(id: Id): SandboxRecord | undefined;
  sandboxes(): Iterable<SandboxRecord>;
  /** The sandbox's networks, in the order in which names are looked up on them. */
  attachments(sandboxId: Id): readonly NamedAttachment[];
  /** What a LAN's DHCP server has told the sandbox. It counts instead of the host's settings. */
  lease?(sandboxId: Id): Pick<DhcpLease, "dnsServers" | "search"> | undefined;
  members(networkId: Id): readonly Member[];
  /** The services on the network. Absent: there are none. */
  services?(networkId: Id): readonly NamedService[];
  /** The names of a Compose project's services, in lower case. Absent: only its containers' aliases count. */
  declared?(project: string): ReadonlySet<string>;
  /** Reports whether the sandbox is from before version 0.8.0 (controller/plan/older-sandboxes.ts). */
  hasOlderRules?(sandboxId: Id): boolean;
  /** `members` leaves them out. */
  withheld?(): readonly Withheld[];
  /** The addresses that this host's domains have for the sandbox, by name. With `name`, only that one's. */
  siteAddresses?(sandboxId: Id, name?: string): ReadonlyMap<string, readonly string[]>;
  /** The predefined network `bridge`, whose gateway is the address for `host-gateway`; undefined if this host has none. */
  defaultBridge?(): NetworkRecord | undefined;
  /** Lines for linked sandboxes in this sandbox's /etc/hosts. */
  links(sandboxId: Id): readonly HostsLine[];
}

/** A container on this host that no name may lead to. */
export interface Withheld {
  /** Empty: it is stopped. */
  readonly container: string;
  readonly project: string;
  /** Those that Docker has for it. */
  readonly names: readonly string[];
  readonly networks: readonly Id[];
}

export interface HostsLine {
  readonly names: readonly string[];
  /** With prefix length; null if there is no such address. */
  readonly ipv4: string | null;
  readonly ipv6: string | null;
}

export interface NamedAttachment {
  readonly endpoint: EndpointRecord;
  readonly network: NetworkRecord;
  /** Whether names are answered on this network. They aren't on the predefined `bridge`. */
  readonly named: boolean;
}

/**
 * What a name means under an allowlist. container: the list has it, and a network or project has it or has had it. unknown: this host
 * hasn't got the cluster's names yet.
 */
export type ListedName = "container" | "unknown" | "outside";

/** What a sandbox with an egress list can look up. */
export interface LookupLimits {
  /** False: its lists are only audited. */
  readonly isEnforced?: boolean;
  /** Called for each name that Weft has no answer to. Other servers are only asked for one that is "outside". */
  meaningOf?(name: string): ListedName;
  /** Called for each answer from outside that has records. Other lookups would end the same way if they were refused. */
  answered?(name: string, isForKeys: boolean): void;
  /**
   * Reports whether the name can be looked up outside. `isForKeys`: the query is for the keys of a zone, with which resolvers verify
   * answers.
   */
  mayAsk(name: string, isForKeys: boolean): boolean;
  /**
   * Opens the name's addresses for the sandbox, if allowed. Resolves when they are open; the answer has to wait for that. `isLocal`: the
   * name is Weft's own. `targets`: other names in the answer, which can be looked up too.
   */
  open(name: string, addresses: readonly string[], isLocal: boolean, targets?: readonly Target[]): Promise<void>;
}

export interface WhereTo {
  readonly name: string;
  readonly family: 4 | 6;
  /** Whether to look up other records through which a name leads to addresses, such as SRV records. */
  readonly isThorough: boolean;
}

export interface NameService {
  /** Starts the resolver in the sandbox's namespace and writes its files. A running resolver is replaced. */
  open(sandbox: SandboxRecord): Promise<void>;
  /** Call this before `open` is called for many sandboxes, which then takes a fraction of the time. */
  prepare?(sandboxes: readonly SandboxRecord[]): Promise<void>;
  /** Call this before an engine hears that its container has joined a network. The container's namespace may not exist yet. */
  joining?(sandbox: SandboxRecord): Promise<void>;
  /** Writes the sandbox's files again. Call this after its endpoints have changed. */
  refresh(sandbox: SandboxRecord): Promise<void>;
  /** Undoes `open` and removes the files. `namespaceStays`: the namespace is the user's, so the resolver's rules are removed from it. */
  close(sandbox: SandboxRecord, namespaceStays: boolean): Promise<void>;
  /** What `--add-host` added to the sandbox's hosts file, with addresses for `host-gateway`. */
  extraHosts?(sandbox: SandboxRecord): readonly ExtraHost[];
  /** Looks names up in the same way as the sandbox's programs, which opens their addresses if its lists allow that. */
  lookUp?(sandboxId: Id, names: readonly string[]): Promise<void>;
  /** Looks up where a name leads, in the same way as the sandbox's programs. It opens nothing. Null: no server has answered. */
  whereTo?(sandboxId: Id, question: WhereTo): Promise<{ readonly addresses: readonly string[]; readonly ttlS: number } | null>;
  /** The addresses that a name leads to in the sandbox, if it is one of Weft's. */
  addressesOf?(sandboxId: Id, name: string): readonly string[];
  /** The names that sandboxes recently looked up to get an external address, the latest first. */
  namesOf?(address: string): readonly string[];
  /** Reports whether the sandbox's files were ever written, which is the last step of its creation. */
  hasFiles(sandboxId: Id): boolean;
  /** What doesn't work in this sandbox, for example because of the host's kernel; null if nothing. */
  warning?(sandboxId: Id): Diagnostic | null;
  /** The sandbox's search domains, in lower case. */
  searchOf?(sandboxId: Id): readonly string[];
  /** Reports whether the name belongs to its Compose project or to a container on its networks, even one that isn't running. */
  isNeighbour?(sandboxId: Id, name: string): boolean;
  /** The names and aliases of its engine's containers on its networks, also of those that have yet to start. Null: it hasn't told yet. */
  engineNames?(sandboxId: Id): readonly string[] | null;
  /** The names such as db.shared that have led it to another project's container, because it has the older rules. */
  foreignNames?(sandboxId: Id): readonly string[];
  /** Reports whether its programs could forge the answers of its DNS servers, which then open nothing. */
  isForgeable?(sandboxId: Id): boolean;
  /** The host's search domains. */
  hostSearch?(): readonly string[];
  /** Calls `changed` after each change of the host's resolv.conf. */
  onHostSearch?(changed: () => Promise<void>): void;
  /** Call this at the start: removes the files of all sandboxes except those in `known`. */
  prune(known: ReadonlySet<Id>): Promise<void>;
}
