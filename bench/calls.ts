// How long does a request wait for its response if there are pauses between the requests, as for most services? Processors, workers and
// their caches have gone to sleep then. The CPU time says what it costs to stay awake for the response.
import { ask, SENDER, serve } from "./child.ts";
import { processSeconds } from "./cpu.ts";
import type { Subject } from "./topology.ts";

export const subjects = ["engine-overlay", "weft-overlay", "kernel-vxlan", "bare-relay"];

const RATES = [10, 100, 1000];

export const metrics = {
  at10Us: { title: "response at 10 requests a second, p50", unit: "us", digits: 0 },
  at100Us: { title: "response at 100 requests a second, p50", unit: "us", digits: 0 },
  at1000Us: { title: "response at 1,000 requests a second, p50", unit: "us", digits: 0 },
  percentOfCore: { title: "the busier daemon, at 100 requests a second", unit: "% of a core", digits: 1 },
};

const PORT = 7803;
const BYTES = 64;

export async function measure(subject: Subject, options: { seconds: number }): Promise<Record<string, number>> {
  const echo = await serve(subject.server, [SENDER, "echo", subject.address, String(PORT)], /^ready\n/);
  const sample: Record<string, number> = {};
  try {
    for (const rate of RATES) {
      const before = subject.daemons.map(processSeconds);
      const started = performance.now();
      const result = await ask<{ p50Us: number }>(subject.client, [
        SENDER,
        "rtt",
        subject.address,
        ...[PORT, BYTES, options.seconds, rate].map(String),
      ]);
      sample[`at${rate}Us`] = result.p50Us;
      if (rate !== 100 || subject.daemons.length === 0) continue;
      const used = subject.daemons.map((pid, i) => processSeconds(pid) - (before[i] ?? 0));
      sample.percentOfCore = (Math.max(...used) / (performance.now() - started)) * 1e5;
    }
    return sample;
  } finally {
    await echo.end();
  }
}
