// What does a daemon cost without traffic? The CPU time of its threads, with connected sandboxes.
import { setTimeout as wait } from "node:timers/promises";
import { processSeconds } from "./cpu.ts";
import type { Subject } from "./topology.ts";

export const subjects = ["weft-overlay"];

export const metrics = {
  percentOfCore: { title: "idle daemon, the busier of the two", unit: "% of a core", digits: 2 },
};

const SETTLE_MS = 2000;
const MEASURE_MS = 5000;

export async function measure(subject: Subject): Promise<Record<keyof typeof metrics, number>> {
  await wait(SETTLE_MS);
  const before = subject.daemons.map(processSeconds);
  const started = performance.now();
  await wait(MEASURE_MS);
  const elapsedS = (performance.now() - started) / 1000;
  const used = subject.daemons.map((pid, i) => processSeconds(pid) - (before[i] ?? 0));
  return { percentOfCore: (Math.max(...used) / elapsedS) * 100 };
}
