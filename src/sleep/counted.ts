// Finds clients of containers that Weft's engine doesn't see: those of Docker's own published ports, and those on networks of other
// drivers. The kernel counts them in the container's namespace, also while it is paused.
import type { CnmController } from "../controller/controller.ts";
import type { ClientPackets } from "../netns/namespaces.ts";
import type { Id, SandboxRecord } from "../records/records.ts";

/** What has happened since the last reading. "unknown": the kernel doesn't count, so the container may be in use. */
export type Use = "none" | "call" | "data" | "unknown";

export class CountedClients {
  readonly #controller: Pick<CnmController["sleep"], "countClients">;
  readonly #last = new Map<Id, ClientPackets>();

  constructor(controller: Pick<CnmController["sleep"], "countClients">) {
    this.#controller = controller;
  }

  /** `sandboxes`: all that are watched. */
  async read(sandboxes: readonly SandboxRecord[]): Promise<Map<Id, Use>> {
    const containers = sandboxes.filter(({ engine }) => engine !== undefined);
    for (const id of this.#last.keys()) if (!containers.some((one) => one.id === id)) this.#last.delete(id);
    return new Map(await Promise.all(containers.map(async (one) => [one.id, await this.#useOf(one)] as const)));
  }

  async #useOf(sandbox: SandboxRecord): Promise<Use> {
    const now = await this.#controller.countClients(sandbox);
    // Other engines' ports lead through Weft.
    if (now === null) return sandbox.engine === "docker" ? "unknown" : "none";
    const before = this.#last.get(sandbox.id) ?? now;
    this.#last.set(sandbox.id, now);
    return now.data > before.data ? "data" : now.calls > before.calls ? "call" : "none";
  }
}
