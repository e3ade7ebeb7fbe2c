// The packages on a machine with systemd and without a network.
// @needs debian-package
// @reads docs/sandboxes.md

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { debianPackage, npmPackage } from "../support/packages/debian-package.ts";
import { diagnosed } from "../support/status.ts";
import { type Outcome, SystemdHost } from "../support/stock/systemd-host.ts";

// A test installs packages several times, each of which takes ten seconds on a busy machine.
vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });

const SITE = 'require("http").createServer((_, answer) => answer.end("served")).listen(80)';
const VISIT = 'fetch("http://127.0.0.1:18080").then((answer) => answer.text()).then(console.log)';

let host: SystemdHost;
let deb: string;

beforeAll(async () => {
  host = await SystemdHost.boot();
  deb = host.give(await debianPackage());
  // Images for containers have this, so that no installation starts a service.
  await host.must("rm", "-f", "/usr/sbin/policy-rc.d");
});
afterAll(() => host?.end());

const install = (): Promise<string> => host.must("dpkg", "--install", deb);

describe("the Debian package", () => {
  it("starts the daemon when it is installed, and at the next boot", async () => {
    await install();
    expect(await host.must("systemctl", "is-active", "weft.service", "weft.socket")).toBe("active\nactive");
    expect(await host.must("weft", "status")).toContain("serving");
    const files = await host.must("dpkg", "--listfiles", "weft");
    for (const path of [
      "share/man/man1/weft-network.1",
      "lib/weft/docker-plugin/config.json",
      "lib/weft/build/wasm/tcp.wasm",
      "share/doc/weft/weft.cdx.json",
      "share/doc/weft/docs",
    ])
      expect(files).toContain(`/usr/${path}`);
    expect(await host.must("cat", "/usr/share/doc/weft/weft.cdx.json")).toContain("pkg:npm/%40grpc/grpc-js@");
    expect(await host.must("cat", "/usr/share/doc/weft/weft.cdx.json")).toContain("pkg:cargo/smoltcp@");
    await host.must("weft", "network", "create", "lab");
    await host.reboot();
    expect(await host.must("systemctl", "is-active", "weft.service")).toBe("active");
    expect(await host.must("weft", "network", "inspect", "--format", "{{.Name}}", "lab")).toBe("lab");
  });

  it("restricts the daemon, and no program in a sandbox", async () => {
    const pid = await host.must("systemctl", "show", "--value", "--property=MainPID", "weft.service");
    expect(await host.must("grep", "-E", "^(NoNewPrivs|Seccomp):", `/proc/${pid}/status`)).toBe("NoNewPrivs:\t1\nSeccomp:\t2");
    // As sudo does: a user's program that runs as root.
    await host.must("install", "-m", "4755", "/usr/bin/id", "/usr/local/bin/as-root");
    await host.must("weft", "run", "-d", "--name", "free", "--network", "lab", "--publish", "8080:80", "--", "sleep", "1000");
    const asNobody = ["setpriv", "--reuid=65534", "--clear-groups", "as-root", "-u"];
    expect(await host.must("weft", "sandbox", "exec", "free", ...asNobody)).toBe("0");
    expect(await host.must("weft", "sandbox", "exec", "free", "unshare", "--mount", "--uts", "echo", "made")).toBe("made");
    expect(await host.must("nft", "list", "table", "inet", "weft")).toContain("8080");
    await host.must("weft", "rm", "-f", "free");
    const machine = JSON.parse(await host.must("weft", "vm", "create", "--network", "lab", "--owner", "65534", "--format", "json", "db"));
    expect(await host.must("stat", "--format=%u", machine.Cards[0].Datagram)).toBe("65534");
    await host.must("weft", "vm", "rm", "db");
  });

  it("tells a user how to get access to the socket, and which commands need root", async () => {
    await host.must("sh", "-ec", "useradd --create-home anna; groupadd ops");
    const asAnna = (line: string, groups = "--init-groups"): Promise<Outcome> =>
      host.run("setpriv", "--reuid=anna", "--regid=anna", groups, "env", "HOME=/home/anna", "sh", "-c", line);
    expect((await asAnna("weft ps")).output).toMatch(/no permission .*: run as root$/);
    await host.must("chgrp", "ops", "/run/weft/weft.sock");
    expect((await asAnna("weft ps")).output).toContain("`sudo usermod -aG ops anna`");
    await host.must("usermod", "-aG", "ops", "anna");
    expect((await asAnna("weft ps", "--clear-groups")).output).toContain("log in again, or run `newgrp ops`");
    expect(await asAnna("echo weft ps | newgrp ops", "--clear-groups")).toMatchObject({ code: 0 });
    for (const words of ["run --name never -- true", "exec never true", "logs never"])
      expect((await asAnna(`weft ${words}`)).output).toMatch(/needs root, because .*: run it with sudo$/);
    expect(await host.must("weft", "ps", "--all")).not.toContain("never");
    // The daemon starts this session, within the limits of its unit.
    await host.must("weft", "run", "-d", "--name", "site", "--network", "lab", "--", "/usr/lib/weft/bin/node", "-e", SITE);
    const forwarded = await asAnna(`
      weft forward lab 18080:site:80 >~/log 2>&1 &
      until /usr/lib/weft/bin/node -e '${VISIT}' 2>/dev/null || ! kill -0 $!; do sleep 0.2; done
      kill $!; wait $!`);
    expect(forwarded.output, await host.must("cat", "/home/anna/log")).toBe("served");
    await host.must("weft", "rm", "-f", "site");
    await host.must("chgrp", "root", "/run/weft/weft.sock");
  });

  it("leaves sandboxes' programs and connections alone while it is upgraded", async () => {
    await host.must("weft", "run", "-d", "--name", "server", "--network", "lab", "--", "sleep", "1000");
    const pid = await host.must("systemctl", "show", "--property=MainPID", "weft.service");
    await host.must("weft", "run", "-d", "--name", "client", "--network", "lab", "--", "ping", "-i", "0.05", "server");
    await install();
    expect(await host.must("systemctl", "show", "--property=MainPID", "weft.service")).not.toBe(pid);
    // With this machine's systemd. installed-restart.test.ts has Debian 13's.
    expect(await host.must("journalctl", "--identifier=weft")).toMatch(/forwarding until the next daemon.*stopping the running daemon/s);
    expect(await host.must("weft", "ps", "--format", "{{.Names}} {{.Status}}")).toMatch(/client Up.*\nserver Up/);
    await host.must("weft", "stop", "--signal", "INT", "client");
    const { sent, received } = /(?<sent>\d+) packets transmitted, (?<received>\d+) received/.exec(
      await host.must("weft", "logs", "client"),
    )!.groups!;
    // The pings before and after the pause arrive.
    expect(Number(received)).toBeGreaterThan(Number(sent) / 2);
  });

  it("has a program started after a crash and at boot, by the unit of docs/sandboxes.md", async () => {
    const [, unit = ""] = /^```ini\n(.*?)^```/ms.exec(readFileSync(join(ROOT, "docs/sandboxes.md"), "utf8")) ?? [];
    const fetch = ["weft", "run", "--rm", "--network", "lab", "--", "curl", "-sfm2", "http://web:8000/"];
    const answers = (): Promise<boolean> => eventually("web answers", async () => (await host.run(...fetch)).code === 0);
    await host.must("sh", "-c", 'echo "$0" > /etc/systemd/system/web.service && systemctl enable --now web', unit);
    await answers();
    await host.must("pkill", "-KILL", "--uid", "nobody", "python3");
    await answers();
    await host.reboot();
    await answers();
    await host.must("sh", "-c", "systemctl disable --now web && rm /etc/systemd/system/web.service");
    expect(await host.must("weft", "ps", "--format", "{{.Names}}")).not.toContain("web");
  });

  it("takes calls while the daemon isn't there, which starts for them", async () => {
    await host.must("systemctl", "stop", "weft.service");
    expect(await host.must("weft", "ps", "--format", "{{.Names}}")).toContain("server");
  });

  it("serves Docker without a setting, wherever and whenever that is installed", async () => {
    const activate = ["curl", "-s", "--unix-socket", "/run/docker/plugins/weft.sock", "-d", "", "http://plugin/Plugin.Activate"];
    expect(await host.must(...activate)).toContain("NetworkDriver");
    await host.must("systemctl", "stop", "weft.service");
    expect(await host.must(...activate)).toContain("NetworkDriver");
    expect(await host.must("weft", "status")).toContain("serving");
  });

  it("isn't replaced by a daemon that systemd doesn't know", async () => {
    const { code, output } = await host.run("weft", "daemon", "--replace");
    expect([code, output]).toEqual([1, expect.stringContaining("`systemctl restart weft`")]);
    expect(await host.must("systemctl", "is-active", "weft.service")).toBe("active");
  });

  it("serves again when it is installed after a removal", async () => {
    await host.must("dpkg", "--remove", "weft");
    await install();
    expect(await host.must("systemctl", "is-enabled", "weft.service")).toBe("enabled");
    expect(await host.must("weft", "ps", "--format", "{{.Names}}")).toContain("server");
  });

  it("says why it can't start, and isn't started again before the settings change", async () => {
    await host.must("sh", "-c", "echo '{\"levle\":1}' > /etc/weft/weft.json");
    await expect(install()).rejects.toThrow(/no setting "levle".*the previous one keeps running/s);
    expect(await host.must("weft", "status")).toContain("the previous daemon still runs");
    // As at a first start, there is nothing to fall back to.
    await host.must("sh", "-c", "rm /var/lib/weft/last-settings.json; systemctl stop weft; ! systemctl start weft");
    const { output } = await host.run("systemctl", "status", "weft.service");
    // systemd would show "activating (auto-restart)" if it were to start it again.
    expect(output).toMatch(/Active: failed[\s\S]*status=78[\s\S]*Status: ".*weft\.json: there is no setting "levle"/);

    // A call starts it, which must not go on when the caller has given up.
    expect((await host.run("weft", "ps")).output).toMatch(/can't start; `systemctl status weft` shows why$/);
    const starts = async (): Promise<number> =>
      (await host.must("journalctl", "--unit=weft", "--output=cat")).match(/there is no setting/g)!.length;
    await eventually("there is no start for two seconds", async () => {
      const before = await starts();
      await pause(2000);
      return (await starts()) === before;
    });
    await host.must("systemctl", "stop", "weft.service", "weft.socket", "weft-docker.socket");
    expect((await host.run("weft", "ps")).output).toMatch(/start it with `systemctl start weft`$/);
    await host.must("sh", "-c", "echo '{}' > /etc/weft/weft.json; systemctl start weft; dpkg --configure -a");
    expect(await host.must("weft", "status")).toContain("serving");
  });

  it("warns if the service has a mount namespace of its own", async () => {
    expect(await diagnosed(host, "sandboxes-hidden")).toEqual([]);
    await host.must("mkdir", "-p", "/run/systemd/system/weft.service.d");
    await host.must(
      "sh",
      "-c",
      "printf '[Service]\\nPrivateTmp=yes\\n' > /run/systemd/system/weft.service.d/own.conf; systemctl daemon-reload",
    );
    await host.must("systemctl", "restart", "weft.service");
    await host.must("weft", "sandbox", "create", "hidden");
    expect(await host.must("weft", "status")).toMatch(/the daemon has its own mount namespace, so programs outside can't enter sandboxes/);
    const status = async () => fromStatus(await host.must("weft", "status", "--format", "json"));
    await expectRemedy("sandboxes-hidden", status, () =>
      host.must("sh", "-c", "rm -r /run/systemd/system/weft.service.d; systemctl daemon-reload; systemctl restart weft.service"),
    );
  });

  it("may load programs into the kernel", async () => {
    expect(await host.must("weft", "info")).toMatch(/^known flows +in the kernel$/m);
  });

  it("leaves nothing behind when it is purged, and no program of a sandbox", async () => {
    await host.must("weft", "run", "-d", "--name", "last", "--network", "lab", "--", "sleep", "4321");
    await host.must("dpkg", "--purge", "weft");
    expect((await host.run("pgrep", "--full", "sleep 4321")).output).toBe("");
    expect(await host.must("ip", "-o", "link")).toMatch(/^1: lo:[^\n]*$/);
    expect(await host.must("nft", "list", "ruleset")).toBe("");
    expect((await host.changedPaths()).filter((path) => /^(?!\/var\/log\/).*weft/.test(path))).toEqual([]);
    expect(await host.must("find", "/run", "-name", "*weft*")).toBe("");
  });
});

describe("the tarball for npm", () => {
  it("installs without a network, and brings a daemon that connects two sandboxes", async () => {
    const tarball = host.give(await npmPackage());
    await host.must("npm", "install", "--global", "--prefix", "/usr/local", tarball);
    await host.must("systemd-run", "--unit=by-hand", "/usr/local/bin/weft", "daemon");
    await host.must("weft", "status", "--wait", "10s");
    await host.must("weft", "network", "create", "--subnet", "10.1.0.0/24", "lab");
    await host.must("weft", "sandbox", "create", "--network", "lab,ip=10.1.0.10", "server");
    expect(await host.must("weft", "run", "--rm", "--network", "lab", "--", "ping", "-c", "1", "10.1.0.10")).toContain("1 received");
  });
});
