// Finds and removes what one job of the slow suite left on the machine, while other jobs may be running. Processes have the job's id in
// their environment. Namespaces, folders and control groups have the pid of its test process in their names.
import { readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { run } from "../../scripts/steps.mjs";
import { removeGroups } from "../support/oracle/machine.ts";
import { leftovers, pidsOf } from "./leftovers.ts";

const GROUPS = "/sys/fs/cgroup";
const KILL_MS = 10_000;

/** Returns the pattern of names that belong to these test processes. */
const namesOf = (pids: readonly string[]) => new RegExp(`weft-(t|systemd-)(${pids.join("|") || "none"})(-|[a-z]*$)`);

/** Returns a line for each process, namespace, interface and mount. */
export async function leftBy(runId: string, pids: readonly string[]) {
  const own = namesOf(pids);
  return (await leftovers(new Set(), runId, undefined, (line) => own.test(line))).sort();
}

/** Kills a job's processes, and waits until they have ended. */
export async function killAll(runId: string) {
  for (const deadline = Date.now() + KILL_MS; Date.now() < deadline; await wait(50)) {
    const pids = pidsOf(runId);
    if (pids.length === 0) return;
    await run(["kill", "-KILL", ...pids]).catch(() => "one of them had already ended");
  }
}

export async function sweep(runId: string, pids: readonly string[]) {
  await killAll(runId);
  const own = namesOf(pids);
  const mounts = readFileSync("/proc/self/mountinfo", "utf8")
    .split("\n")
    .map((line) => line.split(" ")[4] ?? "")
    .filter((path) => own.test(path));
  for (const path of mounts.reverse()) await run(["umount", "--lazy", path]);
  for (const folder of ["/run/netns", tmpdir()]) {
    const paths = entries(folder).flatMap((name) => (own.test(name) ? [join(folder, name)] : []));
    if (paths.length > 0) await run(["rm", "-rf", "--one-file-system", ...paths]);
  }
  const groups = [GROUPS, ...entries(GROUPS).map((name) => join(GROUPS, name))].flatMap(entries).filter((name) => own.test(name));
  for (const name of new Set(groups)) removeGroups(name);
}

function entries(folder: string) {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}
