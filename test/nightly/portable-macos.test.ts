// The README's two commands on an imitated Mac with only Node, and what needs more of it than one process. The lid is in
// portable-macos-sleep.test.ts.
// @reads README.md test/portable/
import { afterAll, beforeAll, expect, it } from "vitest";
import { DNS_REPORT } from "../support/macos/files.ts";
import { MacHost } from "../support/macos/mac-host.ts";

const MINUTE_MS = 60_000;

let mac: MacHost;
beforeAll(() => {
  mac = new MacHost();
});
afterAll(() => mac.remove());

async function must(...argv: readonly string[]): Promise<string> {
  const { code, output } = await mac.run(...argv);
  expect(code, output.slice(-20_000)).toBe(0);
  return output;
}

const scenario = async (...argv: readonly string[]): Promise<unknown> =>
  JSON.parse(await must("node", "test/support/macos/scenarios.cjs", ...argv));

it("runs the demo", { timeout: 10 * MINUTE_MS }, async () => {
  const output = await must("npm", "run", "demo");
  expect(output).toContain("Using portable hosts");
  expect(output).toMatch(/HTTP between two programs +200 OK/);
});

it("refuses to publish the port of a server on one NIC", async () => {
  expect(await scenario("publishBeside", "192.168.77.2", "")).toContain("address already in use");
});

it("keeps a later server on one NIC away from a published port", async () => {
  expect(await scenario("listenBeside", "192.168.77.2")).toEqual({ during: expect.stringContaining("EADDRINUSE"), after: "ok" });
});

it("follows the DNS servers of a split VPN, unless the user names a file", async () => {
  const found = await scenario("splitDns", DNS_REPORT);
  await must("rm", DNS_REPORT);
  expect(found).toEqual({ withOwnFile: "EAI_AGAIN", before: "10.73.0.201", during: "10.73.0.202", other: "10.73.0.201" });
});

it("passes npm test, which names what it has left out", { timeout: 40 * MINUTE_MS }, async () => {
  const output = await must("npm", "test", "--", "--all");
  expect(output).toMatch(/Not run, because they need Linux\n(?: {4}.*\n)*? {4}.*unit\/netns\/tcp-table/);
  expect(output).toMatch(/\n\d{4,} passed, 0 failed\n/);
});

it("doesn't try to build the addon with Rust and clang", { timeout: 10 * MINUTE_MS }, async () => {
  for (const name of ["cargo", "rustc", "cc", "clang-19"]) mac.install(name, `[ "$1" = --version ] && echo ${name} 1.100.0`);
  expect(await must("npm", "run", "build")).toContain("the native addon is only for Linux");
  expect(await must("npm", "test", "--", "test/e2e/dns.test.ts", "test/unit/forward/wire.test.ts")).toContain("they need Linux");
});
