// The controller's requests and the views that it returns. Stored objects are in records/.

import type { Said } from "../base/phrase.ts";
import type { Diagnostic, Phrase } from "../diagnostics/diagnostic.ts";
import type { KeyedPeer } from "../keys/key-service.ts";
import type { Diagnosis } from "../net/diagnosis.ts";
import type { Domain } from "../net/domain.ts";
import type { Exposed, PortSpec } from "../net/port-spec.ts";
import type { SocketAddress } from "../net/socket-address.ts";
import type { ProgramExit } from "../netns/programs.ts";
import type { Laptop } from "../records/laptops.ts";
import type { PolicyRecord } from "../records/policies.ts";
import type { ComposeNames } from "../records/projects.ts";
import {
  type EndpointRecord,
  type Engine,
  type ExtraHost,
  type HealthCheck,
  type Id,
  MEMBER_STATES,
  type MemberState,
  type NetworkRecord,
  type PeerRecord,
  type ProcessId,
  type PublishedPort,
  type SandboxRecord,
  type ServiceRecord,
  type SleepMode,
} from "../records/records.ts";
import type { RouteKind } from "../routes/range-routes.ts";

export interface CreateNetworkRequest {
  name: string;
  /** The id of the client's lease with which it ends. */
  lease?: string;
  driver?: string;
  ipam?: { subnet?: string; ipRange?: string; gateway?: string; withoutGateway?: boolean; auxAddresses?: Record<string, string> }[];
  ipamDriver?: string;
  ipamOptions?: Record<string, string>;
  enableIpv4?: boolean;
  enableIpv6?: boolean;
  internal?: boolean;
  attachable?: boolean;
  scope?: string;
  ingress?: boolean;
  /** Whether Weft creates this ingress network by itself. */
  isAutomatic?: boolean;
  /** For the predefined `bridge`: whether the host gets no interface on it yet. */
  isIdle?: boolean;
  configOnly?: boolean;
  /** Name of a configuration-only network. */
  configFrom?: string;
  options?: Record<string, string>;
  labels?: Record<string, string>;
  /** For a project's network. It gets the policies that the project has kept for that name. */
  names?: ComposeNames;
  /** For the overlay of a separate project: the cluster doesn't get it. */
  staysHere?: boolean;
  /** Checked policies that a claim has brought. They are stored together with the network. */
  policies?: readonly PolicyRecord[];
}

export type NewPolicy = Omit<PolicyRecord, "createdAt">;

export interface ListedPolicy {
  readonly network: NetworkRecord;
  readonly policy: PolicyRecord;
  /** The names of the sandboxes that the policy closes. */
  readonly closes: readonly string[];
}

export interface PolicyOutcome {
  readonly name: string;
  readonly outcome: "created" | "configured" | "unchanged";
}

/** A sandbox that was open, and who can no longer reach it, or whom it can no longer reach. */
export interface LosingAccess {
  readonly sandbox: string;
  readonly direction: "ingress" | "egress";
  /** Names, sorted. */
  readonly others: readonly string[];
}

export interface AppliedPolicies {
  readonly network: NetworkRecord;
  readonly outcomes: readonly PolicyOutcome[];
  readonly losing: readonly LosingAccess[];
  readonly warnings: readonly string[];
}

/** The decision of one list or policy about a connection. */
export interface ExplainedStep {
  /** The sandbox that it belongs to. */
  readonly sandbox: string;
  readonly direction: "ingress" | "egress";
  /** "policy web-db", "--egress" */
  readonly by: string;
  readonly isAllowed: boolean;
}

/** A sandbox on another host, which alone knows its allowlists. */
export interface UncheckedLists extends Pick<ExplainedStep, "sandbox" | "direction"> {
  /** The name of its host. */
  readonly host: string;
}

