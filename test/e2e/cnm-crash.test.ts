// Kills the daemon at each step of creating and removing sandboxes: test/support/failures/crash-steps.ts.
import { beforeOrAfter } from "../support/failures/crash-steps.ts";

beforeOrAfter("create a sandbox", "remove a sandbox", "disconnect");
