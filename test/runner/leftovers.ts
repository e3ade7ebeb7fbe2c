// Finds what a test run left on the host: network namespaces, interfaces, mounts and processes. Processes are recognised by the run's id,
// which they inherit in their environment; everything else by comparison with the state before the run.
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";

const GRACE_MS = 3000;

function names(path: string) {
  try {
    return readdirSync(path);
  } catch {
    return [];
  }
}

/** Lists everything on the host that tests could leave behind. */
function standing() {
  if (process.platform !== "linux") return [];
  const mounts = readFileSync("/proc/self/mountinfo", "utf8")
    .split("\n")
    .filter((line) => line.includes(" - nsfs "))
    .map((line) => `namespace mount ${line.split(" ")[4]}`);
  const namespaces = names("/run/netns").map((name) => `network namespace /run/netns/${name}`);
  const links = names("/sys/class/net").map((name) => `interface ${name}`);
  return [...mounts, ...namespaces, ...links];
}

function ofProcess(pid: string, file: string) {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8");
  } catch {
    return ""; // the process has ended
  }
}

/** Returns the processes of a run. */
export const pidsOf = (runId: string) =>
  names("/proc").filter(
    (pid) => /^\d+$/.test(pid) && pid !== String(process.pid) && ofProcess(pid, "environ").includes(`WEFT_TEST_RUN=${runId}`),
  );

const processesOf = (runId: string) =>
  pidsOf(runId).map((pid) => `process ${pid}: ${ofProcess(pid, "cmdline").replaceAll("\0", " ").trim()}`);

/** The state before the run. */
export function hostState(): ReadonlySet<string> {
  return new Set(standing());
}

/**
 * Returns what is new since the run started, after giving processes a moment to end. Ignores names with the pid of another running test run
 * (`weft-t<pid>...`).
 * @param graceMs for processes that were asked to end
 * @param counts limits the search, except for processes
 */
export async function leftovers(
  before: ReadonlySet<string>,
  runId: string,
  graceMs: number = GRACE_MS,
  counts: (line: string) => boolean = () => true,
) {
  const alive = new Set(names("/proc"));
  const foreign = (line: string) => alive.has(/weft-t(\d+)/.exec(line)?.[1] ?? "none");
  for (const deadline = Date.now() + graceMs; ; await wait(100)) {
    const left = [...standing().filter((line) => !before.has(line) && !foreign(line) && counts(line)), ...processesOf(runId)];
    if (left.length === 0 || Date.now() > deadline) return left;
  }
}
