// `npm run try` runs a command on a host with this build, and leaves nothing on the machine.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";

const NAME = `weft-t${process.pid}-try`;
const typed = (...argv: readonly string[]) =>
  spawnSync(process.execPath, [join(ROOT, "scripts/try.ts"), ...argv], { env: { ...process.env, WEFT_TRY_NAME: NAME }, encoding: "utf8" });

afterAll(() => {
  if (existsSync(`/run/${NAME}`)) typed("true");
});

it("runs a command on a host of its own, and returns its exit code", () => {
  const { status, stdout, stderr } = typed("sh", "-c", "weft run --rm -- ip -4 -brief address show eth0; exit 7");
  expect(status, stderr).toBe(7);
  expect(stdout).toMatch(/^eth0(@\w+)? +\w+ +10\.56\./m);
  expect(existsSync(`/run/${NAME}`)).toBe(false);
  expect(execFileSync("ip", ["netns"], { encoding: "utf8" })).not.toContain(NAME);
});
