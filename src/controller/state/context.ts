// The dependencies and state that the controller's operations share. Functions that need only a few fields name them: Pick<Context,
// "state">. State that only one feature needs doesn't belong here, but in that feature's files (features.ts).

import type { Clock } from "../../base/clock.ts";
import { DerivedMap } from "../../base/derived-map.ts";
import { nextGeneration } from "../../base/generation.ts";
import { TrackedMap } from "../../base/tracked.ts";
import type { ClusterView } from "../../cluster/view.ts";
import type { DatapathService } from "../../datapath/datapath-api.ts";
import type { Datapath } from "../../datapath/declarations.ts";
import type { CipherInfo } from "../../datapath/messages.ts";
import type { DhcpClient } from "../../dhcp/types.ts";
import type { Diagnostic } from "../../diagnostics/diagnostic.ts";
import { HeldWarnings } from "../../diagnostics/monitor.ts";
import type { NameService } from "../../dns/names.ts";
import type { DriverHost, Drivers, TunnelHost, Underlay } from "../../drivers/driver.ts";
import type { Ipam } from "../../ipam/ipam.ts";
import type { KeyService } from "../../keys/key-service.ts";
import type { MachineHost } from "../../machines/served.ts";
import type { HostNat, NearRange } from "../../nat/types.ts";
import { parseAddress } from "../../net/address.ts";
import type { HealthProbe } from "../../netns/health-probe.ts";
import type { NetworkNamespaces } from "../../netns/namespaces.ts";
import type { ProgramHost } from "../../netns/programs.ts";
import { OpenNames } from "../../policy/open-names.ts";
import type { Id, ProgramRecord, PublishedPort, SandboxRecord } from "../../records/records.ts";
import type { KernelRoute } from "../../routes/changes.ts";
import type { RangeRoute } from "../../routes/range-routes.ts";
import type { Store } from "../../store/store.ts";
import type { DoorHost, Sleeper } from "../types.ts";
import { TrackedAttached } from "./attached.ts";
import { DeclaredOwners } from "./declared.ts";
import type { HasFeatures } from "./features.ts";
import { type Grandfathering, NO_GRANDFATHERING } from "./grandfathering.ts";
import { Inputs } from "./inputs.ts";
import { AddressLeases, keptAddresses } from "./leases.ts";
import { KeyedLocks } from "./locks.ts";
import { MemberEvents } from "./member-events.ts";
import { MemberWatch, type MemberWatchOptions } from "./members.ts";
import { OverShare } from "./over-share.ts";
import type { FaultPlan, PlanContext } from "./plan-context.ts";
import type { HasRights } from "./rights.ts";
import type { State, StoredRecords } from "./state.ts";
import { TrackedRecords } from "./tracked-records.ts";
import { TrackedRows } from "./tracked-rows.ts";

export type ControllerLog = (
  level: "debug" | "info" | "warn" | "error",
  message: string,
  fields?: Readonly<Record<string, unknown>>,
) => void;

/** The settings of the predefined network `bridge`. */
export interface DefaultBridgeSettings {
  readonly enabled: boolean;
  /** Null: the first of weft0, weft1, ... that isn't used on the host. */
  readonly interfaceName: string | null;
  /** The gateway's address with the subnet's prefix length ("10.9.0.1/16"). Null: the subnet comes from a default pool. */
  readonly ipv4: string | null;
  /** The same for IPv6. Null: a ULA subnet, if `enableIpv6` is set. */
  readonly ipv6: string | null;
  readonly enableIpv6: boolean;
  readonly icc: boolean;
  readonly masquerade: boolean;
  readonly mtuBytes: number;
}

