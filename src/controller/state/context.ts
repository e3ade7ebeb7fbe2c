// The dependencies and state that the controller's operations share. Functions that need only a few fields name them: Pick<Context,
// "state">.
import type { Clock } from "../../base/clock.ts";
import type { ClusterView } from "../../cluster/view.ts";
import type { DatapathService } from "../../datapath/datapath-api.ts";
import type { Datapath, Declaration } from "../../datapath/declarations.ts";
import type { CipherInfo } from "../../datapath/messages.ts";
import type { DhcpClient } from "../../dhcp/types.ts";
import type { NameService } from "../../dns/names.ts";
import type { DriverHost, Drivers, Underlay } from "../../drivers/driver.ts";
import type { Ipam } from "../../ipam/ipam.ts";
import type { AddressProbe } from "../../ipam/probe/prober.ts";
import type { KeyService } from "../../keys/key-service.ts";
import type { MachineHost } from "../../machines/served.ts";
import type { HostNat, NearRange } from "../../nat/types.ts";
import { parseAddress } from "../../net/address.ts";
import type { Prefix } from "../../net/prefix.ts";
import type { HealthProbe } from "../../netns/health-probe.ts";
import type { NetworkNamespaces } from "../../netns/namespaces.ts";
import type { ProgramHost } from "../../netns/programs.ts";
import { LedNames } from "../../policy/led-names.ts";
import { NameChecks } from "../../policy/name-checks.ts";
import { OpenNames } from "../../policy/open-names.ts";
import type { PlacedStation } from "../../policy/stations.ts";
import type { Id, NetworkRecord, ProgramRecord, PublishedPort, SandboxRecord } from "../../records/records.ts";
import type { KernelRoute } from "../../routes/changes.ts";
import type { RangeRoute } from "../../routes/range-routes.ts";
import type { Store } from "../../store/store.ts";
import type { DoorHost, Sleeper } from "../types.ts";
import { AskedNames } from "./asked-names.ts";
import { DeclaredOwners } from "./declared.ts";
import { followed, followedRecords, Hidden, notePolicies, noteRecord } from "./followed.ts";
import { InputMap, Inputs } from "./inputs.ts";
import { LastAddresses } from "./last-addresses.ts";
import { LastConnections } from "./last-connections.ts";
import { AddressLeases, keptAddresses } from "./leases.ts";
import { KeyedLocks } from "./locks.ts";
import { MemberEvents } from "./member-events.ts";
import { MemberWatch, type MemberWatchOptions } from "./members.ts";
import { OVER_SHARE, OverShare } from "./over-share.ts";
import { type Caller, type Destination, Refusals } from "./refusals.ts";
import type { HasRights } from "./rights.ts";
import type { State, StoredRecords } from "./state.ts";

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

export interface FaultPlan {
  /** What the current faults need from the data path. Null: there are none. `placed`: whom they can affect. */
  declaration(placed: () => readonly PlacedStation[]): Declaration | null;
  /** The id of a fault that lets no such connection work. `network`: the id of the one that has these addresses. */
  cutting?(way: Readonly<Record<"network" | "client" | "server" | "protocol", string> & { port: number }>): string | null;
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
  /** The keys of peers. Absent: no peer has keys, so encrypted networks have no peers. */
  readonly keys?: KeyService;
  /** Faults between sandboxes. Absent: there are never any. */
  readonly faults?: FaultPlan;
  /** The addresses of names that sandboxes with limits have looked up. Absent: they are lost when the process ends. */
  readonly openNames?: OpenNames;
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

export interface RemotePlace {
  readonly networkId: Id;
  /** Address and port. */
  readonly vtep: string;
}

/** A container engine has a network that leads to this one, perhaps for stopped containers. */
export interface NetworkHold {
  /** Returns how the engine releases it. Null: it currently can't, so the network can be removed by name, but not as an unused network. */
  readonly remedy: string | null;
}

/** What only the plugin of a container engine knows and does. */
export interface EnginePlugin {
  hostWarnings(): readonly string[];
  containerWarnings?(sandbox: SandboxRecord): readonly string[];
  networkWarning?(network: NetworkRecord): string | undefined;
  /** Called when a user has created or removed a network with `--docker`. Never rejects. */
  sharingChanged?(): Promise<void>;
}

class PendingIds extends Set<Id> {
  /** Increases with every id removed from the set. */
  generation = 0;
  /** Called when an object was applied or removed again. */
  onApplied: (id: Id) => void = () => {};

  override delete(id: Id): boolean {
    this.generation++;
    const deleted = super.delete(id);
    this.onApplied(id);
    return deleted;
  }
}

/** Programs whose start was reported and whose end wasn't, by their sandboxes' ids. EventLog updates it. */
class RunningPrograms extends Map<Id, ProgramRecord> {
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
    this.generation++;
    this.#changed();
  }
}

