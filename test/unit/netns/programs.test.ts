// How the processes of sandboxes are ended.
import { afterEach, expect, it, vi } from "vitest";
import { Programs } from "../../../src/netns/programs.ts";

afterEach(() => vi.restoreAllMocks());

/** More than the largest pid of a kernel (PID_MAX_LIMIT), so that no process gets the signal. */
const PID = 2 ** 22 + 1;

it("waits for the end of a program also if the date is set forward meanwhile", async () => {
  let asked = 0;
  const processStart = (): number | null => (++asked < 5 ? 7 : null);
  const programs = new Programs({ processStart, findProcesses: async () => [], watchProcess: () => false }, "/nowhere");
  let dateMs = 0;
  vi.spyOn(Date, "now").mockImplementation(() => (dateMs += 3_600_000));
  const program = { pid: PID, start: 7 };
  await programs.kill("", [program], null);
  expect(programs.alive(program)).toBe(false);
  expect(asked).toBeGreaterThanOrEqual(5);
});

it("signals a job before its children, in whichever order they are found", async () => {
  const shell = { pid: PID + 5, start: 7, sandbox: "jobs", isShim: false };
  const child = { ...shell, pid: PID + 6 };
  const afterPidsWrapped = { ...shell, pid: PID, start: 8 };
  let running = [afterPidsWrapped, child, shell];
  const processStart = (pid: number): number | null => running.find((one) => one.pid === pid)?.start ?? null;
  const programs = new Programs({ processStart, findProcesses: async () => running, watchProcess: () => false }, "/nowhere");
  const kill = vi.spyOn(process, "kill").mockImplementation((pid) => {
    running = running.filter((one) => one.pid !== pid);
    return true;
  });
  await programs.stopJobs("jobs", 15, 1000);
  expect(kill.mock.calls).toEqual([shell, child, afterPidsWrapped].map(({ pid }) => [pid, 15]));
});
