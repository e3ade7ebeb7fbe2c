// What the tests of projects ask a stock machine.
import { fromStatus, type Shown } from "../diagnostics.ts";
import type { StockMachine } from "./stock-machine.ts";

/** Returns what `weft status` reports, including its notes. */
export const statusOf = async (machine: StockMachine): Promise<Shown[]> => fromStatus(await machine.must("weft status --format json"));

/** Returns the codes of the warnings and errors, without the notes. */
export async function warningsOf(machine: StockMachine): Promise<string[]> {
  const all: { Code: string; Severity: string }[] = JSON.parse(await machine.must("weft status --format json")).Diagnostics;
  return all.filter(({ Severity }) => Severity !== "note").map(({ Code }) => Code);
}

/** Returns the project's line in `weft project ls`. */
export async function listed(machine: StockMachine, project: string): Promise<string | undefined> {
  return (await machine.must("weft project ls")).split("\n").find((line) => line.startsWith(`${project} `));
}
