// DiagnosticsService.WatchConnections: what the data path has recorded, with names, verdicts and rules. Ends are sent once, and connections
// refer to them by number.

import { setImmediate as turn } from "node:timers/promises";
import { linkedController } from "../../base/waiting.ts";
import type { Controller } from "../../controller/controller.ts";
import type { Call, Party } from "../../controller/views/diagnosis.ts";
import type { EndView } from "../../controller/views/ends.ts";
import type { DatapathService, WatchedChanges, WatchedConnection, WatchedDrop } from "../../datapath/datapath-api.ts";
import { type Diagnosis, diagnosePackets } from "../../net/diagnosis.ts";
import { PROTOCOL_NAMES, protocolName } from "../../net/port-spec.ts";
import type { Connection } from "../generated/weft/v1/Connection.ts";
import type { ConnectionDrop } from "../generated/weft/v1/ConnectionDrop.ts";
import type { WatchConnectionsRequest__Output } from "../generated/weft/v1/WatchConnectionsRequest.ts";
import type { WatchConnectionsResponse } from "../generated/weft/v1/WatchConnectionsResponse.ts";
import type { HostWatch } from "../hosts/peer.ts";
import { Ends, type NumberedEnd } from "./ends.ts";
import { CHUNK, messagesOf } from "./messages.ts";
import { type Observation, ObservedReporter } from "./observed.ts";
import { RefusedNames } from "./refused-names.ts";
import { type Selection, selectionOf } from "./selection.ts";
import { withSilent } from "./silent.ts";

/** How long a verdict is cached before lists and policies are checked again. */
const VERDICT_MS = 5000;

type Network = NonNullable<EndView["network"]>;
type Verdict = ReturnType<Controller["policies"]["judge"]>;

interface Live {
  readonly client: NumberedEnd;
  readonly server: NumberedEnd;
  readonly service: NumberedEnd | null;
  message: Connection;
}

const ALLOWED: Verdict = { by: "", isAllowed: true };

/** Drop reasons that have a cause behind them. */
const DIAGNOSED = new Set(["isolated", "vip-without-members", "vip-refused", "wake-denied", "wake-timeout"]);

const absenceIn = ({ absence }: Verdict): Diagnosis | null => (absence ? { cause: absence.cause, text: absence.text } : null);

const partyOf = ({ view }: NumberedEnd): Party => ({ ...view, network: view.home ?? view.network });

const callOf = (client: NumberedEnd, server: NumberedEnd, protocol: number, port: number): Call => ({
  ...{ client: partyOf(client), server: partyOf(server) },
  ...{ protocol: protocolName(protocol), port },
});

/** What one client receives. */
class Reporter {
  readonly refusedNames: RefusedNames;
  readonly #controller: Controller;
  readonly #ends: Ends;
  readonly #observation: Observation | null;
  readonly #observed: ObservedReporter | null;
  readonly #live = new Map<number, Live>();
  /** Connections that ended here with their sandbox, while the data path still waits for packets. */
  readonly #cut = new Set<number>();
  readonly #drops = new Map<number, readonly NumberedEnd[]>();
  #networks: ReadonlyMap<string, Network> = new Map();
  #verdicts = new Map<string, Verdict>();
  #judgedMs = 0;
  /** Of the current reading. Thousands of connections may fail in the same way. */
  #diagnoses = new Map<string, Diagnosis | null>();

