// The programs of an embedded host. A program is a virtual machine to the controller, so it gets its name, addresses, allowlists and
// services like any other sandbox. Its guest is a TCP stack in this process.
//
//   sockets (calls.ts) ─ a stack for each NIC (nics.ts) ─ engine
//         `─ names (lookup.ts) ─ the sandbox's resolver
import type { Weft } from "../../api/library.ts";
import { systemTimers, within } from "../../base/clock.ts";
import { forbidden, WeftError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { CnmController } from "../../controller/controller.ts";
import type { NamedAttachment } from "../../dns/names.ts";
import type { MachineLease } from "../../machines/lease.ts";
import { parseAddress } from "../../net/address.ts";
import { machineSockets } from "../../net/machine-sockets.ts";
import type { Id } from "../../records/records.ts";
import { isProgram } from "../../records/roles.ts";
import { compiledModule } from "../../tcp/module.ts";
import { Multihomed } from "../../tcp/multihomed.ts";
import { atExit } from "../at-exit.ts";
import type { PortableIo } from "../datapath-io.ts";
import type { MachineChannel } from "../io/machine-channel.ts";
import type { Program, ProgramOptions } from "../library/program.ts";
import type { PortableNames } from "../stations/names.ts";
import type { MemoryNamespaces } from "../stations/namespaces.ts";
import { callsOf } from "./calls.ts";
import type { FollowedMachines } from "./leases.ts";
import { type Asker, lookUp } from "./lookup.ts";
import { ProgramNics } from "./nics.ts";
import { sandboxRequest } from "./options.ts";

/** No kernel sends a program's last data after it has closed, so closing waits for that. */
const DRAIN_MS = 2000;

export interface ProgramsParts {
  readonly controller: Pick<CnmController, "sandboxes" | "nameRecords">;
  readonly io: PortableIo;
  readonly machines: FollowedMachines;
  readonly names: PortableNames;
  readonly namespaces: MemoryNamespaces;
  readonly log: Logger;
}

interface Running {
  readonly namespacePath: string;
  readonly sockets: Multihomed;
  readonly nics: ProgramNics;
  close(): Promise<void>;
}

export class Programs {
  readonly #parts: ProgramsParts;
  readonly #running = new Map<Id, Running>();
  #isClosed = false;
  #forgetExit: (() => void) | undefined;

  constructor(parts: ProgramsParts) {
    this.#parts = parts;
    parts.machines.onChange = (id) => this.#follow(id);
    parts.namespaces.abortConnections = async (path, peers) => {
      const program = [...this.#running.values()].find(({ namespacePath }) => namespacePath === path);
      return program?.sockets.abortTo(peers.map((peer) => parseAddress(peer))) ?? 0;
    };
  }

  /** Removes the programs of an earlier process, so that their names and ports are free again. */
  async removeLeftovers(): Promise<void> {
    const { controller, log } = this.#parts;
    for (const { sandbox } of controller.sandboxes.list()) {
      if (!isProgram(sandbox)) continue;
      await controller.sandboxes
        .remove(sandbox.id, true)
        .catch((error: Error) => log.error({ sandbox: sandbox.name, err: error }, "cannot remove a program that has ended"));
    }
  }

  /** It goes through the API, which checks the request. */
  async create(api: Pick<Weft, "sandbox">, options: ProgramOptions): Promise<Program> {
    const request = sandboxRequest(options);
    compiledModule();
    this.#checkOpen();
    const { id, name } = (await api.sandbox.create(request)).sandbox!;
    this.#checkOpen();
    const sockets = new Multihomed();
    const nics = new ProgramNics(sockets, (error) => this.#parts.log.error({ sandbox: name, err: error }, "TCP has failed"));
    let closed: Promise<void> | undefined;
    const close = (): Promise<void> => {
      closed ??= this.#close(id, sockets);
      return closed;
    };
    const { namespacePath } = this.#parts.controller.sandboxes.inspect(id).sandbox;
    this.#running.set(id, { namespacePath, sockets, nics, close });
    this.#forgetExit ??= atExit(() => this.#resetAll());
    this.#follow(id);
    const asker = this.#askerOf(id, nics);
    return {
      ...callsOf(sockets, (wanted) => lookUp(asker, wanted)),
      name,
      get addresses() {
        return nics.addresses;
      },
      close,
      [Symbol.asyncDispose]: close,
    };
  }

  async closeAll(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#running.values()].map((program) => program.close())).finally(this.#forgetExit);
  }

  /** Tells the peers at once, as a kernel would for a process that exits. After a signal, their hosts find out (ended-programs.ts). */
  #resetAll(): void {
    for (const { sockets } of this.#running.values()) sockets.close();
    this.#parts.io.forwardNow();
  }

  #checkOpen(): void {
    if (this.#isClosed) throw forbidden("the host is closed: start another with startHost()");
  }

  async #close(id: Id, sockets: Multihomed): Promise<void> {
    await within(systemTimers, DRAIN_MS, sockets.drained());
    // Somebody else has removed the sandbox.
    if (!this.#running.delete(id)) return;
    sockets.close();
    // The engine forwards the last segments in its next round.
    await new Promise(setImmediate);
    await this.#parts.controller.sandboxes.remove(id, true).catch((error: unknown) => {
      if (!(error instanceof WeftError && error.code === "NOT_FOUND")) throw error;
    });
  }

  /** Unlike the API's view, this has an endpoint that is being connected. */
  #endpointsOf(id: Id): NamedAttachment[] {
    return this.#parts.controller.nameRecords.attachments(id).filter(({ endpoint }) => endpoint.card !== undefined);
  }

  #follow(id: Id): void {
    const program = this.#running.get(id);
    if (program === undefined) return;
    const leases = this.#parts.machines.leases.get(id);
    if (leases === undefined) {
      this.#running.delete(id);
      program.sockets.close();
    }
    const nics = new Map<MachineChannel, MachineLease>();
    for (const { endpoint } of this.#endpointsOf(id)) {
      const channel = this.#parts.io.machineAt(machineSockets(endpoint.card!.path).stream);
      const lease = leases?.get(endpoint.interfaceName!);
      if (channel !== undefined && lease !== undefined) nics.set(channel, lease);
    }
    program.nics.update(nics);
  }

  #askerOf(id: Id, nics: ProgramNics): Asker {
    const { names } = this.#parts;
    return {
      resolver: names.resolverOf(id),
      addresses: () => nics.addresses,
      search: () => nics.search,
      networks: () => this.#endpointsOf(id).map(({ network }) => network.name),
      spansHosts: () => this.#endpointsOf(id).some(({ network }) => network.cluster),
      knows: (name) => names.addressesOf(id, name).length > 0,
      hasAllowlist: () => names.isRestricted(id),
    };
  }
}
