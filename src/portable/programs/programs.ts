// The programs of an embedded host. A program is a virtual machine to the controller, so it gets its name, addresses, allowlists and
// services like any other sandbox. Its guest is a TCP stack in this process.
//
//   sockets (calls.ts) ─ a stack for each NIC (nics.ts) ─ engine
//         `─ names (lookup.ts) ─ the sandbox's resolver
import type { Weft } from "../../api/library.ts";
import { addressSpaceLimitBytes } from "../../base/address-space.ts";
import { systemTimers, within } from "../../base/clock.ts";
import { forbidden, notFound, WeftError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import type { Cluster } from "../../cluster/cluster.ts";
import type { CnmController } from "../../controller/controller.ts";
import type { NamedAttachment } from "../../dns/names.ts";
import type { Faults } from "../../faults/faults.ts";
import type { IsMeant } from "../../faults/resets.ts";
import type { MachineLease } from "../../machines/lease.ts";
import { parseAddress } from "../../net/address.ts";
import { machineSockets } from "../../net/machine-sockets.ts";
import type { Id } from "../../records/records.ts";
import { isProgram } from "../../records/roles.ts";
import type { Connections } from "../../tcp/connections.ts";
import { Context } from "../../tcp/context.ts";
import { compiledModule } from "../../tcp/module.ts";
import type { Multihomed } from "../../tcp/multihomed.ts";
import { atExit } from "../at-exit.ts";
import type { PortableIo } from "../datapath-io.ts";
import type { MachineChannel } from "../io/machine-channel.ts";
import type { Program, ProgramOptions } from "../library/program.ts";
import type { PortableNames } from "../stations/names.ts";
import type { MemoryNamespaces } from "../stations/namespaces.ts";
import { type Calls, callsOf } from "./calls.ts";
import { Forwarding } from "./forwarding/forwarding.ts";
import type { FollowedMachines } from "./leases.ts";
import { type Asker, lookUp } from "./lookup.ts";
import { ProgramNics } from "./nics.ts";
import { sandboxRequest } from "./options.ts";
import { ResettableSockets } from "./resets.ts";

/** No kernel sends a program's last data after it has closed, so closing waits for that. */
const DRAIN_MS = 2000;

export interface ProgramsParts {
  readonly controller: Pick<CnmController, "sandboxes" | "nameRecords">;
  readonly cluster: Pick<Cluster, "self">;
  readonly io: PortableIo;
  readonly faults: Pick<Faults, "refusing">;
  readonly machines: FollowedMachines;
  readonly names: PortableNames;
  readonly namespaces: MemoryNamespaces;
  readonly log: Logger;
}

interface Running {
  readonly namespacePath: string;
  readonly sockets: ResettableSockets;
  readonly forwarding: Forwarding;
  readonly nics: ProgramNics;
  remove(): Promise<void>;
}

export class Programs {
  readonly #parts: ProgramsParts;
  readonly #running = new Map<Id, Running>();
  /** The host's. Stacks, jobs and the resolver's sockets outlive the calls that start them, so they mustn't get a caller's. */
  readonly #context = new Context();
  #isClosed = false;
  /** Those that ran when the host began to close. */
  #last: readonly Running[] = [];
  #forgetExit: (() => void) | undefined;

  constructor(parts: ProgramsParts) {
    this.#parts = parts;
    parts.machines.onChange = (id) => this.#follow(id);
    parts.namespaces.abortConnections = async (path, peers) =>
      this.#at(path)?.sockets.abortTo(peers.map((peer) => parseAddress(peer))) ?? 0;
    parts.namespaces.checkLocalServer = async (path, port, timeoutMs) =>
      (await this.#at(path)?.forwarding.checkServer(port, timeoutMs)) ?? false;
  }

  #at(path: string): Running | undefined {
    return [...this.#running.values()].find(({ namespacePath }) => namespacePath === path);
  }

  /** Resets the connections that the fault with this id selects. */
  resetConnections(isMeant: IsMeant, fault: string): void {
    for (const { sockets } of this.#running.values()) sockets.reset(isMeant, `fault ${fault} has reset the connection`);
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
  create(api: Pick<Weft, "sandbox">, options: ProgramOptions): Promise<Program> {
    return this.#context.run(() => this.#create(api, options));
  }

  async #create(api: Pick<Weft, "sandbox">, options: ProgramOptions): Promise<Program> {
    const request = sandboxRequest(options);
    compiledModule();
    this.#checkOpen();
    const { id, name } = (await api.sandbox.create(request).catch((error: unknown) => this.#explain(error))).sandbox!;
    this.#checkOpen();
    const sockets = new ResettableSockets((handshake) => this.#parts.faults.refusing(handshake));
    const nics = new ProgramNics(sockets, (error) => this.#parts.log.error({ sandbox: name, err: error }, "TCP has failed"));
    const asker = this.#askerOf(id, nics);
    const calls = callsOf(sockets, (wanted) => this.#context.run(() => lookUp(asker, wanted)));
    const forwarding = new Forwarding(calls);
    let removed: Promise<void> | undefined;
    const remove = (): Promise<void> => {
      forwarding.close();
      removed ??= this.#context.run(() => this.#remove(id, sockets, nics));
      return removed;
    };
    const close = (): Promise<void> => remove().finally(() => sockets.close());
    const { namespacePath } = this.#parts.controller.sandboxes.inspect(id).sandbox;
    this.#running.set(id, { namespacePath, sockets, forwarding, nics, remove });
    this.#forgetExit ??= atExit(() => this.#hangUpAll());
    this.#follow(id);
    try {
      // Under a limit, it fails now instead of refusing its clients later. Otherwise a program without connections needs no memory.
      if (addressSpaceLimitBytes() !== null) for (const connections of nics.connections) connections.reserveMemory();
    } catch (error) {
      await close();
      throw error;
    }
    const own = {
      name,
      forward: forwarding.forward.bind(forwarding),
      serve: forwarding.serve.bind(forwarding),
      get addresses() {
        return nics.addresses;
      },
      close,
      [Symbol.asyncDispose]: close,
    };
    // A spread would read the agents, which throws on some runtimes.
    return Object.defineProperties(calls, Object.getOwnPropertyDescriptors(own)) as Calls & typeof own;
  }

  /** Returns none for a sandbox that is no program. */
  connectionsOf(id: Id): Connections[] {
    return this.#running.get(id)?.nics.connections ?? [];
  }

  /** Removes their sandboxes. Their sockets stay until `destroySockets`. */
  async removeAll(): Promise<void> {
    this.#isClosed = true;
    this.#last = [...this.#running.values()];
    await Promise.all(this.#last.map((program) => program.remove())).finally(this.#forgetExit);
  }

  /** This comes last, because a client such as pg throws when it loses its connection. The host would then stay in its cluster. */
  destroySockets(): void {
    for (const { sockets } of this.#last) sockets.close();
  }

  /** Tells the peers at once, as a kernel would for a process that exits. After a signal, their hosts find out (ended-programs.ts). */
  #hangUpAll(): void {
    for (const { nics } of this.#running.values()) nics.hangUp();
    this.#parts.io.forwardNow();
  }

  #explain(error: unknown): never {
    if (!(error instanceof WeftError && error.code === "NOT_FOUND" && this.#parts.cluster.self === null)) throw error;
    throw notFound(`${error.message} (this host is in no cluster: call cluster.join() first to use a cluster's)`);
  }

  #checkOpen(): void {
    if (this.#isClosed) throw forbidden("the host is closed: start another with startHost()");
  }

  async #remove(id: Id, sockets: Multihomed, nics: ProgramNics): Promise<void> {
    await within(systemTimers, DRAIN_MS, sockets.drained());
    // Somebody else has removed the sandbox.
    if (!this.#running.delete(id)) return;
    nics.hangUp();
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
      program.forwarding.close();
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
      meansContainer: (name) => names.meansContainer(id, name),
    };
  }
}
