// One host whose declarations reach a real engine and the kernel's programs, through the data path's own code. The engine can be away.
import type { Declaration } from "../../../src/datapath/declarations.ts";
import { DesiredState } from "../../../src/datapath/desired/desired-state.ts";
import { FastPath } from "../../../src/datapath/fast-path/fast-path.ts";
import { applyRows } from "../../../src/datapath/shard/shard-tables.ts";
import { EngineRows } from "../../../src/datapath/sync/engine-rows.ts";
import { applyPatch, callsFor, type Image, type Patch } from "../../../src/datapath/sync/image.ts";
import type { TableSync } from "../../../src/datapath/sync/table-sync.ts";
import { PORT_INDEXES, ports } from "../../../src/datapath/tables/ports.ts";
import { packRows } from "../../../src/datapath/tables/row.ts";
import { ARGUMENTS } from "../../../wasm/shared/layout.ts";
import type { Engine, Sent, TapInput } from "../engine/wasm.ts";
import { IDLE_PROGRAMS } from "../fakes/idle-programs.ts";
import type { Forwarded } from "./fast-path-hosts.ts";
import { KernelPrograms } from "./kernel-programs.ts";

export const OUTAGE_S = 600;
const NOTHING_CAPTURED = { ports: new Set<string>(), domains: new Set<string>(), underlay: false };

export class OutageHost {
  readonly kernel = new KernelPrograms();
  readonly desired = new DesiredState();
  readonly rows = new EngineRows();
  readonly shards = [{ sync: { apply: async (patch: Patch) => this.#apply(patch) } as TableSync }];
  readonly warnings: string[] = [];
  readonly #engine: Engine;
  readonly #fastPath = new FastPath(this);
  readonly #image: Image = new Map();
  readonly #outageS: number;

  constructor(engine: Engine, outageS = OUTAGE_S) {
    const { kernel } = this;
    [this.#engine, this.#outageS] = [engine, outageS];
    engine.reset();
    engine.exports.fastPathSet(1);
    const programs = {
      ...IDLE_PROGRAMS,
      raiseGenerations: (domains: number[]) => domains.map((domain) => kernel.raise(domain)),
      completeDomain: kernel.completeDomain.bind(kernel),
      writeStationTable: (...entry: Parameters<KernelPrograms["writeStationTable"]>) => kernel.writeStationTable(...entry),
    };
    this.#fastPath.start(programs, outageS);
    kernel.beat(outageS);
  }

  log(_level: string, message: string): void {
    this.warnings.push(message);
  }

  #apply(patch: Patch): void {
    const { exports, bytes } = this.#engine;
    const { refused } = applyRows(exports, new DataView(bytes.buffer, ARGUMENTS, 16), packRows(callsFor(this.#image, patch)));
    if (refused !== 0) throw new Error(`the engine has refused a row: ${refused}`);
    applyPatch(this.#image, patch);
  }

  /** Each port has the veth with its number. `midway` runs when the engine has the change, and the kernel doesn't yet. */
  async declare(declaration: Declaration, midway = (): void => {}): Promise<void> {
    const proposal = this.desired.propose(new Map([["all", declaration]]));
    for (const failure of proposal.failures.values()) throw failure;
    const { delta } = proposal;
    const patch = this.rows.patch(delta, NOTHING_CAPTURED);
    const numbers = (missing: "before" | "after"): number[] =>
      [...delta.of(ports)]
        .filter(([, change]) => change[missing] === undefined)
        .map(([id]) => this.rows.indexes.of(PORT_INDEXES).ensure(id));
    const attach = numbers("before").map((port) => ({ port, kind: "tap" as const, fds: [], veth: port }));
    await this.#fastPath.change(delta, { release: numbers("after"), attach }, async () => {
      this.#apply(patch);
      this.desired.commit(proposal);
      midway();
    });
    this.rows.indexes.release(delta);
  }

  /** Passes a frame through the kernel, and through the engine if the kernel leaves it to that. */
  send(input: TapInput): void {
    this.kernel.beat(this.#outageS);
    if (this.kernel.forward(input) !== null) return;
    this.#engine.run([input]);
    this.kernel.learn(this.#engine);
  }

  /** What the kernel does with a frame. */
  forward(input: TapInput): Forwarded | null {
    return this.kernel.forward(input);
  }

  /** What the engine would have done with it. */
  judge(input: TapInput): Sent[] {
    return this.#engine.run([input]);
  }
}