export interface ControllerOptions extends HasRights {
  readonly store: Store;
  readonly datapath: Datapath & Pick<DatapathService, "dumpBackends" | "dumpRemotes" | "adoptConnections" | "freeRules" | "isLimited">;
  readonly namespaces: NetworkNamespaces;
  readonly names: NameService;
  readonly drivers: Drivers;
  /** The host's forwarding and address translation. Absent: the daemon doesn't touch them, and networks have no egress. */
  readonly nat?: HostNat;
  readonly ipam: Ipam;
  /** The hosts that this host shares networks with. Absent: it can't be in a cluster. */
  readonly cluster?: ClusterView;
  /** Absent: the daemon neither creates nor changes the network `bridge`. */
  readonly defaultBridge?: DefaultBridgeSettings;
  /** The processes of sandboxes. Absent: the daemon doesn't track any. */
  readonly programs?: ProgramHost;
  /** Checks the health of services' members. Absent: members with a health check never serve. */
  readonly healthProbe?: HealthProbe;
  /** Absent: the daemon has no folder for the sockets of virtual machines. */
  readonly machines?: MachineHost;
  /** Absent: no sandbox gets its address from a DHCP server. */
  readonly dhcp?: DhcpClient;
  /** Whether sandboxes get an egress endpoint if their own networks have no gateway. */
  readonly egress?: boolean;
  readonly underlay: Underlay;
  /** Addresses of the DNS servers that the host itself asks. */
  readonly nameServers?: () => readonly string[];
  /** `listed`: the setting `door.private`, whose addresses allowlists don't keep from private sites. */
  readonly door?: { readonly listed: readonly string[] };
  /** The keys of peers. Absent: no peer has keys, so encrypted networks have no peers. */
  readonly keys?: KeyService;
  /** Faults between sandboxes. Absent: there are never any. */
  readonly faults?: FaultPlan;
  /** The addresses of names that sandboxes with limits have looked up. Absent: they are lost when the process ends. */
  readonly openNames?: OpenNames;
  /** Absent: nothing is older than a rule. */
  readonly grandfathering?: Grandfathering;
  /** Which implementation encrypts packets. Absent: none does. */
  readonly cipher?: () => CipherInfo;
  /** An absolute path. Its folder `netns` contains the sandboxes' namespaces. */
  readonly stateDir: string;
  readonly clock: Pick<Clock, "nowIso">;
  readonly randomBytes: (count: number) => Uint8Array;
  readonly log: ControllerLog;
}

/** Maintains the host's routes to other hosts' ranges of routed networks (upkeep/ranges.ts). */
export interface RangeRouter {
  /** The ranges whose packets arrive on uplinks. */
  readonly near: readonly NearRange[];
  /** Other programs' routes that the kernel prefers to ours. */
  readonly rivals: readonly KernelRoute[];
  /** How packets reach the ranges of other hosts, if they do. */
  readonly routes: readonly (RangeRoute & { readonly network: Id })[];
  routeOf(network: Id, subnet: string): RangeRoute | undefined;
  /** Makes the routes match the rows, if the networks' interfaces exist. */
  apply(): Promise<void>;
  /** Stops all work. The routes stay. */
  end(): Promise<void>;
}

export interface RemoteLocation {
  readonly networkId: Id;
  /** Address and port. */
  readonly vtep: string;
}

class PendingIds extends Set<Id> {
  /** Increases with every id removed from the set. */
  generation = 0;
  /** Called when an object was applied or removed again. */
  onApplied: (id: Id) => void = () => {};

  override delete(id: Id): boolean {
    this.generation = nextGeneration(this.generation);
    const deleted = super.delete(id);
    this.onApplied(id);
    return deleted;
  }
}

/** Programs whose start was reported and whose end wasn't, by their sandboxes' ids. EventLog updates it. */
class RunningPrograms extends DerivedMap<Id, ProgramRecord> {
  /** Increases with every start and end. */
  generation = 0;
  readonly #changed: () => void;

  constructor(changed: () => void) {
    super();
    this.#changed = changed;
  }

  override set(id: Id, program: ProgramRecord): this {
    const isStart = !this.has(id);
    super.set(id, program);
    if (isStart) this.#note();
    return this;
  }

  override delete(id: Id): boolean {
    const isEnd = super.delete(id);
    if (isEnd) this.#note();
    return isEnd;
  }

  #note(): void {
    this.generation = nextGeneration(this.generation);
    this.#changed();
  }
}

export type ViewedCluster = Omit<
  ClusterView,
  "createNetwork" | "removeNetwork" | "changeService" | "reportDrain" | "membersChanged" | "hostChanged" | "pools"
>;

