// The history's file and settings in a real daemon. test/e2e/docker-bridge-guard.test.ts has its refusals, and test/unit/history the rest.
import { execFileSync } from "node:child_process";
import { readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { historyPath, writeHistory } from "../../src/history/file.ts";
import { History } from "../../src/history/history.ts";
import { Daemon } from "../support/daemon.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { Lab } from "../support/hosts.ts";
import { call } from "../support/map/sightings.ts";

const lab = new Lab();
let daemon: Daemon;
const files = (): string[] => readdirSync(daemon.stateDir).filter((name) => name.startsWith("history"));

beforeAll(async () => {
  daemon = new Daemon(lab, await lab.host("h"));
});
afterAll(() => lab.dispose());

it("starts with a damaged history", async () => {
  writeFileSync(historyPath(daemon.stateDir), "damaged");
  await daemon.start();
  expect(daemon.log).toContain("cannot read the history");
  const { stdout, stderr } = await daemon.cli(["connections", "--since", "90d", "evil.example"]);
  expect(stdout).toContain("No connection of or to evil.example");
  expect(stderr).toContain("the history only goes back to");
  await daemon.sigterm();
});

it("deletes the history when it is switched off, and keeps the secret of notify.url", async () => {
  const history = new History(Date.now);
  history.add(call("shop/app", "api.example", 443));
  await writeHistory(historyPath(daemon.stateDir), history.contents());
  expect(files()).toEqual(["history.gz", "history.gz.damaged"]);
  const file = join(daemon.stateDir, "weft.json");
  writeFileSync(file, JSON.stringify({ history: false, "notify.url": "http://127.0.0.1:9/my-topic" }));
  execFileSync("chmod", ["644", file]);
  await daemon.start(["--config", file]);
  expect(files()).toEqual([]);
  expect(await daemon.cli(["connections", "--since", "7d"])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("the setting history is false"),
  });

  const status = (): Promise<string> => daemon.must("status", "--format", "json");
  const shown = [await status(), await daemon.must("daemon", "--config", file, "--settings"), daemon.log];
  expect(shown.join()).not.toContain("my-topic");
  expect(statSync(file).mode & 0o777).toBe(0o640);
  expect(fromStatus(await status())).not.toContainEqual(expect.objectContaining({ code: "notify-url-readable" }));
  await daemon.sigterm();
});

it("warns if it can't hide that secret, as in a file that is mounted read-only", async () => {
  const [source, file] = ["source.json", "mounted.json"].map((name) => join(daemon.stateDir, name)) as [string, string];
  for (const path of [source, file]) writeFileSync(path, JSON.stringify({ "notify.url": "http://127.0.0.1:9/my-topic" }));
  execFileSync("chmod", ["644", source]);
  execFileSync("mount", ["--bind", "--read-only", source, file]);
  lab.defer(() => void execFileSync("umount", [file]));
  await daemon.start(["--config", file]);
  const status = (): Promise<string> => daemon.must("status", "--format", "json");
  const chmod = ({ steps }: Shown): void => {
    expect(steps[0]!.text).toBe(`sudo chmod 600 ${file}`);
    execFileSync("chmod", ["600", source]);
  };
  await expectRemedy("notify-url-readable", async () => fromStatus(await status()), chmod);
});
