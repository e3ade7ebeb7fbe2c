// docs/datapath.md has a picture and tables that are made here from wasm/shared/names.ts. After a change there, update them with
// `npm test -- test/unit/datapath/docs.test.ts -u`.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { KERNEL_COUNTER } from "../../../src/datapath/stats.ts";
import { COUNTER_ROWS, DROP_ROWS, NODE_NAMES, NODE_ROWS } from "../../../wasm/shared/names.ts";
import { code, expectSections, table } from "../../support/made-sections.ts";

const DOCUMENT = "docs/datapath.md";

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

const SECTIONS = {
  graph: picture(),
  counters: table(
    ["counter", "counts"],
    [...COUNTER_ROWS, KERNEL_COUNTER].map(({ name, text }) => [code(name), text]),
  ),
  drops: table(
    ["reason", "what happened", "node"],
    DROP_ROWS.map(({ name, text, nodes }) => [code(name), text, nodes.map(code).join(", ")]),
  ),
};

it("has the graph, counters and drop reasons of the engine", () =>
  expectSections(DOCUMENT, "wasm/shared/names.ts", "test/unit/datapath/docs.test.ts", SECTIONS));

it("says what each node does", () => {
  const listed = [...readFileSync(join(ROOT, DOCUMENT), "utf8").matchAll(/^\| `([^`]+)` \|/gm)].map((match) => match[1]);
  expect(NODE_NAMES.filter((name) => !listed.includes(name))).toEqual([]);
});
