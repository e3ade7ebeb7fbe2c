// How long the removal of a network waits for other hosts. test/e2e/domains.test.ts removes one right after its last domain.
import { expect, it } from "vitest";
import type { Clock } from "../../../../src/base/clock.ts";
import { type EndpointRow, hostSandboxId } from "../../../../src/cluster/rows.ts";
import { untilLeft } from "../../../../src/doors/cluster/leaving.ts";
import { SimTime } from "../../../support/sim/sim-time.ts";

const NODE = "b".repeat(32);
const NEVER = Number.POSITIVE_INFINITY;
const ROWS = {
  door: { node: NODE, sandboxId: "d".repeat(64), aliases: ["door"] },
  host: { node: NODE, sandboxId: hostSandboxId(NODE), aliases: [] },
  container: { node: NODE, sandboxId: "c".repeat(64), aliases: [] },
};

/** When each part of the other host leaves. Absent: it was never there. */
type Ends = Partial<Record<keyof typeof ROWS | "address", number>>;

async function secondsWaited(ends: Ends, isDown = false): Promise<number> {
  const time = new SimTime();
  const isThere = (part: string): boolean => time.nowMs < 1000 * (ends[part as keyof Ends] ?? 0);
  const rows = (): EndpointRow[] => Object.entries(ROWS).flatMap(([part, row]) => (isThere(part) ? (row as unknown as EndpointRow) : []));
  const cluster = {
    endpointsOf: rows,
    hasLeftAddresses: () => rows().length === 0 && isThere("address"),
    distances: () => new Map([[NODE, isDown ? NEVER : 1]]),
  };
  const clock = { monotonicMs: () => time.nowMs } as Clock;
  let waitedMs = NEVER;
  void untilLeft(cluster, "shop", { clock, timers: time.timersOf({ isAlive: true }) }).then(() => {
    waitedMs = time.nowMs;
  });
  await time.pass(30_000);
  return Math.round(waitedMs / 1000);
}

it.each<[string, Ends, number]>([
  ["a slow door, then its host's endpoint, and then the addresses", { door: 8, host: 10, address: 12 }, 12],
  ["the host's endpoint, if its door is gone already", { host: 1, address: 2 }, 2],
  ["nobody, if no other host is there", {}, 0],
  ["nobody, if a container keeps the network anyway", { door: 8, host: NEVER, container: NEVER }, 0],
  ["a host where the network is exposed, but only briefly", { host: NEVER }, 5],
])("waits for %s", async (_, ends, seconds) => {
  expect(await secondsWaited(ends)).toBe(seconds);
});

it("doesn't wait for a host that is down", async () => {
  expect(await secondsWaited({ door: NEVER, host: NEVER }, true)).toBe(0);
});
