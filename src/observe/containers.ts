// Docker's containers and networks as the observer needs them: by address, and with those that have just stopped, because their last
// packets are read later. Events tell a container's name even if it is gone before the mirror can list it.

import { bridgeGateways } from "../docker/containers/extra-hosts.ts";
import { endpointsOf, isRunning, type Listed, type NetworkAnswer, nameOf, ownerOf } from "../docker/mirror/answers.ts";
import type { DockerEvent } from "../docker/mirror/api.ts";
import type { DockerMirror, Snapshot } from "../docker/mirror/mirror.ts";
import { tryParseAddress } from "../net/address.ts";
import { type Prefix, prefixOf, tryParsePrefix } from "../net/prefix.ts";
import { PrefixSet } from "../net/prefix-set.ts";
import type { ComposeNames } from "../records/projects.ts";
import { composeNamesIn, serviceOf } from "./services.ts";

const STOPPED_MS = 120_000;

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
  /** The TCP ports that Docker publishes for other machines. */
  publishedTcpPorts: ReadonlySet<number>;
  isRunning: boolean;
  /** When that last changed. */
  sinceMs: number;
}

export const HOST_NETWORK: Network = { id: "host", name: "host", driver: "host", isOfWeft: false };

/** Returns the entry whose subnet contains the address. */
export function entryAt<T extends { readonly prefix: Prefix }>(subnets: PrefixSet<T>, text: string): T | undefined {
  const address = tryParseAddress(text);
  return address === null ? undefined : subnets.overlapping(prefixOf(address, address.family === 4 ? 32 : 128));
}

export class Containers {
  readonly all = new Map<string, Container>();
  /** The host's addresses on Docker's bridges. */
  gateways: ReadonlySet<string> = new Set();
  readonly #docker: DockerMirror;
  readonly #driver: string;
  readonly #nowMs: () => number;
  readonly #holders = new Map<string, Container>();
  readonly #byName = new Map<string, Container>();
  #networks: ReadonlyMap<string, Network> = new Map();
  #subnets = new PrefixSet<{ readonly prefix: Prefix; readonly network: Network }>([]);
  /** Unknown containers that Docker was asked about. */
  readonly #asked = new Set<string>();