export interface Explanation {
  readonly network: NetworkRecord;
  /** In the order in which packets reach them. Empty: nothing closes either side. */
  readonly steps: readonly ExplainedStep[];
  readonly isAllowed: boolean;
  /**
   * The name of another network that carries the connection, whatever `steps` say. `isOnly`: `network` doesn't carry it at all. Absent:
   * there is none.
   */
  readonly bypass?: { readonly network: string; readonly isOnly: boolean };
  /** Set if `isAllowed` depends on something that Weft doesn't know: a sentence on that. */
  readonly doubt?: string;
  /** What `steps` and `isAllowed` leave out. */
  readonly unchecked?: readonly UncheckedLists[];
  /** About containers of `docker compose run` that the policies refuse. */
  readonly warnings?: readonly Diagnostic[];
}

export interface AttachRequest {
  /** A name, an id or the unique start of an id. For a new sandbox, also `sandbox:NAME`, which shares that sandbox's stack. */
  network: string;
  ipv4?: string;
  ipv6?: string;
  mac?: string;
  linkLocalIps?: string[];
  aliases?: string[];
  links?: LinkRequest[];
  gwPriority?: number;
  driverOptions?: Record<string, string>;
  /** As in EndpointRecord. */
  cniNetwork?: string;
}

export interface LinkRequest {
  /** A name, an id or the unique start of an id. */
  sandbox: string;
  /** Absent: the sandbox's name. */
  alias?: string;
}

export interface CreateSandboxRequest {
  /** Empty: derived from the id. */
  name?: string;
  /** Absent: the predefined network `bridge`, if the daemon has it. Empty: none. */
  networks?: AttachRequest[];
  /** The path of an existing namespace. Absent: a new one is created. */
  namespacePath?: string;
  hostname?: string;
  labels?: Record<string, string>;
  removeOnExit?: boolean;
  /** The id of the client's lease with which it ends. */
  lease?: string;
  dns?: { servers?: string[]; search?: string[]; options?: string[] };
  publish?: PortSpec[];
  expose?: Exposed[];
  /** Whether to publish all exposed ports on free host ports. */
  publishAll?: boolean;
  /** The program that `supervisor` is about to start in the sandbox. */
  program?: { argv: string[]; supervisor: ProcessId };
  extraHosts?: ExtraHost[];
  sysctls?: Record<string, string>;
  domainname?: string;
  environment?: string[];
  /** The service that it joins. Without `networks`, it is attached to the service's. */
  service?: string;
  serviceWeight?: number;
  /** What it can connect to: words as in src/policy/words.ts. Absent: everything. */
  egress?: string[];
  /** Who may connect to it, likewise. Absent: everybody. */
  ingress?: string[];
  /** The container that owns the namespace. `isUnnamed`: its labels follow, and until then policies close it. */
  container?: { engine: Engine; id: string; isUnnamed?: boolean; awaitsLabels?: boolean };
  /**
   * Asks for a virtual machine. `ownerUid`: the user who runs it; absent: root. `mtuBytes`: what its NICs support. `taps`: whether
   * these are TAPs on the host instead of sockets.
   */
  machine?: { ownerUid?: number; mtuBytes?: number; taps?: boolean };
}

export interface StopRequest {
  /** "SIGTERM", "term" or "15"; absent: SIGTERM. */
  readonly signal?: string;
  /** Negative: no timeout. */
  readonly timeoutS?: number;
}

export interface StartedProgram {
  readonly process: ProcessId;
  readonly supervisor: ProcessId | null;
}

/** Ports to remove are given as they were published, or just by the sandbox's port. */
export interface UpdateSandboxRequest {
  /** New values for the labels of records/settings.ts. An empty one removes its label. */
  settings?: Readonly<Record<string, string>>;
  publishAdd?: PortSpec[];
  publishRemove?: PortSpec[];
  /** Empty: the sandbox leaves its service. */
  service?: string;
  serviceWeight?: number;
  /** "active", or "drain" for no new connections. */
  availability?: string;
  /** Null removes the list. */
  egress?: readonly string[] | null;
  ingress?: readonly string[] | null;
}

