// Who has an address, as far as Docker, Weft and the host know, and what Weft's engine does with a connection.
import type { Controller } from "../controller/controller.ts";
import type { EndView } from "../controller/views/ends.ts";
import type { Peer } from "../history/types.ts";
import { addressRange, parseAddress } from "../net/address.ts";
import { type Prefix, tryParsePrefix } from "../net/prefix.ts";
import { PrefixSet } from "../net/prefix-set.ts";
import type { ObservedEdge } from "../ports/observed.ts";
import { composeReference } from "../records/compose-references.ts";
import { type Container, type Containers, entryAt, HOST_NETWORK, type Network } from "./containers.ts";

/** Listing the host's interfaces takes long if it has a thousand containers. */
const OWN_ADDRESSES_MS = 30_000;
const INSIDE = new Set(["private", "carrierGradeNat", "uniqueLocal", "linkLocal", "multicast", "broadcast", "loopback"]);
const HOST: Peer = { kind: "host", name: "", isPublic: false };

export interface Engine {
  readonly networks: Pick<Controller["networks"], "list" | "ends">;
  readonly policies: Pick<Controller["policies"], "judge">;
}

type Call = Pick<ObservedEdge, "local" | "peer" | "protocol" | "port">;

export const isPublic = (address: string): boolean => !INSIDE.has(addressRange(parseAddress(address)));

/** Machines on a LAN with IPv6 have public addresses. */
function isOnSameLink(one: string, other: string): boolean {
  const [a, b] = [parseAddress(one), parseAddress(other)];
  return a.family === 6 && b.family === 6 && a.value >> 64n === b.value >> 64n;
}

export class Peers {
  readonly #containers: Containers;
  readonly #engine: Engine;
  readonly #listOwn: () => readonly string[];
  #nowMs = 0;
  #own: { readonly addresses: ReadonlySet<string>; readonly atMs: number } | undefined;
  /** Weft's, as of this reading. They are only listed when needed. */
  #subnets: PrefixSet<{ readonly prefix: Prefix }> | undefined;
  #ends: ReadonlyMap<string, EndView> | undefined;

  /** `listOwn` returns the host's addresses. */
  constructor(containers: Containers, engine: Engine, listOwn: () => readonly string[]) {
    [this.#containers, this.#engine, this.#listOwn] = [containers, engine, listOwn];
  }

  /** Call this before each reading. */
  begin(nowMs: number): void {
    this.#nowMs = nowMs;
    this.#subnets = this.#ends = undefined;
  }

  /** The Docker network on which the container has this address. */
  networkOf(container: Container, local: string): Network {
    const places = this.#containers.placesOf(container);
    if (places[0]?.network === HOST_NETWORK || this.#ownAddresses().has(local)) return HOST_NETWORK;
    const place = places.find(({ addresses }) => addresses.includes(local));
    // A VPN client has addresses that Docker doesn't know.
    return place?.network ?? this.#containers.networkAt(local) ?? places[0]?.network ?? HOST_NETWORK;
  }

  /** Reports whether Weft's engine carries the connection, and so reports it itself. */
  isOfEngine(network: Network, { local, peer }: Call): boolean {
    if (network.isOfWeft) return true;
    if (network !== HOST_NETWORK && this.#containers.networkAt(local) !== undefined) return false;
    if (this.#ownAddresses().has(local)) return ![undefined, "gateway"].includes(this.#endAt(peer)?.kind);
    return this.#isInWeft(local);
  }

  /** Reports whether a call is allowed, even if its listed site is down. Null: the client is gone, and its rules with it. */
  allows({ local, peer, protocol, port }: Call): boolean | null {
    const client = this.#ownAddresses().has(local) ? { address: local } : this.#endAt(local);
    if (client === undefined || peer === "") return null;
    const server = this.#endAt(peer) ?? { address: peer };
    const { isAllowed, absence } = this.#engine.policies.judge({ client, server, called: peer, protocol, port });
    return isAllowed || absence?.isSite === true;
  }

  /** Who has the address, without regard to lookups. `container`: it is one of this host's Docker. */
  at(address: string, isInbound: boolean): { readonly peer: Peer; readonly container?: Container } {
    const container = this.#containers.holderOf(address);
    const end = container?.isRunning ? undefined : this.#endAt(address);
    if (end?.kind === "gateway" || this.#containers.gateways.has(address)) return { peer: HOST };
    if (end !== undefined && end.kind !== "host")
      return { peer: { kind: "service", name: end.compose ? composeReference(end.compose) : end.name, isPublic: false } };
    if (container !== undefined) return { peer: { kind: "service", name: container.service, isPublic: false }, container };
    const own = this.#ownAddresses();
    if (own.has(address)) return { peer: HOST };
    if (!isPublic(address)) return { peer: { kind: "address", name: address, isPublic: false } };
    if (!isInbound) return { peer: { kind: "address", name: address, isPublic: true } };
    const isNear = address.includes(":") && [...own].some((one) => isOnSameLink(one, address));
    return { peer: { kind: isNear ? "others" : "internet", name: "", isPublic: !isNear } };
  }

  /** Reports whether the address is the host's, or one that Docker or Weft has given to a container. */
  isAssigned(address: string): boolean {
    return this.#containers.holderOf(address)?.isRunning || this.#ownAddresses().has(address) || this.#endAt(address) !== undefined;
  }

  /** Reports whether the address is another host's on one of Weft's networks. */
  isOfOtherHost(address: string): boolean {
    return this.#endAt(address)?.kind === "host";
  }

  #ownAddresses(): ReadonlySet<string> {
    if (this.#own === undefined || Math.abs(this.#nowMs - this.#own.atMs) > OWN_ADDRESSES_MS)
      this.#own = { addresses: new Set(this.#listOwn()), atMs: this.#nowMs };
    return this.#own.addresses;
  }

  #isInWeft(address: string): boolean {
    this.#subnets ??= new PrefixSet(
      this.#engine.networks
        .list()
        .flatMap(({ ipam }) => ipam.flatMap(({ subnet }) => tryParsePrefix(subnet) ?? []).map((prefix) => ({ prefix }))),
    );
    return entryAt(this.#subnets, address) !== undefined;
  }

  #endAt(address: string): EndView | undefined {
    if (!this.#isInWeft(address)) return undefined;
    this.#ends ??= new Map(this.#engine.networks.ends().map((end) => [end.address, end]));
    return this.#ends.get(address);
  }
}