/** What views can use: it answers, and changes nothing. */
export interface ViewContext extends HasRights {
  readonly state: StoredRecords;
  readonly drivers: Drivers;
  /** Ids of objects that are stored but not applied yet. Their names and addresses are in use, but calls don't show them. */
  readonly pending: ReadonlySet<Id> & { readonly generation: number };
  readonly cluster?: Omit<
    ClusterView,
    "createNetwork" | "removeNetwork" | "changeService" | "reportDrain" | "membersChanged" | "hostChanged" | "pools"
  >;
  readonly underlay: Underlay;
  readonly host: Pick<DriverHost, "cipher">;
  readonly clock: Pick<Clock, "nowIso">;
  readonly namespaces: Pick<NetworkNamespaces, "inode" | "addresses" | "hostLinks" | "hostRouting" | "tcpConnections">;
  readonly programs?: Pick<ProgramHost, "alive" | "exit" | "find">;
  readonly running: ReadonlyMap<Id, ProgramRecord> & { readonly generation: number };
  readonly datapath: Pick<DatapathService, "dumpBackends">;
  readonly nat?: Pick<HostNat, "warnings" | "obstacleTo">;
  readonly names: Pick<NameService, "extraHosts" | "namesOf" | "warning">;
  readonly ipam: Pick<Ipam, "usage">;
  readonly keys?: Pick<KeyService, "hasPeer" | "peers">;
  readonly machines?: Pick<MachineHost, "folder" | "userOf">;
  readonly members: Pick<MemberWatch, "state" | "since" | "failure" | "sleep" | "generation">;
  readonly leases: Pick<AddressLeases, "asked">;
  readonly nameServers?: () => readonly string[];
  readonly egress?: boolean;
  readonly stateDir: string;
  /** The declared endpoints of other hosts, with their network and the VTEP that they are behind. */
  readonly remoteEndpoints: ReadonlyMap<Id, RemotePlace>;
  /** The ports that this host opens for cluster services, if it can't open all of them. */
  readonly openPorts: ReadonlyMap<Id, readonly PublishedPort[]>;
  /** Endpoints that are leaving their services, as reported by other hosts, with their `since`. Newer rows replace this. */
  readonly leavingElsewhere: ReadonlyMap<Id, number>;
  readonly ranges: Omit<RangeRouter, "apply" | "end">;
  /** The subnets that this host is attached to apart from its networks, and its addresses there, as last seen. */
  readonly attached: {
    readonly subnets: readonly Prefix[];
    readonly addresses: readonly string[];
    /** Of the parents of ipvlan networks, by their names. */
    readonly macs: ReadonlyMap<string, string>;
  };
  /** Warnings for the administrator, by subject. Each is deleted as soon as its cause is gone. */
  readonly warnings: ReadonlyMap<string, string>;
  /** Kubernetes namespaces whose policies allow nothing here, because they need more rules than there is room for (policy/shares.ts). */
  readonly overShare: ReadonlySet<string>;
  /** The ids of the cluster's hosts with which this one needs keys. */
  readonly keyPartners: ReadonlySet<string>;
  /** The names of hosts about which nothing was known when a network or service got its subnets or ports here, by its id. */
  readonly unaskedHosts: ReadonlyMap<Id, Unasked>;
  /** By the kind of members: "program", or a container engine. */
  readonly sleepers: ReadonlyMap<
    string,
    Pick<Sleeper, "obstacle"> & { readonly containers?: Pick<NonNullable<Sleeper["containers"]>, "pidOf" | "hostPorts"> }
  >;
  readonly enginePlugins: readonly EnginePlugin[];
  readonly refusals: Pick<Refusals<Destination>, "of">;
  readonly refusedCallers: Pick<Refusals<Caller>, "of">;
}

/** What declarations are computed from (plan/owners.ts). */
export type PlanContext = ViewContext &
  Pick<ApplyContext, "absent" | "declared" | "openNames" | "overShare"> &
  Pick<ControllerOptions, "faults">;

