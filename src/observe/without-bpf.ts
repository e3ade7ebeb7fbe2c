// Observation where BPF is forbidden, as in LXC. The engine then carries every packet of Weft's networks, and Weft answers their DNS
// queries. This turns both into the readings that the BPF programs would give. Each start of a container counts as one cgroup.
import { onAnyChange } from "../base/generation.ts";
import { ignore, job } from "../base/jobs.ts";
import type { DatapathService, WatchedConnection } from "../datapath/datapath-api.ts";
import type { Observed, ObservedAnswer, ObservedEdge } from "../ports/observed.ts";
import type { Cgroup, Source } from "./cgroups.ts";
import type { Containers } from "./containers.ts";
import { TCP } from "./direction.ts";
import { type Engine, isPublic } from "./peers.ts";

/** For one container and reading. Further peers are counted together, and further answers are dropped. */
const EDGES_MAX = 256;
const ANSWERS_MAX = 1024;
/** The engine reports a container's last connections after it has ended. */
const LAST_READINGS = 3;
const PAUSE_MS = 20;

export interface Carried {
  readonly datapath: Pick<DatapathService, "watchConnections">;
  readonly names: { onAnswer: ((sandbox: string, message: Uint8Array) => void) | null };
}

type Edge = { -readonly [Key in keyof ObservedEdge]: ObservedEdge[Key] };

interface Run {
  readonly id: number;
  name: string;
  /** Null: Docker hasn't told which container it is, so its traffic waits. */
  container: string | null;
  readonly isOlder: boolean;
  /** Null: it hasn't ended. */
  readingsLeft: number | null;
  readonly edges: Map<string, Edge>;
  readonly answers: ObservedAnswer[];
}

/** A server that refuses a connection answers the SYN, and nothing follows. */
const isReset = (one: WatchedConnection): boolean =>
  one.protocol === TCP && one.hasEnded && !one.isOlder && one.clientPackets === 1 && one.serverPackets === 1;
const isAccepted = (one: WatchedConnection | undefined): boolean =>
  one !== undefined && (one.protocol !== TCP || one.isOlder || (one.serverPackets > 0 && !isReset(one)));

export class EngineSource implements Source {
  readonly exists = true;
  readonly #engine: Engine;
  readonly #containers: Pick<Containers, "named">;
  /** By the ids of sandboxes. */
  readonly #runs = new Map<string, Run>();
  readonly #byAddress = new Map<string, Run>();
  /** The last reports of open connections. */
  readonly #open = new Map<number, WatchedConnection>();
  #lastId = 0;
  #missed = 0;
  readonly close: () => Promise<void>;

  constructor({ datapath, names }: Carried, engine: Engine, containers: Pick<Containers, "named">) {
    [this.#engine, this.#containers] = [engine, containers];
    this.scan(true);
    const ending = new AbortController();
    const scans = job("observed-containers", () => this.scan(), { pauseMs: PAUSE_MS });
    const stopListening = onAnyChange(scans.cause);
    names.onAnswer = (sandbox, bytes) => {
      if (!this.#runs.has(sandbox)) return;
      const { id: cgroup, answers } = this.#runs.get(sandbox)!;
      if (answers.length < ANSWERS_MAX)
        answers.push({ cgroup, isStream: false, isLocal: true, isResolver: true, message: Buffer.from(bytes) });
    };
    this.close = async () => {
      names.onAnswer = null;
      ending.abort();
      stopListening();
      await scans.end();
    };
    this.#watch(datapath, ending.signal).catch(ignore);
  }

  scan(isOlder = false): void {
    const ends = this.#engine.networks.ends().filter(({ kind, host }) => kind === "container" && host === "");
    for (const run of this.#runs.values()) run.readingsLeft ??= LAST_READINGS;
    for (const { id, name, address } of ends) {
      const run = this.#runs.get(id) ?? { id: ++this.#lastId, container: null, isOlder, edges: new Map(), answers: [] };
      this.#runs.set(id, Object.assign(run, { name, readingsLeft: null }));
      this.#byAddress.set(address, this.#runs.get(id)!);
    }
  }

  news(): ReturnType<Source["news"]> {
    const [added, gone]: [Cgroup[], Cgroup[]] = [[], []];
    for (const [id, run] of this.#runs) {
      if (run.container === null) {
        run.container = this.#containers.named(run.name)?.id ?? null;
        if (run.container !== null) added.push(run);
      }
      if (run.readingsLeft === null || run.readingsLeft > 0) continue;
      gone.push(run);
      this.#runs.delete(id);
      for (const [address, holder] of this.#byAddress) if (holder === run) this.#byAddress.delete(address);
    }
    return { added, gone };
  }

  async read(): Promise<Observed> {
    const reading = { edges: [] as Edge[], answers: [] as ObservedAnswer[], missedPackets: this.#missed };
    this.#missed = 0;
    for (const run of this.#runs.values()) {
      if (run.readingsLeft !== null) run.readingsLeft--;
      if (run.container === null) continue;
      reading.edges.push(...run.edges.values());
      reading.answers.push(...run.answers.splice(0));
      run.edges.clear();
    }
    return reading;
  }

  async #watch(datapath: Carried["datapath"], signal: AbortSignal): Promise<void> {
    for await (const { connections, missedConnections } of datapath.watchConnections({ signal })) {
      this.#missed += missedConnections;
      for (const one of connections) {
        for (const isInbound of [false, true]) this.#count(one, this.#open.get(one.number), isInbound);
        if (one.hasEnded) this.#open.delete(one.number);
        else this.#open.set(one.number, one);
      }
    }
  }

  #count(now: WatchedConnection, before: WatchedConnection | undefined, isInbound: boolean): void {
    const { client, server, vip, protocol } = now;
    const [own, other] = isInbound ? [server, client.address] : [client, vip ?? server.address];
    const run = this.#byAddress.get(own.address);
    if (run === undefined || (isInbound && !isAccepted(now))) return;
    const peer = run.edges.size < EDGES_MAX ? other : "";
    const [isPrivate, port] = [peer === "" && !isPublic(other), peer === "" && !isInbound ? 0 : server.port];
    const key = `${isInbound} ${peer || isPrivate} ${protocol} ${port}`;
    const place = { cgroup: run.id, isInbound, local: own.address, localPort: own.port, peer, isPrivate, protocol, port };
    const edge = run.edges.get(key) ?? { ...place, sentBytes: 0, receivedBytes: 0, attempts: 0, connections: 0, resets: 0 };
    run.edges.set(key, edge);
    edge[isInbound ? "receivedBytes" : "sentBytes"] += now.clientBytes - (before?.clientBytes ?? 0);
    edge[isInbound ? "sentBytes" : "receivedBytes"] += now.serverBytes - (before?.serverBytes ?? 0);
    if (before === undefined && protocol === TCP && !isInbound && !now.isOlder) edge.attempts++;
    if (isAccepted(now) && !isAccepted(before)) edge.connections++;
    if (isReset(now)) edge.resets++;
  }
}
