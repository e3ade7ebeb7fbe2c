// Whether the engine takes longer for a packet than that of another checkout, which is built too: node bench/micro/compare.ts FOLDER
// [PAIRS]
//
// V8 places the engine's code elsewhere in each process, and that alone changes a row by 10 % and more. So both engines run in turn in many
// short processes, and the difference counts only if it is some times its standard error.
import { execFileSync } from "node:child_process";
import { join, resolve } from "node:path";

const [other, pairs = "40"] = process.argv.slice(2);
if (other === undefined || !(Number(pairs) > 1)) {
  console.error("usage: node bench/micro/compare.ts FOLDER [PAIRS]; there have to be two pairs at least");
  process.exit(2);
}

/** Nanoseconds per packet, by row. */
function measure(root) {
  const env = { ...process.env, WEFT_ROOT: resolve(root), WEFT_QUICK: "1" };
  const rows = JSON.parse(execFileSync(process.execPath, [join(import.meta.dirname, "engine.ts")], { env, encoding: "utf8" }));
  return rows.map((row) => [row.name, row["ns/packet"]]);
}

const mean = (values) => values.reduce((sum, value) => sum + value, 0) / values.length;
const percent = (ratios) => {
  const middle = mean(ratios);
  const error = Math.sqrt(mean(ratios.map((ratio) => (ratio - middle) ** 2)) / (ratios.length - 1));
  return { "slower by %": +(100 * middle).toFixed(1), "standard error": +(100 * error).toFixed(1) };
};

const own = join(import.meta.dirname, "../..");
/** For each row, the logarithm of the ratio in each pair. */
const ratios = new Map();
for (let pair = 0; pair < Number(pairs); pair++) {
  const [first, second] = pair % 2 === 0 ? [own, other] : [other, own];
  const times = new Map([first, second].map((root) => [root, measure(root)]));
  times.get(own).forEach(([name, ns], at) => {
    ratios.set(name, [...(ratios.get(name) ?? []), Math.log(ns / times.get(other)[at][1])]);
  });
}
const all = [...ratios.values()];
const rows = [...ratios].map(([name, values]) => ({ name, ...percent(values) }));
console.table([...rows, { name: "all rows", ...percent(all[0].map((_, pair) => mean(all.map((values) => values[pair])))) }]);
