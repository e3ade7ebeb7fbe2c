// Starts the workers of shards, and starts them again when they die. Descriptors belong to this thread, and the next worker gets them with
// the frames waiting in them. Only frames that the worker had already taken are lost.
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { WeftError } from "../base/errors.ts";
import { FAULTS_MIB } from "../config/defaults.ts";
import { descriptorsOf, openHandover, socketsOf, type UnderlaySockets } from "../ports/underlay.ts";
import type { Captures } from "./capture/captures.ts";
import type { Changes } from "./changes.ts";
import type { DatapathState, Settings, ShardHandle } from "./datapath-state.ts";
import type { Esp } from "./esp.ts";
import type { Notice, PortHandover } from "./messages.ts";
import { handoverOf, LOST } from "./open-ports.ts";
import { handoversFor, rowsFor } from "./placement.ts";
import { learnedMemory } from "./shard/shard-learned.ts";
import { ShardClient } from "./shard-client.ts";
import { TableSync } from "./sync/table-sync.ts";
import { PORT_INDEXES } from "./tables/ports.ts";
import { BETWEEN_WORKERS, type HostPort } from "./tables/underlay-ports.ts";

/** If a worker keeps dying, an administrator has to look into it. */
const RESTARTS_MAX = 5;
const RESTART_WAIT_MS = 200;

const hostPort = ({ address, port, sourcePorts, errorsFd }: UnderlaySockets): HostPort => ({
  name: `underlay/${address}`,
  address,
  framing: "vxlan",
  udpPort: port,
  vxlanPort: port,
  sourcePorts,
  errors: errorsFd === null ? null : `path-errors/${address}`,
});

export class ShardSupervisor {
  readonly #state: DatapathState;
  readonly #captures: Captures;
  readonly #esp: Esp;
  readonly #changes: Changes;
  readonly #onNotice: (client: ShardClient | null, notice: Notice) => void;
  /** The memory through which workers exchange what they learn; null: there is only one. */
  #learned: SharedArrayBuffer | null = null;
  /** The socket that the first worker reads, and the socket with which others pass datagrams on to it. */
  #handover: readonly number[] = [];

  constructor(
    state: DatapathState,
    captures: Captures,
    esp: Esp,
    changes: Changes,
    onNotice: (client: ShardClient | null, notice: Notice) => void,
  ) {
    this.#state = state;
    this.#captures = captures;
    this.#esp = esp;
    this.#changes = changes;
    this.#onNotice = onNotice;
  }

  /** Starts the workers without ports and tables. */
  async startClients(settings: Omit<Settings, "startedAt">): Promise<ShardClient[]> {
    this.#learned = settings.workers === 1 ? null : learnedMemory(settings.workers);
    const started = await Promise.allSettled(Array.from({ length: settings.workers }, (_, number) => this.#startClient(settings, number)));
    const clients = started.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
    const failure = started.find((result) => result.status === "rejected");
    if (failure === undefined) return clients;
    await Promise.all(clients.map((client) => client.stop()));
    throw failure.reason;
  }

  async #startClient(settings: Omit<Settings, "startedAt">, number: number): Promise<ShardClient> {
    const { stateDir, wholeFrames = true, relayMbit = 0, delayedMib = FAULTS_MIB, crypto = "auto", flowsPath = null } = settings.options;
    let client: ShardClient | null = null;
    client = await ShardClient.start(this.#state.io, {
      module: settings.module,
      fdbSlots: settings.fdbSlots,
      spinUs: settings.spinUs,
      delayedBytes: Math.floor((delayedMib * 2 ** 20) / settings.workers),
      wholeFrames,
      fastPath: settings.fastPath.flows !== null,
      secondPort: settings.options.secondPort === true,
      relayMbit,
      crypto,
      trapsFolder: settings.options.savesTraps === false ? null : join(stateDir, "traps"),
      flowsPath: number === 0 ? flowsPath : null,
      number,
      workers: settings.workers,
      learned: this.#learned,
      onNotice: (notice) => this.#onNotice(client, notice),
      onDeath: (error) => this.#died(client, error),
    });
    return client;
  }

  /** Opens the underlay, and hands it to prepared workers with all ports and tables. */
  async start(settings: Settings, clients: readonly ShardClient[]): Promise<void> {
    const state = this.#state;
    const { rows, openPorts, log } = state;
    const shards: ShardHandle[] = [];
    try {
      await this.#openSockets(settings);
      openPorts.placement.workers = settings.workers;
      rows.hostPorts.hasHandover = settings.workers > 1;
      rows.hostPorts.setUnderlays(state.underlays.map(hostPort));
      for (const port of await openPorts.reopen(openPorts.lost, log)) openPorts.set(port);
      for (const [number, client] of clients.entries()) shards.push(await this.#startShard(number, client));
      state.updateParentFilters();
      state.shards = shards;
    } catch (error) {
      for (const client of clients) if (!client.dead) await client.stop().catch(() => {}); // it died in the meantime
      await this.#closeSockets();
      throw error;
    }
  }

  async #openSockets({ options, addresses, vxlanPort, workers }: Settings): Promise<void> {
    const opened: UnderlaySockets[] = [];
    const warn = (message: string): void => this.#state.log("warn", message);
    try {
      for (const address of addresses) {
        opened.push(
          await this.#state.io.openUnderlay(options.underlayNamespacePath ?? null, address, vxlanPort, process.pid, warn, workers),
        );
      }
      if (workers > 1) this.#handover = openHandover();
    } finally {
      this.#state.underlays = opened;
    }
  }

