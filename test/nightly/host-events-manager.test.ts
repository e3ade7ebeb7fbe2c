// Every event in the life of a host, on a manager without the fast path.
import { hostEventTests } from "../support/failures/host-events.ts";

hostEventTests("manager", false);
