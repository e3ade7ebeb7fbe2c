// Assigns addresses to endpoints on the cluster's networks: a manager claims each address for this host. Nothing here records which host
// has which address; the rows do.
//
// If an address was claimed for an endpoint that was never stored, or its release reached no manager, the next complete publication
// releases it. That publication must not overlap with a claim, whose answer may still be in flight.

import { addressInUse } from "../../base/errors.ts";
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
  /** The addresses of the endpoints that this host has stored. */
  readonly stored: () => readonly NetworkAddress[];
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
      await publish([...this.#held.values()]);
    })();
    this.#publication = publication.catch(() => {});
    await publication;
  }

  openNetwork(): void {}

  closeNetwork(networkId: Id): void {
    for (const [key, held] of this.#held) if (held.networkId === networkId) this.#held.delete(key);
  }

  async requestAddresses(networkId: Id, request: AddressRequest): Promise<AddressLease> {
    return await this.#options.call(async (link) => {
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
  async #claim(link: ManagerLink, networkId: Id, { ipv4, ipv6, forService = false }: AddressRequest): Promise<ClaimedAddresses> {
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
    const addresses = addressesOf(networkId, leased);
    for (const one of addresses) this.#held.delete(keyOf(one));
    // A removed network has no addresses. Without a manager, the next complete publication releases them.
    const { replica, isConnected, call, published, failed } = this.#options;
    if (!replica()?.networks.has(networkId) || !isConnected()) return;
    // The user's next command may remove the network on a manager, which refuses while it has the endpoint's row.
    await Promise.all([published(networkId), addresses.length > 0 && call((link) => link.release(addresses)).catch(failed)]);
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
