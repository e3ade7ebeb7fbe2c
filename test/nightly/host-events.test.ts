// Every event in the life of a host, on a worker with the fast path. test/nightly/host-events-manager.test.ts has the opposite case.
import { hostEventTests } from "../support/failures/host-events.ts";

hostEventTests("worker", true);