  constructor(controller: Controller, observation: Observation | null, isSelected: (end: EndView) => boolean) {
    this.#observation = observation;
    this.#observed = observation && new ObservedReporter(observation, isSelected);
    this.#controller = controller;
    this.#ends = new Ends(isSelected, controller.networks.outsideName, controller.networks.isOwnAddress);
    this.refusedNames = new RefusedNames(this.#ends, controller.networks.endsOf);
  }

  /** Notes new sandboxes. One may be gone before the next reading, such as that of a single command. */
  async followSandboxes(signal: AbortSignal): Promise<void> {
    const { events, networks } = this.#controller;
    for await (const batch of events.follow(undefined, signal))
      for (const { action, attributes } of batch.events) if (action === "connect") this.#ends.pass(networks.endsOf(attributes.container!));
  }

  /** The main thread also answers DNS, so other work gets its turn in between. */
  async *report(changes: WatchedChanges): AsyncGenerator<WatchConnectionsResponse> {
    const { atMs, connections, drops, goneDrops = [], missedConnections, missedDrops } = changes;
    await this.#observation?.look();
    const networks = this.#controller.networks.list();
    this.#networks = new Map(networks.map((network) => [network.id, network]));
    this.#diagnoses = new Map();
    if (atMs - this.#judgedMs > VERDICT_MS) {
      this.#verdicts = new Map();
      this.#judgedMs = atMs;
    }
    const known = this.#controller.networks.ends();
    const told = [this.#cutOff(new Set(this.#ends.update(known)))];
    for (let from = 0; from < connections.length; from += CHUNK) {
      if (from > 0) await turn();
      told.push(connections.slice(from, from + CHUNK).flatMap((one) => this.#connection(one) ?? []));
    }
    const lookups = this.refusedNames.report(atMs);
    const dropped = [...drops.flatMap((one) => this.#drop(one) ?? []), ...lookups.drops];
    const gone = [...goneDrops.filter((number) => this.#forgetDrop(number)), ...lookups.goneDrops];
    const { ends, goneEnds } = this.#ends.news();
    const missed = { unlistedDrops: String(missedDrops + lookups.missed), unlistedConnections: String(missedConnections) };
    const observed = this.#observed?.report(known, atMs) ?? { ends: [], goneEnds: [], connections: [] };
    const news = { ends: [...ends, ...observed.ends], connections: [...told.flat(), ...observed.connections], drops: dropped };
    const unseen = this.#observation?.unseen() ?? [];
    yield* messagesOf(atMs, news, { goneEnds: [...goneEnds, ...observed.goneEnds], goneDrops: gone, unseen, ...missed });
  }

  /** Ends the connections of removed sandboxes. */
  #cutOff(gone: ReadonlySet<NumberedEnd>): Connection[] {
    if (gone.size === 0) return [];
    return [...this.#live].flatMap(([number, live]) => {
      if (!gone.has(live.client) && !gone.has(live.server)) return [];
      this.#cut.add(number);
      this.#release(number, live);
      return { ...live.message, ended: true };
    });
  }

  #release(number: number, { client, server, service }: Live): void {
    this.#live.delete(number);
    for (const end of [client, server, service]) if (end !== null) this.#ends.release(end);
  }

  /** The network of a bridge domain: "<id>" or "<id>/<n>". */
  #networkOf(domain: string): Network | undefined {
    return this.#networks.get(domain.split("/", 1)[0]!);
  }

  #connection(one: WatchedConnection): Connection | null {
    if (this.#cut.has(one.number)) {
      if (one.hasEnded) this.#cut.delete(one.number);
      return null;
    }
    const live = this.#live.get(one.number) ?? this.#begin(one);
    if (live === null) return null;
    const { client, server, service } = live;
    // It started after the last reading, and its sandbox has left since.
    const hasEnded = one.hasEnded || this.#ends.hasLeft(client) || this.#ends.hasLeft(server);
    const called = service?.view.address ?? one.server.address;
    const verdict = this.#judge(client.view, server.view, called, one.protocol, one.server.port);
    const found = this.#diagnose(live, one);
    // The server's policy doesn't see a client that can't get to it.
    const isApart = found?.cause === "no common network" || found?.cause === "spare";
    const diagnosis = verdict.isAllowed || isApart ? found : absenceIn(verdict);
    live.message = {
      number: String(one.number),
      protocol: protocolName(one.protocol),
      client: client.number,
      clientPort: one.client.port,
      server: server.number,
      serverPort: one.server.port,
      service: service?.number ?? 0,
      servicePort: service === null ? 0 : one.server.port,
      publishedPort: publishedPort(client.view, (service ?? server).view, one),
      clientBytes: String(one.clientBytes),
      clientPackets: String(one.clientPackets),
      serverBytes: String(one.serverBytes),
      serverPackets: String(one.serverPackets),
      beganAt: new Date(one.beganMs).toISOString(),
      older: one.isOlder,
      verdict: diagnosis !== null ? "failed" : verdict.isAllowed ? "allowed" : "refused",
      rule: isApart ? "" : verdict.by,
      diagnosis,
      ended: hasEnded,
    };
    if (hasEnded) this.#release(one.number, live);
    if (hasEnded && !one.hasEnded) this.#cut.add(one.number);
    return live.message;
  }

  #diagnose({ client, server, service }: Live, one: WatchedConnection): Diagnosis | null {
    if (one.serverBytes > 0 || one.isOlder) return null;
    const progress = `${diagnosePackets(one)?.cause} ${one.serverPackets > 0}`;
    const key = `${client.number} ${server.number} ${service?.number} ${one.protocol} ${one.server.port} ${progress}`;
    return this.#diagnoses.getOrInsertComputed(key, () => {
      const call = callOf(client, service ?? server, one.protocol, one.server.port);
      return this.#controller.networks.diagnoseCounted(call, service && partyOf(server), one);
    });
  }

