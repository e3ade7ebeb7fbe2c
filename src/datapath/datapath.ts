// The data path as the rest of the daemon sees it (datapath-api.ts). It accepts declarations, keeps interfaces and tables in line with
// them, and answers questions about both. Its parts share one DatapathState:
//
//   changes            applies declarations
//   repair             recreates deleted interfaces
//   shard-supervisor   starts the worker with its sockets, and replaces it if it dies
//   esp                sockets and keys of ESP
//   captures           what the engine copies, and for whom
//
// This file handles start, stop and the questions. The data path only deals with Ethernet and VTEPs, not with addresses, routes and subnets
// of interfaces.
import { availableParallelism } from "node:os";
import { ABI_VERSION } from "../../wasm/shared/abi.ts";
import { MEMORY_LENGTH } from "../../wasm/shared/layout.ts";
import { FDB_SLOTS_DEFAULT, FDB_SLOTS_MAX, RULE_MAX } from "../../wasm/shared/limits.ts";
import { VXLAN_PORT } from "../../wasm/shared/protocol.ts";
import { systemClock, systemTimers } from "../base/clock.ts";
import { forbidden, invalidArgument } from "../base/errors.ts";
import { SerialQueue } from "../base/serial-queue.ts";
import { SPIN_US_DEFAULT, SPIN_US_MAX, WORKERS_MAX } from "../config/defaults.ts";
import type { SocketAddress } from "../net/socket-address.ts";
import { isIpv6 } from "../net/text.ts";
import { AdoptedTaps } from "../ports/adopted-taps.ts";
import { isOfHost } from "../ports/tap.ts";
import { addressBytes } from "./address-codec.ts";
import { Calls } from "./calls.ts";
import { Captures } from "./capture/captures.ts";
import { Changes } from "./changes.ts";
import { adoptConnections, dumpRemotes } from "./connections.ts";
import type {
  AssociationEntry,
  AuditReport,
  BackendEntry,
  CaptureOptions,
  DatapathInfo,
  DatapathOptions,
  DatapathService,
  DatapathStats,
  DeclaredMtus,
  EspListener,
  EspTransport,
  FdbEntry,
  LimitedConnection,
  NeighborEntry,
  Refusal,
  RelayEntry,
  StopOptions,
  TraceOptions,
  TraceResult,
  VtepEntry,
  WatchedChanges,
} from "./datapath-api.ts";
import { DatapathState, type Settings, type ShardHandle } from "./datapath-state.ts";
import type { Declaration, DeclareOptions } from "./declarations.ts";
import { dumpAssociations, dumpBackends, dumpFdb, dumpNeighbors, dumpRelays, listVteps } from "./dumps.ts";
import { Esp } from "./esp.ts";
import { Attachments } from "./fast-path/attachments.ts";
import { fastPathExceptions } from "./fast-path/exceptions.ts";
import { byEngine, loadFastPath } from "./fast-path/load.ts";
import type { HandshakeSender } from "./handshakes/envelope.ts";
import type { DatapathIo } from "./io.ts";
import { KERNEL_IO } from "./kernel-io.ts";
import { missingText } from "./macvlan-parents.ts";
import type { Notice } from "./messages.ts";
import { joinedOf } from "./multicast/joined.ts";
import { Snooping } from "./multicast/snooping.ts";
import { closePorts, type OpenPort } from "./open-ports.ts";
import { readRefusals } from "./refusals.ts";
import { Repair } from "./repair.ts";
import type { ShardClient } from "./shard-client.ts";
import { ShardSupervisor } from "./shard-supervisor.ts";
import { readStats } from "./stats.ts";
import { limits, restricts } from "./tables/allowlists.ts";
import { domains } from "./tables/domains.ts";
import { HOST_INDEXES } from "./tables/hosts.ts";
import { ports } from "./tables/ports.ts";
import { rules } from "./tables/rules.ts";
import { runTrace } from "./trace/tracer.ts";
import { WaitingDatagrams } from "./waiting-datagrams.ts";
import { ConnectionWatch, type WatchOptions } from "./watched/watch.ts";

