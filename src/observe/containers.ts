// What Docker knows of its containers and networks. Events tell a container's name even if it is gone before anybody can ask, and say which
// containers to ask about. A container that has stopped is kept for a while, because its last packets are read later.
import { type EndpointAnswer, type Listed, type NetworkAnswer, nameOf, ownerOf } from "../docker/mirror/answers.ts";
import type { DockerApi, DockerEvent } from "../docker/mirror/api.ts";
import { formatAddress, tryParseAddress } from "../net/address.ts";
import { type Prefix, prefixOf, tryParsePrefix } from "../net/prefix.ts";
import { PrefixSet } from "../net/prefix-set.ts";
import type { ComposeNames } from "../records/projects.ts";
import { composeNamesIn, serviceOf } from "./services.ts";

const EVENTS = ["create", "start", "die", "destroy", "rename", "connect", "disconnect"];
const STOPPED_MS = 120_000;
/** With more changed containers than this, the whole list is read. */
const FILTER_MAX = 50;

export interface Network {
  readonly id: string;
  readonly name: string;
  readonly driver: string;
  /** Weft's engine carries its traffic. */
  readonly isOfWeft: boolean;
}

export interface Place {
  readonly network: Network;
  /** None: it uses the namespace of the host, or of another container. */
  readonly addresses: readonly string[];
}

export interface Container {
  readonly id: string;
  name: string;
  service: string;
  compose: ComposeNames | null;
  /** The project's own networks come first. */
  places: readonly Place[];
  /** The id or name of the container whose namespace it uses. */
  owner: string | undefined;
  /** The UDP ports that it exposes or publishes. */
  udpPorts: ReadonlySet<number>;
  isRunning: boolean;
  /** When that last changed. */
  sinceMs: number;
}

type Described = Listed & {
  readonly Image?: string;
  readonly Ports?: readonly { readonly PrivatePort: number; readonly Type: string }[] | null;
};
type Addressed = EndpointAnswer & { readonly IPAddress?: string; readonly GlobalIPv6Address?: string };

export const HOST_NETWORK: Network = { id: "host", name: "host", driver: "host", isOfWeft: false };

/** Docker 20.10 names no gateway for its default bridge until it restarts. The host has the subnet's first address there. */
function gatewayOf({ Gateway, Subnet = "", network }: { Gateway?: string; Subnet?: string; network: Network }): string | null {
  if (Gateway) return Gateway.replace(/\/.*/, "");
  const prefix = network.name === "bridge" ? tryParsePrefix(Subnet) : null;
  return prefix?.family === 4 ? formatAddress({ family: 4, value: prefix.value + 1n }) : null;
}

/** Returns the entry whose subnet contains the address. */
export function entryAt<T extends { readonly prefix: Prefix }>(subnets: PrefixSet<T>, text: string): T | undefined {
  const address = tryParseAddress(text);
  return address === null ? undefined : subnets.overlapping(prefixOf(address, address.family === 4 ? 32 : 128));
}

export class Containers {
  readonly all = new Map<string, Container>();
  /** Called when `refresh` has something to do. */
  changed: () => void = () => {};
  /** Whether Docker's events arrive, and the list is complete. */
  isFollowed = false;
  /** The host's addresses on Docker's bridges. */
  gateways: ReadonlySet<string> = new Set();
  readonly #api: Pick<DockerApi, "get" | "follow">;
  readonly #driver: string;
  readonly #nowMs: () => number;
  readonly #holders = new Map<string, Container>();
  readonly #byName = new Map<string, Container>();
  #networks: ReadonlyMap<string, Network> = new Map();
  #subnets = new PrefixSet<{ readonly prefix: Prefix; readonly network: Network }>([]);
  #hasEvents = false;
  #areNetworksStale = true;
  #stale = new Set<string>();
  /** Containers that Docker was asked about in vain. */
  readonly #foreign = new Set<string>();