  async #closeSockets(): Promise<void> {
    const fds = [...this.#state.underlays.flatMap(descriptorsOf), ...this.#handover];
    this.#state.underlays = [];
    this.#handover = [];
    await this.#state.io.close(fds);
  }

  /**
   * Has other workers take over with these settings. If that fails, workers with the former settings continue, and the reason is thrown.
   * If the former addresses are gone too, the workers only connect the sandboxes of this host, until the next call.
   */
  async replace(settings: Settings): Promise<void> {
    const former = this.#state.requireSettings();
    const clients = await this.startClients(settings);
    const restart = async (next: Settings): Promise<void> => await this.start(next, await this.startClients(next));
    // Known flows to other hosts have the former address as their source.
    await this.#state.fastPath.judgeAnew(null, async () => {
      await this.stop();
      await this.#state.io.close(this.#loseKeys());
      try {
        await this.start(settings, clients);
      } catch (error) {
        await restart(former).catch(() => restart({ ...former, addresses: [] }));
        throw error;
      } finally {
        this.#captures.updateEngine().catch(() => undefined);
      }
    });
  }

  /**
   * Drops the associations after the first worker has ended, however it ended: the next one would repeat their nonces (esp.ts). Returns
   * ESP's sockets, which the caller closes before any change needs their ports.
   */
  #loseKeys(): number[] {
    const orphaned = this.#esp.forgetPorts();
    // A peer that has to send first has no associations yet, but needs a socket again.
    if (this.#changes.dropAssociations() || orphaned.length > 0) this.#esp.report({ kind: "lost" });
    return orphaned;
  }

  /** Ends the workers and closes the underlay. */
  async stop(): Promise<void> {
    for (const { client } of this.#state.shards) {
      await client.stop().catch((error: Error) => this.#state.log("warn", error.message)); // it died in the meantime
    }
    await this.#closeSockets();
    this.#state.shards = [];
  }

  /** Gives a worker its sockets, the open ports and the tables of the desired state. */
  async #startShard(number: number, client: ShardClient): Promise<ShardHandle> {
    const { rows, desired } = this.#state;
    const image = rowsFor(number, rows.image(desired, this.#captures.selection));
    const sync = new TableSync(client, rows.indexes, () => (number === 0 ? this.#esp.allKeys() : []));
    if (number === 0) await client.request({ kind: "expectHandshakes", senders: this.#esp.allSenders() });
    await sync.become(image, { release: [], attach: this.#portsFor(number) });
    return { number, client, sync };
  }

  #portsFor(number: number): PortHandover[] {
    const { rows, openPorts, underlays } = this.#state;
    const attach = underlays.flatMap((sockets): PortHandover[] => {
      const { name, errors } = hostPort(sockets);
      const { fds, errorsFd } = socketsOf(sockets, number);
      const receiving = { port: this.#state.portIndex(name), kind: "udp" as const, fds: [...fds] };
      if (errors === null || errorsFd === null) return [receiving];
      return [receiving, { port: this.#state.portIndex(errors), kind: "icmp", fds: [errorsFd] }];
    });
    const [reading, sending] = this.#handover;
    if (reading !== undefined && sending !== undefined) {
      const port = this.#state.portIndex(BETWEEN_WORKERS);
      if (number === 0) attach.push({ port, kind: "handover", fds: [reading] });
      else attach.push({ port, kind: "packet", fds: [sending], sendsOnly: true });
    }
    const indexes = rows.indexes.of(PORT_INDEXES);
    const open = openPorts.all.filter(({ fd }) => fd !== LOST).map((port) => handoverOf(port, indexes));
    return [...attach, ...handoversFor(number, open)];
  }

  #died(client: ShardClient | null, error: WeftError): void {
    const state = this.#state;
    state.log("error", error.message);
    const shard = state.shards.find((one) => one.client === client);
    if (state.settings === null || shard === undefined) return; // the function that was starting it gets the error
    const orphaned = shard.number === 0 ? this.#loseKeys() : [];
    state.serially(async () => {
      await this.#state.io.close(orphaned);
      if (!state.shards.includes(shard)) return; // `replace` was about to replace it
      for (let attempt = 1; state.settings !== null; attempt++) {
        try {
          await this.#restart(state.settings, shard.number);
          state.log("warn", "the datapath worker was started again", { attempt });
          return;
        } catch (failure) {
          state.log("error", `cannot start the datapath worker again: ${(failure as Error).message}`, { attempt });
          if (attempt === RESTARTS_MAX) return;
          await sleep(RESTART_WAIT_MS * attempt);
        }
      }
    });
  }

  async #restart(settings: Settings, number: number): Promise<void> {
    const state = this.#state;
    for (const port of await state.openPorts.reopen(state.openPorts.lost, state.log)) state.openPorts.set(port);
    const client = await this.#startClient(settings, number);
    try {
      const next = await this.#startShard(number, client);
      state.shards = state.shards.map((one) => (one.number === number ? next : one));
    } catch (error) {
      if (!client.dead) await client.stop().catch(() => {}); // it died in the meantime
      throw error;
    }
    state.updateParentFilters();
    this.#captures.updateEngine().catch(() => undefined);
  }
}