/**
 * Sleeping in epoll adds about 30 us to a round trip, two to three times the kernel's own latency. The poller only spins within a few
 * milliseconds of traffic, so it costs an idle daemon nothing.
 */
const AUDIT_INTERVAL_S_DEFAULT = 60;

/** Workers that have nothing to forward yet. */
interface Prepared {
  readonly settings: Omit<Settings, "startedAt">;
  readonly clients: readonly ShardClient[];
}

export class WeftDatapath implements DatapathService {
  readonly #state = new DatapathState();
  readonly #captures = new Captures(this.#state);
  readonly #esp = new Esp(this.#state, this.#captures);
  readonly streams = this.#esp.streams;
  readonly #changes = new Changes(this.#state, this.#captures, this.#esp);
  readonly #repair = new Repair(this.#state);
  readonly #supervisor = new ShardSupervisor(this.#state, this.#captures, this.#esp, this.#changes, (client, notice) =>
    this.#notice(client, notice),
  );
  readonly #attachments = new Attachments((...line) => this.#state.log(...line));
  readonly #traces = new SerialQueue();
  readonly #connections = new ConnectionWatch(this.#state);
  /** Clients that wait for sleeping services. */
  readonly calls = new Calls(this.#state);
  readonly #snooping = new Snooping({
    ...{ names: this.#state.names, joined: joinedOf(this.#state), clock: systemClock, timers: systemTimers },
    // A worker that has just died gets all groups again when its successor has heard one.
    change: (changes) => {
      for (const { client } of this.#state.shards) client.request({ kind: "groups", ...changes }).catch(() => {});
    },
    query: (domain, frame) => void this.#state.shards[0]?.client.request({ kind: "query", domain, frame }).catch(() => {}),
  });
  readonly waiting = new WaitingDatagrams(this.#state);
  #prepared: Promise<Prepared> | null = null;
  #auditTimer: NodeJS.Timeout | undefined;
  #refused: (refusals: readonly Refusal[]) => void = () => {};
  #rebuilds = 0;
  #audits = 0;
  #mended = 0;

  constructor(io: DatapathIo = KERNEL_IO) {
    this.#state.openPorts.io = io;
  }

  // ── life cycle ──

  /**
   * Compiles the engine and starts its workers, so that `start` is quick. Until then, an earlier daemon may keep forwarding. The only
   * change on the host is the namespace of all veths, which `stop` removes if `start` wasn't called.
   */
  async prepare(options: DatapathOptions): Promise<void> {
    this.#prepared = this.#prepare(options);
    await this.#prepared;
  }

  async #prepare(options: DatapathOptions): Promise<Prepared> {
    this.#state.log = options.log ?? (() => {});
    const vxlanPort = options.vxlanPort ?? VXLAN_PORT;
    const fdbSlots = options.fdbSlots ?? FDB_SLOTS_DEFAULT;
    const spinUs = availableParallelism() > 1 ? (options.spinUs ?? SPIN_US_DEFAULT) : 0;
    const addresses = options.underlayAddresses ?? [];
    const workers = options.workers ?? 1;
    checkOptions(addresses, vxlanPort, fdbSlots, spinUs, workers);
    const { io, log } = this.#state;
    const module = await io.compileEngine();
    const fastPath = io.hasFastPath ? await loadFastPath(options, log) : byEngine("a portable daemon loads no BPF programs");
    const settings = { module, options, addresses, vxlanPort, fdbSlots, spinUs, workers, fastPath };
    return { settings, clients: await this.#supervisor.startClients(settings) };
  }

  /** Takes over the TAPs of the daemon that this one is about to replace. */
  async adopt(pid: number): Promise<void> {
    this.#state.openPorts.adopted = await AdoptedTaps.of(pid);
  }

  /** Finishes what `adopt` started, once everything is declared. */
  async settleAdopted(): Promise<void> {
    const { openPorts } = this.#state;
    const { adopted } = openPorts;
    openPorts.adopted = null;
    await adopted?.settle();
  }

  /** Uses the options of `prepare`, if that was called, except the underlay's addresses. */
  async start(options: DatapathOptions): Promise<void> {
    const state = this.#state;
    if (state.settings !== null) throw forbidden("the datapath has already started");
    const { settings: prepared, clients } = await (this.#prepared ?? this.#prepare(options));
    this.#prepared = null;
    const settings = { ...prepared, addresses: options.underlayAddresses ?? prepared.addresses, startedAt: new Date().toISOString() };
    state.fastPath.start(settings.fastPath.flows, options.outageS ?? 0);
    state.openPorts.veths = settings.fastPath.veths;
    try {
      await this.#attachments.prepare(settings.fastPath, options.keepsPrograms === true);
      await this.#supervisor.start(settings, clients);
    } catch (error) {
      state.rows.clear();
      await settings.fastPath.discard().catch((failure: Error) => state.log("warn", failure.message));
      throw error;
    }
    state.settings = settings;
    if (this.#attachments.areInherited) await this.#deferResets(true);
    await this.#attachments.connectUplinks(settings);
    this.#startAudits(options.auditIntervalS ?? AUDIT_INTERVAL_S_DEFAULT);
    this.#repair.watchParents(true);
  }

  /** Replaces an earlier daemon's BPF programs, once everything is declared. They don't know of any change. */
  async takeOver(): Promise<void> {
    await this.#state.serially(async () => {
      await this.#attachments.takeOver(this.#state.requireSettings());
      await this.#deferResets(false);
    });
  }

  /**
   * To reset an idle connection, the engine makes the sandbox send a segment (wasm/firewall/revise.ts). An earlier daemon's programs would
   * forward that as part of a known flow. Only the first worker has sandboxes with limits.
   */
  async #deferResets(isDeferred: boolean): Promise<void> {
    const { client } = this.#state.firstShard;
    await client.request({ kind: "deferResets", isDeferred }).catch((error: Error) => {
      if (!client.dead) throw error; // its successor defers nothing
    });
  }

  /** Whether sandboxes may still have traffic after `stop`. Until `takeOver`, not all of them may be known. */
  get outlastsDaemon(): boolean {
    const { fastPath, openPorts } = this.#state;
    const isSandbox = ({ port, veth }: OpenPort): boolean => veth !== 0 && port.kind === "tap" && !isOfHost(port);
    return fastPath.outlastsEngine && (this.#attachments.areInherited || openPorts.all.some(isSandbox));
  }

  /** Call this when other programs have changed the host's firewall, which may now refuse other hosts. */
  firewallChanged(): void {
    this.#state.fastPath.kernel?.forgetPeers();
  }

  #reconnectUplinks(): Promise<void> {
    return this.#state.serially(() => this.#attachments.repairUplinks(this.#state.settings));
  }

  /** Call this when interfaces of the host have changed. Another program may have deleted or switched off those of the fast path. */
  async linksChanged(): Promise<void> {
    const { openPorts, parentLinks, log } = this.#state;
    parentLinks.follow();
    await this.#state.serially(() => openPorts.checkGateways(log));
    await this.#reconnectUplinks();
  }

  /** Uses other addresses to talk to other hosts. A new worker takes over, so sandboxes have no traffic for a moment. */
  async setUnderlay(addresses: readonly string[]): Promise<void> {
    const state = this.#state;
    await state.serially(async () => {
      const settings = { ...state.requireSettings(), addresses };
      await this.#supervisor.replace(settings);
      state.settings = settings;
      // The host may have had no address for other hosts until now.
      await this.#attachments.connectUplinks(settings);
    });
    await this.#changes.underlayChanged();
  }

  #startAudits(intervalS: number): void {
    if (intervalS <= 0) return;
    this.#auditTimer = setInterval(() => {
      this.audit().catch((error: Error) => this.#state.log("warn", `the audit of the tables failed: ${error.message}`));
    }, intervalS * 1000).unref();
  }

  stop({ keepInterfaces }: StopOptions): Promise<void> {
    const state = this.#state;
    return state.serially(async () => {
      if (state.settings === null) {
        const prepared = await this.#prepared?.catch(() => null);
        this.#prepared = null;
        await Promise.all(prepared?.clients.map((client) => client.stop()) ?? []);
        await prepared?.settings.fastPath.discard();
        return;
      }
      const { veths } = state.openPorts;
      state.settings = null;
      clearInterval(this.#auditTimer);
      this.#repair.watchParents(false);
      this.#captures.endAll();
      this.#snooping.end();
      const goesOn = state.fastPath.stop(keepInterfaces);
      await this.#supervisor.stop();
      this.waiting.close();
      await state.io.close(this.#esp.forgetPorts());
      this.#esp.forgetSenders();
      await closePorts(state.io, state.openPorts.clear(), keepInterfaces, state.log);
      await state.openPorts.closed();
      if (veths !== null)
        await this.#attachments.leave(veths.namespacePath, goesOn).catch((error: Error) => state.log("warn", error.message));
      this.#changes.reset();
      state.rows.clear();
    });
  }

  #notice(client: ShardClient | null, notice: Notice): void {
    const { shards, log, names } = this.#state;
    switch (notice.notice) {
      case "rebuilt":
        this.#rebuilds++;
        log("error", "the engine trapped and was rebuilt", { reason: notice.reason, batch: notice.file });
        // A worker that isn't among the shards yet is still starting, and gets its tables whichever engine it has.
        shards
          .find((shard) => shard.client === client)
          ?.sync.rebuilt(notice.generation)
          .catch((error: Error) => log("error", `cannot write the tables again: ${error.message}`));
        break;
      case "refused":
        this.#refused(readRefusals(notice.refusals, names.port));
        break;
      case "called":
        this.calls.take(notice.calls);
        break;
      case "waiting":
        this.waiting.save(notice.changes);
        break;
      case "heard":
        if (this.#state.settings !== null) this.#snooping.heard(notice.heard);
        break;
      case "port-failed":
        this.#repair.portFailed(names.port(notice.port) ?? `#${notice.port}`, notice.error);
        break;
      case "esp-events":
        this.#esp.takeEvents(notice.events);
        break;
      case "handshakes":
        this.#esp.takeHandshakes(notice.handshakes);
        break;
      case "stream-records":
        this.streams.takeRecords(notice.member, notice.records);
        break;
      case "captured":
        this.#captures.takeRecords(client, notice.records, notice.lost);
        break;
    }
  }

  onEspEvent(listener: EspListener): void {
    this.#esp.onEvent(listener);
  }

  onRefused(listener: (refusals: readonly Refusal[]) => void): void {
    this.#refused = listener;
  }

  async refusalsHeard(): Promise<void> {
    // Workers answer in order. One that has just died has nothing left to report.
    await Promise.allSettled(this.#state.shards.map(({ client }) => client.request({ kind: "memory", ranges: [] })));
  }

  onInterfaceRecreated(listener: (port: string) => void): void {
    this.#repair.onRecreated(listener);
  }

  // ── declarations ──

  async declare(owner: string, declaration: Declaration): Promise<void> {
    await this.#changes.one(owner, declaration);
  }

  async withdraw(owner: string): Promise<void> {
    await this.#changes.one(owner, null);
  }

  async declareAll(
    declarations: ReadonlyMap<string, Declaration | null>,
    options: DeclareOptions = {},
  ): Promise<ReadonlyMap<string, Error>> {
    return await this.#changes.all(declarations, options);
  }

  // ── questions ──

  capture(options: CaptureOptions): AsyncIterableIterator<Uint8Array> {
    return this.#captures.subscribe(options);
  }

  info(): DatapathInfo {
    const { desired, rows, openPorts, firstShard, underlays } = this.#state;
    const { vxlanPort, fdbSlots, spinUs, workers, fastPath, startedAt } = this.#state.requireSettings();
    return {
      abiVersion: ABI_VERSION,
      underlay: underlays.map(({ address, port, sourcePorts }) => ({ address, port, sourcePorts })),
      vxlanPort,
      fdbSlots,
      spinUs,
      workers,
      domains: desired.count(domains),
      ports: desired.count(ports),
      vteps: rows.indexes.of(HOST_INDEXES).size,
      startedAt,
      missing: openPorts.lost.map(({ port }) => missingText(port)),
      engineBytes: MEMORY_LENGTH,
      cipher: firstShard.client.cipher,
      fastPath: fastPath.flows === null ? fastPath.info : { by: "kernel", reason: this.#attachments.uplinkError },
      secondPortUnanswered: fastPath.flows?.unansweredPaths() ?? [],
      fastPathExceptions: fastPathExceptions(this.#state, this.#attachments.uplinkError === ""),
    };
  }

  /** Changes `outageS` of the options. Neither may be 0. */
  allowOutages(seconds: number): void {
    this.#state.fastPath.kernel?.allowOutages(seconds);
  }

  async stats(): Promise<DatapathStats> {
    const figures = await readStats(this.#state);
    // `weft capture` relies on having all frames that arrived before the answer.
    this.#captures.deliver();
    return { ...figures, rebuilds: this.#rebuilds, audits: this.#audits, mended: this.#mended };
  }

  async dumpFdb(domain?: string): Promise<readonly FdbEntry[]> {
    this.#checkQuestion(domain);
    const groups = this.#snooping.entries().filter((entry) => domain === undefined || entry.domain === domain);
    return [...(await dumpFdb(this.#state, domain)), ...groups];
  }

  async dumpNeighbors(domain?: string): Promise<readonly NeighborEntry[]> {
    this.#checkQuestion(domain);
    return await dumpNeighbors(this.#state, domain);
  }

  async dumpVteps(domain?: string): Promise<readonly VtepEntry[]> {
    this.#checkQuestion(domain);
    return listVteps(this.#state, domain);
  }

  /** Throws unless the data path is running and has the domain, if one is given. */
  #checkQuestion(domain: string | undefined): void {
    this.#state.requireSettings();
    if (domain !== undefined) this.#state.checkDomain(domain);
  }

  async dumpAssociations(): Promise<readonly AssociationEntry[]> {
    return await dumpAssociations(this.#state);
  }

  async dumpRelays(): Promise<readonly RelayEntry[]> {
    return await dumpRelays(this.#state);
  }

  async dumpBackends(): Promise<readonly BackendEntry[]> {
    return await dumpBackends(this.#state);
  }

  isLimited(port: string): boolean {
    return restricts(this.#state.desired.get(limits, port));
  }

  freeRules(): number {
    return RULE_MAX - this.#state.desired.count(rules);
  }

  async dumpRemotes(): Promise<ReadonlyMap<string, ReadonlySet<string>>> {
    return await dumpRemotes(this.#state);
  }

  async adoptConnections(connections: readonly LimitedConnection[]): Promise<void> {
    await adoptConnections(this.#state, connections);
  }

  async awaitPeer(peer: string, transport: EspTransport = "udp"): Promise<void> {
    await this.#state.serially(() => this.#esp.hear(peer, transport));
  }

  async expectHandshakes(peer: string, sender: HandshakeSender | null): Promise<void> {
    await this.#esp.expectHandshakes(peer, sender);
  }

  async sendHandshake(datagram: Uint8Array, place: SocketAddress): Promise<boolean> {
    return await this.#esp.sendHandshake(datagram, place);
  }

  async probe(peer: string, what: "dummy" | "keepalive"): Promise<boolean> {
    return await this.#esp.probe(peer, what);
  }

  /** Returns what limits the packets that are encrypted for the peer. `ownLinkBytes`: the MTU of this host's link. */
  declaredMtus(peer: string, ownLinkBytes: number): DeclaredMtus {
    return this.#esp.declaredMtus(peer, ownLinkBytes);
  }

  async tell(peer: string, text: Uint8Array, place?: SocketAddress): Promise<boolean> {
    return await this.#esp.tell(peer, text, place);
  }

  /** Traces run one at a time, because the engine has only one filter. */
  trace(options: TraceOptions): Promise<TraceResult> {
    const state = this.#state;
    return this.#traces.run(() => {
      state.requireSettings();
      // The probe goes to the worker that reads the port.
      const reader = options.port === undefined ? 0 : (state.openPorts.named(options.port)?.worker ?? 0);
      const shards = [...state.shards].sort((a, b) => Number(b.number === reader) - Number(a.number === reader));
      const clients = shards.map(({ client }) => client);
      const port = options.port === undefined ? null : state.portIndex(options.port);
      return runTrace(clients, state.names, options, port, (start) => state.observe(start));
    });
  }

  watchConnections(options: WatchOptions): AsyncIterableIterator<WatchedChanges> {
    return this.#connections.follow(options);
  }

  /** Makes an engine trap, as a bug might, to test the recovery. */
  async trapEngine(worker = 0): Promise<void> {
    await this.#shard(worker).client.request({ kind: "trap" });
  }

  /** Ends a worker, as a bug might, to test the recovery. */
  async killWorker(worker = 0): Promise<void> {
    await this.#shard(worker).client.kill();
  }

  #shard(worker: number): ShardHandle {
    this.#state.requireSettings();
    return this.#state.shards[worker]!;
  }

  async audit(): Promise<AuditReport> {
    this.#state.requireSettings();
    await this.#repair.retry();
    await this.#reconnectUplinks();
    this.#state.requireSettings();
    this.#state.fastPath.logBridged();
    let checked = 0;
    let mended = 0;
    for (const { sync } of this.#state.shards) {
      const report = await sync.audit();
      checked += report.checked;
      mended += report.mended;
    }
    this.#audits++;
    this.#mended += mended;
    if (mended > 0) this.#state.log("warn", "the audit repaired engine tables", { checked, mended });
    return { checked, mended };
  }
}

function checkOptions(addresses: readonly string[], vxlanPort: number, fdbSlots: number, spinUs: number, workers: number): void {
  for (const ipv6 of [false, true]) {
    const family = addresses.filter((address) => isIpv6(address) === ipv6);
    if (family.length > 1) throw invalidArgument(`underlay addresses ${family.join(" and ")}: use at most one IPv4 and one IPv6 address`);
  }
  for (const address of addresses) addressBytes(address);
  if (!Number.isInteger(vxlanPort) || vxlanPort < 1 || vxlanPort > 65535)
    throw invalidArgument(`invalid VXLAN port ${vxlanPort}: use 1 to 65535`);
  if (!Number.isInteger(Math.log2(fdbSlots)) || fdbSlots < 1024 || fdbSlots > FDB_SLOTS_MAX) {
    throw invalidArgument(`${fdbSlots} FDB slots: use a power of two from 1024 to ${FDB_SLOTS_MAX}`);
  }
  if (!Number.isInteger(spinUs) || spinUs < 0 || spinUs > SPIN_US_MAX)
    throw invalidArgument(`invalid spin time of ${spinUs} us: use 0 to ${SPIN_US_MAX}`);
  if (!Number.isInteger(workers) || workers < 1 || workers > WORKERS_MAX)
    throw invalidArgument(`${workers} workers: use 1 to ${WORKERS_MAX}`);
}
