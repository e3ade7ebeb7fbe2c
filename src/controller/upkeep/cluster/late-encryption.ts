// Carries out plan/late-encryption.ts: each host reports whether it is ready, and managers change the networks' rows.
import { isDeepStrictEqual } from "node:util";
import type { ClusterView } from "../../../cluster/view.ts";
import { awaitsEncryption } from "../../../records/encryption.ts";
import type { Id, NetworkRecord } from "../../../records/records.ts";
import { encryptNetwork, keepPlain } from "../../changes/networks/encrypt.ts";
import { isUpgraded } from "../../plan/key-pairs.ts";
import { type EncryptionReport, encryptionReport, encryptionVerdict } from "../../plan/late-encryption.ts";
import { attempt } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";

export class LateEncryption {
  /** For this host's row. */
  reports: Readonly<Record<Id, EncryptionReport>> = {};
  readonly #context: Context;
  /** The networks that this host has asked the serving manager to change. */
  readonly #asked = new Set<Id>();

  constructor(context: Context) {
    this.#context = context;
  }

  /** Doesn't wait for the serving manager, which may not answer. The next call repeats what fails. */
  follow(cluster: ClusterView): void {
    const context = this.#context;
    const waiting = [...context.state.networks.values()].filter(awaitsEncryption);
    const canReport = waiting.length > 0 && isUpgraded(context);
    const reports = Object.fromEntries(canReport ? waiting.map((one) => [one.id, encryptionReport(context, cluster, one)]) : []);
    if (!isDeepStrictEqual(reports, this.reports)) {
      this.reports = reports;
      cluster.hostChanged();
    }
    if (cluster.self?.isManager && cluster.isConnected) for (const network of waiting) void this.#decide(cluster, network);
  }

  async #decide(cluster: ClusterView, network: NetworkRecord): Promise<void> {
    const context = this.#context;
    const verdict = this.#asked.has(network.id) ? null : encryptionVerdict(context, cluster, network);
    if (verdict === null) return;
    this.#asked.add(network.id);
    await attempt(context, `encrypting network ${network.name}`, () =>
      verdict === "encrypt" ? encryptNetwork(context, network) : keepPlain(context, network, verdict),
    );
    this.#asked.delete(network.id);
  }
}
