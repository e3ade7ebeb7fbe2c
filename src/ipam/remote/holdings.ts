// What a plugin has assigned to us, from its answer until it has taken it back. It is in the store all the time, so nothing is forgotten in
// a crash that the plugin still considers assigned. Returning never fails and never waits for long: if the plugin doesn't answer, the entry
// remains, and `reconcile` tries again.
import { WeftError } from "../../base/errors.ts";
import { NotImplemented } from "../../plugins/plugin.ts";
import type { IpamConfig, NetworkRecord } from "../../records/records.ts";
import type { AddressSpace } from "../default-pools.ts";
import type { Lease, Leases } from "../leases.ts";
import type { IpamPlugin } from "./protocol.ts";

export type RemoteLog = (level: "info" | "warn", message: string, fields?: Readonly<Record<string, unknown>>) => void;

export interface OpenNetwork {
  readonly record: NetworkRecord;
  readonly space: AddressSpace;
  /** Without prefix length. */
  readonly addresses: Set<string>;
}

/** By the network's id. They are needed to send a plugin what it has forgotten, and to keep what is in use from being returned. */
export type OpenNetworks = Map<string, OpenNetwork>;

/** Names what already has the address in a network; null: nothing. */
export function holderOf({ addresses }: OpenNetwork, { gateway, auxAddresses }: IpamConfig, address: string): string | null {
  if (addresses.has(address)) return "an endpoint";
  if (gateway === address) return "the gateway";
  return Object.values(auxAddresses).includes(address) ? "an auxiliary address" : null;
}

/** Reports whether a network has the pool or address. A plugin that has lost its state may have assigned it again. */
function isUsed(networks: OpenNetworks, { poolId, address }: Lease): boolean {
  return [...networks.values()].some((network) =>
    network.record.ipam.some((config) => config.poolId === poolId && (address === null || holderOf(network, config, address) !== null)),
  );
}

export class Holdings {
  /** The plugin's name. */
  readonly #name: string;
  readonly #ipam: IpamPlugin;
  readonly #leases: Leases;
  readonly #networks: OpenNetworks;
  readonly #log: RemoteLog;
  /** Returns in progress, by the lease's key. */
  readonly #returning = new Map<string, Promise<boolean>>();

  constructor(name: string, ipam: IpamPlugin, leases: Leases, networks: OpenNetworks, log: RemoteLog) {
    this.#name = name;
    this.#ipam = ipam;
    this.#leases = leases;
    this.#networks = networks;
    this.#log = log;
  }

  /** Stores a lease. If that fails, the address is returned immediately. */
  async hold(key: string, lease: Lease): Promise<void> {
    try {
      await this.#leases.hold(key, lease);
    } catch (error) {
      await this.#return(lease).catch(() => {});
      throw error;
    }
  }

  /**
   * Returns a lease to the plugin. Reports whether it is settled. `revision`: when it was found left over. If its revision is different
   * now, it has been assigned again and is in use.
   */
  giveBack(key: string, revision?: number): Promise<boolean> {
    return this.#returning.getOrInsertComputed(key, () => this.#settle(key, revision).finally(() => this.#returning.delete(key)));
  }

  async #settle(key: string, revision: number | undefined): Promise<boolean> {
    const what = { plugin: this.#name, lease: key };
    try {
      const entry = await this.#leases.get(key);
      if (entry === null || (revision !== undefined && entry.revision !== revision)) return true;
      const { address } = entry.lease;
      const networkId = key.split("/")[2]!;
      if (address !== null) this.#networks.get(networkId)?.addresses.delete(address);
      if (!isUsed(this.#networks, entry.lease)) await this.#return(entry.lease);
      await this.#leases.drop(entry);
      return true;
    } catch (error) {
      this.#leases.letGo(key);
      this.#log("warn", "cannot return addresses or pools to an IPAM plugin: retrying later", {
        ...what,
        error: (error as Error).message,
      });
      return false;
    }
  }

  /** If the plugin refuses, it doesn't know the address, so the address counts as returned. */
  async #return({ poolId, address }: Lease): Promise<void> {
    try {
      if (address === null) await this.#ipam.releasePool(poolId);
      else await this.#ipam.releaseAddress(poolId, address);
    } catch (error) {
      if (error instanceof NotImplemented) return;
      if (!(error instanceof WeftError) || error.code === "UNAVAILABLE") throw error;
      this.#log("warn", "an IPAM plugin doesn't know an address or pool that is returned to it", {
        plugin: this.#name,
        poolId,
        address,
        error: error.message,
      });
    }
  }
}
