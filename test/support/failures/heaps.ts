// What is in the heaps of a running daemon's threads after garbage collection, from V8's snapshots (heap-probe.cjs).
//
// Sizes alone show a slow leak only after hours: 26 MB a day are 18 KB a minute. The number of objects of each class shows it within a
// minute, and says what leaks.
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../daemon.ts";

export interface Heap {
  /** Without compiled code and V8's own structures, which grow as functions get hot. */
  readonly bytes: number;
  /** By the name of the class or function. */
  readonly counts: ReadonlyMap<string, number>;
}

interface Snapshot {
  readonly snapshot: {
    readonly meta: Record<"node_fields" | "edge_fields", readonly string[]> & Record<"node_types" | "edge_types", [readonly string[]]>;
  };
  readonly nodes: readonly number[];
  readonly edges: readonly number[];
  readonly strings: readonly string[];
}

const OF_V8 = ["code", "hidden", "object shape", "synthetic"];

/** The daemon needs these variables. */
export const probeEnvironment = (folder: string): Record<string, string> => ({
  NODE_OPTIONS: `--require ${JSON.stringify(join(import.meta.dirname, "heap-probe.cjs"))}`,
  WEFT_TEST_HEAPS: folder,
});

/** Walks from the root, because the latest events must be left out: their list is limited, but takes long to fill. */
function readHeap(path: string): Heap {
  const { snapshot, nodes, edges, strings } = JSON.parse(readFileSync(path, "utf8")) as Snapshot;
  const { node_fields: nodeFields, node_types, edge_fields: edgeFields, edge_types } = snapshot.meta;
  const ofNode = (at: number, field: string): number => nodes[at + nodeFields.indexOf(field)]!;
  const ofEdge = (at: number, field: string): number => edges[at + edgeFields.indexOf(field)]!;
  const firstEdges = new Map<number, number>();
  for (let at = 0, edge = 0; at < nodes.length; at += nodeFields.length) {
    firstEdges.set(at, edge);
    edge += ofNode(at, "edge_count") * edgeFields.length;
  }
  const counts = new Map<string, number>();
  let bytes = 0;
  const reached = new Set([0]);
  for (const at of reached) {
    const [type, name] = [node_types[0][ofNode(at, "type")]!, strings[ofNode(at, "name")]!];
    for (let edge = firstEdges.get(at)!, left = ofNode(at, "edge_count"); left > 0; left--, edge += edgeFields.length) {
      const isEvents = name === "EventLog" && strings[ofEdge(edge, "name_or_index")] === "#kept";
      if (!isEvents && edge_types[0][ofEdge(edge, "type")] !== "weak") reached.add(ofEdge(edge, "to_node"));
    }
    if (OF_V8.includes(type)) continue;
    bytes += ofNode(at, "self_size");
    const kind = type === "object" ? name : type === "closure" ? `function ${name}` : null;
    if (kind !== null) counts.set(kind, (counts.get(kind) ?? 0) + 1);
  }
  return { bytes, counts };
}

/** By the names of the threads. */
export async function heapsOf(pid: number, folder: string): Promise<Map<string, Heap>> {
  const list = join(folder, "names");
  rmSync(list, { force: true });
  process.kill(pid, "SIGWINCH");
  await eventually("the daemon has written its heap snapshots", () => existsSync(list), 120_000);
  return new Map((JSON.parse(readFileSync(list, "utf8")) as string[]).map((name) => [name, readHeap(join(folder, name))]));
}

/** The kinds of objects that have become more, the most first. */
export const growth = (before: Heap, after: Heap): [kind: string, more: number][] =>
  Array.from(after.counts, ([kind, count]): [string, number] => [kind, count - (before.counts.get(kind) ?? 0)])
    .filter(([, more]) => more > 0)
    .sort((a, b) => b[1] - a[1]);
