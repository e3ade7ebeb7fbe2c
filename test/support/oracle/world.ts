// Both machines in one lab, which is removed at the end in any case. The machines' first processes are killed before the lab ends the
// others, because waiting for each takes seconds.
import { setTimeout as wait } from "node:timers/promises";
import { Lab } from "../../../scripts/lab.ts";
import type { Machine } from "./machine.ts";
import { removeGroups } from "./machine.ts";

const GROUPS_MS = 5000;

export class OracleLab extends Lab {
  machines: Machine[];

  constructor(name: string) {
    super(name);
    this.machines = [];
  }

  override async removeAll() {
    for (const { init } of this.machines) {
      try {
        if (init > 0) process.kill(init, "SIGKILL");
      } catch {
        // already removed
      }
    }
    await super.removeAll();
    // A control group can only be removed after the kernel has cleaned up its last process.
    for (const deadline = Date.now() + GROUPS_MS; ; await wait(50)) {
      try {
        return removeGroups(this.name);
      } catch (error) {
        if (Date.now() > deadline) throw error;
      }
    }
  }
}
