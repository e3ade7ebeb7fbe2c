// Finds out to which project a new Docker network belongs. Docker only gives its drivers an id, and its API doesn't know the network before
// it has been created. So Weft asks before the first endpoint, when the API answers questions about networks. While dockerd restores its
// containers, the API doesn't answer at all, but their networks have their names by then.
//
// The name also tells which kind of network the project had (network-kinds.ts). The same answer has the network's labels, among which
// there may be allowlists.

import { z } from "zod";
import { systemTimers, within } from "../../base/clock.ts";
import { hasCode, invalidArgument, orNull, unavailable, WeftError } from "../../base/errors.ts";
import { say } from "../../base/phrase.ts";
import { shortId } from "../../base/text.ts";
import { exclusive, KeyedLocks } from "../../controller/state/locks.ts";
import { DRIVER_OPTION, limitIn } from "../../controller/views/engine-options.ts";
import type { Labels } from "../../projects/labels.ts";
import { ID_LABEL } from "../../records/project-ids.ts";
import { type ComposeNames, PROJECT_LABEL } from "../../records/projects.ts";
import type { DockerContext } from "../host.ts";
import { PROMPT_MS } from "../mirror/api.ts";
import type { DockerMirror } from "../mirror/mirror.ts";
import { originOfNetwork } from "../successions.ts";
import { noteKind } from "./network-kinds.ts";
import type { DockerNetworks } from "./networks.ts";

export interface ProjectOfNetwork extends ComposeNames {
  /** Its label `weft-project-id`. */
  readonly projectId: string | undefined;
  /** Those that may be allowlists. A network from before the upgrade has none, because they had no effect then. */
  readonly labels: Labels;
  /** Whether it has had containers before, or replaces a network from before the upgrade, as after a reboot. */
  readonly wasUsed: boolean;
}

type Asking = Pick<DockerContext, "host" | "records"> & { readonly docker: Pick<DockerMirror, "network"> };

/** Rejects within seconds, so Docker may be waiting for Weft. */
export async function projectOfNetwork({ docker, host, records }: Asking, id: string): Promise<ProjectOfNetwork> {
  const answer = await within(systemTimers, PROMPT_MS, docker.network(id));
  if (answer === null) throw new Error(`Docker's API hasn't described it within ${PROMPT_MS / 1000} s`);
  const { Name, Labels } = answer;
  const wasUsed = host.grandfathering.predates("0.8.0", originOfNetwork(records, answer));
  const labels = wasUsed ? {} : (Labels ?? {});
  return { project: Labels?.[PROJECT_LABEL] || Name, composeName: Name, projectId: Labels?.[ID_LABEL], labels, wasUsed };
}

const storedNetwork = z.object({ labels: z.record(z.string(), z.string()).nullish() });

export interface NetworkNamesOptions extends Pick<DockerContext, "host" | "records"> {
  readonly docker: Pick<DockerMirror, "network" | "files">;
  readonly networks: Pick<DockerNetworks, "replaceWithBridge" | "isOverlayByDefault" | "applyLabels">;
}

export class NetworkNames {
  readonly #options: NetworkNamesOptions;
  readonly #locks = new KeyedLocks();

  constructor(options: NetworkNamesOptions) {
    this.#options = options;
  }

  /** Call this before each endpoint. Throws if the network might lack its allowlists or its project's policies, or be of the wrong kind. */
  async require(id: string): Promise<void> {
    const { docker, host, records, networks } = this.#options;
    if (records.network(id)?.isNamed !== false) return;
    await this.#name(id).catch((error: Error) => {
      if (hasCode(error, "INVALID_ARGUMENT")) throw error;
      const [stored] = orNull(() => docker.files.inStore((find) => find(`network/${id}/`, storedNetwork))) ?? [];
      if (limitIn(stored?.labels ?? {}) !== undefined)
        throw unavailable(
          `Weft can't apply the allowlists of Docker's network ${shortId(id)}: ${error.message}. Start the container again`,
        );
      if (networks.isOverlayByDefault(id) && records.kinds.size > 0) {
        throw unavailable(
          `Weft can't give Docker's network ${shortId(id)} the driver that it had before: ${error.message}. Start the container again, or set \`${DRIVER_OPTION}\` in the network's driver_opts`,
        );
      }
      if (!records.network(id)?.isOwn || !host.projects.keepsPolicies()) return;
      throw unavailable(
        `Weft can't find out which policies belong to Docker's network ${shortId(id)}: ${error.message}. Start the container again`,
      );
    });
  }

  /** Call this from time to time while Docker is running. Names the networks that have no endpoint yet. */
  async catchUp(): Promise<void> {
    // The next call tries again.
    for (const id of [...this.#options.records.networks.keys()]) await this.#name(id).catch(() => {});
  }

  #name(id: string): Promise<void> {
    const { host, records, networks } = this.#options;
    const isDue = (): boolean => {
      const { isRemoved, isNamed } = records.network(id) ?? {};
      return !isRemoved && isNamed === false;
    };
    return this.#locks.run([exclusive(id)], async () => {
      if (!isDue()) return;
      const { projectId: _id, wasUsed: _wasUsed, labels, ...names } = await projectOfNetwork(this.#options, id);
      await networks.applyLabels(id, labels).catch((error: Error) => {
        throw error instanceof WeftError ? invalidArgument(say`cannot apply the labels of network ${names.composeName}: ${error}`) : error;
      });
      if (!isDue()) return;
      // A network that others use too keeps its name.
      if (!records.network(id)!.isOwn) return await records.setNetwork(id, { ...records.network(id)!, isNamed: true });
      const wasBridge = records.kinds.has(names.composeName);
      if (wasBridge || records.network(id)!.isReplaced) await networks.replaceWithBridge(id);
      if (!isDue()) return;
      const { network, whyBridge } = records.network(id)!;
      await host.projects.nameNetwork(network, names);
      // A bridge that only stands in while no manager answers isn't the project's kind.
      if (whyBridge === undefined) await noteKind(records, names, host.networks.inspect(network).network.driver);
      if (!isDue()) return;
      const { request: _, isReplaced: __, whyBridge: why, ...rest } = records.network(id)!;
      await records.setNetwork(id, { ...rest, ...(why !== undefined && !wasBridge && { whyBridge: why }), isNamed: true });
    });
  }
}
