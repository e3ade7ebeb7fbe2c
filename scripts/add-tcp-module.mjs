// Adds the TCP module to a clone or an installation from git that was built without it. The error of such a build names this command
// (src/tcp/module.ts), so `files` in package.json has it, with all that it needs. This script uses only modules of Node.
import { buildOnly } from "./build.mjs";
import { report, step } from "./steps.mjs";
import { provideTcpToolchain } from "./tcp-toolchain.mjs";

try {
  await step("Rust for WebAssembly", provideTcpToolchain);
  await buildOnly(new Set(["tcp"]));
  console.log("Weft has its TCP module now. Start your program or the daemon again.");
} catch (error) {
  report(error);
  process.exit(1);
}
