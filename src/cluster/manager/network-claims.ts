// Which hosts need which networks of projects (records/network-claims.ts). A host's row lists their names. The manager's controller
// creates and removes the networks, because it knows the drivers and what the projects have kept.
//
//   claim    the name is added to the host's row, and then the network is created or compared. A refusal takes the name out again
//   keep     the host lists all that it still needs
//
// So a network never lacks a claim while it is needed. Claims don't expire: they go with their host's row.
import { forbidden, unavailable } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import { someOf } from "../../base/text.ts";
import { type Claimant, isProjectNetwork, type NetworkClaim } from "../../records/network-claims.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import { mayDeploy } from "../deploy.ts";
import type { Replica } from "../replica.ts";
import { NETWORK_CLAIM_PREFIX, NETWORK_CLAIMS_GUARD, NETWORKS_GUARD, type NodeRow, networkClaimsKey, nodeKey } from "../rows.ts";
import type { Ledger } from "./ledger.ts";

/** Each network takes a subnet from the whole cluster, and every host stores it. */
export const CLAIMS_MAX = { deploying: 512, other: 32 } as const;

/** What a manager needs from its controller. */
export interface Grantor {
  /** Creates a project's network, or checks the existing one. Returns its id. */
  grantNetwork(claim: NetworkClaim, claimant: Claimant): Promise<Id>;
  /** Removes such a network. */
  retireNetwork(id: Id): Promise<void>;
}

/** Returns the manager's controller, once that knows the rows of this revision. */
export type HostAt = (revision: number) => Promise<Grantor>;

/** The names of the hosts that claim the network. */
export const claimantsOf = ({ networkClaims, nodes }: Pick<Replica, "networkClaims" | "nodes">, name: string): string[] =>
  [...networkClaims].flatMap(([node, names]) => (names.includes(name) ? (nodes.get(node)?.name ?? []) : [])).sort();

/** How the claims of these hosts end. */
export const howToUnclaim = (hosts: readonly string[]): string =>
  `take its project down on ${someOf(hosts)}. If a host is gone for good, remove it with \`weft node rm --force NAME\``;

export class NetworkClaims {
  readonly #ledger: Ledger;
  readonly #log: Logger;
  readonly #queue = new SerialQueue();
  hostAt: HostAt = () => Promise.reject(unavailable("this manager is still starting: try again"));

  constructor(ledger: Ledger, log: Logger) {
    this.#ledger = ledger;
    this.#log = log;
  }

  /** Returns the network's id. */
  claim(member: () => NodeRow, claim: NetworkClaim): Promise<Id> {
    const { replica } = this.#ledger;
    const name = claim.composeName;
    return this.#queue.run(async () => {
      // The last network with this name may have other options.
      await this.#retire(this.#unclaimed().filter((network) => network.name === name));
      const isNew = !replica.networkClaims.get(member().id)?.includes(name);
      await this.#change(member, (names) => [...names, name]);
      try {
        const host = await this.hostAt(this.#ledger.revision);
        return await host.grantNetwork(claim, { name: member().name, mayDeploy: mayDeploy(member()) });
      } catch (error) {
        // If this fails too, the host's next list repairs the row.
        if (isNew) await this.#change(member, (names) => names.filter((one) => one !== name)).catch(() => {});
        throw error;
      }
    });
  }

  /** Names of networks that no claim has created are ignored. */
  keep(member: () => NodeRow, kept: readonly string[]): Promise<void> {
    return this.#queue.run(async () => {
      await this.#change(member, () => this.#networks().flatMap(({ name }) => (kept.includes(name) ? name : [])));
      await this.#retire(this.#unclaimed());
    });
  }

  /** Removes the networks that no host claims. Those that are still in use stay until a later call. */
  async sweep(): Promise<void> {
    if (this.#unclaimed().length > 0) await this.#queue.run(() => this.#retire(this.#unclaimed()));
  }

  #networks(): NetworkRecord[] {
    return [...this.#ledger.replica.networks.values()].filter(isProjectNetwork);
  }

  /** Claims that can't be read may be on any network. */
  #unclaimed(): NetworkRecord[] {
    if ([...this.#ledger.replica.unreadable.keys()].some((key) => key.startsWith(NETWORK_CLAIM_PREFIX))) return [];
    const claimed = new Set([...this.#ledger.replica.networkClaims.values()].flat());
    return this.#networks().filter(({ name }) => !claimed.has(name));
  }

  async #retire(networks: readonly NetworkRecord[]): Promise<void> {
    for (const { id, name } of networks) {
      try {
        await (await this.hostAt(this.#ledger.revision)).retireNetwork(id);
      } catch (error) {
        this.#log.debug({ network: name, reason: (error as Error).message }, "a network that no project needs can't be removed yet");
      }
    }
  }

  #change(member: () => NodeRow, change: (before: readonly string[]) => readonly string[]): Promise<void> {
    return this.#ledger.change(() => {
      const node = member();
      const key = networkClaimsKey(node.id);
      const before = this.#ledger.replica.networkClaims.get(node.id) ?? [];
      const names = [...new Set(change(before))].sort();
      if (names.join() === before.join()) return { checks: [], puts: [], deletes: [], result: undefined };
      if (names.some((name) => !before.includes(name))) this.#refuseTooMany(node, names);
      const checks = [key, nodeKey(node.id), NETWORKS_GUARD];
      if (names.length === 0) return { checks, puts: [], deletes: [key], result: undefined };
      const row = { node: node.id, names };
      return { checks, puts: [[key, row] as const, [NETWORK_CLAIMS_GUARD, null] as const], deletes: [], result: undefined };
    });
  }

  /** Unclaimed networks count too, because a host can keep one in use after it has withdrawn its claim. */
  #refuseTooMany(node: NodeRow, names: readonly string[]): void {
    const limit = mayDeploy(node) ? CLAIMS_MAX.deploying : CLAIMS_MAX.other;
    const left = this.#unclaimed().flatMap(({ name }) => (names.includes(name) ? [] : name));
    if (names.length + left.length <= limit) return;
    const stuck = left.length === 0 ? "" : `, or remove what is left on ${someOf(left.sort())}`;
    const more = mayDeploy(node) ? "" : `. \`weft node update --deploy on ${node.name}\` on a manager allows ${CLAIMS_MAX.deploying}`;
    throw forbidden(
      `host ${node.name} can have at most ${limit} networks with \`ipam: { driver: weft }\`: take a project down there${stuck}${more}`,
    );
  }
}