/** What views can use: it answers, and changes nothing. */
export interface ViewContext extends PlanContext, HasFeatures {
  readonly state: StoredRecords;
  /** Ids of objects that are stored but not applied yet. Their names and addresses are in use, but calls don't show them. */
  readonly pending: ReadonlySet<Id> & { readonly generation: number };
  readonly cluster?: ViewedCluster;
  readonly host: Pick<DriverHost, "cipher"> & TunnelHost;
  readonly clock: Pick<Clock, "nowIso">;
  readonly namespaces: Pick<NetworkNamespaces, "inode" | "addresses" | "hostLinks" | "hostRouting" | "tcpConnections">;
  readonly programs?: Pick<ProgramHost, "alive" | "exit" | "find" | "inUse">;
  readonly running: ReadonlyMap<Id, ProgramRecord> & { readonly generation: number };
  readonly datapath: Pick<DatapathService, "dumpBackends">;
  readonly nat?: Pick<HostNat, "blocked" | "isUnconfined" | "skipsClusterPorts" | "warnings">;
  readonly names: Pick<
    NameService,
    "addressesOf" | "engineNames" | "extraHosts" | "foreignNames" | "isForgeable" | "namesOf" | "searchOf" | "warning" | "whereTo"
  >;
  readonly openNames: Pick<OpenNames, "find" | "of">;
  readonly ipam: Pick<Ipam, "usage">;
  readonly keys?: Pick<KeyService, "hasPeer" | "peers">;
  readonly machines?: Pick<MachineHost, "folder" | "userOf" | "hasPrograms">;
  readonly members: Pick<MemberWatch, "state" | "since" | "failure" | "sleep" | "isFallingAsleep" | "generation" | "canCheck">;
  readonly leases: Pick<AddressLeases, "asked">;
  readonly nameServers?: () => readonly string[];
  readonly egress?: boolean;
  readonly stateDir: string;
  /** The declared endpoints of other hosts, with their network and the VTEP that they are behind. */
  readonly remoteEndpoints: ReadonlyMap<Id, RemoteLocation>;
  readonly ranges: Omit<RangeRouter, "apply" | "end">;
  /** Warnings for the administrator, by subject. Each is deleted as soon as its cause is gone. */
  readonly warnings: ReadonlyMap<string, Diagnostic>;
  /** By the kind of members: "program", or a container engine. */
  readonly sleepers: ReadonlyMap<
    string,
    Pick<Sleeper, "whyNoSleep" | "keptNetwork"> & { readonly containers?: Pick<NonNullable<Sleeper["containers"]>, "pidOf" | "hostPorts"> }
  >;
}

/** The dependencies for applying records to the host and the engine. The records themselves aren't changed. */
export interface ApplyContext extends ViewContext {
  /** Null: the daemon is starting, or has no front door. */
  readonly door: { host: DoorHost | null; readonly listed: readonly string[]; readonly closed: Map<Id, true> };
  readonly datapath: ControllerOptions["datapath"];
  readonly namespaces: NetworkNamespaces;
  readonly names: NameService;
  readonly nat?: HostNat;
  readonly machines?: MachineHost;
  readonly cluster?: ClusterView;
  readonly log: ControllerLog;
  readonly locks: KeyedLocks;
  readonly remoteEndpoints: Map<Id, RemoteLocation>;
  readonly openPorts: Map<Id, readonly PublishedPort[]>;
  readonly store: Store;
  readonly ranges: RangeRouter;
  readonly attached: TrackedAttached;
  readonly warnings: HeldWarnings;
  readonly inputs: Inputs;
  readonly records: TrackedRecords;
  /** Absent: the host can't be in a cluster. */
  readonly rows?: TrackedRows;
  readonly absent: Map<Id, true>;
  /** What declarations are computed from. Only apply/settle.ts uses it. */
  readonly forPlan: PlanContext;
  readonly declared: DeclaredOwners;
  readonly overShare: OverShare;
  readonly spares: Map<Id, string>;
  readonly members: MemberWatch;
  readonly memberEvents: MemberEvents;
  readonly openNames: OpenNames;
}

/** What changes need in addition: the store, and addresses. */
export interface Context extends Omit<ApplyContext, keyof ControllerOptions>, Omit<ControllerOptions, "cipher" | "healthProbe" | "door"> {
  readonly door: ApplyContext["door"];
  readonly grandfathering: Grandfathering;
  readonly state: State;
  readonly pending: PendingIds;
  readonly running: RunningPrograms;
  readonly host: DriverHost;
  readonly leavingElsewhere: Map<Id, number>;
  readonly openNames: OpenNames;
  /** What container engines hold without a container, mostly for endpoints that they are about to create. */
  readonly leases: AddressLeases;
  readonly sleepers: Map<string, Sleeper>;
}

