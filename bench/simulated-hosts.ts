// What does a change cost the manager of a cluster that is too large for one machine? One real manager serves light followers in a virtual
// time (simulated-cluster.ts). Each size has a process of its own (simulated-changes.ts), so that none pays for the garbage of another.
//
//   WEFT_BENCH_SIMULATED_HOSTS=100,500   other sizes
import { join } from "node:path";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { sizeOf, subjectsOf } from "./sizes.ts";

export const subjects = subjectsOf("WEFT_BENCH_SIMULATED_HOSTS", [100, 1000, 10_000]);
export const rounds = 1;

/** The networks of more hosts don't fit into 10.0.0.0/8. */
const HOSTS_MAX = 100_000;
const HEAP_MB = 8192;

const CHANGES = { join: "a join", sandbox: "a new sandbox", label: "a label on a host" };

export const metrics: Record<string, { title: string; unit: string; digits: number }> = {
  ...Object.fromEntries(
    Object.entries(CHANGES).flatMap(([key, title]) => [
      [`${key}AtOnceMs`, { title: `${title}: CPU time of the manager before the next heartbeat`, unit: "ms", digits: 2 }],
      [`${key}Ms`, { title: `${title}: the same with what it adds to that heartbeat`, unit: "ms", digits: 2 }],
      [`${key}Messages`, { title: `${title}: sent by the manager`, unit: "messages", digits: 0 }],
      [`${key}Kb`, { title: `${title}: sent by the manager`, unit: "kB", digits: 1 }],
    ]),
  ),
  beatMs: { title: "a heartbeat to each host: CPU time of the manager", unit: "ms", digits: 2 },
};

export async function measure(subject: string): Promise<Record<string, number>> {
  const count = sizeOf(subject);
  if (!(Number.isInteger(count) && count >= 1 && count <= HOSTS_MAX)) {
    const given = process.env.WEFT_BENCH_SIMULATED_HOSTS;
    throw new StepError(`invalid WEFT_BENCH_SIMULATED_HOSTS ${given}: give whole numbers from 1 to ${HOSTS_MAX}`);
  }
  const node = [process.execPath, "--expose-gc", `--max-old-space-size=${HEAP_MB}`];
  return JSON.parse(await run([...node, join(ROOT, "bench/simulated-changes.ts"), String(count)]));
}
