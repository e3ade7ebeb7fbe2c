// A virtual machine that reaches what `--egress` names, and is called by what `--ingress` names. Its root can't switch that off.
import { chmodSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import type { KernelGuest } from "../support/machines/kernel-guest.ts";
import { askForAddresses, bootMachine } from "../support/machines/machines.ts";

const lab = new Lab();
let machine: KernelGuest;
let [web, other]: Host[] = [];

beforeAll(async () => {
  const daemon = await Daemon.start(lab, await lab.host("h"));
  chmodSync(daemon.stateDir, 0o711); // the machine's owner must reach its sockets
  await daemon.must("network", "create", "--subnet", "10.62.0.0/24", "shop");
  await daemon.must("sandbox", "create", "--network", "shop,ip=10.62.0.3", "web");
  await daemon.must("sandbox", "create", "--network", "shop,ip=10.62.0.4", "other");
  [web, other] = await daemon.enterAll("web", "other");
  await daemon.must("vm", "create", "--network", "shop,ip=10.62.0.9", "--egress", "web", "--ingress", "other", "box");
  machine = await bootMachine(lab, daemon, "box", "datagram");
}, 120_000);
afterAll(() => lab.dispose());

const LOST = "100% packet loss";

it("gets its address, and reaches what it may, without asking for the name", async () => {
  expect(await askForAddresses(lab, machine)).toContain("ip=10.62.0.9/24");
  expect(await machine.run("ping -c 3 -i 0.2 10.62.0.3")).toContain(" 0% packet loss");
  expect((await machine.run("dig +short @169.254.53.53 web")).trim()).toBe("10.62.0.3");
  for (const address of ["10.62.0.4", "10.62.0.1"]) expect(await machine.run(`ping -c 1 -W 1 ${address} || true`)).toContain(LOST);
});

it("is called by whom it names", async () => {
  expect(await other!.reaches("10.62.0.9")).toBe(true);
  expect((await web!.execute(["ping", "-c", "1", "-W", "1", "10.62.0.9"])).stdout).toContain(LOST);
});
