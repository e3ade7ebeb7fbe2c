// Interrupts `weft project convert` at a chosen step.
import type { StockProject } from "./projects.ts";

/** Runs the command until it or Docker has printed the pattern, and then `action`, in which $pid is the command's process. */
export const interrupt = (project: StockProject, pattern: string, action: string): Promise<string> =>
  project.must(`log=$(mktemp); docker events --format '{{.Type}} {{.Action}}' >>$log & events=$!
    set -m; weft project convert --yes >>$log 2>&1 & pid=$!; set +m
    until grep -q '${pattern}' $log || ! kill -0 $pid; do sleep 0.01; done
    ${action}; wait $pid; kill $events; cat $log; rm $log`);

/** Compose has its own session. */
export const KILL = "kill -STOP $pid; for child in $(pgrep -P $pid); do kill -9 -$child; done; kill -9 $pid";