/** `memberChanged`, `yields`: as in MemberWatchOptions. `createRouter`: creates the RangeRouter. */
export function createContext(
  options: ControllerOptions,
  state: State,
  memberChanged: (context: Context, ...change: Parameters<MemberWatchOptions["changed"]>) => void,
  yields: (context: PlanContext, sandbox: Pick<SandboxRecord, "id" | "service">) => boolean,
  createRouter: (options: ControllerOptions, context: () => Context) => RangeRouter,
): Context {
  const { healthProbe: probe, openNames = new OpenNames(null, options.clock), programs } = options;
  const records = new TrackedRecords(state);
  const absent = new TrackedMap<Id, true>();
  state.onChange = (key, before, after) => {
    records.stored(key, before, after);
    if (after === undefined) absent.delete(key.slice(key.indexOf("/") + 1));
  };
  const context: Omit<Context, "forPlan"> = {
    ...options,
    state,
    grandfathering: options.grandfathering ?? NO_GRANDFATHERING,
    features: new Map(),
    further: { claims: new TrackedMap(), held: new TrackedMap() },
    locks: new KeyedLocks(),
    pending: new PendingIds(),
    running: new RunningPrograms(() => options.cluster?.membersChanged()),
    inputs: new Inputs(),
    records,
    ...(options.cluster && { rows: new TrackedRows(options.cluster) }),
    absent,
    declared: new DeclaredOwners(),
    remoteEndpoints: new TrackedMap(),
    openPorts: new TrackedMap(),
    leavingElsewhere: new TrackedMap(),
    ranges: createRouter(options, () => whole),
    attached: new TrackedAttached(),
    leases: new AddressLeases(keptAddresses(state)),
    members: new MemberWatch({
      ...(probe === undefined ? {} : { probe }),
      ...(programs === undefined ? {} : { watch: (process, onEnd) => programs.watch(process, onEnd) }),
      yields: (sandbox) => yields(whole.forPlan, sandbox),
      changed: (...change) => memberChanged(whole, ...change),
    }),
    memberEvents: new MemberEvents(),
    openNames,
    overShare: new OverShare(),
    spares: new TrackedMap(),
    sleepers: new Map(),
    door: { host: null, listed: options.door?.listed ?? [], closed: new TrackedMap() },
    warnings: new HeldWarnings(),
    host: {
      get networks() {
        return [...state.networks.values()];
      },
      underlay: options.underlay,
      get mtuElsewhere() {
        const others = options.cluster?.otherNodes() ?? [];
        return Math.min(...others.map(({ mtuBytes }) => mtuBytes || Number.POSITIVE_INFINITY));
      },
      get hasIpv6Alone() {
        const others = options.cluster?.otherNodes() ?? [];
        return others.some(({ addresses }) => addresses.every((address) => parseAddress(address).family === 6));
      },
      hasLink: (name) => options.namespaces.hasHostLink(name) || state.setAside.hasHostLink(name),
      get keptVnis() {
        return state.setAside.of("network").flatMap(({ name, recovered }) => recovered.vnis.map((vni) => ({ name, vni })));
      },
      links: () => options.namespaces.hostLinks(),
      cipher: options.cipher ?? (() => ({ by: "none", reason: "this daemon was started without one" })),
      randomBytes: options.randomBytes,
    },
  };
  const whole: Context = { ...context, forPlan: planContext(context) };
  return whole;
}

/** Replaces what doesn't track its readers by itself. */
function planContext({ cluster: _, ...context }: Omit<Context, "forPlan">): PlanContext {
  const { names, records, rows } = context;
  const state = records.records;
  const extraHosts: PlanContext["names"]["extraHosts"] = (sandbox) => {
    // They may have the address of a network's gateway.
    for (const { networkId } of sandbox.extraHosts.length === 0 ? [] : state.endpointsOfSandbox(sandbox.id)) state.networks.get(networkId);
    return names.extraHosts?.(sandbox) ?? [];
  };
  return { ...context, state, ...(rows && { cluster: rows }), names: { extraHosts } };
}

/** Null: deletes the warning. */
export function setWarning({ warnings }: Pick<ApplyContext, "warnings">, key: string, warning: Diagnostic | null): void {
  if (warning === null) warnings.delete(key);
  else warnings.set(key, warning);
}

/** The subject of the warning about a container's labels. */
export const labelWarning = (sandbox: Id): string => `labels/${sandbox}`;

/** The subject of the warning about a member that couldn't sleep or wake. */
export const sleepWarning = (sandbox: Id): string => `sleep/${sandbox}`;

/** 64 random hexadecimal digits. */
export const newId = (context: Pick<Context, "randomBytes">): Id => Buffer.from(context.randomBytes(32)).toString("hex");
