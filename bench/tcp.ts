// How fast is TCP with one stream and with four, and how much CPU time does a gigabyte cost? iperf3 runs on both ends. The namespaces
// use cubic for congestion control, whatever the host uses.
import { setTimeout as wait } from "node:timers/promises";
import { StepError } from "../scripts/steps.mjs";
import { ask, serve } from "./child.ts";
import { machineSeconds, processSeconds } from "./cpu.ts";
import { sum } from "./statistics.ts";
import type { Subject } from "./topology.ts";

export const subjects = [
  ...["engine-overlay", "weft-vxlan", "weft-overlay", "kernel-vxlan", "kernel-vxlan-plain", "bare-relay"],
  ...["engine-bridge", "weft-bridge", "kernel-bridge"],
];

export const metrics = {
  gbps1: { title: "TCP, 1 stream", unit: "Gbit/s", digits: 2 },
  gbps4: { title: "TCP, 4 streams", unit: "Gbit/s", digits: 2 },
  machineSecondsPerGb: { title: "CPU time per GB, whole machine, 1 stream", unit: "s", digits: 3 },
  daemonSecondsPerGb: { title: "... of it the daemons", unit: "s", digits: 3 },
};

/**
 * The size of iperf3's writes. On AMD's Zen 3, a copy takes twenty times as long if its target is 1 to 31 bytes after its source, modulo
 * 4096. With iperf3's default of 128 KB, that distance rarely changes, so some connections stay slow for much of a round.
 */
const WRITE_BYTES = 128 * 1024 + 200;

interface IperfResult {
  error?: string;
  end: { sum_received: { bytes: number; bits_per_second: number } };
}

export interface Throughput {
  gbps: number;
  machineSecondsPerGb: number;
  daemonSecondsPerGb: number;
  /** The same for each daemon. */
  eachSecondsPerGb: number[];
}

/** @param more arguments for iperf3 */
export async function throughput(subject: Subject, streams: number, seconds: number, more: string[] = []): Promise<Throughput> {
  const server = await serve(subject.server, ["iperf3", "-s", "-1", "--forceflush"], /Server listening/);
  try {
    const [machine, daemons] = [machineSeconds(), subject.daemons.map(processSeconds)];
    const result = await ask<IperfResult>(subject.client, [
      ...["iperf3", "-c", subject.address, "-J", "--connect-timeout", "3000"],
      ...["-t", String(Math.ceil(seconds)), "-P", String(streams), "-l", String(WRITE_BYTES), ...more],
    ]);
    if (result.error) throw new StepError(`${subject.title}: iperf3 says ${result.error}`);
    const gigabytes = result.end.sum_received.bytes / 1e9;
    const eachSecondsPerGb = subject.daemons.map((pid, n) => (processSeconds(pid) - (daemons[n] ?? 0)) / gigabytes);
    return {
      gbps: result.end.sum_received.bits_per_second / 1e9,
      machineSecondsPerGb: (machineSeconds() - machine) / gigabytes,
      daemonSecondsPerGb: sum(eachSecondsPerGb),
      eachSecondsPerGb,
    };
  } finally {
    await server.end("SIGTERM");
  }
}

export async function measure(subject: Subject, options: { seconds: number }): Promise<Record<string, number>> {
  const one = await throughput(subject, 1, options.seconds);
  await wait(200);
  const four = await throughput(subject, 4, options.seconds);
  const { machineSecondsPerGb, daemonSecondsPerGb } = one;
  return { gbps1: one.gbps, gbps4: four.gbps, machineSecondsPerGb, ...(subject.daemons.length > 0 ? { daemonSecondsPerGb } : {}) };
}
