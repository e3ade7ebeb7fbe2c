// Virtual machines as members of a service that sleeps, with the real QEMU.
// @needs kernel
import { existsSync, symlinkSync } from "node:fs";
import { dirname } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { GUEST_BUSYBOX } from "../support/machines/guest-kernel.ts";
import type { KernelGuest } from "../support/machines/kernel-guest.ts";
import { askForAddresses, bootMachine, type MachineDocument } from "../support/machines/machines.ts";
import { fallenAsleep, membersOf } from "../support/sleep/sleepers.ts";
import { PYTHON } from "../support/topologies/routed-host.ts";

// Two tests include a boot.
vi.setConfig({ testTimeout: 240_000 });

const VIP = "10.62.0.100";
const QMP = `
import json, socket, sys
s = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1]); lines = s.makefile()
for command in "qmp_capabilities", *sys.argv[2:], "query-status":
    s.send(json.dumps({"execute": command}).encode())
    while "return" not in (answer := json.loads(lines.readline())): pass
print(answer["return"]["status"], end="")`;

const lab = new Lab();
let daemon: Daemon;
let reader: Host;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"));
  await daemon.must("network", "create", "--subnet", "10.62.0.0/24", "shop");
  await daemon.must("service", "create", "--network", `shop,ip=${VIP}`, "wiki");
  await daemon.must("sandbox", "create", "--network", "shop", "reader");
  reader = await daemon.enter("reader");
});
afterAll(() => lab.dispose());

const create = async (...args: string[]): Promise<MachineDocument> =>
  JSON.parse(await daemon.must("vm", "create", "--format", "json", "--service", "wiki", ...args));
/** Returns the machine's state after these commands. */
const qmp = ({ Monitor }: MachineDocument, ...commands: string[]): Promise<string> =>
  daemon.host.must([...PYTHON, QMP, Monitor, ...commands]);
const visit = (): Promise<string> => reader.must(["curl", "-sS", "-m", "30", `http://${VIP}/page`]);
const warnings = async (): Promise<string> => (await daemon.json("service", "inspect", "wiki"))[0].Warnings.join("\n");

async function serving(name: string, by: "datagram" | "tap"): Promise<KernelGuest> {
  const guest = await bootMachine(lab, daemon, name, by);
  await askForAddresses(lab, guest);
  await guest.run(`mkdir -p /run/www; echo -n ${name} > /run/www/page; ${GUEST_BUSYBOX} httpd -p 80 -h /run/www`);
  return guest;
}

async function asleep(name: string): Promise<void> {
  await daemon.must("service", "update", "--sleep", "1s", "wiki");
  await fallenAsleep(daemon, name);
  await daemon.must("service", "update", "--sleep", "1h", "wiki");
}

it("pauses a machine, lets it continue for a client, also after a crash", async () => {
  const machine = await create("db");
  await serving("db", "datagram");
  await asleep("db");
  expect([await qmp(machine), await membersOf(daemon, "wiki")]).toMatchObject(["paused", [{ State: "asleep" }]]);
  expect([await visit(), await qmp(machine)]).toEqual(["db", "running"]);
  await asleep("db");
  await daemon.killWeft();
  await daemon.start();
  expect([await qmp(machine), await visit()]).toEqual(["paused", "db"]);
});

it("doesn't take over a pause that the machine's user has made", async () => {
  const machine: MachineDocument = JSON.parse(await daemon.must("vm", "show", "--format", "json", "db"));
  await qmp(machine, "stop");
  await daemon.must("service", "update", "--sleep", "1s", "wiki");
  await expect
    .poll(() => daemon.must("status"))
    .toContain("member db of service wiki couldn't be put to sleep: its state in QEMU is paused");
  await qmp(machine, "cont");
  await daemon.must("vm", "rm", "db");
  await daemon.must("service", "update", "--no-sleep", "wiki");
});

it("pauses a machine on a TAP, and lets it continue when it is removed", async () => {
  const machine = await create("--tap", "cache");
  const guest = await serving("cache", "tap");
  await asleep("cache");
  expect(await visit()).toBe("cache");
  await asleep("cache");
  await daemon.must("vm", "rm", "cache");
  expect([await guest.run("echo -n awake"), existsSync(dirname(machine.Monitor))]).toEqual([expect.stringContaining("awake"), false]);
});

it("says how to start QEMU, and follows no link to another socket", async () => {
  const { Monitor } = await create("plain");
  expect(await warnings()).toContain(
    `member plain stays awake: Weft can only pause a machine by QMP: start QEMU with \`-qmp unix:${Monitor},`,
  );
  symlinkSync(daemon.socket, Monitor);
  expect(await warnings()).toContain(`${Monitor} isn't a socket of user 0`);
});
