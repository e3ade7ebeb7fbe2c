// A daemon starts on a host that another state directory has left its interfaces on: after a backup was restored without a reboot, or the
// directory was moved to another disk. And what `weft status` says of networks that a daemon can't restore.
// @reads docs/operations.md

import { readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab, must } from "../support/hosts.ts";
import { diagnosed } from "../support/status.ts";
import { byKernel } from "../support/traffic/arrivals.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;

beforeAll(async () => {
  host = await lab.host("h");
  await lab.wire([host, "eth0", "192.0.2.1/24"], [await lab.host("o"), "eth0", "192.0.2.2/24"]);
  const first = await Daemon.start(lab, host);
  await first.must("cluster", "init", "--advertise-address", "192.0.2.1");
  await first.must("network", "create", "--subnet", "10.84.0.0/24", "-o", "com.docker.network.bridge.name=lab0", "lab");
  await first.must("sandbox", "create", "--network", "lab,ip=10.84.0.11", "box");
  await first.sigterm();
  daemon = new Daemon(lab, host);
  await must(["sh", "-ec", `tar -C ${first.stateDir} --exclude=./netns --exclude=./cables -c . | tar -C ${daemon.stateDir} -x`]);
  await daemon.start();
});
afterAll(() => lab.dispose());

test("the new daemon takes over the gateways' veths and the trunk, and the kernel forwards", async () => {
  await servers(lab, await daemon.enter("box"));
  await transfer(host, "10.84.0.11", 20);
  expect(await byKernel(daemon)).toBeGreaterThan(100);
  expect(await daemon.json("info")).toMatchObject({ KnownFlows: "kernel", KnownFlowsReason: "", KnownFlowsExceptions: [] });
  expect(await diagnosed(daemon, "network-broken", "interface-broken")).toEqual([]);
});

test("the veth beside a gateway names it, and both together count its traffic", async () => {
  const links: { ifname: string; ifalias?: string; stats64: Record<"rx" | "tx", { bytes: number }> }[] = JSON.parse(
    await host.must(["ip", "-j", "-s", "link"]),
  );
  const both = links.filter(({ ifname, ifalias }) => ifname === "lab0" || ifalias === "fast path of lab0");
  expect(both).toHaveLength(2);
  const sent = both.reduce((sum, { stats64 }) => sum + stats64.tx.bytes, 0);
  expect(sent / 20_000_000).toBeCloseTo(1.1, 0);
});

test("the manual's commands back the directory up, and restore it in place", async () => {
  const file = `${daemon.stateDir}.tar.gz`;
  lab.defer(async () => void (await must(["rm", "-f", file])));
  const commands = readFileSync(join(ROOT, "docs/operations.md"), "utf8").match(/^.*tar -C \/var\/lib .*$/gm)!;
  const [backUp, restore] = commands.map((line) =>
    line
      .replace(/(?<=[= ])weft(?=[/)])/g, basename(daemon.stateDir))
      .replace("/var/lib", dirname(daemon.stateDir))
      .replace("/var/backups/weft.tar.gz", file),
  );
  await daemon.sigterm();
  await must(["sh", "-ec", `${backUp}; ${restore}`]);
  await daemon.start();
  expect(await host.reaches("10.84.0.11")).toBe(true);
});

test("a gateway whose veth can't be created works without, and `weft info` says so", async () => {
  const name = `wfcable${(await host.link("lab0")).ifindex}`;
  await daemon.sigterm();
  await host.ip(`link delete ${name}\nlink add ${name} type bridge`);
  await daemon.start();
  expect(await host.reaches("10.84.0.11")).toBe(true);
  expect(await daemon.must("info")).toMatch(/^ +but not to gateway lab0: .*EEXIST/m);
  await host.ip(`link delete ${name}`);
});

test("`weft status` warns of a network that can't be restored, until it works", async () => {
  await daemon.sigterm();
  await host.ip("link delete lab0\nlink add lab0 type bridge");
  await daemon.start();
  const warnings = (await daemon.must("status")).split("\n").filter((line) => line.includes("doesn't work on this host"));
  expect(warnings).toEqual([
    expect.stringMatching(/network lab doesn't work on this host: .*lab0.*restart the daemon \[network-broken\]$/),
  ]);
  await host.ip("link delete lab0");
  await daemon.sigterm();
  await daemon.start();
  expect(await diagnosed(daemon, "network-broken", "interface-broken")).toEqual([]);
  expect(await host.reaches("10.84.0.11")).toBe(true);
});

test("and of a sandbox's interface that can't be restored, until the sandbox is removed", async () => {
  const box = await daemon.enter("box");
  await daemon.sigterm();
  await box.ip("link delete eth0\nlink add eth0 type bridge");
  await daemon.start();
  // Anything that makes the daemon try again.
  await daemon.must("sandbox", "create", "--network", "lab", "other");
  await daemon.must("audit");
  expect(await daemon.must("status")).toMatch(/the interface of box on network lab doesn't work on this host: cannot open interface eth0/);
  await daemon.must("rm", "-f", "box");
  expect(await diagnosed(daemon, "network-broken", "interface-broken")).toEqual([]);
});