/** Omitted fields have defaults. */
export type HealthRequest = Pick<HealthCheck, "protocol" | "port"> & Partial<HealthCheck>;

export interface CreateServiceRequest {
  name: string;
  /** Absent: the predefined network `bridge`. */
  networks?: ServiceNetworkRequest[];
  /** "vip" (default) or "dnsrr". */
  mode?: string;
  /** "none" (default) or "client". */
  affinity?: string;
  /** "none" (default) or "near". */
  prefer?: string;
  aliases?: string[];
  health?: HealthRequest;
  drainMs?: number;
  publish?: PortSpec[];
  labels?: Record<string, string>;
  domains?: readonly Domain[];
  /** As in DomainChanges. */
  passwords?: Record<string, string>;
  auth?: string;
  sleep?: SleepRequest;
  fields?: ProjectFields;
}

/** Fields of a project's service that Weft sets by itself. They are stored as they are, because they come from a record or a claim. */
export type ProjectFields = Partial<
  Pick<
    ServiceRecord,
    | "project"
    | "composeName"
    | "givenDomains"
    | "formerDomains"
    | "rivals"
    | "awaitedNetworks"
    | "createdAt"
    | "passwords"
    | "auth"
    | "inheritsAccess"
  >
>;

/** Absent fields stay as they are, or get their defaults. */
export interface SleepRequest {
  afterMs?: number;
  /** "stop" (default) or "pause". */
  way?: string;
  wakeTimeoutMs?: number;
  /** Addresses, subnets, "all" or "none". */
  wakeBy?: readonly string[];
}

/** A client that waits for a member. */
export interface WakeCall {
  /** Who it is, for users. */
  readonly by: string;
  /** The ports that it calls: "80/tcp". */
  readonly ports: readonly string[];
}

/** Puts one kind of members to sleep, and wakes them. Each call may be repeated, for example after a crash. */
export interface Sleeper {
  /** Why the member can't sleep in this way, with a remedy. Null: it can. */
  whyNoSleep(sandbox: SandboxRecord, mode: SleepMode): Said | null;
  /** Names a network that a prune could remove if the member stopped. `isStopping` tells the other members that are about to stop. */
  keptNetwork?(sandbox: SandboxRecord, isStopping: (other: Id) => boolean): string | undefined;
  /** Finds out what `whyNoSleep` and `ports` need, just before the member falls asleep. */
  prepare?(sandbox: SandboxRecord): Promise<void>;
  /** Looks for data that a stopped member could lose, for `whyNoSleep`. That is costly, so it is the last step before a stop. */
  findData?(sandbox: SandboxRecord): Promise<void>;
  /** Names a user's command that runs in the member, such as a dump. Null: there is none. */
  runningCommand?(sandbox: SandboxRecord): Promise<string | null>;
  /** The ports at which the member listens: "80/tcp". */
  ports(sandbox: SandboxRecord, protocol: "tcp" | "udp"): Promise<readonly string[]>;
  sleep(sandbox: SandboxRecord, mode: SleepMode): Promise<void>;
  /** Returns the member's new process, if it has one. UNAVAILABLE: a later attempt may succeed. */
  wake(sandbox: SandboxRecord, mode: SleepMode): Promise<ProcessId | null>;
  /** Reports whether a stopped member can still be started. If not, the sleeper's own warning says why. Absent: it can. */
  canWake?(sandbox: SandboxRecord): boolean;
  /** Called when a stopped member has started well. */
  confirm?(sandbox: SandboxRecord): void;
  /** Prepares another attempt after a stopped member has failed to start. Reports whether there can be one. Absent: there can. */
  reset?(sandbox: SandboxRecord): Promise<boolean>;
  /** Ends the sleep without starting anything: a paused member continues, and a stopped one stays stopped. */
  release(sandbox: SandboxRecord, mode: SleepMode): Promise<void>;
  /** For a container engine. While a container has a placeholder, the engine reports it as not ready. */
  readonly containers?: {
    readonly engine: Engine;
    /** The engine's id of the container. */
    idOf(sandbox: SandboxRecord): string;
    /** The container's sandbox, once that counts as not ready. */
    sandboxOf(container: string): Id | undefined;
    /** The container's first process. Undefined: the engine hasn't told it. */
    pidOf(sandbox: SandboxRecord): number | undefined;
    /** The ports that the engine publishes for the container by itself. */
    hostPorts(sandbox: SandboxRecord): readonly PublishedPort[];
    isRunning(container: string): Promise<boolean>;
    /** Lets it count as ready. */
    admit(placeholder: SandboxRecord): Promise<void>;
  };
}

