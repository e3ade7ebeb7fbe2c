// Builds programs of others that tests need and Debian doesn't have. Go builds them under build/partners. Nothing is installed.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { ROOT, run, StepError } from "../../../scripts/steps.mjs";
import { hasGo } from "../oracle/engines.ts";

const FOLDER = join(ROOT, "build/partners");

/** @param name of the result */
async function go(name: string, argv: string[], options: Parameters<typeof run>[1]) {
  if (!hasGo()) throw new StepError(`go is missing: it builds ${name}, which Debian doesn't have. Install it from https://go.dev`);
  await run(["nice", "-n", "10", "go", ...argv], options);
}

/** Returns the path of the oldest Caddy that Weft accepts. */
export async function oldestCaddy(): Promise<string> {
  const [module, version] = ["github.com/caddyserver/caddy/v2", "v2.8.0"];
  const folder = join(FOLDER, `caddy-${version}`);
  const install = ["install", "-ldflags", `-X ${module}.CustomVersion=${version}`, `${module}/cmd/caddy@${version}`];
  // Built with Go 1.27, it panics when it loads its configuration.
  const env = { GOBIN: folder, CGO_ENABLED: "0", GOTOOLCHAIN: "go1.26.8" };
  if (!existsSync(join(folder, "caddy"))) await go("Caddy", install, { env });
  return join(folder, "caddy");
}

/** Returns the path of weft-acme, without the Caddy that its package would need. Go decides whether to build again. */
export async function acmeProgram(): Promise<string> {
  const program = join(FOLDER, "weft-acme");
  const options = { cwd: join(ROOT, "packaging/acme"), env: { CGO_ENABLED: "0" } };
  await go("weft-acme", ["build", "-trimpath", "-buildvcs=false", "-o", program, "."], options);
  return program;
}

/** Returns the path of CNI's own client. */
export async function cniTool(): Promise<string> {
  const version = "v1.3.1";
  const folder = join(FOLDER, `cnitool-${version}`);
  const install = ["install", `github.com/containernetworking/cni/cnitool@${version}`];
  if (!existsSync(join(folder, "cnitool"))) await go("cnitool", install, { env: { GOBIN: folder } });
  return join(folder, "cnitool");
}

/** Returns the path of an evaluator of policies that others wrote. Its source is in the checkout, so Go decides whether to build again. */
export async function policyOracle(): Promise<string> {
  const program = join(FOLDER, "policy-oracle");
  await go("the evaluator of policies", ["build", "-buildvcs=false", "-o", program, "."], {
    cwd: join(ROOT, "test/support/policy-oracle"),
  });
  return program;
}
