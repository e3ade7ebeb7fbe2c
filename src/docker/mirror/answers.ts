// What Weft reads of the networks and lists of containers in Docker's API. Go writes null for empty lists and maps.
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
  readonly Internal?: boolean;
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
  /** Empty on internal networks. */
  readonly Gateway?: string;
  readonly IPv6Gateway?: string;
  readonly GlobalIPv6Address?: string;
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
  readonly HostConfig?: { readonly NetworkMode?: string };
}

export const endpointsOf = (container: Connected | null): EndpointAnswer[] => Object.values(container?.NetworkSettings?.Networks ?? {});

/** Links add names such as "/app/db". */
export const nameOf = ({ Id, Names }: Listed): string => Names?.find((name) => name.lastIndexOf("/") === 0)?.slice(1) ?? Id;

/** The id or name of the container whose namespace this one uses, as with Compose's `network_mode: service:vpn`. */
export const ownerOf = ({ HostConfig }: Pick<Listed, "HostConfig">): string | undefined =>
  /^container:(.+)$/.exec(HostConfig?.NetworkMode ?? "")?.[1];
