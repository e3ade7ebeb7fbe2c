// Captures as the rest of the daemon requests them. Connects the hub, which serves subscribers, with the engines, which copy everything
// that any subscriber wants.
import type { CaptureOptions } from "../datapath-api.ts";
import type { DatapathState } from "../datapath-state.ts";
import { interfaceOf } from "../macvlan-parents.ts";
import type { ShardClient } from "../shard-client.ts";
import { ports } from "../tables/ports.ts";
import type { CaptureSelection } from "../tables/table.ts";
import { CaptureHub } from "./capture.ts";

export class Captures {
  readonly #state: DatapathState;
  readonly #hub: CaptureHub;

  constructor(state: DatapathState) {
    this.#state = state;
    this.#hub = new CaptureHub(
      {
        ...state.names,
        interfaceName: (port) => interfaceOf(state.desired.get(ports, port)),
        hostPort: (name) => state.rows.hostPorts.named(name),
      },
      () => this.updateEngine(),
      () => state.shards.length > 1,
    );
  }

  /** Whose frames the engines copy. */
  get selection(): CaptureSelection {
    return this.#hub.selection;
  }

  subscribe(options: CaptureOptions): AsyncIterableIterator<Uint8Array> {
    this.#state.requireSettings();
    for (const port of options.ports ?? []) this.#state.portIndex(port);
    for (const domain of [...(options.domains ?? []), ...(options.opened ?? [])]) this.#state.checkDomain(domain);
    return this.#hub.subscribe(options);
  }

  /** Passes records from a worker on to subscribers, and acknowledges them. */
  takeRecords(client: ShardClient | null, records: Uint8Array, lostBytes: number): void {
    if (lostBytes > 0) this.#state.log("warn", "captured frames were lost: the reader is too slow", { bytes: lostBytes });
    this.#hub.take(records);
    client?.captured(records.length);
  }

  /** Passes on all frames that the workers have sent so far. */
  deliver(): void {
    this.#hub.deliver();
  }

  endAll(): void {
    this.#hub.endAll();
  }

  /** Tells the engines what to capture. If a worker dies in the meantime, tries again with the next one. */
  async updateEngine(retry = true): Promise<void> {
    const state = this.#state;
    try {
      await state.serially(async () => {
        if (state.settings === null) return;
        const { all, snapLength } = this.#hub.wanted;
        // An engine copies only what it gets.
        await state.fastPath.judgeAnew(snapLength === 0 ? [] : null, async () => {
          await state.apply(state.rows.hostPatch(state.desired, this.selection));
          await Promise.all(state.shards.map(({ client }) => client.request({ kind: "capture", all, snapLength })));
        });
      });
    } catch (error) {
      if (retry && state.shards.some(({ client }) => client.dead)) return await this.updateEngine(false);
      state.log("warn", `cannot change what is captured: ${(error as Error).message}`);
      throw error;
    }
  }
}
