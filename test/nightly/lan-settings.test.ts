// `--bandwidth` and `--egress-address` of sandboxes and services.
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { hostOnLan } from "../support/topologies/lan.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

const SOON = { timeout: 20_000, interval: 200 };
const lab = new Lab();
let host: Host;
let router: Host;
let daemon: Daemon;

beforeAll(async () => {
  ({ host, router } = await hostOnLan(lab));
  await host.ip("address add 10.70.0.10/24 dev eth0\naddress add fd70::10/64 dev eth0 nodad preferred_lft 0");
  await servers(lab, router);
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "--subnet", "10.80.0.0/24", "--ipv6", "shop");
  await daemon.must("service", "create", "--network", "shop", "web");
  await daemon.must("sandbox", "create", "--network", "shop", "--service", "web", "member");
});
afterAll(() => lab.dispose());

/** The bytes per second that the kernel lets the sandbox receive. */
const rateOf = async (name: string): Promise<string | undefined> =>
  /rate over (\d+) bytes/.exec(await (await daemon.enter(name)).must(["nft", "list", "ruleset"]))?.[1];

/** The addresses that the router sees. */
async function sourcesOf(name: string): Promise<string[]> {
  const [sandbox, capture] = [await daemon.enter(name), await LinkCapture.start(lab, router, "lan0")];
  for (const address of ["10.70.0.1", "fd70::1"]) expect(await sandbox.reaches(address, [], 1)).toBe(true);
  return (await fieldsOf(await capture.stop(), "icmp.type==8 or icmpv6.type==128", ["ip.src", "ipv6.src"])).map((row) => row.join(""));
}

test("--bandwidth limits both directions, also without a daemon, until it is removed", async () => {
  await daemon.must("sandbox", "create", "--network", "shop,ip=10.80.0.50", "--bandwidth", "20mbit", "slow");
  const slow = await daemon.enter("slow");
  await servers(lab, slow);
  await daemon.killWeft().then(() => daemon.start());
  expect(await transfer(slow, "10.70.0.1", 8)).toBeLessThan(0.035);
  expect(await transfer(host, "10.80.0.50", 8)).toBeLessThan(0.035);
  await daemon.must("sandbox", "update", "--bandwidth", "1gbit", "slow");
  expect(await rateOf("slow")).toBe("125000000");
  await daemon.must("sandbox", "update", "--no-bandwidth", "slow");
  expect(await rateOf("slow")).toBeUndefined();
});

test("a second network shares the limit", async () => {
  await daemon.must("sandbox", "update", "--bandwidth", "20mbit", "slow");
  await daemon.must("network", "create", "--subnet", "10.81.0.0/24", "back");
  await daemon.must("network", "connect", "--ip", "10.81.0.50", "back", "slow");
  expect(await transfer(host, "10.81.0.50", 8)).toBeLessThan(0.035);
});

test("so does an interface with another name", async () => {
  await daemon.must("network", "create", "--subnet", "10.82.0.0/24", "-o", "com.docker.network.container_iface_prefix=san", "storage");
  await daemon.must("network", "connect", "--ip", "10.82.0.50", "storage", "slow");
  await expect.poll(async () => (await daemon.enter("slow")).must(["nft", "list", "ruleset"]), SOON).toContain("san0");
  expect(await transfer(host, "10.82.0.50", 8)).toBeLessThan(0.035);
});

test("what a sandbox forwards counts, and what stays inside it doesn't", async () => {
  const [slow, inner] = [await daemon.enter("slow"), await lab.host("inner")];
  await lab.wire([slow, "docker0", "10.83.0.1/24"], [inner, "eth0", "10.83.0.2/24"], 1500);
  await inner.ip("route add default via 10.83.0.1");
  await slow.must(["sysctl", "-w", "net.ipv4.ip_forward=1"]);
  await slow.must(["nft", 'table ip inner { chain out { type nat hook postrouting priority 100; oifname "eth*" masquerade; }; }']);
  await host.ip("route add 10.83.0.0/24 via 10.81.0.50");
  await servers(lab, inner);
  expect(await transfer(inner, "10.70.0.1", 8)).toBeLessThan(0.035);
  expect(await transfer(host, "10.83.0.2", 8)).toBeLessThan(0.035);
  expect(await transfer(inner, "10.83.0.1", 32)).toBeGreaterThan(0.07);
});

test("--egress-address is what others see", async () => {
  await daemon.must("sandbox", "create", "--network", "shop", "--egress-address", "10.70.0.10,fd70::10", "mail");
  expect(await sourcesOf("mail")).toEqual(["10.70.0.10", "fd70::10"]);
  expect(await sourcesOf("member")).toEqual(["10.70.0.9", "fd70::9"]);
  await daemon.must("sandbox", "update", "--no-egress-address", "mail");
  expect(await sourcesOf("mail")).toEqual(["10.70.0.9", "fd70::9"]);
});

test("members follow their service, unless they have their own", async () => {
  await daemon.must("service", "update", "--bandwidth", "50mbit", "--egress-address", "10.70.0.10", "web");
  await daemon.must("sandbox", "create", "--network", "shop", "--service", "web", "--bandwidth", "5mbit", "own");
  await expect.poll(() => rateOf("member"), SOON).toBe("6250000");
  expect([await rateOf("own"), await sourcesOf("member")]).toEqual(["625000", ["10.70.0.10", "fd70::9"]]);
  await daemon.must("service", "update", "--no-bandwidth", "--no-egress-address", "web");
  await expect.poll(() => rateOf("member"), SOON).toBeUndefined();
  expect([await rateOf("own"), await sourcesOf("member")]).toEqual(["625000", ["10.70.0.9", "fd70::9"]]);
});

test("wrong values are refused, and useless ones get a warning", async () => {
  const before = await daemon.state();
  for (const command of [
    ["sandbox", "update", "mail"],
    ["service", "update", "web"],
    ["sandbox", "create", "bad"],
    ["service", "create", "--network", "shop", "bad"],
  ]) {
    expect((await daemon.cli([...command, "--bandwidth", "50"])).stderr).toMatch(/invalid bandwidth "50": use .* such as 50mbit/);
    expect((await daemon.cli([...command, "--egress-address", "eth0"])).stderr).toMatch(/invalid egress address "eth0"/);
  }
  expect(await daemon.state()).toBe(before);
  const { stderr } = await daemon.cli(["sandbox", "update", "--egress-address", "10.70.0.77", "--advertise", "mail"]);
  expect(stderr).toMatch(/10\.70\.0\.77, which this host doesn't have/);
  expect(stderr).toMatch(/mail isn't advertised/);
});
