// Translates the desired state into rows of the engine's tables: names become indexes, addresses become words, choices become flags.
import type { Delta } from "../desired/delta.ts";
import type { DesiredState } from "../desired/desired-state.ts";
import { Placement } from "../placement.ts";
import { TABLES } from "../tables/all.ts";
import { type DomainDeclaration, domains } from "../tables/domains.ts";
import { PORT_INDEXES, ports } from "../tables/ports.ts";
import type { Row } from "../tables/row.ts";
import type { CaptureSelection, RowContext, Table } from "../tables/table.ts";
import { UnderlayPorts } from "../tables/underlay-ports.ts";
import { type Image, imageOf, keyOf, type Patch } from "./image.ts";
import { IndexTables } from "./indexes.ts";

export class EngineRows {
  readonly indexes = new IndexTables();
  readonly hostPorts = new UnderlayPorts();
  /** The generations of bridge domains that engines know. Written by fast-path/fast-path.ts. */
  readonly generations = new Map<string, number>();
  readonly #placement: Placement;

  constructor(placement = new Placement()) {
    this.#placement = placement;
  }

  /** The tables of an engine with the whole desired state. New names get indexes; throws RESOURCE_EXHAUSTED if none are left. */
  image(desired: DesiredState, captured: CaptureSelection): Image {
    return imageOf(this.#all(desired, captured));
  }

  *#all(desired: DesiredState, captured: CaptureSelection): Generator<Row> {
    const context = this.#context(captured);
    yield* this.hostPorts.rows(context);
    for (const table of TABLES) for (const entry of desired.all(table)) yield* table.rows(entry, context);
  }

  /** How the tables differ after a change of the desired state. */
  patch(delta: Delta, captured: CaptureSelection): Patch {
    const context = this.#context(captured);
    const patch: Patch = new Map();
    for (const table of TABLES) {
      for (const { before } of delta.of(table).values()) {
        if (before !== undefined) for (const row of table.rows(before, context)) patch.set(keyOf(row), null);
      }
    }
    for (const table of TABLES) {
      for (const { after } of delta.of(table).values()) {
        if (after !== undefined) for (const row of table.rows(after, context)) patch.set(keyOf(row), row);
      }
    }
    return patch;
  }

  /** The rows that depend on the host's own ports, and on whose frames are captured. */
  hostPatch(desired: DesiredState, captured: CaptureSelection): Patch {
    const context = this.#context(captured);
    const tables: readonly Table[] = [domains, ports];
    const declared = tables.flatMap((table) => [...desired.all(table)].flatMap((entry) => table.rows(entry, context)));
    return imageOf([...this.hostPorts.rows(context), ...declared]);
  }

  #context(captured: CaptureSelection): RowContext {
    const index: RowContext["index"] = (range, name) => this.indexes.of(range).ensure(name);
    return {
      index,
      captured,
      firstWorkerOnly: this.#placement.firstWorkerOnly,
      generations: this.generations,
      underlayPort: (address) => {
        const port = this.hostPorts.towards(address, "vxlan");
        return port === undefined ? 0 : index(PORT_INDEXES, port.name);
      },
      espPort: (address, transport) => {
        const port = this.hostPorts.towards(address, transport === "raw" ? "raw-esp" : "udp-esp");
        return port === undefined ? undefined : { index: index(PORT_INDEXES, port.name), address: port.address };
      },
    };
  }

  /** The rows of these bridge domains. */
  domainPatch(entries: Iterable<DomainDeclaration>, captured: CaptureSelection): Patch {
    const context = this.#context(captured);
    return imageOf([...entries].flatMap((domain) => domains.rows(domain, context)));
  }

  /** Forgets the host's ports, all indexes and generations. */
  clear(): void {
    this.hostPorts.setUnderlays([]);
    this.hostPorts.setEsp([]);
    this.indexes.clear();
    this.generations.clear();
  }
}
