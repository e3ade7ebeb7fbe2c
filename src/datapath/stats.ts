// Statistics: the engines' counters with their names, summed over all shards, and the law that they obey.
import { COUNTER_CLONED, COUNTER_HANDED_OVER, COUNTER_ORIGINATED, COUNTER_RX, COUNTER_TX, DROP_BASE } from "../../wasm/shared/counters.ts";
import { COUNTER_NAMES, DROP_NAMES, DROP_TEXTS } from "../../wasm/shared/names.ts";
import type { CounterStats, DatapathStats, DropStats, PollerFigures, PortStats } from "./datapath-api.ts";
import type { DatapathState } from "./datapath-state.ts";
import { KERNEL_COUNTERS } from "./fast-path/fast-path.ts";
import { interfaceOf } from "./macvlan-parents.ts";
import { PORT_COUNTERS } from "./shard/shard-counters.ts";
import { domainOf, ports } from "./tables/ports.ts";

/** The counters that aren't the engine's. */
export const KERNEL_COUNTER = {
  name: "kernel-forwarded",
  text: "packets that the kernel forwarded without the engine (`datapath.kernel`). `rx` and `tx` don't include them, but those of ports do",
} as const;
export const BRIDGED_COUNTER = {
  name: "kernel-bridged",
  text: "connections that the kernel forwarded while the engine was stalled. `weft connections` and the map may not have shown them",
} as const;

export function counterStats(counters: BigUint64Array): CounterStats[] {
  return COUNTER_NAMES.map((name, i) => ({ name, value: counters[i] ?? 0n }));
}

export function dropStats(counters: BigUint64Array): DropStats[] {
  return DROP_NAMES.map((name, i) => ({ name, text: DROP_TEXTS[i] ?? "", value: counters[DROP_BASE + i] ?? 0n }));
}

/** rx + cloned + originated - tx - sum(drops): 0 between two batches, because each packet has exactly one outcome. */
export function lawDifference(counters: BigUint64Array): bigint {
  let dropped = 0n;
  for (let i = 0; i < DROP_NAMES.length; i++) dropped += counters[DROP_BASE + i] ?? 0n;
  const at = (i: number): bigint => counters[i] ?? 0n;
  return BigInt.asIntN(64, at(COUNTER_RX) + at(COUNTER_CLONED) + at(COUNTER_ORIGINATED) - at(COUNTER_TX) - dropped);
}

type NamedPort = Pick<PortStats, "port" | "kind" | "domain" | "interfaceName">;

function namedPorts({ rows, desired }: DatapathState): NamedPort[] {
  const own = rows.hostPorts.all.map(({ name }): NamedPort => ({ port: name, kind: "underlay", domain: "", interfaceName: "" }));
  const declared = [...desired.all(ports)].map((port): NamedPort => {
    return { port: port.id, kind: port.kind, domain: domainOf(port) ?? "", interfaceName: interfaceOf(port) };
  });
  return [...own, ...declared];
}

/** Reads the counters of all shards. */
export async function readStats(state: DatapathState): Promise<Omit<DatapathStats, "rebuilds" | "audits" | "mended">> {
  state.requireSettings();
  const named = namedPorts(state);
  const indexes = named.map(({ port }) => state.portIndex(port));
  const replies = await Promise.all(state.shards.map(({ client }) => client.request({ kind: "stats", ports: indexes })));
  const counters = withoutHandovers(sum(replies.map((reply) => reply.counters)));
  const portCounters = sum(replies.map((reply) => reply.ports));
  const byKernel = state.fastPath.counts(indexes);
  return {
    counters: [
      ...counterStats(counters),
      { name: KERNEL_COUNTER.name, value: byKernel.packets },
      { name: BRIDGED_COUNTER.name, value: BigInt(state.fastPath.bridged) },
    ],
    drops: dropStats(counters),
    ports: named.map((port, i): PortStats => {
      const byEngine = (field: number): bigint => portCounters[i * PORT_COUNTERS + field]!;
      const both = (field: number): bigint => byEngine(field) + byKernel.ports[i * KERNEL_COUNTERS + field]!;
      return { ...port, rxPackets: both(0), rxBytes: both(1), txPackets: both(2), txBytes: both(3), drops: byEngine(4) };
    }),
    poller: replies.map((reply) => reply.poller).reduce(sumOfPollers),
    lawDifference: lawDifference(counters),
  };
}

/** What one worker passed on to another was counted by both. */
function withoutHandovers(counters: BigUint64Array): BigUint64Array {
  const handedOver = counters[COUNTER_HANDED_OVER] ?? 0n;
  return counters.map((value, i) => (i === COUNTER_RX || i === COUNTER_TX ? value - handedOver : value));
}

function sum(counters: readonly BigUint64Array[]): BigUint64Array {
  return counters.reduce((total, one) => total.map((value, i) => value + one[i]!));
}

function sumOfPollers(a: PollerFigures, b: PollerFigures): PollerFigures {
  const byErrno = (one: Readonly<Record<string, number>>, other: Readonly<Record<string, number>>): Record<string, number> => {
    const total = { ...one };
    for (const [errno, count] of Object.entries(other)) total[errno] = (total[errno] ?? 0) + count;
    return total;
  };
  return {
    polls: a.polls + b.polls,
    sleeps: a.sleeps + b.sleeps,
    spinUs: a.spinUs + b.spinUs,
    wakes: a.wakes + b.wakes,
    receiveCalls: a.receiveCalls + b.receiveCalls,
    sendCalls: a.sendCalls + b.sendCalls,
    receiveErrors: byErrno(a.receiveErrors, b.receiveErrors),
    sendErrors: byErrno(a.sendErrors, b.sendErrors),
  };
}