/** The dependencies for applying records to the host and the engine. The records themselves aren't changed. */
export interface ApplyContext extends ViewContext {
  readonly datapath: ControllerOptions["datapath"];
  readonly namespaces: NetworkNamespaces;
  readonly names: NameService;
  readonly nat?: HostNat;
  readonly machines?: MachineHost;
  readonly cluster?: ClusterView;
  readonly log: ControllerLog;
  readonly locks: KeyedLocks;
  readonly remoteEndpoints: Map<Id, RemotePlace>;
  readonly openPorts: Map<Id, readonly PublishedPort[]>;
  /** Since when ports of the front door that other programs had are free, in milliseconds since 1970. */
  readonly freeSince: Map<string, number>;
  readonly store: Store;
  readonly ranges: RangeRouter;
  readonly attached: { subnets: readonly Prefix[]; addresses: readonly string[]; macs: ReadonlyMap<string, string> };
  /** The limits of `--bandwidth` that this daemon has applied, by sandbox. */
  readonly bandwidths: Map<Id, string>;
  /** The same for return routes, as JSON. Empty: they are unknown. */
  readonly returnRoutes: Map<Id, string>;
  readonly warnings: Map<string, string>;
  readonly keyPartners: Set<string>;
  readonly unaskedHosts: Map<Id, Unasked>;
  readonly inputs: Inputs;
  readonly hidden: Hidden;
  /** Endpoints without an interface: an engine hasn't moved it yet, or their namespace is gone. */
  readonly absent: InputMap<true>;
  /** What declarations are computed from. Only apply/settle.ts uses it. */
  readonly followed: PlanContext;
  readonly declared: DeclaredOwners;
  readonly overShare: OverShare;
  readonly members: MemberWatch;
  readonly memberEvents: MemberEvents;
  /** Of members that are leaving. */
  readonly lastConnections: LastConnections;
  readonly openNames: OpenNames;
  readonly nameChecks: NameChecks;
  readonly ledNames: LedNames;
  readonly askedNames: AskedNames;
  readonly refusals: Refusals<Destination>;
  readonly refusedCallers: Refusals<Caller>;
  /** Work that closes names of a sandbox that exceeds its share (apply/name-shares.ts), or refuses to for a while. */
  readonly closingNames: Map<Id, Promise<void>>;
}

/** What changes need in addition: the store, and addresses. */
export interface Context extends Omit<ApplyContext, keyof ControllerOptions>, ControllerOptions {
  readonly state: State;
  readonly pending: PendingIds;
  readonly running: RunningPrograms;
  readonly host: DriverHost;
  readonly leavingElsewhere: Map<Id, number>;
  readonly openNames: OpenNames;
  /** MAC and link-local addresses of endpoints that aren't stored yet: "<network id or link> <address>". */
  readonly reservedAddresses: Set<string>;
  readonly lastAddresses: LastAddresses;
  /** How many calls are about to put sandboxes on a network, which keep this host on it. */
  readonly hostUsers: Map<Id, number>;
  /** What container engines hold without a container, mostly for endpoints that they are about to create. */
  readonly leases: AddressLeases;
  /** The services that containers couldn't join, by their sandboxes' ids. */
  readonly refusedContainers: Map<Id, string>;
  /** When services that labels made were first seen without members, or with domains that none of them asks for. By id, in ms. */
  readonly unclaimedSince: Map<Id, number>;
  readonly sleepers: Map<string, Sleeper>;
  /** The members that are being woken, with the ports at which clients wait for them. */
  readonly waking: Map<Id, { readonly ports: Set<string>; readonly done: Promise<void> }>;
  /** Null: the daemon is starting, or has no front door. */
  readonly door: { host: DoorHost | null };
  /** Null: the daemon is starting. Addresses on macvlan and ipvlan networks are assigned without regard to the host and its LAN. */
  readonly lan: { probe: AddressProbe | null };
  /** When a DHCP server that hasn't answered is asked again, by endpoint. */
  readonly leaseAttempts: Map<Id, number>;
  /** `meet` resolves when what was just attached to these networks reaches the other hosts on them, or after some seconds. */
  readonly others: { meet: (networks: readonly Pick<NetworkRecord, "id">[]) => Promise<void> };
  readonly enginePlugins: EnginePlugin[];
  /** Return why container engines still need a network. */
  readonly networkHolds: ((network: NetworkRecord) => NetworkHold | null)[];
  /** Return to which networks this host should have no route, because container engines couldn't create their own part of them. */
  readonly routelessNetworks: ((id: Id) => boolean)[];
}

