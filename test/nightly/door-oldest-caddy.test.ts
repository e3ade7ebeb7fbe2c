// The door with the oldest Caddy that Weft accepts. Debian doesn't have it, so it is built once, which needs Go.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { run } from "../../scripts/steps.mjs";
import { ROOT } from "../../src/base/paths.ts";
import { testGuards } from "../support/door-guards.ts";

const MODULE = "github.com/caddyserver/caddy/v2";
const VERSION = "v2.8.0";
const BUILD_MS = 15 * 60_000;

async function oldestCaddy(): Promise<string> {
  const folder = join(ROOT, "build/partners", `caddy-${VERSION}`);
  const install = ["go", "install", "-ldflags", `-X ${MODULE}.CustomVersion=${VERSION}`, `${MODULE}/cmd/caddy@${VERSION}`];
  if (!existsSync(join(folder, "caddy"))) await run(["nice", "-n", "10", ...install], { env: { GOBIN: folder, CGO_ENABLED: "0" } });
  return join(folder, "caddy");
}

testGuards(oldestCaddy, BUILD_MS);
