// The history of sandboxes and virtual machines, on a host without Docker.

import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { askForAddresses, bootMachine } from "../support/machines/machines.ts";
import { wording } from "../support/wording.ts";

const CALLS = ["python3", "-I", "-S", join(ROOT, "test/support/map/observed-calls.py")];
const WITH_CGROUP_V2 = ["unshare", "--mount", "sh", "-ec", 'mount -t cgroup2 none /sys/fs/cgroup; exec "$@"', "sh"];
const POLL = { timeout: 60_000 };
const LONG = { timeout: 300_000 };

const lab = new Lab();
let daemon: Daemon;

/** The sandboxes' namespaces are only mounted where the daemon is. */
const run = (...argv: string[]): Promise<string> =>
  daemon.host.must(["nsenter", "-t", String(daemon.pid), "--mount", join(ROOT, "bin/weft"), "--socket", daemon.socket, "run", ...argv]);
const rows = async (name: string): Promise<string> =>
  (await daemon.must("connections", "--since", "1h", name, "--format", "{{.Client}} {{.Server}} {{.Port}} {{.Result}}")).trim();

beforeAll(async () => {
  const [host, outside] = [await lab.host("h"), await lab.host("o")];
  await lab.wire([host, "wan", "198.51.100.2/24"], [outside, "wan", "198.51.100.7/24"]);
  await lab.background(outside, [...CALLS, "serve", "443"]).until(/ready/);
  const names = ["python3", join(ROOT, "test/support/dns/dns-double.py"), "198.51.100.7", "evil.example=198.51.100.7", "*=nxdomain"];
  await lab.background(outside, names).until(/ready/);
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "resolv.conf"), "nameserver 198.51.100.7\n");
  const args = ["--set", `resolvConf=${folder}/resolv.conf`, "--set", `docker.api=${folder}/docker.sock`];
  daemon = await Daemon.start(lab, host, { by: WITH_CGROUP_V2, args });
  // The machine's owner must reach its sockets.
  chmodSync(daemon.stateDir, 0o711);
  await daemon.must("network", "create", "--subnet", "10.62.0.0/24", "lab");
}, LONG.timeout);
afterAll(() => lab.dispose());

test("without observation, an empty answer names the sandbox that isn't recorded", LONG, async () => {
  await daemon.must("sandbox", "create", "--network", "lab", "idle");
  const { stdout, stderr } = await daemon.cli(["connections", "--since", "1h", "evil.example"]);
  expect(stdout).toContain("No connection of or to evil.example");
  expect(stderr).toContain("can't record the traffic of idle, because observation is off: run `weft observe on`");
  await daemon.must("rm", "idle");
});

test("a refusal is recorded without observation", LONG, async () => {
  await run("--rm", "--name", "locked", "--network", "lab", "--egress", "other.example", "--", ...CALLS, "tcp,198.51.100.7,443");
  await expect.poll(() => rows("locked"), POLL).toBe("locked 198.51.100.7 443 refused");
});

test("the host's only sandbox is recorded, although it ends at once", LONG, async () => {
  await daemon.must("observe", "on");
  await run("--rm", "--name", "agent", "--network", "lab", "--", ...CALLS, "tcp,evil.example,443");
  await expect.poll(() => rows("evil.example"), POLL).toBe("agent evil.example 443 ok");
  const { stderr } = await daemon.cli(["connections", "--since", "1h", "agent"]);
  expect(stderr).not.toContain(wording("src/observe/observer.ts", "can't record"));
  expect(stderr).not.toContain(wording("src/cli/connections/past.ts", "have been observed"));
});

test("so is the next one, which gets the same answer and perhaps the same address", LONG, async () => {
  await run("--rm", "--name", "second", "--network", "lab", "--", ...CALLS, "tcp,evil.example,443,2");
  await expect.poll(() => rows("evil.example"), POLL).toBe("agent evil.example 443 ok\nsecond evil.example 443 ok");
});

test("so is a virtual machine, with the name that it has looked up", LONG, async () => {
  await daemon.must("vm", "create", "--network", "lab", "box");
  const machine = await bootMachine(lab, daemon, "box", "datagram");
  await askForAddresses(lab, machine);
  await machine.run(`${CALLS.join(" ")} ask,169.254.53.53,evil.example tcp,198.51.100.7,443`);
  await expect.poll(() => rows("box"), POLL).toBe("box evil.example 443 ok");
});