/** `memberChanged`, `yields`: as in MemberWatchOptions. `createRouter`: creates the RangeRouter. */
export function createContext(
  options: ControllerOptions,
  state: State,
  memberChanged: (context: Context, ...change: Parameters<MemberWatchOptions["changed"]>) => void,
  yields: (context: Context, sandbox: Pick<SandboxRecord, "id" | "service">) => boolean,
  createRouter: (options: ControllerOptions, context: () => Context) => RangeRouter,
): Context {
  const { healthProbe: probe, openNames = new OpenNames(null, options.clock), programs } = options;
  const inputs = new Inputs();
  const hidden = new Hidden(state, inputs);
  const absent = new InputMap<true>(inputs, "absent.has");
  state.onChange = (key, before, after) => {
    const id = key.slice(key.indexOf("/") + 1);
    if (!hidden.has(id) && !notePolicies(inputs, key, before, after)) noteRecord(inputs, key, before, after);
    if (after === undefined) absent.delete(id);
  };
  const context: Omit<Context, "followed"> = {
    ...options,
    state,
    locks: new KeyedLocks(),
    pending: new PendingIds(),
    running: new RunningPrograms(() => options.cluster?.membersChanged()),
    reservedAddresses: new Set(),
    ...{ inputs, hidden, absent, declared: new DeclaredOwners() },
    remoteEndpoints: new InputMap(inputs, "remoteEndpoints.has"),
    openPorts: new InputMap(inputs, "openPorts.get"),
    leavingElsewhere: new InputMap(inputs, "leavingElsewhere.get"),
    ranges: createRouter(options, () => whole),
    attached: { subnets: [], addresses: [], macs: new Map() },
    bandwidths: new Map(),
    returnRoutes: new Map(),
    lan: { probe: null },
    leaseAttempts: new Map(),
    lastAddresses: new LastAddresses(),
    hostUsers: new Map(),
    leases: new AddressLeases(keptAddresses(state)),
    members: new MemberWatch({
      ...(probe === undefined ? {} : { probe }),
      ...(programs === undefined ? {} : { watch: (process, onEnd) => programs.watch(process, onEnd) }),
      yields: (sandbox) => yields(whole, sandbox),
      touched: (id) => inputs.changed(`members.state ${id}`),
      changed: (...change) => memberChanged(whole, ...change),
    }),
    memberEvents: new MemberEvents(),
    lastConnections: new LastConnections((host, { message }) =>
      options.log("warn", "stopping members of services without asking a host for its connections to them", { host, error: message }),
    ),
    openNames,
    nameChecks: new NameChecks(openNames),
    ledNames: new LedNames(options.clock),
    askedNames: new AskedNames(),
    overShare: new OverShare(inputs),
    refusals: new Refusals(options.clock),
    refusedCallers: new Refusals(options.clock),
    closingNames: new Map(),
    refusedContainers: new Map(),
    unclaimedSince: new Map(),
    sleepers: new Map(),
    waking: new Map(),
    door: { host: null },
    others: { meet: async () => {} },
    freeSince: new Map(),
    enginePlugins: [],
    networkHolds: [],
    routelessNetworks: [],
    warnings: new Map(),
    keyPartners: new Set(),
    unaskedHosts: new Map(),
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
  const whole: Context = { ...context, followed: followedContext(context, inputs, hidden) };
  return whole;
}

/** The context as computations see it. */
function followedContext(context: Omit<Context, "followed">, inputs: Inputs, hidden: Hidden): PlanContext {
  const { absent, attached, cluster, keys, leavingElsewhere, members, names, openPorts, overShare, ranges, remoteEndpoints, underlay } =
    context;
  const state = followedRecords(context.state, inputs, hidden);
  return {
    ...context,
    state,
    ...(cluster && { cluster: followed(cluster, "cluster", inputs) }),
    ...(keys && { keys: followed(keys, "keys", inputs) }),
    absent: followed(absent, "absent", inputs),
    attached: followed(attached, "attached", inputs),
    leavingElsewhere: followed(leavingElsewhere, "leavingElsewhere", inputs),
    members: followed(members, "members", inputs),
    openPorts: followed(openPorts, "openPorts", inputs),
    ranges: followed(ranges, "ranges", inputs),
    remoteEndpoints: followed(remoteEndpoints, "remoteEndpoints", inputs),
    underlay: followed(underlay, "underlay", inputs),
    get overShare() {
      inputs.note(OVER_SHARE);
      return overShare;
    },
    names: {
      extraHosts: (sandbox) => {
        // They may have the address of a network's gateway.
        for (const { networkId } of sandbox.extraHosts.length === 0 ? [] : state.endpointsOfSandbox(sandbox.id))
          state.networks.get(networkId);
        return names.extraHosts?.(sandbox) ?? [];
      },
      namesOf: (address) => names.namesOf?.(address) ?? [],
      warning: (id) => names.warning?.(id) ?? null,
    },
  };
}

interface Unasked {
  readonly hosts: readonly string[];
  readonly at: string;
}

/** The subject of the warning about a container's labels. */
export const labelWarning = (sandbox: Id): string => `labels/${sandbox}`;

/** The subject of the warning about a member that couldn't sleep or wake. */
export const sleepWarning = (sandbox: Id): string => `sleep/${sandbox}`;

/** 64 random hexadecimal digits. */
export const newId = (context: Pick<Context, "randomBytes">): Id => Buffer.from(context.randomBytes(32)).toString("hex");
