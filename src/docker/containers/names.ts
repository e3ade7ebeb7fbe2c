// What Docker's resolver knows in a container, from Docker's API: its neighbours on all networks, its links and its `--dns`.
//
// Docker is only asked when the container has a query, and an event has come since the last time. So the first query of a program finds a
// neighbour that has just started, and a host where nothing changes asks nothing.

import { pause, systemTimers, within } from "../../base/clock.ts";
import { announceChange, nextGeneration } from "../../base/generation.ts";
import type { EngineNames, EngineNetwork, EngineView, Neighbour } from "../../records/engine-names.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import type { SandboxRecord } from "../../records/records.ts";
import type { DockerContext } from "../host.ts";
import {
  type Connected,
  type EndpointAnswer,
  endpointsOf,
  type Listed,
  type MemberAnswer,
  type NetworkAnswer,
  nameOf,
} from "../mirror/answers.ts";

/** Libraries repeat a query after 2.5 s at the earliest. */
export const LEARN_MS = 2000;
/** How long an answer counts without Docker's events, or if a part of it is missing. */
const UNSURE_MS = 1000;
/** How long a container counts as starting if Docker doesn't describe it. */
const STARTING_MS = 10_000;
/** Docker's own network without names. */
const DEFAULT_BRIDGE = "bridge";

type OtherNames = Pick<Neighbour, "aliases" | "hostname" | "project">;

interface Known {
  view?: EngineView;
  /** The value of `#changes` when Docker was last asked. */
  changes: number;
  untilMs: number;
  isFailing: boolean;
  /** Ends with the answer, or when queries have waited long enough. Null: Docker isn't being asked. */
  asking: Promise<void> | null;
  /** By the ids of the neighbours' endpoints, whose aliases never change. */
  names: ReadonlyMap<string, OtherNames>;
  /** By Docker's ids of the networks. */
  stopped?: ReadonlyMap<string, string[]>;
  all?: ReadonlyMap<string, string[]>;
}

/** Waits for the work as long as a DNS query may. */
export const briefly = async (work: Promise<unknown>): Promise<void> => void (await within(systemTimers, LEARN_MS, work));

export class DockerNames implements Omit<EngineNames, "awaitLists"> {
  readonly #options: Pick<DockerContext, "docker" | "records">;
  /** By the paths of containers' namespaces. */
  readonly #known = new Map<string, Known>();
  /** Containers that have joined a network and aren't described yet, by the endpoint's id. */
  readonly #starting = new Map<string, { readonly done: Promise<void>; readonly end: () => void }>();
  #changes = 0;

  constructor(options: Pick<DockerContext, "docker" | "records">) {
    this.#options = options;
  }

  /** Call this when a container may have got or lost a name or a network. */
  changed(): void {
    this.#changes = nextGeneration(this.#changes);
  }

  /** Call this when a container has joined a network, and `described` when it has its names and its service. */
  starting(endpoint: string): void {
    this.described(endpoint);
    const over = new AbortController();
    const done = pause(systemTimers, STARTING_MS, over.signal).then(() => void (over.signal.aborted || this.described(endpoint)));
    announceChange();
    this.#starting.set(endpoint, { done, end: () => over.abort() });
  }

