// Reads vitest's JSON report. Files that don't load, errors outside of tests, and skipped tests are failures.
import { readFileSync } from "node:fs";
import { relative } from "node:path";
import { ROOT } from "../../scripts/steps.mjs";

export interface TestReport {
  status: string;
  fullName: string;
  failureMessages?: string[];
}

export interface FileReport {
  name: string;
  status: string;
  message: string;
  assertionResults: TestReport[];
}

/**
 * Returns where a test failed, its name and the start of its error.
 * @param path of its file
 */
function describeFailure(path: string, { fullName, failureMessages = [] }: TestReport) {
  const [error = ""] = failureMessages;
  const line = /^:\d+/.exec(error.split(path)[1] ?? "")?.[0] ?? "";
  const [reason = ""] = error.split(/\n\s+at /);
  return `${relative(ROOT, path)}${line}: ${fullName}: ${reason.replaceAll(/\s+/g, " ").slice(0, 300)}`;
}

/**
 * @param path of the report
 * @param exitCode vitest's
 * @param options `-t` excludes tests on purpose
 * @returns one line for each failure
 */
export function verdict(
  path: string,
  exitCode: number,
  { allowSkipped = false }: { allowSkipped?: boolean } = {},
): { passed: number; failures: string[] } {
  let report: { numPassedTests: number; testResults: FileReport[] };
  try {
    report = JSON.parse(readFileSync(path, "utf8"));
  } catch {
    return { passed: 0, failures: ["vitest left no report"] };
  }
  const failures = report.testResults.flatMap(({ name, status, message, assertionResults: tests }) => {
    const failed = tests.filter((test) => test.status === "failed").map((test) => describeFailure(name, test));
    if (status === "failed" && failed.length === 0) return [`${relative(ROOT, name)}: ${message.split("\n")[0] || "a hook failed"}`];
    const skipped = allowSkipped ? [] : tests.filter((test) => test.status !== "failed" && test.status !== "passed");
    return [...failed, ...skipped.map((test) => `skipped: ${test.fullName}`)];
  });
  if (failures.length === 0 && exitCode !== 0) failures.push(`vitest ended with exit code ${exitCode}, by an error outside of tests`);
  if (failures.length === 0 && report.numPassedTests === 0) failures.push("no test ran");
  return { passed: report.numPassedTests, failures };
}
