// `weft daemon --portable` with the command line.
import { readdirSync } from "node:fs";
import { expect, it, onTestFinished } from "vitest";
import { cli } from "../support/cli.ts";
import { boot } from "../support/portable/hosts.ts";
import { PortableDaemon } from "../support/portable/portable-daemon.ts";

it("keeps what it has acknowledged through kill -9, and leaves no socket after SIGTERM", async () => {
  const daemon = new PortableDaemon("laptop");
  onTestFinished(() => daemon.remove());
  await daemon.start();
  await daemon.must("status", "--wait", "30s");
  await daemon.must("network", "create", "--internal", "lab");
  const shown = await daemon.must("vm", "create", "--network", "lab", "db");
  expect(shown).toContain(`addr.type=unix,addr.path=${daemon.stateDir}/vm/db/eth0.stream`);
  expect(shown).not.toContain("dgram");
  const { address } = await boot(daemon.api, "db");
  await daemon.must("service", "create", "--network", "lab", "web");
  // The remedies of the Linux daemon's warning about an unchecked member would be refused.
  expect(await daemon.cli("vm", "create", "--network", "lab", "--service", "web", "app")).toMatchObject({ code: 0, stderr: "" });
  await daemon.end("SIGKILL");

  await daemon.start();
  expect((await boot(daemon.api, "db")).address).toBe(address);
  expect(await (await boot(daemon.api, "app")).ping(address)).not.toBeNull();
  expect(await daemon.must("info")).toMatch(/^host +portable/m);
  expect(await daemon.end("SIGTERM")).toBe(0);
  expect(readdirSync(daemon.stateDir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isSocket())).toEqual([]);
});

it.each(["--rootless", "--replace", "--purge", "--install"])("refuses %s", async (flag) => {
  const { code, stderr, daemon } = await cli(["daemon", "--portable", flag]);
  expect({ code, daemon }).toEqual({ code: 2, daemon: undefined });
  expect(stderr).toContain(`${flag} can't be combined with --portable: `);
});
