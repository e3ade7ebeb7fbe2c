// The package for Debian under systemd, from its installation to its purge. The slow suite has boots, upgrades and other systems.
import { afterAll, beforeAll, expect, it } from "vitest";
import { debianPackage } from "../support/debian-package.ts";
import { SystemdHost } from "../support/systemd-host.ts";

/** Made here, because a test's setup has a time limit. */
const PACKAGE = await debianPackage();

let host: SystemdHost;

beforeAll(async () => {
  host = await SystemdHost.boot();
  // Images for containers have this, so that no installation starts a service.
  await host.must("rm", "-f", "/usr/sbin/policy-rc.d");
  await host.must("dpkg", "--install", host.give(PACKAGE));
});
afterAll(() => host?.end());

const pingServer = (): Promise<string> =>
  host.must("weft", "run", "--rm", "--network", "lab", "--", "ping", "-c", "1", "-w", "10", "server");

it("starts the daemon, which runs programs on a network", async () => {
  expect(await host.must("systemctl", "is-active", "weft.service", "weft.socket")).toBe("active\nactive");
  await host.must("weft", "network", "create", "lab");
  await host.must("weft", "run", "-d", "--name", "server", "--network", "lab", "--publish", "8080:80", "--", "sleep", "4321");
  expect(await pingServer()).toContain("bytes from server");
});

it("keeps networks and programs when the service restarts", async () => {
  const daemon = (): Promise<string> => host.must("systemctl", "show", "--property=MainPID", "weft.service");
  const program = (): Promise<string> => host.must("pgrep", "--full", "^sleep 4321");
  const [daemonBefore, programBefore] = [await daemon(), await program()];
  await host.must("systemctl", "restart", "weft.service");
  expect(await daemon()).not.toBe(daemonBefore);
  expect(await program()).toBe(programBefore);
  expect(await pingServer()).toContain("bytes from server");
});

it("leaves nothing behind when it is purged, and no program of a sandbox", async () => {
  expect(await host.must("nft", "list", "ruleset")).toContain("8080");
  const files = async (): Promise<string[]> => (await host.changedPaths()).filter((path) => /^(?!\/var\/log\/).*weft/.test(path));
  expect(await files()).toEqual(expect.arrayContaining(["/usr/bin/weft", "/etc/weft/weft.json", "/var/lib/weft"]));
  await host.must("dpkg", "--purge", "weft");
  expect((await host.run("pgrep", "--full", "sleep 4321")).output).toBe("");
  expect(await host.must("ip", "-o", "link")).toMatch(/^1: lo:[^\n]*$/);
  expect(await host.must("nft", "list", "ruleset")).toBe("");
  expect(await files()).toEqual([]);
  expect(await host.must("find", "/run", "-name", "*weft*")).toBe("");
});
