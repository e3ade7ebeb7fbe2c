// Observation where BPF is forbidden, as in LXC. The engine then carries every packet of Weft's networks, and Weft answers their DNS
// queries. This turns both into the readings that the BPF programs would give. Each start of a container counts as one cgroup. Weft's own
// sandboxes are always observed this way (sandboxes.ts).
import { onAnyChange } from "../base/generation.ts";
import { ignore, job } from "../base/jobs.ts";
import type { EndView } from "../controller/views/ends.ts";
import type { DatapathService, WatchedConnection } from "../datapath/datapath-api.ts";
import type { Observed, ObservedAnswer, ObservedEdge } from "../ports/observed.ts";
import type { Cgroup, Source } from "./cgroups.ts";
import type { Container, Containers } from "./containers.ts";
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

/** Which ends are observed instead of Docker's containers, and what they are called. */
export interface Sandboxes {
  readonly isRecorded: (end: EndView) => boolean;
  readonly containerOf: (end: EndView) => Container;
}

const isOfContainer = ({ kind, host }: EndView): boolean => kind === "container" && host === "";

type Edge = { -readonly [Key in keyof ObservedEdge]: ObservedEdge[Key] };

interface Run {
  readonly id: number;
  name: string;
  /** Null: Docker hasn't told which container it is, so its traffic waits. */
  container: string | null;
  readonly isOlder: boolean;
  sandbox: Container | undefined;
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

/** The resolver has one listener. Returns a function that gives each source a `Carried` of its own. */
export function sharing({ datapath, names }: Carried): () => Carried {
  const all = new Set<Carried["names"]>();
  return () => {
    for (const one of all) if (one.onAnswer === null) all.delete(one);
    const own: Carried["names"] = { onAnswer: null };
    all.add(own);
    names.onAnswer = (sandbox, message) => {
      for (const { onAnswer } of all) onAnswer?.(sandbox, message);
    };
    return { datapath, names: own };
  };
}

export class EngineSource implements Source {
  readonly exists = true;
  readonly #engine: Engine;
  readonly #containers: Pick<Containers, "named">;
  /** By the ids of sandboxes. */
  readonly #runs = new Map<string, Run>();
  readonly #byAddress = new Map<string, Run>();
  /** The last reports of open connections. */
  readonly #open = new Map<number, WatchedConnection>();
  readonly #datapath: Carried["datapath"];
  readonly #sandboxes: Sandboxes | undefined;
  /** Ends the watching. Null: there is nobody to watch. */
  #watching: AbortController | null = null;
  #lastId = 0;
  #missed = 0;
  readonly close: () => Promise<void>;

  constructor({ datapath, names }: Carried, engine: Engine, containers: Pick<Containers, "named">, sandboxes?: Sandboxes) {
    this.#engine = engine;
    this.#containers = containers;
    this.#datapath = datapath;
    this.#sandboxes = sandboxes;
    this.scan(true);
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
      stopListening();
      await scans.end();
      this.#watching?.abort();
    };
  }

  get hasRuns(): boolean {
    return this.#runs.size > 0;
  }

  scan(isOlder = false): void {
    const isObserved = this.#sandboxes?.isRecorded ?? isOfContainer;
    const ends = this.#engine.networks.ends().filter((end) => (end.host === "" && this.#runs.has(end.id)) || isObserved(end));
    for (const run of this.#runs.values()) run.readingsLeft ??= LAST_READINGS;
    for (const end of ends) {
      const { id, name, address } = end;
      const run = this.#runs.get(id) ?? { id: ++this.#lastId, container: null, isOlder, edges: new Map(), answers: [] };
      this.#runs.set(id, Object.assign(run, { name, readingsLeft: null, sandbox: this.#sandboxes?.containerOf(end) }));
      this.#byAddress.set(address, this.#runs.get(id)!);
    }
    const isWanted = this.hasRuns || this.#sandboxes === undefined;
    if (!isWanted || this.#watching !== null) return;
    this.#watching = new AbortController();
    this.#watch(this.#datapath, this.#watching.signal).catch(ignore);
  }

  news(): ReturnType<Source["news"]> {
    const [added, gone]: [Cgroup[], Cgroup[]] = [[], []];
    for (const [id, run] of this.#runs) {
      if (run.container === null) {
        run.container = (run.sandbox ?? this.#containers.named(run.name))?.id ?? null;
        if (run.container !== null) added.push(run);
      }
      if (run.readingsLeft === null || run.readingsLeft > 0) continue;
      gone.push(run);
      this.#runs.delete(id);
      for (const [address, holder] of this.#byAddress) if (holder === run) this.#byAddress.delete(address);
    }
    if (!this.hasRuns && this.#sandboxes !== undefined) {
      this.#watching?.abort();
      this.#watching = null;
      this.#open.clear();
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
    const edge = run.edges.getOrInsert(key, { ...place, sentBytes: 0, receivedBytes: 0, attempts: 0, connections: 0, resets: 0 });
    edge[isInbound ? "receivedBytes" : "sentBytes"] += now.clientBytes - (before?.clientBytes ?? 0);
    edge[isInbound ? "sentBytes" : "receivedBytes"] += now.serverBytes - (before?.serverBytes ?? 0);
    if (before === undefined && protocol === TCP && !isInbound && !now.isOlder) edge.attempts++;
    if (isAccepted(now) && !isAccepted(before)) edge.connections++;
    if (isReset(now)) edge.resets++;
  }
}
