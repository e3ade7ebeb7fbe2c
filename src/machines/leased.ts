// Keeps the DHCP and router advertisements of each machine's NICs in line with its leases. Subclasses add what depends on the host.
import { rmdirSync, rmSync } from "node:fs";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import { monitorPath } from "../net/machine-sockets.ts";
import type { Id } from "../records/records.ts";
import { MachineServices, type MachineServicesOptions } from "./machines.ts";
import type { MachineHost, MachineService } from "./served.ts";

export interface LeasedMachinesOptions extends MachineServicesOptions {
  readonly folder: string;
}

export abstract class LeasedMachines implements MachineHost {
  readonly folder: string;
  readonly #services: MachineServices;
  /** The ids of the services for each machine, one for each NIC. */
  readonly #served = new Map<Id, readonly string[]>();

  constructor(options: LeasedMachinesOptions) {
    this.folder = options.folder;
    this.#services = new MachineServices(options);
  }

  abstract userOf(uid: number): number;

  async serve(id: Id, namespacePath: string, { leases }: MachineService): Promise<void> {
    const ids = [...leases.keys()].map((interfaceName) => `${id}/${interfaceName}`);
    const before = this.#served.get(id) ?? [];
    this.#served.set(id, ids);
    await Promise.all(before.filter((one) => !ids.includes(one)).map((one) => this.#services.close(one)));
    for (const [interfaceName, lease] of leases) await this.#services.open(`${id}/${interfaceName}`, namespacePath, interfaceName, lease);
  }

  warning(id: Id, name: string): Diagnostic | null {
    return (this.#served.get(id) ?? []).flatMap((one) => this.#services.warning(one, name) ?? [])[0] ?? null;
  }

  removeFolder(folder: string): void {
    try {
      rmSync(monitorPath(folder), { force: true });
      rmdirSync(folder);
    } catch {
      // It is gone already, or its owner keeps other files there.
    }
  }

  async close(id: Id): Promise<void> {
    const ids = this.#served.get(id) ?? [];
    this.#served.delete(id);
    await Promise.all(ids.map((one) => this.#services.close(one)));
  }

  /** Stops serving all machines. */
  async closeAll(): Promise<void> {
    await Promise.all([...this.#served.keys()].map((id) => this.close(id)));
  }
}
