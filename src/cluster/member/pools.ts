// Assigns addresses to endpoints on the cluster's networks: a manager claims each address for this host. Nothing here records which host
// has which address; the rows do.
//
// If an address was claimed for an endpoint that was never stored, or its release reached no manager, the next complete publication
// releases it. That publication must not overlap with a claim, whose answer may still be in flight.
//
// An address that the host keeps for a stopped container (controller/state/reservations.ts) isn't released with its endpoint.

import { addressInUse, WeftError } from "../../base/errors.ts";
import type { AddressSpace } from "../../ipam/default-pools.ts";
import { EmbeddedIpam } from "../../ipam/embedded.ts";
import type { AddressLease, AddressRequest, LeasedAddresses, NetworkPools } from "../../ipam/ipam.ts";
import type { PoolUsage } from "../../ipam/pool.ts";
import { canonicalAddress, parseAddress } from "../../net/address.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import type { Id } from "../../records/records.ts";
import type { ClaimedAddresses, ManagerLink, NetworkAddress } from "../protocol.ts";
import type { Replica } from "../replica.ts";

export interface PoolsOptions {
  readonly replica: () => Replica | null;
  readonly call: <T>(request: (link: ManagerLink) => Promise<T>) => Promise<T>;
  /** The endpoints that other hosts have on the network. */
  readonly endpointsOf: (networkId: Id) => readonly LeasedAddresses[];
  /** The addresses that this host has stored: those of its endpoints, and those that it keeps. */
  readonly stored: () => readonly NetworkAddress[];
  /** Called with published addresses that belong to others. Reports whether this host has given up any. */
  readonly disputed?: (addresses: readonly NetworkAddress[]) => Promise<boolean>;
  /** Reports whether a manager is available immediately. */
  readonly isConnected: () => boolean;
  /** Resolves when a manager knows which endpoints this host has on the network, or can't be told soon. */
  readonly published: (networkId: Id) => Promise<void>;
  /** Called when an address couldn't be released. */
  readonly failed: (error: Error) => void;
}

const SPACE: AddressSpace = "global";

export class ClusterPools implements NetworkPools {
  readonly #options: PoolsOptions;
  /** Claimed addresses that aren't released yet. Their endpoints may not be stored yet. */
  readonly #held = new Map<string, NetworkAddress>();
  readonly #claims = new Set<Promise<unknown>>();
  /** Releases that no manager has answered yet. They never reject. */
  readonly #releases = new Set<Promise<unknown>>();
  /** The addresses that the managers know as kept, by network. */
  readonly #announced = new Map<Id, Set<string>>();
  /** A complete publication in progress. */
  #publication: Promise<unknown> = Promise.resolve();

  constructor(options: PoolsOptions) {
    this.#options = options;
  }

