// The runner of background jobs, and what the daemon makes of its reports.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { unavailable } from "../../../src/base/errors.ts";
import { type Job, type JobOptions, job } from "../../../src/base/jobs.ts";
import { JobWatch } from "../../../src/diagnostics/failing-jobs.ts";
import { sentences } from "../../support/diagnostics.ts";

const started: Job[] = [];
const start = (name: string, work: () => unknown, options?: JobOptions): Job => started[started.push(job(name, work, options)) - 1]!;
const pass = (ms: number): Promise<unknown> => vi.advanceTimersByTimeAsync(ms);
const taking = (ms: number) => vi.fn(() => new Promise((done) => setTimeout(done, ms)));

beforeEach(() => void vi.useFakeTimers());
afterEach(async () => {
  const ended = Promise.all(started.splice(0).map((one) => one.end()));
  await pass(60_000);
  await ended;
  vi.useRealTimers();
});

it("runs at once and then periodically, but skips the times at which it still runs", async () => {
  const work = taking(250);
  start("a", work, { everyMs: 100 });
  expect(work).toHaveBeenCalledTimes(1);
  await pass(299);
  expect(work).toHaveBeenCalledTimes(1);
  await pass(1);
  expect(work).toHaveBeenCalledTimes(2);
});

it("runs once more for all causes during a run and its pause, which is ten times a slow run", async () => {
  const work = taking(20);
  const one = start("a", work, { pauseMs: 50 });
  one.cause();
  await pass(10);
  for (let n = 0; n < 5; n++) one.cause();
  await pass(205);
  expect(work).toHaveBeenCalledTimes(1);
  await pass(5000);
  expect(work).toHaveBeenCalledTimes(2);
});

it("backs off during a burst, runs after its end, and is prompt again afterwards", async () => {
  const work = vi.fn();
  const one = start("a", work, { pauseMs: 100, backsOff: true });
  for (let ms = 0; ms < 7000; ms += 50) {
    one.cause();
    await pass(50);
  }
  // At 0, 0.1, 0.3, 0.7, 1.5, 3.1 and 5.1 s.
  expect(work).toHaveBeenCalledTimes(7);
  await pass(5000);
  expect(work).toHaveBeenCalledTimes(8);
  for (let n = 0; n < 2; n++) {
    one.cause();
    await pass(60);
  }
  expect(work).toHaveBeenCalledTimes(10);
});

it("answers a request with a run that began after it, and runs other tasks between two runs", async () => {
  const order: string[] = [];
  const one = start("a", async () => {
    order.push("begin");
    await new Promise((done) => setTimeout(done, 10));
    order.push("end");
  });
  void one.next();
  await pass(5);
  const all = Promise.all([one.between(async () => order.push("task")), one.next(), one.next()]);
  await pass(100);
  await all;
  expect(order).toEqual(["begin", "end", "task", "begin", "end"]);
});

it("waits for its run when it ends, and starts no other", async () => {
  const work = taking(50);
  const one = start("a", work, { everyMs: 100 });
  const ended = vi.fn();
  void one.end().then(ended);
  one.cause();
  await pass(49);
  expect(ended).not.toHaveBeenCalled();
  await pass(1000);
  expect([ended.mock.calls.length, work.mock.calls.length]).toEqual([1, 1]);
});

it("retries after a failure, logs it once, and has a diagnostic from the third until a run succeeds", async () => {
  const log = { warn: vi.fn(), error: vi.fn() };
  let isOver = false;
  const watch = new JobWatch(log, () => isOver);
  let isBroken = true;
  const work = (): void => {
    if (isBroken) throw unavailable("the disk is gone");
  };
  start("copy", work, { pauseMs: 10 }).cause();
  start("expected", work, { everyMs: 1000, failed: () => {} });
  await pass(5100);
  expect(watch.warnings()).toEqual([]);
  await pass(5000);
  expect(sentences(watch.warnings())).toEqual(["the background job copy keeps failing, and Weft keeps trying: the disk is gone"]);
  isBroken = false;
  await pass(5000);
  expect(watch.warnings()).toEqual([]);
  expect([log.warn.mock.calls.length, watch.figures.get("copy")]).toEqual([1, { runs: 4, seconds: 0, failures: 3 }]);
  isOver = true;
});
