// The drop reasons, the graph and the counters in docs/engine.md are generated here from wasm/shared/names.ts. After
// a change there, update them with `npm test -- test/unit/datapath/docs.test.ts -u`.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { BRIDGED_COUNTER, KERNEL_COUNTER } from "../../../src/datapath/stats.ts";
import { DROP_BAD_CHECKSUM } from "../../../wasm/shared/counters.ts";
import { COUNTER_ROWS, DROP_ROWS, NODE_NAMES, NODE_ROWS } from "../../../wasm/shared/names.ts";
import { code, expectSections, table } from "../../support/manual/made-sections.ts";

const SOURCE = "wasm/shared/names.ts";
const TEST = "test/unit/datapath/docs.test.ts";
const PAGE = "docs/engine.md";

type Node = (typeof NODE_ROWS)[number];

const isInput = ({ name }: Node): boolean => !NODE_ROWS.some(({ next }) => next.includes(name));

/** Nodes in an order in which each is in front of those that it sends to. */
function inOrder(): Node[] {
  const sorted: Node[] = [];
  const left = new Set(NODE_ROWS);
  while (left.size > 0) {
    const ready = [...left].filter(({ name }) => ![...left].some(({ next }) => next.includes(name)));
    if (ready.length === 0) throw new Error(`the graph has a circle among ${[...left].map(({ name }) => name).join(", ")}`);
    for (const node of ready) left.delete(node);
    sorted.push(...ready);
  }
  return sorted;
}

function picture(): string {
  const lines = inOrder().flatMap((row) => {
    const { name, outside, next } = row;
    const edges = next.length > 0 ? [`  ${name} --> ${next.join(" & ")}`] : [];
    if (outside === undefined) return edges;
    const end = `${isInput(row) ? "from" : "to"}-${outside.toLowerCase().replaceAll(" ", "-")}([${outside}])`;
    return isInput(row) ? [`  ${end} --> ${name}`, ...edges] : [`  ${name} --> ${end}`];
  });
  return ["```mermaid", "flowchart LR", ...lines, "```"].join("\n");
}

it("lists the drop reasons for users", () => {
  // This reason only keeps its number, because the numbering is append-only. Nothing is dropped for it.
  const rows = DROP_ROWS.toSpliced(DROP_BAD_CHECKSUM, 1).map(({ name, text }) => [code(name), text]);
  return expectSections(PAGE, SOURCE, TEST, { drops: table(["reason", "dropped packet"], rows) });
});

it("has the graph and counters of the engine", () => {
  const rows = [...COUNTER_ROWS, KERNEL_COUNTER, BRIDGED_COUNTER].map(({ name, text }) => [code(name), text]);
  return expectSections(PAGE, SOURCE, TEST, { graph: picture(), counters: table(["counter", "counts"], rows) });
});

it("says what each node does", () => {
  const listed = [...readFileSync(join(ROOT, PAGE), "utf8").matchAll(/^\| `([^`]+)` \|/gm)].map((match) => match[1]);
  expect(NODE_NAMES.filter((name) => !listed.includes(name))).toEqual([]);
});
