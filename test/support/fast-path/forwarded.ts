// Who has forwarded packets: the kernel's programs, or the engine.
import { expect } from "vitest";
import { type Daemon, eventually } from "../daemon.ts";
import { byKernel } from "../traffic/arrivals.ts";

/** How many packets the kernel and the engine of each host have forwarded during this. */
export async function forwarded(
  daemons: readonly Daemon[],
  during: () => Promise<unknown>,
): Promise<{ readonly kernel: number[]; readonly engine: number[] }> {
  const figures = async () => (await Promise.all(daemons.map((daemon) => daemon.figures()))).map(({ counters }) => counters);
  const before = await figures();
  await during();
  const after = await figures();
  const count = (name: string): number[] => after.map((counters, i) => Number(counters[name]! - before[i]![name]!));
  return { kernel: count("kernel-forwarded"), engine: count("tx") };
}

/** `during` sends at least 100 MB, or 1,600 super-frames. */
export async function expectFastPath(daemons: readonly Daemon[], during: () => Promise<unknown>): Promise<void> {
  const { kernel, engine } = await forwarded(daemons, during);
  for (const packets of kernel) expect(packets).toBeGreaterThan(1000);
  for (const packets of engine) expect(packets).toBeLessThan(300);
}

export async function kernelForwards(daemon: Daemon): Promise<void> {
  const before = await byKernel(daemon);
  await eventually("the kernel forwards", async () => (await byKernel(daemon)) > before + 20);
}
