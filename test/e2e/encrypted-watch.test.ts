// What a listener on an IPv4 underlay sees of an encrypted network, whatever happens to its keys: test/support/encryption/closed-scenario.ts.
import { closedScenario } from "../support/encryption/closed-scenario.ts";

closedScenario("ipv4");