export interface DomainChanges {
  domainAdd?: readonly Domain[];
  /** Only their names and paths count. */
  domainRemove?: readonly Domain[];
  /** Whether `domainAdd` comes from labels, and so also replaces who may visit. */
  isByLabels?: boolean;
  /** bcrypt hashes, by user. */
  passwordAdd?: Record<string, string>;
  passwordRemove?: string[];
  /** "http://auth:4180/verify". Null: none. */
  auth?: string | null;
}

/** A VIP of a service, and how many members are on its network. */
export interface ServiceAddress {
  readonly network: NetworkRecord;
  readonly address: string;
  readonly members: number;
}

/** What the controller asks of the front door (src/doors). */
export interface DoorHost {
  /** Throws if no door could lead to this service. */
  check(service: ServiceRecord): Promise<void>;
  /** Throws if the labels of a container on these networks can't have the door's ports yet. */
  checkPorts?(networks: readonly NetworkRecord[]): Promise<void>;
  /** Resolves when doors have left the network, if no domain leads there. */
  release(network: NetworkRecord): Promise<void>;
  /** Reports whether other hosts are still leaving the network. This host's door may be gone by then. */
  isBeingLeft?(network: NetworkRecord): boolean;
  /** Runs `work`, whose steps this host's door doesn't follow before all are done. */
  unchangedDuring<T>(work: () => Promise<T>): Promise<T>;
  /** Resolves when this host's door has all changes. */
  follow?(): Promise<void>;
  /** Says that the member speaks HTTPS at this port although its domain doesn't, or the reverse. Null: it isn't known to. */
  mismatch?(service: ServiceRecord, member: Id, port: number, toOtherPort: () => Phrase): Diagnostic | null;
  /** What other hosts are told about a member on this one. */
  domainPorts?(member: Id): DomainPorts | undefined;
  /** One entry for each of this host's doors that may connect to this address of a member without the VIP. */
  dialled?(address: string): readonly Dialled[];
  /** The names for which the door has a certificate that containers can use. */
  localNames?(): ReadonlySet<string>;
  /** Reports whether a web server on this host has the usual ports, and forwards to the door. */
  isBehindProxy?(): boolean;
  /** Tells the door at once which containers have an allowlist or published ports. Throws if that fails. */
  followAllowlists?(): void;
  /** Resolves when the doors of other hosts know these allowlists too, or won't soon. */
  untilAllowlistsSpread?(): Promise<void>;
}

export interface Dialled {
  /** Whether the door still sends new requests there. */
  readonly takesNew: boolean;
}

/** Why the front door gets no answer at these ports of a member. Null: it does. */
export type DomainPorts = readonly { readonly port: number; readonly failure: string | null }[];

/** A network of a service, with the VIP that the user chose for it. */
export type ServiceNetworkRequest = Pick<AttachRequest, "network" | "ipv4" | "ipv6">;

/** Absent fields stay as they are. */
export interface UpdateServiceRequest extends DomainChanges {
  networkAdd?: ServiceNetworkRequest[];
  networkRemove?: string[];
  publishAdd?: PortSpec[];
  publishRemove?: PortSpec[];
  affinity?: string;
  prefer?: string;
  aliasAdd?: string[];
  aliasRemove?: string[];
  /** Null: none. */
  health?: HealthRequest | null;
  drainMs?: number;
  labelAdd?: Record<string, string>;
  labelRemove?: string[];
  /** Null: its members never sleep. */
  sleep?: SleepRequest | null;
  fields?: ProjectFields;
}

