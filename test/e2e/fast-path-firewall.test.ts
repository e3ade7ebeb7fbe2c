// The host's firewall judges known flows between the host, the outside and sandboxes as it judges others: rules that appear while datagrams
// flow end them at once.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { byKernel, NumberedFlow } from "../support/traffic/arrivals.ts";

const PUBLISHED = 6000;

const lab = new Lab();
let daemon: Daemon;
let gateway = "";
let hosts: Readonly<Record<"host" | "outside" | "a", Host>>;

beforeAll(async () => {
  const host = await lab.host("h");
  const outside = await lab.host("o");
  await lab.wire([host, "eth0", "192.0.2.1/24"], [outside, "eth0", "192.0.2.2/24"]);
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "--subnet", "10.84.0.0/24", "lab");
  await daemon.must("sandbox", "create", "--network", "lab,ip=10.84.0.11", "-p", `${PUBLISHED}:${PUBLISHED}/udp`, "a");
  const a = await daemon.enter("a");
  hosts = { host, outside, a };
  gateway = (await host.links()).find(({ ifname }) => ifname.startsWith("br-"))!.ifname;
});
afterAll(() => lab.dispose());

const chain = (hook: string): string => `add table inet mine; add chain inet mine c { type filter hook ${hook} priority 0; }`;

test.each([
  ["forward", "outside", "a", "192.0.2.1", "oifname"],
  ["forward", "a", "outside", "192.0.2.2", "iifname"],
  ["output", "host", "a", "10.84.0.11", "oifname"],
  ["input", "a", "host", "10.84.0.1", "iifname"],
  ["prerouting", "a", "host", "10.84.0.1", "iifname"],
  ["postrouting", "outside", "a", "192.0.2.1", "oifname"],
] as const)("%s, from %s to %s", async (hook, from, to, address, side) => {
  const flow = await NumberedFlow.start(daemon, hosts[from], hosts[to], address, 1000, to === "a" ? PUBLISHED : undefined);
  const before = await byKernel(daemon);
  await eventually("the kernel forwards", async () => (await byKernel(daemon)) > before + 100);
  await daemon.host.must(["nft", `${chain(hook)}; add rule inet mine c ${side} "${gateway}" drop`]);
  const since = process.hrtime.bigint();
  await pause(100);
  const until = process.hrtime.bigint();
  await daemon.host.must(["nft", "delete table inet mine"]);
  const resumed = await byKernel(daemon);
  await eventually("the kernel forwards again", async () => (await byKernel(daemon)) > resumed + 100);
  const arrivals = await flow.end([[since, until]]);
  expect(arrivals).toMatchObject({ late: 0, doubled: 0 });
  expect(arrivals.received).toBeGreaterThan(150);
});
