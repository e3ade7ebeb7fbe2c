// Adds to a client's readings what src/observe sees of Docker's containers: everything that the engine doesn't carry. The kernel counts all
// connections between two ends on one port together, so each such line is one message.
import { threadsMs } from "../../base/clock.ts";
import type { EndView } from "../../controller/views/ends.ts";
import { NO_ANSWER, PORT_CLOSED } from "../../net/diagnosis.ts";
import type { Container, Network } from "../../observe/containers.ts";
import type { Line } from "../../observe/edges.ts";
import type { Observer } from "../../observe/observer.ts";
import type { Connection } from "../generated/weft/v1/Connection.ts";
import type { ConnectionEnd } from "../generated/weft/v1/ConnectionEnd.ts";
import { endMessage } from "./ends.ts";

export type Observation = Pick<Observer, "containers" | "lines" | "readMs" | "look" | "catchUp" | "unseen" | "unrecorded">;

/** Above the numbers of the engine's ends and connections, and of silent connections. */
const FIRST_END = 2 ** 30;
const FIRST_CONNECTION = 2 ** 41;
const DIAGNOSES = { "port closed": PORT_CLOSED, "no answer": NO_ANSWER };
const NOBODY = { id: "", host: "", services: [] } as const;

interface ToldEnd {
  readonly number: number;
  /** The last reading in which it was present or used. */
  reading: number;
  text: string;
}

interface ToldLine {
  readonly number: number;
  lastMs: number;
  readonly ends: readonly [client: ToldEnd, server: ToldEnd];
}

export interface ObservedNews {
  readonly ends: ConnectionEnd[];
  readonly goneEnds: number[];
  readonly connections: Connection[];
}

/** Returns a test for the containers or networks that a user means by a name. Null: Docker has none. */
export function observedNamed({ containers }: Observation, reference: string): ((end: EndView) => boolean) | null {
  const isContainer = ({ id, name, compose }: Pick<EndView, "id" | "name"> & { readonly compose?: Container["compose"] }): boolean =>
    [name, compose?.project, compose?.composeName, compose && `${compose.project}/${compose.composeName}`].includes(reference) ||
    (reference.length >= 12 && id.startsWith(reference));
  const all = [...containers.all.values()];
  if (all.some(isContainer)) return (end) => end.kind === "container" && end.host === "" && isContainer(end);
  const isNetwork = all.some(({ places }) => places.some(({ network }) => !network.isOfWeft && network.name === reference));
  return isNetwork ? ({ network }) => network?.name === reference : null;
}

export class ObservedReporter {
  readonly #observation: Observation;
  readonly #isSelected: (end: EndView) => boolean;
  readonly #ends = new Map<string, ToldEnd>();
  /** Null: the client hasn't selected it. */
  readonly #lines = new Map<Line, ToldLine | null>();
  #numbers = 0;
  #reading = 0;
  #readMs = 0;
  #news: ObservedNews = { ends: [], goneEnds: [], connections: [] };
  /** Weft's ids for the containers that are on its networks too, by name. With the same id, both are one box on the map. */
  #sandboxes: ReadonlyMap<string, string> = new Map();

