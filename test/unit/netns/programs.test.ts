// How programs in sandboxes are ended, while the host's date is set.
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
