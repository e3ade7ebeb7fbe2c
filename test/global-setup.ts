// Tests use the built addon, engine and daemon. `npm test` has built them, and sets WEFT_BUILT=1. Otherwise, as with `npx vitest run
// test/unit/x.test.ts`, this builds what has changed.
import { execFileSync } from "node:child_process";
import { ROOT } from "../src/base/paths.ts";

export default function setup(): void {
  if (process.env.WEFT_BUILT === "1") return;
  try {
    execFileSync(process.execPath, ["scripts/build.ts"], { cwd: ROOT, stdio: "inherit" });
  } catch {
    throw new Error("the build failed, see above; WEFT_BUILT=1 runs the tests against the last one that worked");
  }
}
