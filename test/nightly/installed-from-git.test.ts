// `npm install git+URL` outside the checkout, as docs/install.md describes it. It builds the last commit from source.
// @needs tcp
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { expectTcpModule } from "../support/packages/tcp-module.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

const folder = mkdtempSync(join(tmpdir(), "weft-t"));
const lab = new Lab();
afterAll(async () => {
  await lab.dispose();
  rmSync(folder, { recursive: true });
});

it("builds the TCP module, and a daemon that connects two sandboxes", { timeout: 1_200_000 }, async () => {
  writeFileSync(join(folder, "package.json"), "{}");
  execFileSync("npm", ["install", "--allow-git=root", `git+file://${ROOT}`], { cwd: folder, stdio: "pipe" });
  expectTcpModule(join(folder, "node_modules/weft"));
  const weft = join(folder, "node_modules/.bin/weft");
  const commit = execFileSync("git", ["rev-parse", "--short=12", "HEAD"], { cwd: ROOT, encoding: "utf8" }).trim();
  const daemon = await Daemon.start(lab, await lab.host("a"), { weft });
  expect(execFileSync(weft, ["--socket", daemon.socket, "version"], { encoding: "utf8" })).toContain(commit);

  await daemon.must("network", "create", "--subnet", "10.1.0.0/24", "lab");
  await daemon.must("sandbox", "create", "--network", "lab,ip=10.1.0.10", "server");
  await daemon.must("sandbox", "create", "--network", "lab", "client");
  await servers(lab, await daemon.enter("server"));
  await transfer(await daemon.enter("client"), "10.1.0.10", 1);
});
