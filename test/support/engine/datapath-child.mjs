// A data path in its own process, for tests that kill it. It declares what it is sent.
import { WeftDatapath } from "../../../src/datapath/datapath.ts";

process.on("message", async ({ stateDir, declarations }) => {
  const datapath = new WeftDatapath();
  await datapath.start({ stateDir, auditIntervalS: 0 });
  const failures = await datapath.declareAll(new Map(declarations));
  process.send(failures.size === 0 ? "declared" : String([...failures.values()]));
});
