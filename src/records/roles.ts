// The roles of networks, and the policy of each role. Callers ask for the policy of a network and never compare names.
import { invalidArgument } from "../base/errors.ts";
import type { NetworkRecord, NetworkRole, SandboxRecord } from "./records.ts";

export interface RolePolicy {
  /** The daemon creates it, and users can't remove it. */
  readonly isPredefined: boolean;
  /** `network prune` removes it when it has no endpoints. */
  readonly isPrunable: boolean;
  /** Sandboxes join and leave it automatically, and `sandbox inspect` doesn't list it. */
  readonly isAutomatic: boolean;
  /** The name service answers the names of its sandboxes. */
  readonly resolvesNames: boolean;
  /** Users can choose addresses and aliases of endpoints. */
  readonly allowsChoice: boolean;
}

const USER: RolePolicy = { isPredefined: false, isPrunable: true, isAutomatic: false, resolvesNames: true, allowsChoice: true };

export const POLICIES: Readonly<Record<NetworkRole, RolePolicy>> = {
  user: USER,
  /** `bridge`, the network for sandboxes that don't name one. As in Docker, it resolves no names and addresses can't be chosen. */
  default: { ...USER, isPredefined: true, isPrunable: false, resolvesNames: false, allowsChoice: false },
  /** `host` and `none`. */
  builtin: { ...USER, isPredefined: true, isPrunable: false },
  /** `weft_gwbridge`, which gives sandboxes on overlays egress. */
  egress: { ...USER, isPrunable: false, isAutomatic: true },
  /** An overlay that the hosts of a cluster use to pass on clients of published ports. Outside a cluster, it has no use. */
  ingress: { ...USER, isPrunable: false },
};

export const ROLES = Object.keys(POLICIES) as readonly NetworkRole[];

/** The name of the default network. */
export const DEFAULT_BRIDGE = "bridge";
/** Docker's alias for `bridge` in requests. */
export const DEFAULT_NETWORK = "default";
export const EGRESS_NETWORK = "weft_gwbridge";

const RESERVED: ReadonlyMap<string, NetworkRole> = new Map([
  [DEFAULT_BRIDGE, "default"],
  [DEFAULT_NETWORK, "default"],
  ["host", "builtin"],
  ["none", "builtin"],
  [EGRESS_NETWORK, "egress"],
]);

/** The role that a network gets when it is created. */
export function roleOf({ name, ingress }: Pick<NetworkRecord, "name" | "ingress">): NetworkRole {
  return RESERVED.get(name) ?? (ingress ? "ingress" : "user");
}

/** The policy of the network's role. */
export const policyOf = ({ role }: Pick<NetworkRecord, "role">): RolePolicy => POLICIES[role];

/**
 * Reports whether the hosts of a cluster use this network to pass on clients of published ports. If so, each host has an interface on it.
 */
export const isMesh = ({ role, cluster }: Pick<NetworkRecord, "role" | "cluster">): boolean => role === "ingress" && cluster;

/** Reports whether the network gives sandboxes on overlays egress. */
export const isEgress = ({ role }: Pick<NetworkRecord, "role">): boolean => role === "egress";

/** On networks created for one of Docker's, with its id. */
export const DOCKER_NETWORK_LABEL = "com.docker.network.id";
/** Reports whether the network was created for one of Docker's, such as a Compose project's. Only that host's Docker knows it. */
export const isMadeForDocker = ({ labels }: Pick<NetworkRecord, "labels">): boolean => DOCKER_NETWORK_LABEL in labels;
/** The id of that Docker network. Undefined: there is none, or a user has given the label another value. */
export const dockerIdOf = ({ labels }: Pick<NetworkRecord, "labels">): string | undefined =>
  /^[0-9a-f]{64}$/.exec(labels[DOCKER_NETWORK_LABEL] ?? "")?.[0];
/** Of `weft network create --docker`. */
export const DOCKER_LABEL = "weft.docker";

/** Marks the sandbox of a program on an embedded host, which ends with its process. */
export const PROGRAM_LABEL = "weft.program";
/** Reports whether the sandbox is such a program's. */
export const isProgram = ({ machine, labels = {} }: Partial<Pick<SandboxRecord, "machine" | "labels">>): boolean =>
  machine !== undefined && PROGRAM_LABEL in labels;

/** Throws INVALID_ARGUMENT if that label has an invalid value. */
export function checkDockerLabel(labels: Readonly<Record<string, string>>): void {
  const value = labels[DOCKER_LABEL] ?? "";
  if (!["", "true", "false"].includes(value)) throw invalidArgument(`invalid value "${value}" for ${DOCKER_LABEL}: use true or false`);
}

/** Reports whether each host's Docker gets a network that leads to this one. */
export const isSharedWithDocker = ({ labels }: Pick<NetworkRecord, "labels">): boolean =>
  ["", "true"].includes(labels[DOCKER_LABEL] ?? "false");
