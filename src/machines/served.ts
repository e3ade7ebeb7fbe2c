// The interface between the controller and the services for virtual machines. Neither imports the other's code.
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { Id } from "../records/records.ts";
import type { MachineLease } from "./lease.ts";

export type { MachineLease } from "./lease.ts";

/** Serves virtual machines from inside their sandboxes' namespaces. */
export interface MachineHost {
  /** The folder for their NICs' sockets, with a subfolder for each machine. */
  readonly folder: string;
  /** Whether it runs programs in its own process, as machines. */
  readonly hasPrograms?: boolean;
  /** Returns the id that a user has in the daemon's namespace. */
  userOf(uid: number): number;
  /** Replaces what is served to the machine. */
  serve(id: Id, namespacePath: string, service: MachineService): Promise<void>;
  /** Returns why the machine doesn't get its addresses; null: no known reason. */
  warning(id: Id, name: string): Diagnostic | null;
  /** Removes the folder of a machine that is gone, with the socket that QEMU has created there. */
  removeFolder(folder: string): void;
  /** Stops serving it. An unknown id isn't an error. */
  close(id: Id): Promise<void>;
}

export interface MachineService {
  /** By the name of the NIC's service interface. */
  readonly leases: ReadonlyMap<string, MachineLease>;
  /** The interface whose addresses the machine has for the host, and the machine's own addresses. Null: it has no such interface. */
  readonly egress: { readonly interfaceName: string; readonly addresses: readonly string[] } | null;
}
