// Whether the engine takes longer for a packet than that of another checkout, which is built too.
//
//   node bench/micro/compare.ts FOLDER [PAIRS]
//
// V8 places the engine's code elsewhere in each process, and that alone changes a row by 10 % and more. So both engines run in turn in many
// short processes, and the difference counts only if it is some times its standard error.
import { execFileSync } from "node:child_process";
import { join, resolve } from "node:path";
import { sum } from "../statistics.ts";
import type { Row } from "./engine.ts";

const [other, pairs = "40"] = process.argv.slice(2);
if (other === undefined || !(Number(pairs) > 1)) {
  console.error("usage: node bench/micro/compare.ts FOLDER [PAIRS]; there have to be two pairs at least");
  process.exit(2);
}

/** Nanoseconds per packet, by row. */
function measure(root: string): Map<string, number> {
  const env = { ...process.env, WEFT_ROOT: resolve(root), WEFT_QUICK: "1" };
  const output = execFileSync(process.execPath, [join(import.meta.dirname, "engine.ts")], { env, encoding: "utf8" });
  const rows: Row[] = JSON.parse(output);
  return new Map(rows.map((row) => [row.name, row["ns/packet"]]));
}

const mean = (values: number[]): number => sum(values) / values.length;
const percent = (ratios: number[]) => {
  const middle = mean(ratios);
  const error = Math.sqrt(mean(ratios.map((ratio) => (ratio - middle) ** 2)) / (ratios.length - 1));
  return { "slower by %": +(100 * middle).toFixed(1), "standard error": +(100 * error).toFixed(1) };
};

const own = join(import.meta.dirname, "../..");
/** For each row, the logarithm of the ratio in each pair. */
const ratios = new Map<string, number[]>();
for (let pair = 0; pair < Number(pairs); pair++) {
  const [first, second] = pair % 2 === 0 ? [own, other] : [other, own];
  const times = new Map([first, second].map((root) => [root, measure(root)]));
  for (const [name, ns] of times.get(own)!) ratios.getOrInsert(name, []).push(Math.log(ns / times.get(other)!.get(name)!));
}
const all = [...ratios.values()];
const rows = [...ratios].map(([name, values]) => ({ name, ...percent(values) }));
console.table([...rows, { name: "all rows", ...percent(all[0]!.map((_, pair) => mean(all.map((values) => values[pair]!)))) }]);
