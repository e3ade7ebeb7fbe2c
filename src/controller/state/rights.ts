// What a controller knows about the capabilities of programs in namespaces that Weft hasn't created (plan/veths.ts).
import type { SandboxRecord } from "../../records/records.ts";
import type { ViewContext } from "./context.ts";

export interface ContainerRights {
  /** Whether the administrator trusts all of them. */
  readonly areTrusted: boolean;
  /** Returns why a program in the sandbox may have NET_ADMIN. Null: none can. Undefined: nothing is known. */
  riskOf(sandbox: SandboxRecord): string | null | undefined;
  /** Returns the pid of a process with NET_ADMIN for each of these namespaces that has one, by their inodes. */
  netAdmins(inodes: readonly number[]): ReadonlyMap<number, number>;
  /** The MACs of the veths in a namespace. */
  vethMacs(namespacePath: string): Promise<readonly string[]>;
}

export type HasRights = Pick<ViewContext, "namespaces">;

const UNKNOWN: ContainerRights = { areTrusted: false, riskOf: () => undefined, netAdmins: () => new Map(), vethMacs: async () => [] };

/** By the namespaces that they are about, which all contexts of a controller have in common. */
const learned = new WeakMap<object, ContainerRights>();

export const rightsOf = ({ namespaces }: HasRights): ContainerRights => learned.get(namespaces) ?? UNKNOWN;

/** Until this is called, no container gets a veth. */
export const learnRights = ({ namespaces }: HasRights, rights: ContainerRights): void => void learned.set(namespaces, rights);
