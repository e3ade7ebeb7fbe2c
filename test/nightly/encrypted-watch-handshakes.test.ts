// What a listener sees of an encrypted network whose keys come from handshakes: test/support/encryption/closed-scenario.ts.
import { closedScenario } from "../support/encryption/closed-scenario.ts";

closedScenario("ipv4", { handshake: true });
