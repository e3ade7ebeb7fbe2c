// Generations of bridge domains: raised in the kernel before a change of tables, and told to all engines after it. Doubles of the kernel and
// the workers write down what happens.
import { expect, it } from "vitest";
import { Captures } from "../../../../src/datapath/capture/captures.ts";
import { Changes } from "../../../../src/datapath/changes.ts";
import { DatapathState, type Settings } from "../../../../src/datapath/datapath-state.ts";
import type { Declaration } from "../../../../src/datapath/declarations.ts";
import { Delta } from "../../../../src/datapath/desired/delta.ts";
import { REFUSED_FULL } from "../../../../src/datapath/engine.ts";
import { Esp } from "../../../../src/datapath/esp.ts";
import type { ApplyReply, ApplyRequest, Request } from "../../../../src/datapath/messages.ts";
import type { ShardClient } from "../../../../src/datapath/shard-client.ts";
import { applyRow, type Image } from "../../../../src/datapath/sync/image.ts";
import { TableSync } from "../../../../src/datapath/sync/table-sync.ts";
import { generationRow } from "../../../../src/datapath/tables/domains.ts";
import { PORT_INDEXES, ports } from "../../../../src/datapath/tables/ports.ts";
import { ROW_WORDS, type Row } from "../../../../src/datapath/tables/row.ts";
import { ConnectionWatch } from "../../../../src/datapath/watched/watch.ts";
import { IDLE_PROGRAMS } from "../../../support/fakes/idle-programs.ts";

const [GENERATION] = generationRow(0, 0);

const isGeneration = (row: Row): boolean => row[0] === GENERATION;

class Worker {
  readonly #number: number;
  readonly #log: string[];
  tables: Image = new Map();
  generation = 1;
  /** Called with the next change of other rows. */
  next: (() => "trap" | "refuse" | undefined) | null = null;

  constructor(number: number, log: string[]) {
    this.#number = number;
    this.#log = log;
  }

  readonly client = { request: async (request: Request) => this.#answer(request), dead: false } as unknown as ShardClient;

  #answer(request: Request): unknown {
    if (request.kind === "apply") return this.#apply(request);
    this.#log.push(`${request.kind} at ${this.#number}`);
    return { records: new Uint8Array(), drops: new Uint8Array(), more: false, missedConnections: 0, missedDrops: 0 };
  }

  #apply({ rows: packed, generation }: ApplyRequest): ApplyReply {
    const rows = Array.from({ length: packed.length / ROW_WORDS }, (_, i) => [...packed.subarray(i * ROW_WORDS, (i + 1) * ROW_WORDS)]);
    const changes = rows.some((row) => !isGeneration(row));
    const fate = changes ? this.next?.() : undefined;
    if (fate !== undefined) this.next = null;
    if (fate === "trap") this.trap();
    const reply = { generation: this.generation, done: 0, error: null, released: [], stale: generation !== this.generation };
    if (reply.stale) return { ...reply, refused: 0 };
    if (fate === "refuse") return { ...reply, refused: REFUSED_FULL };
    for (const row of rows) applyRow(this.tables, row);
    const told = rows.filter(isGeneration).map(([, domain, number]) => `${domain}=${number}`);
    this.#log.push(`${[...(changes ? ["tables"] : []), ...told].join(" ")} at ${this.#number}`);
    return { ...reply, done: rows.length, refused: 0 };
  }

  trap(): void {
    this.generation++;
    this.tables = new Map();
    this.#log.push(`trap at ${this.#number}`);
  }

  /** What the engine writes into records. */
  get generations(): string {
    return [...this.tables.values()].flatMap((row) => (isGeneration(row) ? `${row[1]}=${row[2]}` : [])).join(" ");
  }
}

function rig(workers = 2, isOn = true) {
  const log: string[] = [];
  const state = new DatapathState();
  const all = Array.from({ length: workers }, (_, number) => new Worker(number, log));
  const shards = all.map(({ client }, number) => ({ number, client, sync: new TableSync(client, state.rows.indexes) }));
  state.settings = { addresses: [] as readonly string[] } as Settings;
  state.shards = shards;
  const generations: number[] = [];
  const raiseGenerations = (domains: readonly number[]): number[] => {
    log.push(`raise ${domains.join(" ")}`);
    return domains.map((domain) => (generations[domain] = (generations[domain] ?? 0) + 1));
  };
  const counts = new Map<number, bigint>();
  const plain = new Set<number>();
  if (isOn) {
    state.fastPath.kernel = {
      ...IDLE_PROGRAMS,
      raiseGenerations,
      kernelCounts: (ports) => BigUint64Array.from(ports.flatMap((port) => [counts.get(port) ?? 0n, 0n, 0n, 0n])),
      forgetKernelCounts: (ports) => {
        for (const port of ports) counts.delete(port);
      },
      setPlainDomains: (domains, arePlain) => {
        for (const domain of domains) plain[arePlain ? "add" : "delete"](domain);
      },
    };
  }
  const captures = new Captures(state);
  const changes = new Changes(state, captures, new Esp(state, captures));
  const since = (): string[] => log.splice(0);
  return { state, captures, changes, workers: all, counts, plain, since };
}

const domain = (id: string): Declaration => ({
  domains: [{ id, vni: null, mtuBytes: 1500, learning: true, proxyNeighbors: true, clampMss: true, fdbLimit: 100, fdbAgeS: 300 }],
});

const neighbor = (address: string): Declaration => ({ neighbors: [{ domain: "a", address, mac: "02:42:0a:00:00:02" }] });