  /** Runs `publish` with the claimed addresses, while no claim is in progress. */
  async publishing(publish: (held: readonly NetworkAddress[]) => Promise<void>): Promise<void> {
    const before = this.#publication;
    const publication = (async () => {
      await before;
      await Promise.allSettled(this.#claims);
      for (;;) {
        const kept = this.#kept();
        try {
          return await publish([...this.#held.values()].filter((one) => !kept.has(keyOf(one))));
        } catch (error) {
          if (!(await this.#giveUpDisputed(error))) throw error;
        }
      }
    })();
    this.#publication = publication.catch(() => {});
    await publication;
  }

  #kept(): ReadonlySet<string> {
    return new Set(this.#options.stored().flatMap((one) => (one.isKept ? keyOf(one) : [])));
  }

  /** A kept address may belong to another host after this host's state directory, or the cluster's, was restored. */
  async #giveUpDisputed(error: unknown): Promise<boolean> {
    if (!(error instanceof WeftError)) return false;
    const networks = [...(this.#options.replica()?.networks.values() ?? [])];
    const addresses = (error.facts.disputed ?? []).flatMap(({ address, network: name }) =>
      networks.flatMap((network) => (network.name === name ? { networkId: network.id, address } : [])),
    );
    for (const one of addresses) this.#held.delete(keyOf(one));
    return addresses.length > 0 && (await this.#options.disputed?.(addresses)) === true;
  }

  /** Sends those that the managers don't know as kept yet. Complete publications repair what gets lost. */
  async announceKept(addresses: readonly NetworkAddress[]): Promise<void> {
    const networkId = addresses[0]?.networkId;
    if (networkId === undefined || !this.#options.isConnected()) return;
    const fresh = addresses.filter(({ address }) => !this.#announced.get(networkId)?.has(address)).map((one) => ({ ...one, isKept: true }));
    if (fresh.length > 0)
      await this.#options.call((link) => link.publish({ endpoints: [], removed: [], complete: false, addresses: fresh }));
    this.#announced.set(networkId, new Set(addresses.map(({ address }) => address)));
  }

  openNetwork(): void {}

  closeNetwork(networkId: Id): void {
    this.#announced.delete(networkId);
    for (const [key, held] of this.#held) if (held.networkId === networkId) this.#held.delete(key);
  }

  async requestAddresses(networkId: Id, request: AddressRequest): Promise<AddressLease> {
    return await this.#options.call(async (link) => {
      // The manager would refuse an address that this host is still releasing, as when restarted containers swap addresses.
      if (request.ipv4 !== null || request.ipv6 !== null) await Promise.all(this.#releases);
      // A new session starts with a publication, which releases what the last one couldn't.
      await this.#publication;
      const claim = this.#claim(link, networkId, request);
      this.#claims.add(claim);
      try {
        return { ...(await claim), puts: [] };
      } finally {
        this.#claims.delete(claim);
      }
    });
  }

  /**
   * An endpoint of this host may have an address that is free in the rows, for example after a state directory was restored. The claim
   * reserves the address for this endpoint, and another one is needed.
   */
  async #claim(link: ManagerLink, networkId: Id, request: AddressRequest): Promise<ClaimedAddresses> {
    const { ipv4, ipv6 } = request;
    // Managers of all versions exempt services from a drain.
    const forService = request.forService === true || request.despiteDrain === true;
    for (;;) {
      const claimed = await link.claim({ networkId, ipv4, ipv6, forService });
      const addresses = addressesOf(networkId, claimed);
      const stored = new Set(this.#options.stored().map(keyOf));
      const free = addresses.filter((one) => !stored.has(keyOf(one)));
      if (free.length === addresses.length) {
        for (const one of addresses) this.#held.set(keyOf(one), one);
        return claimed;
      }
      if (free.length > 0) await link.release(free);
      const wanted = [ipv4, ipv6].flatMap((text) => (text === null ? [] : [canonicalAddress(text)]));
      const used = addresses.find((one) => !free.includes(one) && wanted.includes(one.address));
      if (used !== undefined) {
        throw addressInUse(
          `Address already in use: a sandbox on this host has ${used.address}; choose another, or omit it to get a free one`,
        );
      }
    }
  }

  /** Runs `give`, which turns these addresses into a service's, while no publication reports them as this host's. */
  async handOver(addresses: readonly NetworkAddress[], give: () => Promise<void>): Promise<void> {
    await this.#publication;
    const work = give();
    this.#claims.add(work);
    try {
      await work;
      for (const one of addresses) this.#held.delete(keyOf(one));
    } finally {
      this.#claims.delete(work);
    }
  }

  async releaseAddresses(networkId: Id, leased: LeasedAddresses): Promise<void> {
    for (const one of addressesOf(networkId, leased)) this.#held.delete(keyOf(one));
    const kept = this.#kept();
    const addresses = addressesOf(networkId, leased).filter((one) => !kept.has(keyOf(one)));
    for (const { address } of addresses) this.#announced.get(networkId)?.delete(address);
    // A removed network has no addresses. Without a manager, the next complete publication releases them.
    const { replica, isConnected, published } = this.#options;
    if (!replica()?.networks.has(networkId) || !isConnected()) return;
    // The user's next command may remove the network on a manager, which refuses while it has the endpoint's row.
    await Promise.all([published(networkId), addresses.length > 0 && this.#release(addresses)]);
  }

  async #release(addresses: readonly NetworkAddress[]): Promise<void> {
    const { call, failed } = this.#options;
    const release = call((link) => link.release(addresses)).catch(failed);
    this.#releases.add(release);
    await release;
    this.#releases.delete(release);
  }

  usage(networkId: Id): Readonly<Record<string, PoolUsage>> {
    const replica = this.#options.replica();
    const network = replica?.networks.get(networkId);
    if (replica === null || network === undefined) return {};
    const ipam = new EmbeddedIpam();
    const subnets = network.ipam.map(({ subnet }) => parsePrefix(subnet));
    const taken = [...this.#known(replica, networkId)].flatMap((text) => {
      const length = subnets.find((subnet) => containsAddress(subnet, parseAddress(text)))?.length;
      return length === undefined ? [] : [{ ipv4: `${text}/${length}`, ipv6: null }];
    });
    ipam.openNetwork(network, SPACE, taken, new Map());
    return ipam.usage(networkId);
  }

  /** Workers don't have the address rows. They count the addresses of sandboxes and services, and their own. */
  #known(replica: Replica, networkId: Id): Iterable<string> {
    if (replica.isWhole) return replica.addressesOf(networkId).keys();
    const vips = [...replica.services.values()].flatMap((row) => row.vips).filter((vip) => vip.networkId === networkId);
    const endpoints = [...this.#options.endpointsOf(networkId), ...vips].flatMap((row) => addressesOf(networkId, row));
    const own = [...this.#options.stored(), ...this.#held.values()].filter((one) => one.networkId === networkId);
    return new Set([...endpoints, ...own].map(({ address }) => address));
  }

  keysOf(): readonly string[] {
    return [];
  }
}

const keyOf = ({ networkId, address }: NetworkAddress): string => `${networkId} ${address}`;

export const addressesOf = (networkId: Id, { ipv4, ipv6 }: LeasedAddresses): NetworkAddress[] =>
  [ipv4, ipv6].filter((text) => text !== null).map((text) => ({ networkId, address: bareAddress(text) }));
