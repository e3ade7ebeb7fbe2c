// Known flows don't notice that the daemon is killed or replaced, or that it loses its engine. Afterwards, changes still end them.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, TRAPS } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { NumberedFlow } from "../support/traffic/arrivals.ts";

const lab = new Lab();
const VARIANTS = [
  ["a", "b", "10.84.0.12"],
  ["host", "b", "10.84.0.12"],
  ["host", "b", "fd84::12"],
  ["a", "host", "10.84.0.1"],
] as const;
/** Slow enough for each queue on a busy machine. */
const RATE = 1000;
let daemon: Daemon;
let hosts: Readonly<Record<"host" | "a" | "b", Host>>;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"), { args: TRAPS });
  await daemon.must("network", "create", "--subnet", "10.84.0.0/24", "--ipv6", "--subnet", "fd84::/64", "lab");
  for (const [name, n] of [
    ["a", 11],
    ["b", 12],
  ])
    await daemon.must("sandbox", "create", "--network", `lab,ip=10.84.0.${n},ip6=fd84::${n}`, `${name}`);
  const [a, b] = (await daemon.enterAll("a", "b")) as [Host, Host];
  hosts = { host: daemon.host, a, b };
});
afterAll(() => lab.dispose());

test.each([
  [
    "killed",
    async () => {
      await daemon.killWeft();
      await pause(1000);
      await daemon.start();
    },
  ],
  ["replaced", () => daemon.replace()],
  ["left without its engine", () => daemon.trap()],
])("no datagram is lost while the daemon is %s", async (_what, happens) => {
  const start = () => Promise.all(VARIANTS.map(([from, to, address]) => NumberedFlow.start(daemon, hosts[from], hosts[to], address, RATE)));
  const [measured, forbidden] = [await start(), await start()];
  await pause(500);
  await happens();
  await pause(500);
  for (const [i, flow] of measured.entries()) expect.soft(await flow.end(), `${VARIANTS[i]}`).toMatchObject({ lost: 0, doubled: 0 });
  for (const [from, to] of VARIANTS) {
    const cut = { from: [{ name: from }], to: [{ name: to }], cut: true, durationMs: 60_000 };
    for await (const _ of daemon.api.stream("fault", "Add", cut)) break;
  }
  const returned = process.hrtime.bigint();
  await pause(100);
  const interval = [returned, process.hrtime.bigint()] as const;
  await daemon.api.call("fault", "Remove", { all: true });
  for (const [i, flow] of forbidden.entries())
    expect.soft(await flow.end([interval]), `${VARIANTS[i]}`).toMatchObject({ late: 0, doubled: 0 });
});