  /** `driver`: Docker's name for Weft. */
  constructor(docker: DockerMirror, driver: string, nowMs: () => number) {
    [this.#docker, this.#driver, this.#nowMs] = [docker, driver, nowMs];
    docker.listen({ happened: (event) => this.#happened(event), changed: (before) => this.#changed(before) });
    this.#changed(null);
  }

  /** Whether Docker's events arrive, and the list is complete. */
  get isFollowed(): boolean {
    return this.#docker.isFollowed && this.#docker.snapshot !== null;
  }

  /** The container that has this address, or had it last. */
  holderOf(address: string): Container | undefined {
    return this.#holders.get(address);
  }

  named(name: string): Container | undefined {
    return this.#byName.get(name);
  }

  /** Notes the address of a container that ended before Docker could tell it. */
  noteAddress(container: Container, address: string): void {
    if (!this.#holders.get(address)?.isRunning && this.networkAt(address) !== undefined) this.#holders.set(address, container);
  }

  /** The network of Docker's own drivers that the address belongs to. */
  networkAt(address: string): Network | undefined {
    return entryAt(this.#subnets, address)?.network;
  }

  /** The container whose namespace it uses. */
  ownerOf({ owner }: Container): Container | undefined {
    if (owner === undefined) return undefined;
    return this.all.get(owner) ?? this.#byName.get(owner) ?? [...this.all.values()].find(({ id }) => id.startsWith(owner));
  }

  /** Its networks, or those of the container whose namespace it uses. */
  placesOf(container: Container): readonly Place[] {
    if (container.owner === undefined) return container.places;
    return (this.ownerOf(container)?.places ?? []).map(({ network }) => ({ network, addresses: [] }));
  }

  /** Reports whether this Docker has denied knowing the container. If that is still open, it is asked. */
  isForeign(id: string): boolean {
    if (!this.isFollowed) return false;
    if (this.#asked.has(id)) return this.#docker.isCurrent && this.#asked.delete(id);
    this.#asked.add(id);
    this.#docker.refresh(id);
    return false;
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

  #happened({ Type, Action, Actor: { ID, Attributes } }: DockerEvent): void {
    if (Type !== "container" || Action === "prune") return;
    const container = this.#name(ID, Attributes.name ?? ID, Attributes.image ?? "", Attributes);
    if (!container.isRunning) container.sinceMs = this.#nowMs();
  }

  #name(id: string, name: string, image: string, labels: Readonly<Record<string, string | undefined>>): Container {
    const names = { name, service: serviceOf(name, image, labels), compose: composeNamesIn(labels) };
    const unknown = { places: [], owner: undefined, udpPorts: new Set<number>(), publishedTcpPorts: new Set<number>() };
    const container = this.all.get(id) ?? { id, ...names, ...unknown, isRunning: false, sinceMs: this.#nowMs() };
    // Once its tag has moved on, Docker lists an image by its id.
    if (container.name !== name) Object.assign(container, names);
    this.all.set(id, container);
    this.#byName.set(name, container);
    this.#asked.delete(id);
    return container;
  }

  #changed(before: Snapshot | null): void {
    const { snapshot } = this.#docker;
    if (snapshot === null) return;
    const hasNetworks = snapshot.networks === before?.networks;
    if (!hasNetworks) this.#noteNetworks(snapshot.networks);
    const unchanged = new Set(hasNetworks ? before.containers : []);
    for (const one of snapshot.containers) if (!unchanged.has(one)) this.#describe(one);
    const listed = new Set(snapshot.containers.map(({ Id }) => Id));
    for (const container of this.all.values()) if (!listed.has(container.id)) this.stopped(container);
    this.expire();
  }

  #describe(one: Listed): void {
    const container = this.#name(one.Id, nameOf(one), one.Image ?? "", one.Labels ?? {});
    container.owner = ownerOf(one);
    if (!isRunning(one)) {
      this.stopped(container);
      return;
    }
    if (!container.isRunning) Object.assign(container, { isRunning: true, sinceMs: this.#nowMs() });
    for (const address of container.places.flatMap(({ addresses }) => addresses))
      if (this.#holders.get(address) === container) this.#holders.delete(address);
    container.udpPorts = new Set(one.Ports?.flatMap(({ PrivatePort, Type }) => (Type === "udp" ? PrivatePort : [])));
    const published = one.Ports?.filter(({ Type, IP }) => Type === "tcp" && IP && IP !== "::1" && !IP.startsWith("127."));
    container.publishedTcpPorts = new Set(published?.map(({ PrivatePort }) => PrivatePort));
    const isOwn = ({ network }: Place): number => Number(network.name.startsWith(`${container.compose?.project}_`));
    container.places = endpointsOf(one)
      .flatMap(({ NetworkID = "", IPAddress, GlobalIPv6Address }): Place[] => {
        const network = this.#networks.get(NetworkID);
        return network === undefined ? [] : [{ network, addresses: [IPAddress, GlobalIPv6Address].flatMap((text) => text || []) }];
      })
      .sort((a, b) => isOwn(b) - isOwn(a));
    for (const { addresses } of container.places) for (const address of addresses) this.#holders.set(address, container);
  }

  #noteNetworks(listed: readonly NetworkAnswer[]): void {
    const all = listed.map(({ Id: id, Name: name, Driver: driver, IPAM }) => {
      const isOfWeft = driver === this.#driver || /^weft(:|$)/.test(driver);
      return { id, network: driver === "host" ? HOST_NETWORK : { id, name, driver, isOfWeft }, pools: IPAM?.Config ?? [] };
    });
    this.#networks = new Map(all.map(({ id, network }) => [id, network]));
    const pools = all.flatMap(({ network, pools }) => (network.isOfWeft ? [] : pools.map((pool) => ({ ...pool, network }))));
    this.#subnets = new PrefixSet(
      pools.flatMap(({ Subnet = "", network }) => [tryParsePrefix(Subnet) ?? []].flat().map((prefix) => ({ prefix, network }))),
    );
    this.gateways = new Set(listed.filter(({ Driver }) => Driver === "bridge").flatMap(bridgeGateways));
  }
}