  constructor(observation: Observation, isSelected: (end: EndView) => boolean) {
    [this.#observation, this.#isSelected] = [observation, isSelected];
  }

  /** What has changed since the last call. `known`: the controller's ends. */
  report(known: readonly EndView[], atMs: number): ObservedNews {
    const { containers, lines, readMs } = this.#observation;
    this.#reading++;
    this.#news = { ends: [], goneEnds: [], connections: [] };
    this.#sandboxes = new Map(known.flatMap(({ kind, name, id }) => (kind === "container" ? [[name, id]] : [])));
    for (const container of containers.all.values()) {
      if (!container.isRunning) continue;
      // The controller reports the containers on Weft's networks, but doesn't know their sidecars.
      const places = containers.placesOf(container).filter(({ network }) => !network.isOfWeft || container.owner !== undefined);
      for (const { network, addresses } of places)
        for (const address of addresses.length === 0 ? [""] : addresses) {
          const view = this.#containerView(container, network, address);
          if (this.#isSelected(view)) this.#end(view);
        }
    }
    const times = { intervalMs: this.#readMs === 0 ? 0 : Math.round(readMs - this.#readMs), offsetMs: atMs - threadsMs() };
    this.#readMs = readMs;
    for (const line of lines) if (!this.#lines.has(line)) this.#lines.set(line, this.#begin(line));
    for (const [line, told] of this.#lines) {
      const ended = !lines.has(line);
      if (ended) this.#lines.delete(line);
      if (told === null) continue;
      for (const end of told.ends) end.reading = this.#reading;
      if (ended || told.lastMs !== line.lastMs) this.#news.connections.push(messageOf(line, told, ended, times));
      told.lastMs = line.lastMs;
    }
    for (const [key, { number, reading }] of this.#ends) {
      if (reading >= this.#reading - 1) continue;
      this.#ends.delete(key);
      this.#news.goneEnds.push(number);
    }
    return this.#news;
  }

  #begin(line: Line): ToldLine | null {
    const { container, network, local, address, peer, peerContainer, isThisHost, isInbound } = line;
    const isShared = container.owner !== undefined || network.driver === "host";
    const own = this.#containerView(container, network, isShared ? "" : local);
    const beyond = isInbound ? "other clients" : "other servers";
    const name = address === "" ? beyond : (peer.kind === "name" && !isThisHost) || peer.kind === "service" ? peer.name : "";
    const other: EndView =
      peerContainer === undefined
        ? { ...NOBODY, kind: isThisHost ? "gateway" : "outside", name, network, address }
        : this.#containerView(peerContainer, this.#observation.containers.networkAt(address) ?? network, address);
    if (!this.#isSelected(own) && !this.#isSelected(other)) return null;
    const [here, there] = [this.#end(own), this.#end(other)];
    return { number: FIRST_CONNECTION + this.#numbers++, lastMs: -1, ends: isInbound ? [there, here] : [here, there] };
  }

  #containerView({ id, name, compose }: Container, network: Network, address: string): EndView {
    return { ...NOBODY, kind: "container", id: this.#sandboxes.get(name) ?? id, name, network, address, ...(compose && { compose }) };
  }

  #end(view: EndView): ToldEnd {
    const key = `${view.network?.id} ${view.address} ${view.id || view.name}`;
    const end = this.#ends.getOrInsertComputed(key, () => ({ number: FIRST_END + this.#numbers++, reading: 0, text: "" }));
    end.reading = this.#reading;
    const text = `${view.kind} ${view.name}`;
    if (text !== end.text) this.#news.ends.push({ ...endMessage({ number: end.number, view }), observed: true });
    end.text = text;
    return end;
  }
}

function messageOf(
  line: Line,
  told: ToldLine,
  ended: boolean,
  times: { readonly intervalMs: number; readonly offsetMs: number },
): Connection {
  const [clientBytes, serverBytes] = line.isInbound ? [line.receivedBytes, line.sentBytes] : [line.sentBytes, line.receivedBytes];
  return {
    number: String(told.number),
    protocol: line.protocol,
    client: told.ends[0].number,
    clientPort: 0,
    server: told.ends[1].number,
    serverPort: line.port,
    service: 0,
    servicePort: 0,
    publishedPort: 0,
    clientBytes: String(clientBytes),
    clientPackets: "0",
    serverBytes: String(serverBytes),
    serverPackets: "0",
    beganAt: new Date(line.firstMs + times.offsetMs).toISOString(),
    older: false,
    verdict: line.cause === null ? "allowed" : "failed",
    rule: "",
    diagnosis: line.cause === null ? null : DIAGNOSES[line.cause],
    ended,
    intervalMs: times.intervalMs,
    summed: { connections: String(line.connections), failures: String(line.failures) },
  };
}
