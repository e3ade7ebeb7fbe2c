// The one lab (scripts/lab) that has the namespaces and programs of this test process. Its name is `weft-t<pid>`, by which `npm test`
// recognises what a run has left behind.
import { existsSync, readdirSync } from "node:fs";
import { runExitSteps } from "../../../scripts/lab/at-exit.ts";
import { Lab } from "../../../scripts/lab/lab.ts";

/** The files of one process each load this module. */
const shared = globalThis as { weftProcessLab?: Lab };

/** Removes the labs of test processes that were killed. No later run has their pids, so none would claim their names. */
export function removeAbandonedLabs(): void {
  for (const name of readdirSync("/run")) {
    const pid = /^weft-t(\d+)[\w-]*$/.exec(name)?.[1];
    if (pid !== undefined && !existsSync(`/proc/${pid}`)) new Lab(name).removeIfAbandoned();
  }
}

export function processLab(): Lab {
  if (shared.weftProcessLab === undefined) {
    removeAbandonedLabs();
    shared.weftProcessLab = new Lab(`weft-t${process.pid}`);
  }
  return shared.weftProcessLab;
}

/** Removes what the tests of a file haven't removed. */
export function removeRemains(): void {
  shared.weftProcessLab?.removeNow();
  runExitSteps();
}
