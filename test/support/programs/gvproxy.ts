// Builds gvproxy by Go under build/gvproxy, so that tests and benchmarks can compare `weft gvproxy` with it. Nothing is installed.
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { ROOT, run, StepError } from "../../../scripts/steps.mjs";
import { hasGo } from "../oracle/engines.ts";

export const GVPROXY = join(ROOT, "build/gvproxy/gvproxy");
const SOURCE = "github.com/containers/gvisor-tap-vsock/cmd/gvproxy@v0.8.9";

export async function gvproxy(): Promise<void> {
  if (existsSync(GVPROXY)) return;
  if (!hasGo()) throw new StepError("go is missing: it builds gvproxy, which Debian hasn't. Install it from https://go.dev");
  await run(["nice", "-n", "10", "go", "install", SOURCE], { env: { GOBIN: dirname(GVPROXY) } });
}