  #begin(one: WatchedConnection): Live | null {
    const network = this.#networkOf(one.domain);
    if (network === undefined) return null; // it was removed in the meantime
    const ends = this.#ends.use(network, [one.client.address, one.server.address, ...(one.vip === null ? [] : [one.vip])]);
    if (ends === null) return null;
    const [client, server, service = null] = ends as [NumberedEnd, NumberedEnd, NumberedEnd?];
    const live: Live = { client, server, service, message: {} };
    this.#live.set(one.number, live);
    return live;
  }

  #drop(one: WatchedDrop): ConnectionDrop | null {
    const network = this.#networkOf(one.domain);
    if (network === undefined) return null;
    const ends = this.#drops.get(one.number) ?? this.#ends.use(network, [one.source, one.destination]);
    if (ends === null) return null;
    this.#drops.set(one.number, ends);
    const [from, to] = ends as [NumberedEnd, NumberedEnd];
    const [client, server] = one.isAnswer ? [to, from] : [from, to];
    const verdict = this.#judge(client.view, server.view, server.view.address, one.protocol, one.serverPort);
    const mayHaveCause = DIAGNOSED.has(one.reason) || one.reason === "egress-denied";
    const found = mayHaveCause ? this.#controller.networks.diagnose(callOf(client, server, one.protocol, one.serverPort)) : null;
    // The engine drops a spare's packets like those that a list refuses.
    const isSpare = found?.cause === "spare";
    return {
      number: one.number,
      from: from.number,
      to: to.number,
      protocol: protocolName(one.protocol),
      port: one.serverPort,
      reason: one.reason,
      text: one.text,
      rule: verdict.isAllowed || isSpare ? "" : verdict.by,
      packets: String(one.packets),
      lastAt: new Date(one.lastMs).toISOString(),
      answers: one.isAnswer,
      diagnosis: DIAGNOSED.has(one.reason) || isSpare ? found : absenceIn(verdict),
    };
  }

  /** Reports whether the client knows it. */
  #forgetDrop(number: number): boolean {
    for (const end of this.#drops.get(number) ?? []) this.#ends.release(end);
    return this.#drops.delete(number);
  }

  #judge(client: EndView, server: EndView, called: string, protocol: number, port: number): Verdict {
    if (client.judged === undefined && server.judged === undefined) return ALLOWED;
    const key = `${client.network?.id} ${client.address} ${called} ${server.address} ${protocol} ${port}`;
    return this.#verdicts.getOrInsertComputed(key, () => this.#controller.policies.judge({ client, server, called, protocol, port }));
  }
}

/** The port of this host that leads clients outside the network to the server's port, or 0. */
function publishedPort({ kind }: EndView, { ports = [] }: EndView, { protocol, server: { port } }: WatchedConnection): number {
  if (kind !== "outside" && kind !== "gateway") return 0;
  const found = ports.find((one) => PROTOCOL_NAMES.get(protocol) === one.protocol && one.port <= port && port < one.port + one.count);
  return found === undefined || found.hostPort === 0 ? 0 : found.hostPort + port - found.port;
}

async function* reportsOf(
  { isSelected, ...domains }: Selection,
  controller: Controller,
  datapath: DatapathService,
  observation: Observation | null,
  signal: AbortSignal,
): AsyncGenerator<WatchConnectionsResponse> {
  const reporter = new Reporter(controller, observation, isSelected);
  const readings = withSilent(datapath.watchConnections({ signal, ...domains }), controller);
  const end = linkedController(signal);
  // It ends early if there are too many events at the same time. Then the next reading finds the sandboxes.
  reporter.followSandboxes(end.signal).catch(() => {});
  const stopListening = controller.allowlists.onRefusedLookup((lookup) => reporter.refusedNames.add(lookup));
  try {
    for await (const changes of readings) yield* reporter.report(changes);
  } finally {
    stopListening();
    end.abort();
  }
}

/** Throws NOT_FOUND for a reference that matches nothing. */
export async function* watchConnections(
  request: WatchConnectionsRequest__Output,
  controller: Controller,
  datapath: DatapathService,
  observation: Observation | null,
  signal: AbortSignal,
): AsyncGenerator<WatchConnectionsResponse> {
  yield* reportsOf(await selectionOf(request, controller, observation), controller, datapath, observation, signal);
}

/** This host's part of what a manager shows about the cluster. */
export const hostWatch = (controller: Controller, datapath: DatapathService, observation: Observation | null): HostWatch =>
  async function* (request, signal) {
    const unknown: string[] = [];
    const selection = await selectionOf(request, controller, observation, unknown);
    for await (const news of reportsOf(selection, controller, datapath, observation, signal)) yield { news, unknown };
  };
