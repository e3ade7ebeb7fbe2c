// How long does it take to create, connect and remove 500 sandboxes: by a client with a pool of concurrent calls, and by one that makes one
// call after another? And how much memory does the daemon use with all of them?
import { readFileSync } from "node:fs";
import { residentBytes } from "./cpu.ts";
import { createSandbox, each, makeFleet, namesOf, POOL, removeSandbox } from "./fleet.ts";
import { durationMs } from "./time.ts";

export const subjects = ["pool of 16 calls", "one call after another"];

export const metrics = {
  createSeconds: { title: "500 sandboxes created and joined", unit: "s", digits: 2 },
  removeSeconds: { title: "500 sandboxes removed", unit: "s", digits: 2 },
  residentMb: { title: "memory of the daemon with 500 sandboxes, resident", unit: "MB", digits: 0 },
  engineMb: { title: "of it the engine's memory", unit: "MB", digits: 0 },
};

const SANDBOXES = 500;
const LANES = { "pool of 16 calls": POOL, "one call after another": 1 };
/** The engine's memory is the mapping of this size: MEMORY_LENGTH in wasm/shared/layout.ts. */
const ENGINE_KB = 160 * 1024;

/** Returns the resident memory of the process, and of the mapping with the engine's memory. */
function memoryOf(pid: number) {
  const sizes = readFileSync(`/proc/${pid}/smaps`, "utf8").matchAll(/^Size:\s+(\d+) kB(?:.*\n)*?Rss:\s+(\d+) kB/gm);
  const engineKb = [...sizes].find(([, size]) => Number(size) === ENGINE_KB)?.[2];
  return { residentMb: residentBytes(pid) / 1e6, engineMb: (Number(engineKb) * 1024) / 1e6 };
}

const seconds = async (work: () => Promise<unknown>): Promise<number> => (await durationMs(work)) / 1000;

let rounds = 0;

export async function measure(subject: string): Promise<Record<keyof typeof metrics, number>> {
  const lanes = LANES[subject as keyof typeof LANES];
  const fleet = await makeFleet(`b${rounds++}`);
  try {
    const names = namesOf(SANDBOXES);
    const createSeconds = await seconds(() => each(names, lanes, (name) => createSandbox(fleet.client, name)));
    const memory = memoryOf(fleet.daemon);
    const removeSeconds = await seconds(() => each(names, lanes, (name) => removeSandbox(fleet.client, name)));
    return { createSeconds, removeSeconds, ...memory };
  } finally {
    await fleet.end();
  }
}
