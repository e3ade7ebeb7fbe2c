// Records what Weft's own sandboxes and virtual machines talk to. They have no cgroup below Docker's, so the engine is the source. It is
// only watched while there are any, and a host with nothing but Docker's containers pays nothing for it.
import { threadsMs } from "../base/clock.ts";
import type { EndView } from "../controller/views/ends.ts";
import type { Recorder } from "../history/types.ts";
import { composeReference } from "../records/compose-references.ts";
import type { Container, Containers } from "./containers.ts";
import { Edges } from "./edges.ts";
import type { Engine, Peers } from "./peers.ts";
import { type Carried, EngineSource } from "./without-bpf.ts";

export interface SandboxOptions {
  readonly engine: Engine;
  readonly carried: Carried;
  readonly containers: Containers;
  readonly peers: Peers;
  readonly recorder: Recorder;
  /** Reports whether the end is a user's sandbox or virtual machine on this host. */
  readonly isRecorded: (end: EndView) => boolean;
}

/** The name under which the history knows a sandbox. */
export const serviceAt = ({ compose, name }: EndView): string => (compose ? composeReference(compose) : name);

function containerOf(end: EndView): Container {
  const { id, name, network, ports = [] } = end;
  return {
    id,
    name,
    service: serviceAt(end),
    compose: end.compose ?? null,
    places: [{ network: { id: network?.id ?? "", name: network?.name ?? "", driver: "weft", isOfWeft: true }, addresses: [] }],
    owner: undefined,
    udpPorts: new Set(ports.flatMap(({ protocol, port }) => (protocol === "udp" ? port : []))),
    publishedTcpPorts: new Set(),
    isRunning: true,
    sinceMs: threadsMs(),
  };
}

export class ObservedSandboxes {
  readonly #source: EngineSource;
  readonly #edges: Edges;

  constructor({ engine, carried, containers, peers, recorder, isRecorded }: SandboxOptions) {
    this.#source = new EngineSource(carried, engine, containers, { isRecorded, containerOf });
    this.#edges = new Edges(containers, peers, recorder);
  }

  /** Whether there are sandboxes whose traffic the engine is still reporting. */
  get isBusy(): boolean {
    return this.#source.hasRuns;
  }

  /** Passes on what has happened since the last call. Returns how many connections the engine had no room for. */
  async read(): Promise<number> {
    this.#edges.follow(this.#source.news(), true, threadsMs());
    const reading = await this.#source.read();
    this.#edges.take(reading, threadsMs());
    this.#edges.expire(threadsMs());
    // No kernel has to forget them.
    this.#edges.orders();
    return reading.missedPackets;
  }

  close(): Promise<void> {
    return this.#source.close();
  }
}
