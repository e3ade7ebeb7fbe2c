// How long do a request of 64 bytes and its response take, one at a time? There is always recent traffic, so Weft's worker polls before it
// sleeps.
import { ask, SENDER, serve } from "./child.ts";
import type { Subject } from "./topology.ts";

export const subjects = ["engine-overlay", "weft-overlay", "kernel-vxlan", "bare-relay", "engine-bridge", "weft-bridge", "kernel-bridge"];

export const metrics = {
  p50Us: { title: "request and response, p50", unit: "us", digits: 1 },
  p99Us: { title: "request and response, p99", unit: "us", digits: 1 },
};

const PORT = 7802;
const BYTES = 64;

export async function measure(subject: Subject, options: { seconds: number }): Promise<Record<keyof typeof metrics, number>> {
  const echo = await serve(subject.server, [SENDER, "echo", subject.address, String(PORT)], /^ready\n/);
  try {
    const result = await ask<{ p50Us: number; p99Us: number }>(subject.client, [
      SENDER,
      "rtt",
      subject.address,
      ...[PORT, BYTES, options.seconds].map(String),
    ]);
    return { p50Us: result.p50Us, p99Us: result.p99Us };
  } finally {
    await echo.end();
  }
}
