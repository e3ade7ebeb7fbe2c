// One scenario on each kind of test host, through the interface that they share (test/support/weft-host.ts): a network survives a
// crash of the daemon. ContainerdHost takes minutes to build, and shares this code with PodmanHost. SystemGuest shares it with StockMachine.
import { expect, it, onTestFinished } from "vitest";
import { podmanHosts } from "../support/containers/podman-hosts.ts";
import { Daemon } from "../support/daemon.ts";
import { dockerHosts } from "../support/docker/docker-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { oldestHost } from "../support/machines/oldest-host.ts";
import { SLOW_MS } from "../support/machines/system-guest.ts";
import { User } from "../support/rootless.ts";
import { StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import type { WeftHost } from "../support/weft-host.ts";

function firstOf(lab: Lab, { hosts, end }: { hosts: readonly WeftHost[]; end: () => Promise<void> }): WeftHost {
  lab.defer(end);
  return hosts[0]!;
}

const KINDS: Readonly<Record<string, (lab: Lab) => Promise<WeftHost>>> = {
  "a namespace": async (lab) => new Daemon(lab, await lab.host("h")),
  "a user's namespace": async (lab) => User.on(lab, await lab.host("h")),
  "a host for Docker": async (lab) => firstOf(lab, await dockerHosts(1)),
  "a host for podman": async (lab) => firstOf(lab, await podmanHosts("debian12")),
  async "a stock machine"(lab) {
    const machine = await StockMachine.boot(await StockLan.start(lab), "a");
    await machine.installWeft();
    return machine;
  },
  "the oldest kernel": oldestHost,
};

it.each(Object.entries(KINDS))("%s runs programs, and keeps a network through a crash", { timeout: SLOW_MS }, async (_kind, boot) => {
  const lab = new Lab();
  onTestFinished(() => lab.dispose());
  const host = await boot(lab);
  const outcome = await host.execute(["sh", "-c", 'echo "$0"; echo error >&2; exit 3', "it's $HOME"]);
  expect(outcome).toEqual({ code: 3, stdout: "it's $HOME\n", stderr: "error\n" });
  await expect(host.shell("false; true")).rejects.toThrow("ended with 1");

  await host.startWeft();
  await host.weft("network", "create", "--subnet", "10.84.0.0/24", "lab");
  const before = await host.json("status");
  await host.killWeft();
  await host.startWeft();
  expect((await host.json("status")).StartedAt).not.toBe(before.StartedAt);
  expect(await host.json("network", "inspect", "lab")).toMatchObject([{ IPAM: { Config: [{ Subnet: "10.84.0.0/24" }] } }]);
  await expect(host.weft("network", "inspect", "other")).rejects.toThrow(/ended with 1: .*other/);
});
