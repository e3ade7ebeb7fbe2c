// What a host changes in the cluster's rows when it creates, changes or removes networks and services, and when it needs ranges. Each
// change resolves when this host's copy has it, so whatever comes next is computed from that.
import { isDeepStrictEqual } from "node:util";
import { WeftError } from "../base/errors.ts";
import { refusePrivateWildcards } from "../previous-release/cluster.ts";
import { withDummyPasswords } from "../previous-release/dummy-password.ts";
import type { Id, NetworkRecord } from "../records/records.ts";
import { hasChange, networkRefusal } from "./manager/networks.ts";
import { serviceRefusal } from "./manager/services.ts";
import type { Agent } from "./member/agent.ts";
import { addressesOf, type ClusterPools } from "./member/pools.ts";
import type { ManagerLink, NetworkChange, ServiceChange } from "./protocol.ts";
import type { Replica } from "./replica.ts";
import { type RangeRow, serviceKey } from "./rows.ts";

export interface HostChangesOptions {
  /** Throws if this host isn't in a cluster. */
  readonly agent: () => Agent;
  /** Makes a request to a manager, and repeats it if only the answer was lost and it is repeatable. */
  readonly call: <T>(request: (link: ManagerLink) => Promise<T>, isRepeatable?: boolean) => Promise<T>;
  readonly pools: Pick<ClusterPools, "handOver">;
}

export class HostChanges {
  readonly #options: HostChangesOptions;

  constructor(options: HostChangesOptions) {
    this.#options = options;
  }

  async createNetwork(network: NetworkRecord): Promise<void> {
    const { call, agent } = this.#options;
    refusePrivateWildcards(network, agent().replica);
    const isPrecluded = (replica: Replica): boolean => networkRefusal(network, replica) !== undefined;
    await this.#unless(isPrecluded, () => call((link) => link.createNetwork(network), true));
    await agent().known(({ networks }) => networks.has(network.id));
  }

  async changeNetwork(change: NetworkChange): Promise<void> {
    const { call, agent } = this.#options;
    await call((link) => link.changeNetwork(change), true);
    await agent().known(({ networks }) => hasChange(networks.get(change.after.id), change));
  }

  async removeNetwork({ id }: NetworkRecord): Promise<void> {
    const { call, agent } = this.#options;
    // The managers may not know yet that the host's last sandbox on the network is gone.
    await agent().publishChanges();
    await call((link) => link.removeNetwork(id));
    await agent().known(({ networks }) => !networks.has(id));
  }

  async changeService(change: ServiceChange): Promise<void> {
    const { call, agent, pools } = this.#options;
    const { before, after } = change;
    const { id } = (after ?? before)!.service;
    const sent = { before: withDummyPasswords(before, agent().replica.outdated.get(serviceKey(id))), after };
    const addresses = (after?.vips ?? []).flatMap((vip) => addressesOf(vip.networkId, vip));
    const isPrecluded = (replica: Replica): boolean => serviceRefusal(change, replica) !== undefined;
    await this.#unless(isPrecluded, () => pools.handOver(addresses, () => call((link) => link.changeService(sent), true)));
    await agent().known(({ services }) => isDeepStrictEqual(services.get(id) ?? null, after));
  }

  /** `known`: the ranges that this host has. */
  async claimRanges(networkId: Id, known: readonly string[]): Promise<void> {
    const { call, agent } = this.#options;
    await call((link) => link.claimRanges({ networkId, known }), true);
    const self = agent().membership.self.id;
    const isNew = ([first, { node }]: [string, RangeRow]): boolean => node === self && !known.includes(first);
    await agent().known((replica) => [...replica.rangesOf(networkId)].some(isNew));
  }

  async releaseRanges(networkId: Id, ranges: readonly string[]): Promise<void> {
    const { call, agent } = this.#options;
    const asked = agent();
    try {
      await call((link) => link.releaseRanges({ networkId, ranges }), true);
    } catch (error) {
      asked.startOver();
      throw error;
    }
    await agent().known((replica) => ranges.every((first) => !replica.rangesOf(networkId).has(first)));
  }

  /** If another host was faster, this host sees the stored change before the error arrives, and can choose again. */
  async #unless(isPrecluded: (replica: Replica) => boolean, change: () => Promise<void>): Promise<void> {
    try {
      await change();
    } catch (error) {
      const isTaken = error instanceof WeftError && (error.code === "ADDRESS_IN_USE" || error.code === "ALREADY_EXISTS");
      if (isTaken) await this.#options.agent().known(isPrecluded);
      throw error;
    }
  }
}
