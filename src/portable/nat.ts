// What a portable host has in place of the kernel's NAT (src/nat/types.ts has the contract). Each gateway ends its sandboxes' TCP and UDP
// in a stack, and relays them through Node's sockets:
//
//   sandbox ─ engine, with the allowlists ─ gateway's stack ─┬─ internet/ ─────────> a socket that connects
//                                                            └─ published-ports/ <── a socket that listens
//
// A build without the TCP module relays nothing.
import { systemClock } from "../base/clock.ts";
import { orNull } from "../base/errors.ts";
import { type Job, job } from "../base/jobs.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { isPortable } from "../cluster/portable-hosts.ts";
import { type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import type { HostNat, HostPort, ListeningPort, NatPlan } from "../nat/types.ts";
import { compiledModule } from "../tcp/module.ts";
import { refuseProtocol } from "./api/refusals.ts";
import { Guards } from "./internet/guards.ts";
import { connectOutside } from "./internet/tcp.ts";
import { datagramsOutside } from "./internet/udp.ts";
import { Clients } from "./published-ports/clients.ts";
import { Listeners } from "./published-ports/listeners.ts";
import { type Budget, budgetOf, Flows, GATEWAY_CONNECTIONS_MAX } from "./relay/flows.ts";
import { listedAddresses } from "./relay/own-addresses.ts";
import { type SenderRecords, Senders } from "./relay/senders.ts";
import { reset } from "./relay/splice.ts";
import type { MemoryInterface } from "./stations/interface.ts";
import type { MemoryNamespaces } from "./stations/namespaces.ts";
import { hasTcp } from "./stations/sockets.ts";

/** How often flows are judged again and expire, and closed ports are tried. */
const REVIEW_MS = 2000;
/** Linux's default range. */
const EPHEMERAL = { first: 32768, count: 28232 } as const;

/** All hosts of a process share them. More than a third of its file descriptors are left to the rest. */
let budgets: Readonly<Record<"outgoing" | "incoming" | "listeners", Budget>> | undefined;

export class PortableNat implements HostNat {
  readonly #namespaces: MemoryNamespaces;
  readonly #cluster: Pick<Cluster, "self" | "otherNodes">;
  readonly #hasTcp = hasTcp();
  readonly #guards: Guards;
  readonly #outgoing: Flows;
  readonly #incoming: Flows;
  readonly #clients: Clients;
  readonly #listeners: Listeners;
  readonly #senders = new WeakMap<MemoryInterface, Senders>();
  readonly #reviews: Job;
  #records: SenderRecords | undefined;
  #plan: NatPlan | undefined;
  #nextEphemeral = 0;

  constructor(namespaces: MemoryNamespaces, cluster: Pick<Cluster, "self" | "otherNodes">, vxlanPort: number) {
    budgets ??= { outgoing: budgetOf(1 / 4), incoming: budgetOf(1 / 4), listeners: budgetOf(1 / 8) };
    this.#namespaces = namespaces;
    this.#cluster = cluster;
    this.#guards = new Guards(namespaces, vxlanPort);
    this.#outgoing = new Flows(budgets.outgoing, systemClock);
    this.#incoming = new Flows(budgets.incoming, systemClock);
    this.#clients = new Clients(this.#incoming, () => namespaces.interfacesIn(null).flatMap((one) => this.#senders.get(one) ?? []));
    this.#listeners = new Listeners(
      budgets.listeners,
      (client, place) => void this.#clients.accept(client, place).catch(() => reset(client)),
    );
    this.#reviews = job("relayed-flows", () => this.refreshWarnings(), { everyMs: REVIEW_MS });
  }

  /** Until this call, no sandbox gets out. */
  follow(records: SenderRecords): void {
    this.#records = records;
  }

  /**
   * A worker is a laptop or somebody's program, which shouldn't start to listen because of a command on another host. A manager of
   * portable hosts is where such commands are given, and its cluster has no Linux host to open the ports.
   */
  get skipsClusterPorts(): boolean {
    const { self } = this.#cluster;
    return !this.#hasTcp || (self !== null && !(self.isManager && this.#cluster.otherNodes().every(isPortable)));
  }

  get warnings(): readonly Diagnostic[] {
    return [this.#moduleWarning(), this.#listeners.warning, this.#outgoing.warning, this.#incoming.warning].filter((one) => one !== null);
  }

  #moduleWarning(): Diagnostic | null {
    if (!this.#plan?.networks.some(({ internal, spansHosts }) => !internal && !spansHosts)) return null;
    try {
      compiledModule();
      return null;
    } catch (error) {
      const advice = remedy`Or else remove the networks that aren't internal`;
      return diagnostic(
        "portable-without-tcp",
      )`sandboxes don't reach the internet, and published ports are closed: ${error as Error}. ${advice}`;
    }
  }

  async refreshWarnings(): Promise<void> {
    this.#review();
    await this.#listeners.retry();
  }

  async apply(plan: NatPlan): Promise<void> {
    this.#plan = plan;
    if (!this.#hasTcp) return;
    this.#guards.follow(plan);
    const places = this.#clients.follow(plan);
    this.#review();
    await this.#listeners.follow(places);
  }

  /** Ends the flows that have expired, or aren't allowed any more. */
  #review(): void {
    if (this.#outgoing.size + this.#incoming.size === 0) return;
    // If the NICs can't be read, no flow starts, but none ends for that reason.
    const own = orNull(listedAddresses) ?? new Set<string>();
    for (const flows of [this.#outgoing, this.#incoming]) flows.endAll((flow) => !flow.lasts(own));
  }

  async interfaceMade(interfaceName: string): Promise<void> {
    const gateway = this.#namespaces.interfacesIn(null).find(({ name }) => name === interfaceName);
    if (gateway === undefined || this.#senders.has(gateway) || !this.#hasTcp) return;
    const senders = new Senders(gateway, () => this.#records);
    this.#senders.set(gateway, senders);
    gateway.sockets.handler = {
      maxConnections: GATEWAY_CONNECTIONS_MAX,
      wants: (frame) => !senders.isForged(frame),
      connection: (request) => connectOutside(this.#guards, this.#outgoing, senders, request),
      datagram: datagramsOutside(this.#guards, this.#outgoing, senders, systemClock),
    };
  }

  async reserve(ports: HostPort): Promise<void> {
    compiledModule();
    if (ports.protocol !== "tcp") refuseProtocol(ports.protocol);
    await this.#listeners.reserve(ports);
  }

  async forget(addresses: readonly string[]): Promise<void> {
    for (const flows of [this.#outgoing, this.#incoming]) flows.endAll(({ address }) => addresses.includes(address));
  }

  *ephemeralPorts(): Iterable<number> {
    for (let tried = 0; tried < EPHEMERAL.count; tried++) yield EPHEMERAL.first + (this.#nextEphemeral++ % EPHEMERAL.count);
  }

  /** Node can't list other programs' sockets. */
  async listeners(): Promise<readonly ListeningPort[]> {
    return [];
  }

  /** Leaves no socket or timer. */
  async close(): Promise<void> {
    this.#records = undefined;
    for (const { sockets } of this.#namespaces.interfacesIn(null)) sockets.close();
    await this.#reviews.end();
    await this.#listeners.close();
    for (const flows of [this.#outgoing, this.#incoming]) flows.endAll(() => true);
  }
}