  described(endpoint: string): void {
    this.#starting.get(endpoint)?.end();
    if (this.#starting.delete(endpoint)) announceChange();
  }

  awaitNeighbours({ namespacePath }: SandboxRecord): Promise<void> | null {
    if (this.#starting.size === 0) return null;
    const { records } = this.#options;
    const own = records.endpointsIn(namespacePath).map(([, { networkId }]) => networkId);
    const others = [...this.#starting].flatMap(([id, { done }]) => {
      const { joined = null, networkId = "" } = records.endpoint(id) ?? {};
      return joined !== null && joined !== namespacePath && own.includes(networkId) ? done : [];
    });
    return others.length === 0 ? null : briefly(Promise.all(others));
  }

  forgetOthers(namespaces: ReadonlySet<string | null>): void {
    for (const path of this.#known.keys()) if (!namespaces.has(path)) this.#known.delete(path);
  }

  known({ namespacePath }: SandboxRecord): EngineView | undefined {
    return this.#known.get(namespacePath)?.view;
  }

  learn(sandbox: SandboxRecord): Promise<void> | null {
    const known = this.#known.get(sandbox.namespacePath) ?? { changes: -1, untilMs: 0, isFailing: false, asking: null, names: new Map() };
    this.#known.set(sandbox.namespacePath, known);
    if (known.asking === null && (known.changes !== this.#changes || performance.now() >= known.untilMs)) {
      const asked = this.#askUntilCurrent(sandbox, known).finally(() => {
        known.asking = null;
      });
      known.asking = briefly(asked);
    }
    // While Docker is in trouble, its last answer will do.
    return known.isFailing && known.view !== undefined ? null : known.asking;
  }

  /** A query that joins later mustn't get an answer from before the last event. */
  async #askUntilCurrent(sandbox: SandboxRecord, known: Known): Promise<void> {
    const endMs = performance.now() + LEARN_MS;
    do {
      known.changes = this.#changes;
      const { isFollowed } = this.#options.docker;
      const isComplete = await this.#ask(sandbox, known).catch(() => false);
      known.isFailing = !isComplete;
      known.untilMs = isComplete && isFollowed ? Number.POSITIVE_INFINITY : known.view === undefined ? 0 : performance.now() + UNSURE_MS;
    } while (known.changes !== this.#changes && performance.now() < endMs);
  }

  /** Reports whether Docker has answered everything. */
  async #ask({ namespacePath }: SandboxRecord, known: Known): Promise<boolean> {
    const { records, docker } = this.#options;
    // A container that has just joined shows that Docker is running.
    if (!docker.isRunning && this.#starting.size === 0) return false;
    const [endpoint, { networkId = "" } = {}] = records.endpointsIn(namespacePath)[0] ?? [];
    const first = await docker.network(networkId);
    const [id] = membersOf(first).find(([, { EndpointID }]) => EndpointID === endpoint) ?? [];
    const container = id === undefined ? null : await docker.inspect(id);
    if (container === null) return false;
    const places = endpointsOf(container).flatMap(({ NetworkID = "", ...place }) => (place.EndpointID ? { NetworkID, ...place } : []));
    const answers = await Promise.all(places.map(({ NetworkID }) => (NetworkID === networkId ? first : docker.network(NetworkID))));
    const networks = places.flatMap((place, at) => (answers[at] ? { place, network: answers[at] } : []));
    const named = networks.filter(({ network }) => network.Name !== DEFAULT_BRIDGE && !network.Ingress);
    const { Dns, DnsSearch, DnsOptions } = container.HostConfig ?? {};
    const foreign = named.flatMap(({ place, network }) => (records.network(place.NetworkID) ? [] : membersOf(network)));
    const publish = (): void => {
      known.view = {
        networks: named.map(({ place, network }) => ({
          ...engineNetwork(network, place, known.names),
          stopped: known.stopped?.get(place.NetworkID) ?? [],
          allNames: known.all && (known.all.get(place.NetworkID) ?? []),
        })),
        dns: { servers: Dns ?? [], search: DnsSearch ?? [], options: DnsOptions ?? [] },
        isPartial: foreign.some(([, { EndpointID }]) => !known.names.has(EndpointID)),
        hasOtherEgress: networks.some(({ place, network }) => !records.network(place.NetworkID) && !network.Internal && !network.Ingress),
      };
    };
    // Docker doesn't describe a container while it starts or stops it, so the aliases may take a while.
    publish();
    const members = named.flatMap(({ network }) => membersOf(network));
    const found = await Promise.all(
      members.map(async ([member, { EndpointID }]): Promise<[string, OtherNames][]> => {
        const names = known.names.get(EndpointID) ?? (await this.#otherNames(member, EndpointID));
        return names === null ? [] : [[EndpointID, names]];
      }),
    );
    known.names = new Map(found.flat());
    publish();
    const { containers } = await docker.current();
    const isOn = (one: Listed, isWanted: (network: string) => boolean): boolean => docker.networksOf(one).some(isWanted);
    const stopped = containers.filter(({ State }) => State === "exited" || State === "restarting");
    known.stopped = await this.#namesOf(stopped.filter((one) => isOn(one, (id) => records.network(id) !== undefined)));
    publish();
    known.all = await this.#namesOf(containers.filter((one) => isOn(one, (id) => named.some(({ place }) => place.NetworkID === id))));
    publish();
    return networks.length === places.length && known.names.size === members.length;
  }

  /** The names and aliases of the containers, by Docker's id of each of their networks. */
  async #namesOf(containers: readonly Listed[]): Promise<Map<string, string[]>> {
    const { docker } = this.#options;
    const names = new Map<string, string[]>();
    const add = async (one: Listed): Promise<void> => {
      // The list leaves out the aliases.
      const described = await docker.details(one.Id).catch(() => one);
      const ids = docker.networksOf(described ?? {});
      for (const [at, { Aliases }] of endpointsOf(described).entries())
        names.getOrInsert(ids[at]!, []).push(nameOf(one), ...(Aliases ?? []));
    };
    await Promise.all(containers.map(add));
    return names;
  }

  async #otherNames(container: string, endpoint: string): Promise<OtherNames | null> {
    const { docker } = this.#options;
    const placeIn = (answer: Connected | null = null) => endpointsOf(answer).find(({ EndpointID }) => EndpointID === endpoint);
    // All neighbours share one answer, unless it is older than the endpoint.
    if (docker.known(container) !== undefined && placeIn(docker.known(container)) === undefined) docker.forget(container);
    const answer = await docker.details(container).catch(() => null);
    const place = placeIn(answer);
    if (answer === null || place === undefined) return null;
    const project = answer.Config.Labels?.[PROJECT_LABEL];
    return { aliases: place.Aliases ?? [], hostname: answer.Config.Hostname, ...(project && { project }) };
  }
}

/** Docker also lists endpoints without a container, such as "ep-ID" and "lb-NETWORK". */
const membersOf = (network: NetworkAnswer | null): [string, MemberAnswer][] =>
  Object.entries(network?.Containers ?? {}).filter(([id]) => !id.includes("-"));

function engineNetwork(network: NetworkAnswer, { Links }: EndpointAnswer, names: ReadonlyMap<string, OtherNames>): EngineNetwork {
  const neighbours = membersOf(network).map(([id, { Name = id, EndpointID, IPv4Address, IPv6Address }]) => ({
    ...{ id, name: Name, ipv4: IPv4Address || null, ipv6: IPv6Address || null },
    ...(names.get(EndpointID) ?? { aliases: [], hostname: Name }),
  }));
  // "db", "db:store" or "/db:/app/store"
  const links = (Links ?? []).map((text) => {
    const [target = "", alias = target] = text.split(":").map((part) => part.slice(part.lastIndexOf("/") + 1));
    return { target, alias };
  });
  return { name: network.Name, neighbours, links };
}
