// A lab with machines (machine.ts). It also removes the control groups that their containers leave.
import { Lab } from "../../../scripts/lab/lab.ts";
import { retryBlocking } from "../../../scripts/lab/processes.ts";
import { type Machine, removeGroups } from "./machine.ts";

export class OracleLab extends Lab {
  machines: Machine[] = [];

  /** Kills the machines' first processes before the lab ends the others, because waiting for each takes seconds. */
  override tearDown(): Promise<void> {
    for (const { init } of this.machines) this.kill(init);
    return super.tearDown();
  }

  /** A control group can only be removed after the kernel has cleaned up its last process. */
  protected override removeMore(): void {
    const isRemoved = retryBlocking(() => {
      try {
        removeGroups(this.name);
        return true;
      } catch {
        return false;
      }
    });
    // This throws the reason.
    if (!isRemoved) removeGroups(this.name);
  }
}
