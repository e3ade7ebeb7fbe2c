// Which diagnostics the map shows, and when.
import { setImmediate as turn } from "node:timers/promises";
import { expect, it } from "vitest";
import type { Diagnostic__Output } from "../../../src/api/generated/weft/v1/Diagnostic.ts";
import { Problems } from "../../../src/cli/connections/problems.ts";

const diagnostic = (code: string, severity: string, urgent: boolean): Diagnostic__Output =>
  ({ code, severity, urgent, subject: "", text: code, remedy: "", hosts: [] as string[] }) as Diagnostic__Output;
const EXPOSED = diagnostic("domain-bypassed", "warning", true);
const HARMLESS = diagnostic("sleep-prevented", "warning", false);
const ERROR = diagnostic("network-broken", "error", true);

const statusOf = (diagnostics: Diagnostic__Output[]) => ({ diagnostics, clusterDiagnostics: [], clusterHosts: 0 });

/** Returns the codes that the map shows after each of these answers. */
async function shownAfter(...answers: Diagnostic__Output[][]): Promise<string[][]> {
  const shown: string[][] = [];
  const problems = new Problems(async () => statusOf(answers[shown.length]!), false);
  for (const at of answers.keys()) {
    await problems.current(at * 5000);
    await turn();
    shown.push((await problems.current(at * 5000)).map(({ code }) => code));
  }
  return shown;
}

it("shows urgent warnings after the errors, until they end", async () => {
  expect(await shownAfter([EXPOSED, HARMLESS, ERROR], [HARMLESS])).toEqual([["network-broken", "domain-bypassed"], []]);
});

it("leaves out a warning that passes while the map is open", async () => {
  expect(await shownAfter([], [EXPOSED], [], [EXPOSED, ERROR], [EXPOSED])).toEqual([[], [], [], ["network-broken"], ["domain-bypassed"]]);
});

it("shows those of all hosts for a cluster", async () => {
  const status = { diagnostics: [], clusterDiagnostics: [{ ...EXPOSED, hosts: ["db-2"] }], clusterHosts: 2 };
  expect(await new Problems(async () => status, true).current(0)).toMatchObject([{ code: "domain-bypassed", hosts: ["db-2"] }]);
});

it("keeps the problems while the daemon is slow, and fails when it does", async () => {
  const waiting: ((error: Error) => void)[] = [];
  const answers = [statusOf([EXPOSED])];
  const problems = new Problems(async () => answers.pop() ?? new Promise((_, fail) => waiting.push(fail)), false);
  for (const nowMs of [0, 5000, 60_000]) expect(await problems.current(nowMs)).toHaveLength(1);
  expect(waiting).toHaveLength(1);
  waiting[0]!(new Error("the daemon has stopped"));
  await turn();
  await expect(problems.current(60_000)).rejects.toThrow("the daemon has stopped");
});
