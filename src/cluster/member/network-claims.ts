// This host's claims on the networks of projects. The other end is manager/network-claims.ts.
import { isProjectNetwork, type NetworkClaim } from "../../records/network-claims.ts";
import type { Id } from "../../records/records.ts";
import { claimantsOf } from "../manager/network-claims.ts";
import type { ManagerLink } from "../protocol.ts";
import type { Replica } from "../replica.ts";
import type { ClaimsView } from "../view.ts";
import type { Agent } from "./agent.ts";

export interface OwnNetworkClaimsOptions {
  /** Throws if this host isn't in a cluster. */
  readonly agent: () => Agent;
  /** Makes a request to a manager, and repeats it if only the answer was lost. */
  readonly call: <T>(request: (link: ManagerLink) => Promise<T>) => Promise<T>;
  /** Makes this host's networks match the cluster's. */
  readonly follow: () => Promise<void>;
}

export class OwnNetworkClaims implements ClaimsView {
  readonly #options: OwnNetworkClaimsOptions;

  constructor(options: OwnNetworkClaimsOptions) {
    this.#options = options;
  }

  claimants(name: string): readonly string[] {
    return claimantsOf(this.#options.agent().replica, name);
  }

  async claim(claim: NetworkClaim): Promise<Id> {
    const { agent, call, follow } = this.#options;
    const id = await call((link) => link.claimNetwork(claim));
    const hasArrived = (replica: Replica): boolean => {
      const network = replica.networks.get(id);
      const hasPolicies = (claim.policies ?? []).every(({ name }) => network?.policies?.some((one) => one.name === name));
      return network !== undefined && hasPolicies && this.#namesIn(replica).includes(claim.composeName);
    };
    await agent().known(hasArrived);
    await follow();
    return id;
  }

  async keep(needed: ReadonlySet<Id>): Promise<void> {
    const { agent, call } = this.#options;
    const { isConnected, replica } = agent();
    const networks = [...needed].flatMap((id) => replica.networks.get(id) ?? []).filter(isProjectNetwork);
    const wanted = networks.map(({ name }) => name).sort();
    const isStored = (rows: Replica): boolean => this.#namesIn(rows).join() === wanted.join();
    if (!isConnected || isStored(replica)) return;
    // The managers may not know yet that the host's last container on a network is gone.
    await agent().publishChanges();
    await call((link) => link.keepNetworks(wanted));
    await agent().known(isStored);
  }

  #namesIn({ networkClaims }: Replica): readonly string[] {
    return networkClaims.get(this.#options.agent().membership.self.id) ?? [];
  }
}
