// The README's two commands on a Windows machine that has only Node, from a fresh copy of the checkout.
// @needs tcp
// @reads README.md test/portable/
import { existsSync, readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ON_WINDOWS } from "../runner/on-windows.ts";
import { Lab } from "../support/hosts.ts";
import { CHECKOUT, copyCheckout, copyTcpModule } from "../support/windows/checkout.ts";
import { WindowsMachine } from "../support/windows/windows-machine.ts";

const MINUTE_MS = 60_000;

const lab = new Lab();
let windows: WindowsMachine;

const npm = (words: readonly string[], timeoutMs: number): Promise<string> =>
  windows.must(["npm", ...words], { cwd: CHECKOUT, env: { NO_COLOR: "1" }, timeoutMs });

beforeAll(async () => {
  windows = await WindowsMachine.start(lab, await lab.host("laptop"));
  await copyCheckout(windows);
});
afterAll(() => lab.dispose());

test("npm run demo installs, builds without Rust, and shows a cluster", { timeout: 16 * MINUTE_MS }, async () => {
  const output = await npm(["run", "demo"], 15 * MINUTE_MS);
  expect(output).toMatch(/^npm packages +\.*done/m);
  expect(output).toMatch(/^Left out the TCP module, .*: no Rust here/m);
  expect(output).toMatch(/ping c -> db on b throughout +\d+ answered, none lost/);
  expect(output).not.toMatch(/apt-get|sudo/);
});

test("npm run build builds all but the addon", { timeout: 16 * MINUTE_MS }, async () => {
  copyTcpModule(windows);
  const output = await npm(["run", "build"], 15 * MINUTE_MS);
  expect(output.match(/^Left out [^,]*/gm)).toEqual(["Left out the native addon"]);
  expect(existsSync(windows.file(`${CHECKOUT}\\build\\man\\weft.1`))).toBe(true);
});

test("npm test passes in every listed file, and names the rest", { timeout: 46 * MINUTE_MS }, async () => {
  const output = await npm(["test", "--", "--all"], 45 * MINUTE_MS);
  expect(output).toContain("Not run, because they need Linux");
  expect(output).toMatch(/^Files not run: \d+\n\d+ passed, 0 failed\n$/m);
  const report = readFileSync(windows.file(`${CHECKOUT}\\build\\test-report.json`), "utf8");
  const { testResults } = JSON.parse(report) as { testResults: readonly { name: string }[] };
  expect(testResults.map(({ name }) => name.slice(name.indexOf("/test/") + 1)).sort()).toEqual(ON_WINDOWS);
});
