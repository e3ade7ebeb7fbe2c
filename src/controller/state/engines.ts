// What the controller remembers about container engines: what their plugins have registered, and which containers it has refused.

import type { Diagnostic } from "../../diagnostics/diagnostic.ts";
import type { DataFound, PlannedService } from "../../projects/data/mounts.ts";
import type { ComposeStart } from "../../records/compose-start.ts";
import type { ComposeNames } from "../../records/projects.ts";
import type { Id, NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { featureState } from "./features.ts";

/** A container engine has a network that leads to this one, perhaps for stopped containers. */
export interface NetworkHold {
  /** Returns how the engine releases it. Null: it currently can't, so the network can be removed by name, but not as an unused network. */
  readonly remedy: string | null;
}

/** A Compose project as Docker has it. The fields are those of DescribeProjectResponse in project.proto. */
export interface ComposeLayout {
  readonly services: LayoutService[];
  readonly networks: LayoutNetwork[];
  readonly hostAddresses: string[];
  readonly start?: ComposeStart;
}

export interface LayoutService extends Readonly<Record<"name" | "composeVersion" | "networkMode" | "sharesWith", string>> {
  readonly aliases: string[];
  readonly addresses: string[];
  readonly networks: string[];
  readonly lists: Readonly<Record<"key" | "network" | "text", string>>[];
  readonly extraHosts: Record<string, string>;
  readonly dnsServers: string[];
  readonly audited: boolean;
  readonly hasOlderRules: boolean;
  readonly hasData: boolean;
  readonly netAdmin: boolean;
  readonly hostAccess: string;
  readonly hasPorts: boolean;
  readonly preferredNetwork: string;
}

export interface LayoutNetwork extends Readonly<Record<"name" | "key" | "driver" | "ipamDriver" | "project", string>> {
  readonly ipv6: boolean;
  readonly pools: Readonly<Record<"subnet" | "gateway" | "ipRange", string>>[];
  readonly internal: boolean;
  readonly shared: boolean;
  readonly options: Record<string, string>;
}

/** The fields are those of Conversion in project.proto. */
export interface Conversion {
  readonly networks: string[];
  readonly file: string;
  readonly edits: string;
  readonly composeVersion: string;
}

/** See CheckFirewallRequest in proto/weft/v1/project.proto. */
export interface FirewallQuestion {
  readonly network: string;
  readonly addresses: readonly string[];
  readonly subnets: readonly string[];
}

/** See CheckFirewallResponse in proto/weft/v1/project.proto. */
export interface FirewallRules {
  readonly interfaceName: string;
  readonly interfaceChains: string[];
  readonly addresses: { readonly address: string; readonly chains: string[] }[];
  readonly zones: { readonly zone: string; readonly member: string }[];
}

/** See PlannedNetwork in proto/weft/v1/project.proto. */
export interface PlannedNetwork {
  readonly name: string;
  readonly driver: string;
  readonly options: Readonly<Record<string, string>>;
  readonly internal: boolean;
  readonly ipv4: boolean;
  readonly ipv6: boolean;
  readonly spansHosts: boolean;
  readonly subnets: readonly string[];
}

/** See CheckPortsRequest in proto/weft/v1/project.proto. */
export interface PortsQuestion {
  readonly networks: readonly PlannedNetwork[];
  readonly services: readonly { readonly name: string; readonly ingress: string; readonly domain: string }[];
}

/** See ClosingPorts in proto/weft/v1/project.proto. */
export interface ClosingPorts {
  readonly container: string;
  readonly ports: string;
  readonly firewall: string;
  readonly commands: string[];
  readonly admitted?: string;
}

/** See KeepRulesRequest in proto/weft/v1/project.proto. */
export interface Replacement {
  readonly project: string;
  readonly services: readonly string[];
  readonly networks: readonly string[];
  readonly done: boolean;
}

/** What `weft project convert` tells the daemon, and asks it. */
export interface Conversions {
  get(project: string): Conversion | null;
  /** Null forgets it. `keepsClosed`: see SetConversionRequest in proto/weft/v1/project.proto. */
  set(project: string, conversion: Conversion | null, keepsClosed?: boolean): Promise<void>;
  keepRules(replacement: Replacement): Promise<void>;
  /** Reports whether Weft closes or stops one of the project's containers for its allowlist. */
  isClosed(project: string): boolean;
  /** Why the network can't be recreated with `weft.ports.masquerade`, to follow "because". Null: it can. */
  masqueradeObstacle(names: ComposeNames, isForCluster: boolean, isShared?: boolean): Promise<string | null>;
  firewallRules(question: FirewallQuestion): Promise<FirewallRules>;
  closingPorts(question: PortsQuestion): Promise<ClosingPorts[]>;
}

/** What only the plugin of a container engine knows and does. */
export interface EnginePlugin {
  hostWarnings(): readonly Diagnostic[];
  containerWarnings?(sandbox: SandboxRecord): readonly Diagnostic[];
  networkWarning?(network: NetworkRecord): Diagnostic | undefined;
  /** Returns the addresses that users have chosen for containers, which may be stopped. Undefined: the engine isn't on the network. */
  staticAddresses?(network: Id): readonly string[] | undefined;
  /** Returns the network that was created for the engine's network with this name. */
  networkCalled?(name: string): Id | undefined;
  /** Calls `noteListed` with what the engine has now, if that is known. `mayWait`: for a moment, until the engine answers. */
  listProjects?(mayWait: boolean): Promise<void>;
  /** Also describes projects that use none of Weft's networks. Rejects if the engine doesn't answer. */
  layoutOfProject?(project: string): Promise<ComposeLayout>;
  /** Returns what would count as data in these services' containers, by the service's name. `folder`: their project's. */
  plannedDataPaths?(services: readonly PlannedService[], folder: string): ReadonlyMap<string, DataFound>;
  readonly conversions?: Conversions;
  /** Called when a user has created or removed a network with `--docker`. Never rejects. */
  sharingChanged?(): Promise<void>;
  /** Reports whether there is anything for `forgetProject`. */
  remembersProject?(name: string): boolean;
  /** Forgets what the plugin remembers of a project that a user has removed. */
  forgetProject?(name: string): Promise<void>;
}

interface Engines {
  readonly plugins: EnginePlugin[];
  /** Return why container engines still need a network. */
  readonly networkHolds: ((network: NetworkRecord) => NetworkHold | null)[];
  /** Return to which networks this host should have no route, because container engines couldn't create their own part of them. */
  readonly routelessNetworks: ((id: Id) => boolean)[];
  /** Return the gateway addresses that container engines have chosen for an overlay. */
  readonly gateways: ((id: Id) => readonly string[])[];
  /** The services that containers couldn't join, by their sandboxes' ids. */
  readonly refusedContainers: Map<Id, string>;
}

export const enginesOf = featureState(
  (): Engines => ({ plugins: [], networkHolds: [], routelessNetworks: [], gateways: [], refusedContainers: new Map() }),
);
