// What Weft reads of the networks and containers in Docker's API. Go writes null for empty lists and maps.
import type { Mount } from "../../projects/data/mounts.ts";
import type { Labels } from "../../projects/labels.ts";

/** An endpoint, as its network lists it. */
export interface MemberAnswer {
  readonly Name: string;
  readonly EndpointID: string;
  readonly IPv4Address?: string;
  readonly IPv6Address?: string;
}

type PoolAnswer = Readonly<{ Subnet?: string; IPRange?: string; Gateway?: string; AuxiliaryAddresses?: Labels | null }>;

export interface NetworkAnswer {
  readonly Id: string;
  readonly Name: string;
  readonly Driver: string;
  readonly Created?: string;
  readonly Internal?: boolean;
  readonly EnableIPv4?: boolean;
  readonly EnableIPv6?: boolean;
  /** The network of a swarm's published ports. */
  readonly Ingress?: boolean;
  readonly Labels?: Labels | null;
  readonly Options?: Labels | null;
  readonly IPAM?: { readonly Driver?: string; readonly Config?: readonly PoolAnswer[] | null } | null;
  /** All endpoints, including those without a container. A list of networks leaves these out. */
  readonly Containers?: Readonly<Record<string, MemberAnswer>> | null;
}

/** An endpoint, as its container lists it. A container that has never run may have no ids here. */
export interface EndpointAnswer {
  readonly NetworkID?: string;
  readonly EndpointID?: string;
  readonly IPAddress?: string;
  readonly IPPrefixLen?: number;
  /** Empty on internal networks. */
  readonly Gateway?: string;
  readonly IPv6Gateway?: string;
  readonly GlobalIPv6Address?: string;
  readonly GlobalIPv6PrefixLen?: number;
  /** A list of containers leaves them out. */
  readonly Aliases?: readonly string[] | null;
  readonly Links?: readonly string[] | null;
  readonly IPAMConfig?: { readonly IPv4Address?: string; readonly IPv6Address?: string } | null;
  readonly DriverOpts?: object | null;
  readonly GwPriority?: number;
}

export interface Connected {
  /** By the networks' names. */
  readonly NetworkSettings?: { readonly Networks?: Readonly<Record<string, EndpointAnswer>> | null } | null;
}

export interface Listed extends Connected {
  readonly Id: string;
  readonly Names?: readonly string[] | null;
  readonly State: string;
  readonly Labels?: Labels | null;
  readonly Image?: string;
  readonly ImageID?: string;
  readonly ImageManifestDescriptor?: { readonly platform?: { readonly architecture?: string; readonly variant?: string } | null } | null;
  readonly Created?: number;
  readonly HostConfig?: { readonly NetworkMode?: string };
  readonly Ports?: readonly { readonly PrivatePort: number; readonly Type: string; readonly IP?: string }[] | null;
  readonly Mounts?: readonly Mount[] | null;
}

type Texts = readonly string[] | null;
/** By the container's port: "80/tcp". */
export type Bindings = Readonly<Record<string, readonly { readonly HostIp?: string; readonly HostPort?: string }[] | null>> | null;

/** The answer of `docker inspect`. */
export interface Inspected {
  readonly Id: string;
  readonly Name: string;
  readonly Created?: string;
  readonly Image: string;
  readonly Config: {
    readonly Hostname: string;
    readonly Labels: Labels | null;
    readonly StopSignal?: string;
    readonly ExposedPorts?: Readonly<Record<string, object>> | null;
  };
  readonly State?: {
    readonly Status?: string;
    readonly Running?: boolean;
    readonly Paused?: boolean;
    readonly Pid?: number;
    /** Why its last start failed. */
    readonly Error?: string;
    readonly StartedAt?: string;
    readonly Health?: {
      readonly Status: string;
      readonly FailingStreak?: number;
      /** The last checks, the oldest first. */
      readonly Log?: readonly { readonly ExitCode?: number; readonly Output?: string }[] | null;
    } | null;
  };
  readonly HostConfig?: {
    readonly NetworkMode?: string;
    readonly PidMode?: string;
    readonly Privileged?: boolean;
    readonly CapAdd?: Texts;
    readonly AutoRemove?: boolean;
    readonly PortBindings?: Bindings;
    readonly PublishAllPorts?: boolean;
    readonly RestartPolicy?: { readonly Name: string };
    readonly ExtraHosts?: Texts;
    readonly VolumesFrom?: Texts;
    readonly Dns?: Texts;
    readonly DnsSearch?: Texts;
    readonly DnsOptions?: Texts;
  };
  readonly NetworkSettings?: NonNullable<Connected["NetworkSettings"]> & { readonly Ports?: Bindings; readonly SandboxKey?: string };
}

export const isRunning = ({ State }: Listed): boolean => State === "running" || State === "paused";

/** Reports whether it stays off until somebody starts it. */
export const isStopped = ({ State }: Listed): boolean => State === "exited" || State === "created";

/** As an ISO time. Docker's list cuts off the fraction, so this is the end of that second. */
export const createdAt = ({ Created }: Listed): string | undefined =>
  Created === undefined ? undefined : new Date(Created * 1000 + 999).toISOString();

export const endpointsOf = (container: Connected | null): EndpointAnswer[] => Object.values(container?.NetworkSettings?.Networks ?? {});

/** Links add names such as "/app/db". */
export const nameOf = ({ Id, Names }: Listed): string => Names?.find((name) => name.lastIndexOf("/") === 0)?.slice(1) ?? Id;

/** The id or name of the container whose namespace this one uses, as with Compose's `network_mode: service:vpn`. */
export const ownerOf = ({ HostConfig }: Pick<Listed, "HostConfig">): string | undefined =>
  /^container:(.+)$/.exec(HostConfig?.NetworkMode ?? "")?.[1];

/** That container in a list. */
export function ownerAmong(all: readonly Listed[], container: Listed): Listed | undefined {
  const owner = ownerOf(container);
  return owner === undefined ? undefined : all.find((one) => nameOf(one) === owner || one.Id.startsWith(owner));
}

export const MODES = ["bridge", "host", "none"];
/** The names of its networks, without Docker's predefined ones. */
export const userNetworksOf = (one: Connected): string[] =>
  Object.keys(one.NetworkSettings?.Networks ?? {}).filter((name) => !MODES.includes(name));
