// What users read of the output of a container's health check.
import { expect, it } from "vitest";
import { notReadyIn } from "../../../../src/docker/containers/readiness.ts";

it.each([
  ["several lines", 1, "one\r\n\ttwo\u2028three\n", ' with "one two three"'],
  ["colours and control characters", 1, "\x1b[1;31mred\x1b[0m\x1b[2J\x07\u009b\u202eend\ud800", ' with "red [2J end"'],
  ["quotes", 1, 'no": run `this`', ` with "no': run 'this'"`],
  ["too much", 1, `start${"😀".repeat(4000)}`, ` with "...${"😀".repeat(160)}"`],
  ["nothing", 7, "\n", " with exit code 7"],
  // Docker calls a container unhealthy after a pause.
  ["a success", 0, "fine", ""],
])("an output with %s", (_, ExitCode, Output, shown) => {
  const { reason } = notReadyIn({ Health: { Status: "unhealthy", Log: [{ ExitCode, Output }] } })!;
  expect(reason).toBe(`Docker's health check fails${shown}`);
});
