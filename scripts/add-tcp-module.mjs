// Adds the TCP module to a clone or an installation from git that was built without it. The error of such a build names this command
// (src/tcp/module.ts), so `files` in package.json has it, with all that it needs. These files are JavaScript, because Node strips no types
// under node_modules.
import { lockBuild, runStage, TCP_MODULE } from "./stages.mjs";
import { report, step } from "./steps.mjs";
import { provideTcpToolchain } from "./tcp-toolchain.mjs";

try {
  await step("Rust for WebAssembly", provideTcpToolchain);
  using _lock = lockBuild();
  await step(TCP_MODULE.name, () => runStage(TCP_MODULE));
  console.log("Weft has its TCP module now. Start your program or the daemon again.");
} catch (error) {
  report(error);
  process.exit(1);
}
