// What a controller knows about the capabilities of programs in namespaces that Weft hasn't created (plan/veths.ts).
import type { SandboxRecord } from "../../records/records.ts";

export interface ContainerRights {
  /** Whether the administrator trusts all of them. */
  readonly areTrusted: boolean;
  /** Returns why a program in the sandbox may have NET_ADMIN. Null: none can, or a veth adds no risk. Undefined: nothing is known. */
  riskOf(sandbox: SandboxRecord): string | null | undefined;
  /** Returns the pid of a process with NET_ADMIN for each of these namespaces that has one, by their inodes. */
  netAdmins(inodes: readonly number[]): ReadonlyMap<number, number>;
  /** The MACs of the veths in a namespace. */
  vethMacs(namespacePath: string): Promise<readonly string[]>;
  /** Reports whether a namespace has an id for the host's, or for that of the veths' other ends. It keeps them after its veths are gone. */
  leadsToHost(namespacePath: string): Promise<boolean>;
}

export interface HasRights {
  /** Absent: no container gets a veth. */
  readonly rights?: ContainerRights;
}

const UNKNOWN: ContainerRights = {
  areTrusted: false,
  riskOf: () => undefined,
  netAdmins: () => new Map(),
  vethMacs: async () => [],
  leadsToHost: async () => false,
};

export const rightsOf = ({ rights }: HasRights): ContainerRights => rights ?? UNKNOWN;
