// Adds the TCP module to a clone or an installation from git that was built without it. The error of such a build names this command
// (src/tcp/module.ts), so `files` in package.json has it, with all that it needs. These files are JavaScript, because Node strips no types
// under node_modules.
//
// An old Node must get as far as the check. So the other files are loaded after it, and this one doesn't have `using`.
import nodeVersion from "../bin/node-version.cjs";

nodeVersion.exitIfOld();
const { lockBuild, runStage, TCP_MODULE } = await import("./stages.mjs");
const { report, step } = await import("./steps.mjs");
const { provideTcpToolchain } = await import("./tcp-toolchain.mjs");

try {
  await step("Rust for WebAssembly", provideTcpToolchain);
  const lock = lockBuild();
  await step(TCP_MODULE.name, () => runStage(TCP_MODULE));
  lock[Symbol.dispose]();
  console.log("Weft has its TCP module now. Start your program or the daemon again.");
} catch (error) {
  report(error);
  process.exit(1);
}
