// The fast path only delivers packets to the host. So what the host does with them must stay in place while no daemon runs, and the next
// daemon must not take it away for a moment.
import { afterAll, beforeAll, expect, it } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;

beforeAll(async () => {
  host = await lab.host("h");
  await lab.wire([host, "eth0", "192.0.2.1/24", "2001:db8::1/64"], [await lab.host("o"), "eth0", "192.0.2.2/24", "2001:db8::2/64"]);
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "--subnet", "10.85.0.0/24", "--subnet", "fd85::/64", "web");
  await daemon.must("sandbox", "create", "--network", "web", "-p", "8080:80", "one");
});
afterAll(() => lab.dispose());

const SWITCHES = "sysctl -a -r 'conf\\.(all|eth0|br-.*)\\.(force_)?forwarding'";
/** A gateway has no carrier while no daemon has its TAP open, which the fast path doesn't need. */
async function hostSide(): Promise<string> {
  const script = `nft -s list table inet weft; ip -4 route; ip -6 route; ip -oneline address show scope global; ${SWITCHES}`;
  return (await host.must(["sh", "-ec", script])).replaceAll("linkdown ", "");
}
const uplinkForwards = async (): Promise<boolean> => (await host.must(["sysctl", "-n", "net.ipv4.conf.eth0.forwarding"])).trim() !== "0";

it.each([
  ["a stop", () => daemon.sigterm()],
  ["a crash", () => daemon.killWeft()],
])("keeps rules, routes, addresses and forwarding during %s and the next start", async (_, end) => {
  const before = await hostSide();
  expect([before.includes("8080"), await uplinkForwards()]).toEqual([true, true]);
  const changes = lab.background(host, ["ip", "monitor", "address", "route", "netconf"]);
  await end();
  expect(await hostSide()).toBe(before);
  await daemon.start();
  expect(await hostSide()).toBe(before);
  await host.ip("route add blackhole 203.0.113.0/24\nroute delete blackhole 203.0.113.0/24");
  await changes.until(/Deleted blackhole/);
  await changes.end();
  expect(changes.stdout.split("\n").filter((line) => /^Deleted (?!blackhole)|forwarding off/.test(line))).toEqual([]);
});

it("switches forwarding off when the package is removed", async () => {
  await daemon.sigterm();
  await host.must([...daemon.argv(), "--removal", "finish"]);
  expect(await uplinkForwards()).toBe(false);
  await daemon.start();
  expect(await uplinkForwards()).toBe(true);
});

it("switches forwarding off at a stop without sandboxes", async () => {
  await daemon.must("sandbox", "rm", "one");
  expect(await uplinkForwards()).toBe(true);
  await daemon.sigterm();
  expect(await uplinkForwards()).toBe(false);
  await daemon.start();
});
