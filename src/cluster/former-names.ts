// The cluster's rows of former names (src/records/former-names.ts), as this host sees and deletes them.
import { forbidden, hasCode } from "../base/errors.ts";
import type { Id } from "../records/records.ts";
import type { ClusterProjectRowsOptions } from "./project-rows.ts";
import type { FormerNameRows } from "./view.ts";

export class ClusterFormerNames implements FormerNameRows {
  readonly #options: ClusterProjectRowsOptions;

  constructor(options: ClusterProjectRowsOptions) {
    this.#options = options;
  }

  has(key: string): boolean {
    return this.#options.agent()?.replica.formerNames.has(key) === true;
  }

  within(wanted: string): string[] {
    return this.#options.agent()?.replica.formerNames.within(wanted) ?? [];
  }

  isKnown(networkId: Id): boolean {
    const replica = this.#options.agent()?.replica;
    if (replica === undefined || replica.store === "") return false;
    // A cluster that was restored from a backup may lack the network for good.
    return replica.hasEndpointsOf(networkId) || !replica.networks.has(networkId);
  }

  async forget(wanted: string): Promise<void> {
    try {
      await this.#options.call((link) => link.changeProject({ key: wanted, before: null, after: null }), true);
    } catch (error) {
      if (!hasCode(error, "INVALID_ARGUMENT")) throw error;
      throw forbidden("the leading manager's version can't forget the names that the project has had: upgrade Weft there, and try again");
    }
    await this.#options.agent()?.known(({ formerNames }) => formerNames.within(wanted).length === 0);
  }
}
