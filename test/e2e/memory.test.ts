// The daemon under a memory limit, and what keeps it small. bench/footprint.ts measures how small.
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { Cgroup } from "../support/failures/cgroups.ts";
import { Lab } from "../support/hosts.ts";

const MINIMUM_MB = Number(/a limit below (\d+) MB/.exec(readFileSync("docs/host.md", "utf8").replaceAll("\n", " "))![1]);
const WARNING = `the daemon's memory is limited to ${MINIMUM_MB - 1} MB, but it needs ${MINIMUM_MB} MB`;

const lab = new Lab();
let cgroup: Cgroup;
let daemon: Daemon;

beforeAll(async () => {
  cgroup = new Cgroup(lab, "memory", "weft.service");
  cgroup.limitMemory(MINIMUM_MB - 1);
  daemon = await Daemon.start(lab, await lab.host("h"), { by: cgroup.by });
});
afterAll(() => lab.dispose());

it("warns of a limit below the documented one in the second line of its log, and in its status until the limit is raised", async () => {
  expect(daemon.log.split("\n")[1]).toContain(WARNING);
  expect(await daemon.must("status")).toContain(WARNING);
  await expectRemedy(
    "memory-limit-low",
    async () => fromStatus(await daemon.must("status", "--format", "json")),
    () => cgroup.limitMemory(MINIMUM_MB),
  );
});

it("starts again after a crash within that limit", async () => {
  await daemon.must("sandbox", "create", "--network", "bridge", "web");
  await daemon.killWeft();
  await daemon.start();
  expect(await daemon.must("sandbox", "ls")).toContain("web");
});

it("maps its source text instead of copying it, and gets no huge pages", () => {
  expect(readFileSync(`/proc/${daemon.pid}/maps`, "utf8")).toContain("/build/weft-daemon.cjs");
  expect(readFileSync(`/proc/${daemon.pid}/status`, "utf8")).toMatch(/^THP_enabled:\t0$/m);
});
