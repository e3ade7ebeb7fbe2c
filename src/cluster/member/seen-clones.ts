// The clones that this host has heard from: those that say so (clone-check.ts), and those that its manager refuses. A clone keeps calling
// while its daemon runs, so its warning ends soon after it has left or was shut down.
import type { Clock } from "../../base/clock.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { NodeId, NodeRow } from "../rows.ts";

/** Clones call every few seconds. */
const GONE_MS = 20_000;
const ADDRESSES_MAX = 8;

export class SeenClones {
  readonly #clock: Clock;
  /** When the clones of each host last called, by their addresses. */
  readonly #seen = new Map<NodeId, Map<string, number>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  note(node: NodeId, address: string): void {
    const others = this.#recent(node).filter(([other]) => other !== address);
    this.#seen.set(node, new Map([...others.slice(1 - ADDRESSES_MAX), [address, this.#clock.monotonicMs()]]));
  }

  #recent(node: NodeId): [address: string, atMs: number][] {
    return [...(this.#seen.get(node) ?? [])].filter(([, atMs]) => this.#clock.monotonicMs() - atMs < GONE_MS);
  }

  warnings(nodes: ReadonlyMap<NodeId, NodeRow>): Diagnostic[] {
    return [...this.#seen.keys()].flatMap((id) => {
      const name = nodes.get(id)?.name;
      if (name === undefined) return [];
      const addresses = this.#recent(id).map(([address]) => address);
      return addresses
        .sort()
        .map(
          (address) =>
            diagnostic(
              "host-cloned",
              name,
            )`a clone of host ${name} is running at ${address}, with a copy of its keys: ${remedy`run ${command("weft cluster leave --force")} on the clone, and join it with a new token. To let it replace ${name} instead, shut the original down, and run ${command("weft cluster recover --force")} on the clone`}`,
        );
    });
  }
}