export type ProgramState =
  | { readonly state: "created" | "running" }
  /** `exit` null: the supervisor ended first, so the exit code is unknown. */
  | { readonly state: "exited"; readonly exit: ProgramExit | null };

export interface NetworkView {
  readonly network: NetworkRecord;
  readonly endpoints: readonly { endpoint: EndpointRecord; sandbox: SandboxRecord | null }[];
  readonly peers: readonly PeerRecord[];
  /** Whether its frames only leave the host inside ESP. */
  readonly encrypted: boolean;
  /** The driver's choices for options that the user didn't set. */
  readonly chosenOptions: Readonly<Record<string, string>>;
  /** What may work differently than the user expects. */
  readonly warnings: readonly Diagnostic[];
  /** Its bridge domains in the data path. Networks on the same parent interface may share one. */
  readonly domains: readonly string[];
  /** How many addresses are used and available, by subnet. */
  readonly subnets: Readonly<Record<string, { ipsInUse: number; dynamicIpsAvailable: number }>>;
}

/** A subnet that machines outside can reach with a route to this host. */
export interface RouteView {
  readonly subnet: string;
  /** The subnet that all hosts share, if this is one host's range of it. */
  readonly whole?: string;
  readonly network: Pick<NetworkRecord, "id" | "name" | "exposed">;
  /** Which ports of the sandboxes they can reach. */
  readonly ports: "published" | "all";
}

export interface ExposedNetwork {
  readonly network: NetworkRecord;
  /** The routes that clients need. */
  readonly routes: readonly { readonly destination: string; readonly gateway: string }[];
  readonly warnings: readonly Diagnostic[];
}

/** A range of a routed network, and how this host reaches it. */
export interface RangeView {
  readonly subnet: string;
  readonly network: Pick<NetworkRecord, "id" | "name">;
  /** The name of the host that it belongs to. */
  readonly host: string;
  readonly way: RouteKind | "here" | "none";
  /** The reason. Empty: this is the normal case. */
  readonly detail: string;
}

export interface PeerView extends PeerRecord {
  /** Null: the peer has no keys, so it is in no encrypted network. */
  readonly keyed: KeyedPeer | null;
  /** Names of the encrypted networks that exclude it because it has no keys. */
  readonly leftOutOf: readonly string[];
}

export interface SandboxView {
  readonly sandbox: SandboxRecord;
  /** For each entry of `sandbox.ports`, where clients reach its first port. */
  readonly portPlaces: readonly (readonly SocketAddress[])[];
  /** The targets of its links on the network `bridge`. */
  readonly linked: readonly { readonly alias: string; readonly sandbox: SandboxRecord }[];
  /** Warnings about requested settings that have no effect. Only in answers to createSandbox and updateSandbox. */
  readonly discarded?: readonly string[];
  /** The environment variables that programs get for these links. */
  readonly linkEnvironment: Readonly<Record<string, string>>;
  /** The service that it is a member of. */
  readonly service: ServiceRecord | null;
  /** Set while it is an unhealthy member. */
  readonly unhealthy?: Diagnosis | null;
  readonly endpoints: readonly {
    endpoint: EndpointRecord;
    network: NetworkRecord;
    gatewayIpv4: string | null;
    gatewayIpv6: string | null;
  }[];
}

export interface ServiceView {
  readonly service: ServiceRecord;
  /** Its networks, with the endpoints that have its VIPs. */
  readonly networks: readonly { readonly network: NetworkRecord; readonly endpoint: EndpointRecord }[];
  /** As in SandboxView. */
  readonly portPlaces: readonly (readonly SocketAddress[])[];
  readonly members: readonly ServiceMemberView[];
  readonly warnings: readonly Diagnostic[];
  /** Those of the warnings that concern the path of its published ports between hosts. */
  readonly ingressWarnings: readonly Diagnostic[];
}

