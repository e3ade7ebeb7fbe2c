// Kills the daemon at each step of creating, connecting and removing networks: test/support/failures/crash-steps.ts.
import { beforeOrAfter } from "../support/failures/crash-steps.ts";

beforeOrAfter("create a network", "connect", "remove a network");
