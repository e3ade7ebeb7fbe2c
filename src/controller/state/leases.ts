// Addresses that a container engine has requested before it says which endpoint they are for. Pools assign an IPv4 and an IPv6 address
// together, but engines request each separately, so the second address waits for the next request.
//
// They are stored until an endpoint has them, because the engine doesn't ask again after the daemon restarts. Some never get a Weft
// endpoint, such as auxiliary addresses of the engine's network:
//
//   ipam/kept/<network id>/<address>     "10.1.0.9/24"
import type { LeasedAddresses } from "../../ipam/ipam.ts";
import { canonicalAddress, isSameAddress } from "../../net/address.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import type { Id } from "../../records/records.ts";
import { KEPT_ADDRESS_PREFIX, keptAddressKey } from "../../store/keys.ts";
import type { State } from "./state.ts";

export type Family = "ipv4" | "ipv6";
const FAMILIES = ["ipv4", "ipv6"] as const;

interface Lease {
  /** With prefix length. */
  readonly addresses: Record<Family, string | null>;
  /** The families that the engine has requested, with the number of its request. */
  readonly asked: Map<Family, number>;
}

export interface AddressOnNetwork {
  readonly network: Id;
  /** With or without prefix length. */
  readonly address: string;
}

/** An address that an engine holds and no Weft endpoint has. */
export interface EngineAddress extends AddressOnNetwork {
  /** A new number each time the engine asks. */
  readonly question: number;
}

export const keptKey = ({ network, address }: AddressOnNetwork): string => keptAddressKey(network, canonicalAddress(bareAddress(address)));

/** What engines held when the last daemon ended, with prefix lengths. */
export function keptAddresses(state: Pick<State, "ipam" | "networks">): readonly AddressOnNetwork[] {
  return [...state.ipam].flatMap(([key, address]) => {
    if (!key.startsWith(KEPT_ADDRESS_PREFIX) || typeof address !== "string") return [];
    const [network = ""] = key.slice(KEPT_ADDRESS_PREFIX.length).split("/");
    return state.networks.has(network) ? [{ network, address }] : [];
  });
}

export class AddressLeases {
  readonly #leases = new Map<Id, Lease[]>();
  #questions = 0;

  constructor(kept: readonly AddressOnNetwork[]) {
    for (const { network, address } of kept) {
      const family = isIpv6(address) ? "ipv6" : "ipv4";
      this.add(network, { ipv4: null, ipv6: null, [family]: address }, family);
    }
  }

  of(network: Id): readonly LeasedAddresses[] {
    return this.#leases.get(network)?.map(({ addresses }) => addresses) ?? [];
  }

  /** What engines have requested. */
  get asked(): readonly EngineAddress[] {
    return [...this.#leases].flatMap(([network, leases]) =>
      leases.flatMap(({ addresses, asked }) =>
        Array.from(asked, ([family, question]) => ({ network, address: addresses[family]!, question })),
      ),
    );
  }

  add(network: Id, addresses: LeasedAddresses, family: Family): void {
    const lease = { addresses: { ...addresses }, asked: new Map([[family, ++this.#questions]]) };
    this.#leases.set(network, [...(this.#leases.get(network) ?? []), lease]);
  }

  /** Call this when the network is removed. */
  forget(network: Id): void {
    this.#leases.delete(network);
  }

  /** An address that was assigned together with one of the other family, and that wasn't requested yet. */
  spare(network: Id, family: Family): string | null {
    const lease = this.#leases.get(network)?.find(({ addresses, asked }) => addresses[family] !== null && !asked.has(family));
    lease?.asked.set(family, ++this.#questions);
    return lease?.addresses[family] ?? null;
  }

  /**
   * Returns the addresses of an endpoint that is being created, which holds them from here on. Null: the engine hasn't requested one of
   * them. `rest`: addresses that were assigned with them, but not requested
   */
  take(network: Id, wanted: LeasedAddresses): { readonly addresses: LeasedAddresses; readonly rest: readonly LeasedAddresses[] } | null {
    const leases = this.#leases.get(network) ?? [];
    const addresses = { ipv4: null, ipv6: null } as Record<Family, string | null>;
    const found = FAMILIES.flatMap((family) => {
      const text = wanted[family];
      return text ? [{ family, lease: leases.find((one) => isSameAddress(one.addresses[family], text)) }] : [];
    });
    if (found.length === 0 || found.some(({ lease }) => lease === undefined)) return null;
    // Two endpoints may have sent alternating requests, so that each has an address from the other's lease.
    for (const { family, lease } of found) {
      addresses[family] = lease!.addresses[family];
      lease!.addresses[family] = null;
      lease!.asked.delete(family);
    }
    const unused = leases.filter(({ asked }) => asked.size === 0);
    this.#leases.set(
      network,
      leases.filter((one) => !unused.includes(one)),
    );
    return { addresses, rest: unused.map((one) => one.addresses) };
  }

  /** The engine doesn't need the address. Returns the lease if it no longer needs any of it. */
  drop(network: Id, address: string): LeasedAddresses | null {
    const leases = this.#leases.get(network) ?? [];
    for (const lease of leases) {
      const family = FAMILIES.find((one) => lease.asked.has(one) && isSameAddress(lease.addresses[one], address));
      if (family === undefined) continue;
      lease.asked.delete(family);
      if (lease.asked.size > 0) return null;
      this.#leases.set(
        network,
        leases.filter((one) => one !== lease),
      );
      return lease.addresses;
    }
    return null;
  }
}
