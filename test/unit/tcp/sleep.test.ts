// A Mac's clock goes on while it sleeps. That time isn't the peer's silence.
import { once } from "node:events";
import { expect, it } from "vitest";
import type { StackOptions } from "../../../src/tcp/stack.ts";
import { connected, errorOf, fastTime, pair, readAll, turns } from "../../support/tcp/wire.ts";

const HOUR_MS = 3_600_000;

/** Time that stands still. `sleep` moves the clock, and `wake` runs the timers that are due. */
function sleepingTime(): { options: Pick<StackOptions, "clock" | "timers">; sleep(ms: number): void; wake(): Promise<void> } {
  const running = new Set<{ readonly atMs: number; run(): void }>();
  let nowMs = 0;
  const after = (ms: number, run: () => void): (() => void) => {
    const timer = { atMs: nowMs + ms, run };
    running.add(timer);
    return () => void running.delete(timer);
  };
  return {
    options: { clock: { nowIso: () => "", monotonicMs: () => nowMs }, timers: { after } },
    sleep(ms) {
      nowMs += ms;
    },
    async wake() {
      for (const timer of [...running]) if (timer.atMs <= nowMs && running.delete(timer)) timer.run();
      await turns();
    },
  };
}

it.each([304_000, 320_000, 24 * HOUR_MS])("keeps an idle connection with keep-alive through %d ms", async (ms) => {
  const time = sleepingTime();
  const { client, server } = await connected(pair(time.options));
  client.setKeepAlive(true, 300_000);
  await turns();
  time.sleep(ms);
  await time.wake();
  client.end("still here");
  expect(String(await readAll(server))).toBe("still here");
});

it.each(["end", "destroy"] as const)("delivers the data that was in flight, after %s()", async (close) => {
  const time = sleepingTime();
  const wire = pair(time.options);
  const { client, server } = await connected(wire);
  const { toFar } = wire;
  wire.toFar = () => {};
  client.write("in flight");
  await turns();
  client[close]();
  await turns();
  wire.toFar = toFar;
  const received = once(server, "data");
  time.sleep(HOUR_MS);
  await time.wake();
  expect(String(await received)).toBe("in flight");
});

it("still notices a peer that hasn't woken up", async () => {
  const { clock, timers } = fastTime(100);
  let sleptMs = 0;
  const wire = pair({ clock: { ...clock, monotonicMs: () => clock.monotonicMs() + sleptMs }, timers });
  const { client } = await connected(wire);
  client.setKeepAlive(true, 1000);
  await turns();
  wire.toFar = () => {};
  sleptMs = HOUR_MS;
  expect(await errorOf(client)).toMatchObject({ code: "ETIMEDOUT" });
});
