// How the daemon stops while parts of it fail or never end.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pino } from "pino";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { STOP_MS, Teardown } from "../../../src/daemon/teardown.ts";
import { timersLeftBy } from "../../support/fakes/own-timers.ts";

let said: string[];
let stopped: string[];
let teardown: Teardown;
beforeEach(() => {
  vi.useFakeTimers();
  said = [];
  stopped = [];
  teardown = new Teardown(pino({}, { write: (line: string) => said.push(JSON.parse(line).msg) }));
});
afterEach(() => void vi.useRealTimers());

const never = (): Promise<void> => new Promise(() => {});

it("goes on after ten seconds with a step that doesn't end, and names it", async () => {
  teardown.push("store", () => stopped.push("store"));
  teardown.push("cluster", never);
  teardown.push("API", () => stopped.push("API"));
  const left = await timersLeftBy(async (install) => {
    install();
    const run = teardown.run();
    await vi.advanceTimersByTimeAsync(9_999);
    expect([stopped, said]).toEqual([["API"], []]);
    await vi.advanceTimersByTimeAsync(1);
    await run;
  });
  expect([stopped, said]).toEqual([["API", "store"], ["cannot stop cluster within 10.0 s: ending without waiting for it"]]);
  expect(left.join("\n\n")).toBe("");
});

it("goes on after a step that fails, also if that was late", async () => {
  teardown.push("store", () => stopped.push("store"));
  teardown.push("keys", () => Promise.reject(new Error("no disk")));
  teardown.push("DNS", () => {
    throw new Error("no socket");
  });
  teardown.push("metrics", () => new Promise((_, reject) => setTimeout(reject, 11_000, new Error("late"))));
  const run = teardown.run();
  await vi.advanceTimersByTimeAsync(12_000);
  await run;
  expect(stopped).toEqual(["store"]);
  expect(said).toEqual([expect.stringMatching(/^cannot stop metrics within/), "cannot stop DNS", "cannot stop keys"]);
});

it.each(["systemd", "systemd-user"])("ends before %s kills the daemon, even if no step ends", async (folder) => {
  for (let n = 0; n < 30; n++) teardown.push(`step ${n}`, never);
  const startMs = performance.now();
  const run = teardown.run().then(() => performance.now() - startMs);
  await vi.advanceTimersByTimeAsync(2 * STOP_MS);
  expect(said).toHaveLength(30);
  const unit = readFileSync(join(ROOT, "packaging", folder, "weft.service"), "utf8");
  expect(await run).toBeLessThan(Number(/^TimeoutStopSec=(\d+)$/m.exec(unit)![1]) * 1000);
});
