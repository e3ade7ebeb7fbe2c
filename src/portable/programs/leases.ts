// The services for virtual machines, which also keep each machine's leases for the program that takes its place.
import type { MachineService } from "../../machines/served.ts";
import type { Id } from "../../records/records.ts";
import { PortableMachines } from "../stations/machines.ts";

export class FollowedMachines extends PortableMachines {
  readonly hasPrograms = true;
  /** Absent: the sandbox has ended. */
  readonly leases = new Map<Id, MachineService["leases"]>();
  onChange = (_id: Id): void => {};

  override async serve(id: Id, namespacePath: string, service: MachineService): Promise<void> {
    await super.serve(id, namespacePath, service);
    this.leases.set(id, service.leases);
    this.onChange(id);
  }

  override async close(id: Id): Promise<void> {
    if (this.leases.delete(id)) this.onChange(id);
    await super.close(id);
  }
}
