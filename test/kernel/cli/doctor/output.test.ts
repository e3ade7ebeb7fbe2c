// What `weft doctor` prints when it examines this machine, without a daemon. Without root, it would find problems.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { cli } from "../../../support/cli.ts";

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
const config = join(folder, "weft.json");
// No DNS servers and no peers: nothing is sent.
const resolvConf = join(folder, "resolv.conf");
writeFileSync(resolvConf, "");
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const doctor = (settings: object, ...args: string[]) => {
  writeFileSync(config, JSON.stringify({ resolvConf, stateDir: join(folder, "state"), ...settings }));
  return cli(["doctor", "--config", config, ...args], { socketPath: join(folder, "none.sock") });
};

it("has a line for each check without findings, and then the findings", async () => {
  const { code, stdout } = await doctor({});
  expect(code).toBe(0);
  expect(stdout).toMatch(/^ok {7}settings\n(ok .*\n)+note {5}daemon\n {9}cannot reach .*\n {9}.*`weft daemon`\nnote {5}DNS servers\n/);
  expect(stdout).toMatch(/\n\nno problems, 2 notes\n$/);
});

it("is JSON, names or a template if wanted, and a problem makes the exit code 1", async () => {
  const wrong = { underlayAddresses: ["192.0.2.1"] };
  const { code, stdout } = await doctor(wrong, "--format", "json");
  expect(code).toBe(1);
  const rows = JSON.parse(stdout) as Record<string, string>[];
  expect(rows[0]).toEqual({ Check: "settings", Level: "ok", Urgent: false, Finding: "", Remedy: "" });
  expect(rows.find(({ Check }) => Check === "underlay")).toMatchObject({
    Level: "problem",
    Finding: expect.stringContaining("192.0.2.1"),
  });
  expect(await doctor(wrong, "-q")).toMatchObject({ code: 1, stdout: "daemon\nunderlay\nDNS servers\n" });
  expect((await doctor(wrong, "--format", "{{.Check}}={{.Level}}")).stdout).toContain("underlay=problem\n");
});
