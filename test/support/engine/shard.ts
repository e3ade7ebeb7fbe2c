// A shard without threads or privileges: the built engine over the in-memory poller, and the tables written through the same
// path as in the daemon.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Declaration } from "../../../src/datapath/declarations.ts";
import { DesiredState } from "../../../src/datapath/desired/desired-state.ts";
import type { EngineExports } from "../../../src/datapath/engine.ts";
import { ALGORITHM_NUMBERS } from "../../../src/datapath/esp-algorithms.ts";
import type { Notice, PortHandover, Protocol, Request } from "../../../src/datapath/messages.ts";
import { createMemory, instantiateEngine } from "../../../src/datapath/module.ts";
import { Shard, type ShardOptions } from "../../../src/datapath/shard/shard.ts";
import { EngineRows } from "../../../src/datapath/sync/engine-rows.ts";
import { applyRow, difference, type Image, keyOf } from "../../../src/datapath/sync/image.ts";
import type { Requester } from "../../../src/datapath/sync/read-back.ts";
import { ASSOCIATION_INDEXES, associations } from "../../../src/datapath/tables/associations.ts";
import { PORT_INDEXES, PORT_SET, ports } from "../../../src/datapath/tables/ports.ts";
import { packRows } from "../../../src/datapath/tables/row.ts";
import { NOTHING_CAPTURED } from "../../../src/datapath/tables/table.ts";
import type { HostPort } from "../../../src/datapath/tables/underlay-ports.ts";
import { MemoryPoller } from "../fakes/memory-poller.ts";
import { temporaryFolder } from "../folders.ts";
import { NodeCipher } from "./node-cipher.ts";
import { enginePath } from "./wasm.ts";

const UNDERLAY_ADDRESS = "10.9.0.1";

/** The VXLAN port of a host with this address. */
export const underlayPort = (name: string, address: string, sockets = 4): HostPort => ({
  name,
  address,
  framing: "vxlan",
  udpPort: 4789,
  vxlanPort: 4789,
  sourcePorts: Array.from({ length: sockets }, (_, i) => 50_000 + i),
  errors: null,
});

/** The port for ESP in UDP. */
export const espPort = (name: string, address: string): HostPort => ({
  ...underlayPort(name, address, 1),
  framing: "udp-esp",
  udpPort: 4500,
});

/** The desired state of a host with these owners. Throws if one of them is refused. */
export function desiredState(owners: Readonly<Record<string, Declaration>>): DesiredState {
  const desired = new DesiredState();
  const proposal = desired.propose(new Map(Object.entries(owners)));
  for (const failure of proposal.failures.values()) throw failure;
  desired.commit(proposal);
  return desired;
}

export class TestShard {
  readonly poller = new MemoryPoller();
  readonly rows = new EngineRows();
  /** The engine's current state. */
  image: Image = new Map();
  readonly notices: Notice[] = [];
  readonly trapsFolder = join(temporaryFolder(), "traps");
  readonly flowsPath = join(temporaryFolder(), "flows");
  readonly memory = createMemory();
  readonly cipher = new NodeCipher(this.memory);
  readonly shard: Shard;
  #engine: EngineExports | undefined;
  #nowMs = 0;

  /** `wrap` may insert something between the shard and each instance of the engine. */
  constructor(
    build: "debug" | "release" = "release",
    wrap: (engine: EngineExports) => EngineExports = (engine) => engine,
    options: Partial<ShardOptions> = {},
  ) {
    const path = enginePath(build);
    this.shard = new Shard({
      module: new WebAssembly.Module(readFileSync(path)),
      memory: this.memory,
      poller: this.poller,
      cipher: () => this.cipher,
      fdbSlots: 1024,
      relayMbit: 50,
      trapsFolder: this.trapsFolder,
      flowsPath: this.flowsPath,
      instantiate: (module, memory) => {
        this.#engine = wrap(instantiateEngine(module, memory));
        return this.#engine;
      },
      notify: (notice) => this.notices.push(notice),
      nowMs: () => this.#nowMs,
      polledMs: () => this.#nowMs,
      wallNs: () => 1_700_000_000_000_000_000n + BigInt(this.#nowMs) * 1_000_000n,
      ...options,
    });
    this.rows.hostPorts.setUnderlays([underlayPort("underlay", UNDERLAY_ADDRESS)]);
    this.declare({});
    this.execute({
      kind: "apply",
      generation: 1,
      rows: packRows([]),
      release: [],
      attach: [{ port: this.port("underlay"), kind: "udp", fds: [100] }],
    });
  }

  execute<K extends Request["kind"]>(request: Protocol[K]["request"] & { kind: K }): Protocol[K]["reply"] {
    return this.shard.execute(request as Request, []) as Protocol[K]["reply"];
  }

  /** Sends requests like the main thread. */
  readonly requester: Requester = { request: async (request) => this.execute(request as never) as never };

  /** Opens the ESP port on the underlay's address. */
  openEsp(): void {
    this.rows.hostPorts.setEsp([espPort("esp", UNDERLAY_ADDRESS)]);
    this.declare({});
    const attach = [{ port: this.port("esp"), kind: "udp" as const, fds: [101] }];
    this.execute({ kind: "apply", generation: this.shard.generation, rows: packRows([]), release: [], attach });
  }

  /** Makes the state exactly this. New ports are polled from now on. */
  declare(declaration: Declaration): void {
    const desired = desiredState({ test: declaration });
    const rows = difference(this.image, this.rows.image(desired, NOTHING_CAPTURED));
    const keys = [...desired.all(associations)].map(({ id, algorithm, key }) => {
      const slot = this.rows.indexes.of(ASSOCIATION_INDEXES).indexOf(id)!;
      return { slot, algorithm: ALGORITHM_NUMBERS[algorithm], material: key.copy() };
    });
    const fresh = [...desired.all(ports)].filter(({ id }) => !this.image.has(keyOf([PORT_SET, this.port(id)])));
    const attach = fresh.map(({ id }, i): PortHandover => ({ port: this.port(id), kind: "tap", fds: [i + 1] }));
    const reply = this.execute({ kind: "apply", generation: this.shard.generation, rows: packRows(rows), keys, release: [], attach });
    if (reply.stale || reply.refused !== 0 || reply.error !== null) throw new Error(`not applied: ${JSON.stringify(reply)}`);
    for (const row of rows) applyRow(this.image, row);
  }

  /** Like after a rebuild: all rows are there, and nothing is attached. */
  replay(): void {
    const rows = difference(new Map(), this.image);
    const reply = this.execute({ kind: "apply", generation: this.shard.generation, rows: packRows(rows), release: [], attach: [] });
    if (reply.stale || reply.refused !== 0) throw new Error(`not applied: ${JSON.stringify(reply)}`);
  }

  port(id: string): number {
    return this.rows.indexes.of(PORT_INDEXES).indexOf(id)!;
  }

  /** A frame from the sandbox behind `port`, with an empty virtio-net header. */
  frame(port: string, frame: Uint8Array): void {
    const bytes = new Uint8Array(10 + frame.length);
    bytes.set(frame, 10);
    this.poller.deliver({ port: this.port(port), bytes });
  }

  /** Runs until nothing more arrives, and then a tick. */
  run(): void {
    while (this.shard.turn(0) > 0 || this.#engine?.floodsWaiting() !== 0);
    this.#nowMs += 1000;
    this.shard.turn(0);
  }

  get counters(): BigUint64Array {
    return this.execute({ kind: "stats", ports: [] }).counters;
  }
}
