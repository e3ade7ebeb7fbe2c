// Ends the connections of this host's sandboxes to programs on other hosts that have ended. A kernel closes the sockets of a process that
// is killed, but a program's TCP dies with it. A database would keep its transaction and its locks until the keepalive, two hours later.
//
// A program has ended if its row is gone, or if its host has been away for a while. Containers and virtual machines keep their
// connections in both cases, because they have kernels, and their hosts may be back soon.
import type { Timers } from "../../../base/clock.ts";
import { isPortable } from "../../../cluster/portable-hosts.ts";
import type { EndpointRow, NodeId } from "../../../cluster/rows.ts";
import { bareAddress } from "../../../net/text.ts";
import { attempt } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { inParallel } from "../../state/in-parallel.ts";

/** A program that only blocks its event loop seems away too, and keeps its connections for this long. */
export const AWAY_MS = 30_000;

type Surroundings = Pick<Context, "cluster" | "state" | "namespaces" | "log">;

export class EndedPrograms {
  readonly #context: Surroundings;
  readonly #timers: Timers;
  readonly #wake: () => void;
  /** The portable hosts that are away, each with the function that cancels its timer. */
  readonly #away = new Map<NodeId, () => void>();
  readonly #ended: EndpointRow[] = [];

  /** `wake` asks for a call of `abortConnections`. */
  constructor(context: Surroundings, timers: Timers, wake: () => void) {
    this.#context = context;
    this.#timers = timers;
    this.#wake = wake;
  }

  /** Takes the row of each endpoint that is removed. */
  removed(row: EndpointRow): void {
    if (row.isProgram) this.#ended.push(row);
  }

  /** Call this when hosts are down or up again. */
  followHosts(): void {
    const { cluster } = this.#context;
    const portable = cluster?.otherNodes().filter(isPortable) ?? [];
    const distances = portable.length === 0 ? undefined : cluster?.distances(true);
    const away = new Set(portable.flatMap(({ id }) => (distances?.get(id) === Number.POSITIVE_INFINITY ? id : [])));
    for (const [id, cancel] of this.#away) {
      if (away.has(id)) continue;
      cancel();
      this.#away.delete(id);
    }
    for (const id of away) {
      if (this.#away.has(id)) continue;
      const cancel = this.#timers.after(AWAY_MS, () => this.#giveUp(id));
      this.#away.set(id, cancel);
    }
  }

  #giveUp(node: NodeId): void {
    // A reset can't be undone, so it doesn't rely on events alone.
    this.followHosts();
    if (!this.#away.has(node)) return;
    const { cluster, state } = this.#context;
    const rows = [...state.networks.keys()].flatMap((id) => cluster?.endpointsOf(id) ?? []);
    for (const row of rows) if (row.node === node) this.removed(row);
    this.#wake();
  }

  /** Call this before new endpoints are applied, because one may have the same address. */
  async abortConnections(): Promise<void> {
    const { state, namespaces, log } = this.#context;
    for (const { name, networkId, ipv4, ipv6 } of this.#ended.splice(0)) {
      const addresses = [ipv4, ipv6].flatMap((address) => (address === null ? [] : bareAddress(address)));
      const sandboxes = state.endpointsOfNetwork(networkId).flatMap(({ sandboxId }) => state.sandboxes.get(sandboxId ?? "") ?? []);
      await inParallel(sandboxes, (sandbox) =>
        attempt(this.#context, `ending the connections of ${sandbox.name} to ${name}`, async () => {
          // A container that has stopped has no namespace.
          if (namespaces.inode(sandbox.namespacePath) === null) return;
          const count = await namespaces.abortConnections(sandbox.namespacePath, addresses);
          if (count > 0) log("info", "ended the connections to a program that is gone", { sandbox: sandbox.name, program: name, count });
        }),
      );
    }
  }

  end(): void {
    for (const cancel of this.#away.values()) cancel();
    this.#away.clear();
  }
}