  /** `driver`: Docker's name for Weft. */
  constructor(api: Pick<DockerApi, "get" | "follow">, driver: string, nowMs: () => number) {
    [this.#api, this.#driver, this.#nowMs] = [api, driver, nowMs];
  }

  /** The container that has this address, or had it last. */
  holderOf(address: string): Container | undefined {
    return this.#holders.get(address);
  }

  /** The name under which the container with this name is recorded. */
  serviceOf(name: string): string | undefined {
    return this.#byName.get(name)?.service;
  }

  /** Notes the address of a container that ended before Docker could tell it. */
  noteAddress(container: Container, address: string): void {
    if (!this.#holders.get(address)?.isRunning && this.networkAt(address) !== undefined) this.#holders.set(address, container);
  }

  /** The network of Docker's own drivers that the address belongs to. */
  networkAt(address: string): Network | undefined {
    return entryAt(this.#subnets, address)?.network;
  }

  /** Its networks, or those of the container whose namespace it uses. */
  placesOf({ owner, places }: Container): readonly Place[] {
    if (owner === undefined) return places;
    const found = this.all.get(owner) ?? this.#byName.get(owner) ?? [...this.all.values()].find(({ id }) => id.startsWith(owner));
    return (found?.places ?? []).map(({ network }) => ({ network, addresses: [] }));
  }

  /** Reports whether this Docker has denied knowing the container. If that is still open, the next `refresh` asks. */
  isForeign(id: string): boolean {
    if (this.#foreign.delete(id)) return true;
    this.#stale.add(id);
    this.changed();
    return false;
  }

  /** Starts to follow Docker if necessary, and reads what has changed. */
  async refresh(): Promise<void> {
    if (!this.#hasEvents) await this.#follow();
    const ids = [...this.#stale];
    this.#stale = new Set();
    try {
      if (!this.isFollowed || ids.length > FILTER_MAX) await this.list(ids);
      else if (ids.length > 0) await this.#read(ids, `&filters=${encodeURIComponent(JSON.stringify({ id: ids }))}`);
      else if (this.#areNetworksStale) await this.#readNetworks();
      this.isFollowed = this.#hasEvents;
    } catch (error) {
      for (const id of ids) this.#stale.add(id);
      throw error;
    }
  }

  /** Reads everything, without following Docker. `asked`: containers that it may not know. */
  async list(asked: readonly string[] = []): Promise<void> {
    this.#areNetworksStale = true;
    await this.#read([...this.all.keys(), ...asked], "");
  }

  stopped(container: Container): void {
    if (container.isRunning) Object.assign(container, { isRunning: false, sinceMs: this.#nowMs() });
  }

  /** Forgets the containers that stopped long ago. */
  expire(): void {
    const nowMs = this.#nowMs();
    for (const { id, isRunning, sinceMs } of this.all.values()) if (!isRunning && nowMs - sinceMs > STOPPED_MS) this.all.delete(id);
    for (const index of [this.#holders, this.#byName]) for (const [key, { id }] of index) if (!this.all.has(id)) index.delete(key);
  }

  #follow(): Promise<void> {
    return new Promise((resolve, reject) => {
      const begun = (): void => {
        this.#hasEvents = true;
        resolve();
      };
      const ended = (error: unknown): void => {
        this.#hasEvents = this.isFollowed = false;
        reject(error);
      };
      this.#api.follow(EVENTS, begun, (event) => this.#happened(event)).then(ended, ended);
    });
  }

  #happened({ Type, Action, Actor: { ID, Attributes } }: DockerEvent): void {
    if (Type === "container") {
      const container = this.#name(ID, Attributes.name ?? ID, Attributes.image ?? "", Attributes);
      if (!container.isRunning) container.sinceMs = this.#nowMs();
      this.#stale.add(ID);
    } else if (Action === "create" || Action === "destroy") this.#areNetworksStale = true;
    else if (Attributes.container !== undefined) this.#stale.add(Attributes.container);
    this.changed();
  }

  #name(id: string, name: string, image: string, labels: Readonly<Record<string, string | undefined>>): Container {
    const names = { name, service: serviceOf(name, image, labels), compose: composeNamesIn(labels) };
    const unknown = { places: [], owner: undefined, udpPorts: new Set<number>() };
    const container = this.all.get(id) ?? { id, ...names, ...unknown, isRunning: false, sinceMs: this.#nowMs() };
    // Once its tag has moved on, Docker lists an image by its id.
    if (container.name !== name) Object.assign(container, names);
    this.all.set(id, container);
    this.#byName.set(name, container);
    this.#foreign.delete(id);
    return container;
  }

  /** `ids`: the containers that have ended if the answer lacks them. */
  async #read(ids: readonly string[], filter: string): Promise<void> {
    const listed = await this.#api.get<Described[]>(`/containers/json?all=1${filter}`);
    if (this.#areNetworksStale) await this.#readNetworks();
    const missing = new Set(ids);
    for (const one of listed) {
      missing.delete(one.Id);
      this.#describe(one);
    }
    for (const id of missing) {
      const container = this.all.get(id);
      if (container === undefined) this.#foreign.add(id);
      else this.stopped(container);
    }
  }

  #describe(one: Described): void {
    const container = this.#name(one.Id, nameOf(one), one.Image ?? "", one.Labels ?? {});
    container.owner = ownerOf(one);
    if (one.State !== "running" && one.State !== "paused") {
      this.stopped(container);
      return;
    }
    if (!container.isRunning) Object.assign(container, { isRunning: true, sinceMs: this.#nowMs() });
    for (const address of container.places.flatMap(({ addresses }) => addresses))
      if (this.#holders.get(address) === container) this.#holders.delete(address);
    container.udpPorts = new Set(one.Ports?.flatMap(({ PrivatePort, Type }) => (Type === "udp" ? PrivatePort : [])));
    const isOwn = ({ network }: Place): number => Number(network.name.startsWith(`${container.compose?.project}_`));
    container.places = Object.values<Addressed>(one.NetworkSettings?.Networks ?? {})
      .flatMap(({ NetworkID = "", IPAddress, GlobalIPv6Address }): Place[] => {
        const network = this.#networks.get(NetworkID);
        return network === undefined ? [] : [{ network, addresses: [IPAddress, GlobalIPv6Address].flatMap((text) => text || []) }];
      })
      .sort((a, b) => isOwn(b) - isOwn(a));
    for (const { addresses } of container.places) for (const address of addresses) this.#holders.set(address, container);
  }

  async #readNetworks(): Promise<void> {
    this.#areNetworksStale = false;
    const listed = await this.#api.get<NetworkAnswer[]>("/networks").catch((error: Error) => {
      this.#areNetworksStale = true;
      throw error;
    });
    const all = listed.map(({ Id: id, Name: name, Driver: driver, IPAM }) => {
      const isOfWeft = driver === this.#driver || /^weft(:|$)/.test(driver);
      return { id, network: driver === "host" ? HOST_NETWORK : { id, name, driver, isOfWeft }, pools: IPAM?.Config ?? [] };
    });
    this.#networks = new Map(all.map(({ id, network }) => [id, network]));
    const pools = all.flatMap(({ network, pools }) => (network.isOfWeft ? [] : pools.map((pool) => ({ ...pool, network }))));
    this.#subnets = new PrefixSet(
      pools.flatMap(({ Subnet = "", network }) => [tryParsePrefix(Subnet) ?? []].flat().map((prefix) => ({ prefix, network }))),
    );
    this.gateways = new Set(pools.flatMap((pool) => (pool.network.driver === "bridge" ? (gatewayOf(pool) ?? []) : [])));
  }
}
