// The same as test/e2e/encrypted-watch.test.ts, on an IPv6 underlay.
import { closedScenario } from "../support/encryption/closed-scenario.ts";

closedScenario("ipv6", { isBrief: true });