it("raises a number before tables change, and tells it to engines when all of them have changed", async () => {
  const { changes, since } = rig();
  await changes.one("a", domain("a"));
  expect(since()).toEqual(["raise 1", "tables at 1", "tables at 0", "1=1 at 0", "1=1 at 1"]);
  await changes.one("b", domain("b"));
  await changes.one("n", neighbor("10.0.0.2"));
  since();
  await changes.one("n", null);
  expect(since()).toEqual(["raise 1", "tables at 1", "tables at 0", "1=2 at 0", "1=2 at 1"]);
});

it("marks a domain as plain after its tables are, and as encrypted before they are", async () => {
  const { changes, workers, plain } = rig(1);
  const overlay = (isEncrypted: boolean): Declaration => ({
    domains: [{ ...domain("a").domains![0]!, vni: 5, ...(isEncrypted ? { encrypted: true } : {}) }],
  });
  const states: boolean[][] = [];
  for (const declaration of [overlay(true), overlay(false), overlay(true), overlay(false), null]) {
    let during = false;
    workers[0]!.next = () => {
      during = plain.has(1);
      return undefined;
    };
    await changes.one("a", declaration);
    states.push([during, plain.has(1)]);
  }
  expect(states).toEqual([false, true, false, true, false].map((after) => [false, after]));
});

it("raises nothing for what is only added", async () => {
  const { changes, since } = rig();
  await changes.one("a", domain("a"));
  since();
  await changes.one("n", neighbor("10.0.0.2"));
  expect(since()).toEqual(["tables at 1", "tables at 0"]);
});

it("tells nothing about a removed domain, and a new one with its number gets a new generation", async () => {
  const { changes, since, workers, state } = rig(1);
  await changes.one("a", domain("a"));
  since();
  await changes.one("a", null);
  expect(since()).toEqual(["raise 1", "tables at 0"]);
  state.rows.indexes.clear(); // numbers are otherwise reused late
  await changes.one("b", domain("b"));
  expect(workers[0]!.generations).toBe("1=3");
});

it("tells the new number after a change that an engine refused, with the former tables", async () => {
  const { changes, since, workers } = rig();
  await changes.one("a", domain("a"));
  await changes.one("n", neighbor("10.0.0.2"));
  const before = new Set(workers[1]!.tables.keys());
  since();
  workers[0]!.next = () => "refuse";
  await expect(changes.one("n", neighbor("10.0.0.3"))).rejects.toMatchObject({ code: "RESOURCE_EXHAUSTED" });
  // The other worker had the new tables for a moment.
  expect(since()).toEqual(["raise 1", "tables at 1", "tables at 1", "1=2 at 0", "1=2 at 1"]);
  for (const { tables } of workers) expect(new Set(tables.keys())).toEqual(before);
});

it("a domain that couldn't be added gets no number", async () => {
  const { changes, since, workers } = rig(1);
  workers[0]!.next = () => "refuse";
  await expect(changes.one("a", domain("a"))).rejects.toThrow();
  expect(since()).toEqual(["raise 1"]);
});

it("an engine that traps during a change has the old number until all engines have changed", async () => {
  const { changes, since, workers, state } = rig();
  await changes.one("a", domain("a"));
  await changes.one("n", neighbor("10.0.0.2"));
  since();
  workers[1]!.next = () => "trap";
  await changes.one("n", null);
  expect(since()).toEqual(["raise 1", "trap at 1", "tables 1=1 at 1", "tables at 0", "1=2 at 0", "1=2 at 1"]);
  workers[0]!.trap();
  await state.shards[0]!.sync.rebuilt(2);
  expect(workers.map(({ generations }) => generations)).toEqual(["1=2", "1=2"]);
});

it("a worker that replaces another has the numbers of its tables", async () => {
  const { changes, state, captures } = rig();
  await changes.one("a", domain("a"));
  const next = new Worker(1, []);
  await new TableSync(next.client, state.rows.indexes).become(state.rows.image(state.desired, captures.selection));
  expect(next.generations).toBe("1=1");
});

it("engines see all packets before a capture, a trace or a watch begins", async () => {
  const { changes, captures, state, since } = rig(1);
  await changes.one("a", domain("a"));
  since();
  const capture = captures.subscribe({});
  await capture.next();
  expect(since()).toEqual(["raise 1", "capture at 0", "1=2 at 0"]);
  await capture.return!();
  await state.serially(async () => {});
  expect(since()).toEqual(["capture at 0"]);
  await state.observe(async () => {});
  expect(since()).toEqual(["raise 1", "1=3 at 0"]);
  const watch = new ConnectionWatch(state).follow({});
  await watch.next();
  expect(since()).toEqual(["raise 1", "watch at 0", "1=4 at 0"]);
  await watch.return!();
});

it("does nothing while the engine forwards everything", async () => {
  const { changes, since, workers } = rig(1, false);
  await changes.one("a", domain("a"));
  await changes.one("a", null);
  expect(since()).toEqual(["tables at 0", "tables at 0"]);
  expect(workers[0]!.generations).toBe("");
});

it("a port's counters begin at 0, and its packets count even after its removal", async () => {
  const { state, counts } = rig(1);
  const { fastPath, rows } = state;
  const number = rows.indexes.of(PORT_INDEXES).ensure("p");
  const port = { kind: "packet", id: "p", interfaceName: "eth0" };
  const change = async (before: object | undefined, after: object | undefined): Promise<void> => {
    const delta = new Delta();
    delta.add(ports, "p", { before, after });
    await fastPath.change(delta, { release: [], attach: [] }, async () => {});
  };
  counts.set(number, 9n); // of an earlier port with this number
  await change(undefined, port);
  expect(fastPath.counts([number]).packets).toBe(0n);
  counts.set(number, 70n);
  expect(fastPath.counts([number])).toEqual({ ports: BigUint64Array.of(70n, 0n, 0n, 0n), packets: 70n });
  await change(port, undefined);
  expect(fastPath.counts([]).packets).toBe(70n);
});