/** What a list of services shows. It takes far less time than the full views if there are thousands of members. */
export interface ServiceSummary extends Pick<ServiceView, "service" | "networks" | "portPlaces"> {
  /** One for each member. */
  readonly states: readonly ServiceMemberView["state"][];
  /** Likewise. */
  readonly asleepSince: readonly (string | undefined)[];
}

export interface MemberTraffic {
  /** Open connections, and recent UDP clients. */
  readonly open: number;
  /** The connections that it got since the daemon started. */
  readonly connections: bigint;
  /** From clients to the member, and back. */
  readonly toPackets: bigint;
  readonly toBytes: bigint;
  readonly fromPackets: bigint;
  readonly fromBytes: bigint;
}

/** What users are told about a member's sleep. */
export interface SleepStatus {
  readonly asleepSince?: string;
  readonly wokenBy?: string;
  /** The client that has exchanged data with it last. Only its own host knows that. */
  readonly keptAwakeBy?: string;
}

export interface ServiceMemberView extends SleepStatus {
  /** As another host has reported it. */
  readonly domainPorts?: DomainPorts;
  /** Absent: it isn't a laptop's. */
  readonly laptop?: Laptop;
  readonly sandbox: Pick<SandboxRecord, "id" | "name">;
  /** The name and the id of its host. Null: this host, which isn't in a cluster. */
  readonly host: string | null;
  readonly hostId: string | null;
  /** Whether that is this host. */
  readonly isHere: boolean;
  /** "unreachable": it serves, but its host is down or can't be reached from here. */
  readonly state: MemberState | "unreachable";
  /** Why its last health check failed, or why it doesn't serve. Null: no such reason. */
  readonly failure: string | null;
  readonly weight: number;
  readonly addresses: readonly string[];
  readonly traffic: MemberTraffic;
}

export interface Sizes {
  readonly networks: number;
  readonly sandboxes: number;
  /** Only sandboxes' endpoints. */
  readonly endpoints: number;
}

export type EventType = "network" | "sandbox" | "service" | "member" | "peer" | "node" | "policy" | "diagnostic" | "connection";

/** What can happen to objects. docs/cli.md lists the events of each kind. */
export const EVENT_ACTIONS = [
  ...["create", "update", "rename", "destroy", "remove", "connect", "disconnect", "start", "die"],
  ...["join", "leave", "refuse", ...MEMBER_STATES],
  ...["ready", "suspect", "down", "unreachable", "unknown", "drained", "raise", "clear", "new"],
] as const;
export type EventAction = (typeof EVENT_ACTIONS)[number];

export interface ControllerEvent {
  /** Increases with every event, even from one daemon to the next. */
  readonly sequence: number;
  readonly at: string;
  readonly type: EventType;
  readonly action: EventAction;
  readonly id: Id;
  readonly attributes: Readonly<Record<string, string>>;
}

export interface EventBatch {
  readonly events: readonly ControllerEvent[];
  /** Where a client continues after this batch. */
  readonly sequence: number;
}

/** See proto/weft/v1/project.proto. */
export interface ProjectView {
  readonly name: string;
  readonly state: "running" | "stopped" | "dormant" | "unknown";
  /** This host's name is empty. */
  readonly hosts: readonly string[];
  readonly services: readonly string[];
  readonly networks: readonly string[];
  readonly passwords: number;
  readonly logins: number;
  readonly policies: number;
  readonly settings: number;
  readonly ownServices: number;
  readonly problem: string | null;
  readonly owners: readonly DataOwner[];
  /** Of the cluster's project. Empty: it has none. */
  readonly id: string;
  /** On this host. Empty: nobody has chosen, and it isn't separate. */
  readonly sharing: "shared" | "separate" | "";
}

/** The fields are those of DataOwner in project.proto. */
export interface DataOwner {
  readonly service: string;
  readonly host: string;
  readonly copies: string[];
  readonly spares: string[];
  readonly separate: string[];
}
