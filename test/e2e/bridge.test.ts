// The bridge driver on one host: sandboxes reach each other, and the host through its gateway, without a wrong byte. Internal and isolated
// networks stay closed. A user's own namespaces are used and left intact.
// @needs namespaces
import { existsSync } from "node:fs";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab, namespaceMounts } from "../support/hosts.ts";
import { datagramSizes, servers, transfer } from "../support/traffic/traffic.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;
let one: Host;
let two: Host;

beforeAll(async () => {
  host = await lab.host("h");
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "--subnet", "10.61.0.0/24", "--ipv6", "--subnet", "fd61::/64", "web");
  await daemon.must("sandbox", "create", "--network", "web", "one");
  await daemon.must("sandbox", "create", "--network", "web", "two");
  [one, two] = (await daemon.enterAll("one", "two")) as [Host, Host];
  await Promise.all([servers(lab, host), servers(lab, two)]);
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

/** Returns the first addresses of `name`, without the length of their prefix. */
async function addressesOf(name: string): Promise<{ ipv4: string; ipv6: string }> {
  const { endpoint } = (await daemon.sandbox(name)).endpoints[0]!;
  return { ipv4: endpoint!.ipv4.split("/")[0]!, ipv6: endpoint!.ipv6.split("/")[0]! };
}

test("sandboxes reach each other, IPv4 and IPv6, byte for byte", async () => {
  const { ipv4, ipv6 } = await addressesOf("two");
  expect(await one.reaches(ipv4)).toBe(true);
  expect(await one.reaches(ipv6)).toBe(true);
  await transfer(one, ipv4, 40);
  await transfer(one, ipv6, 40);
  await datagramSizes(one, ipv4, 1, 1472);
  expect(await one.reaches(ipv6, ["-s", "20000"])).toBe(true);
});

test("the host reaches sandboxes by its gateway, and they reach it", async () => {
  const { ipv4, ipv6 } = await addressesOf("two");
  expect(await host.reaches(ipv4)).toBe(true);
  expect(await host.reaches(ipv6)).toBe(true);
  await transfer(host, ipv4, 40);
  await transfer(host, ipv6, 40);
  for (const gateway of ["10.61.0.1", "fd61::1"]) {
    expect(await one.reaches(gateway)).toBe(true);
    await transfer(one, gateway, 40);
  }
  expect(await one.must(["ip", "route"])).toContain("default via 10.61.0.1 dev eth0");
  expect(await one.must(["ip", "-6", "route"])).toContain("default via fd61::1 dev eth0");
});

test("without a subnet: one of Docker's default pools", async () => {
  await daemon.must("network", "create", "plain");
  const [network] = await daemon.json("network", "inspect", "plain");
  expect(network.IPAM.Config[0].Subnet).toMatch(/^10\.5[2-9]\.\d+\.0\/20$/);
  expect(await daemon.must("run", "--rm", "--network", "plain", "--", "ping", "-n", "-c", "1", network.IPAM.Config[0].Gateway)).toContain(
    "1 received",
  );
  await daemon.must("network", "rm", "plain");
});

test("two networks in one sandbox, and none between them", async () => {
  await daemon.must("network", "create", "--subnet", "10.62.0.0/24", "back");
  await daemon.must("sandbox", "create", "--network", "back", "hidden");
  await daemon.must("network", "connect", "back", "two");
  const hidden = await addressesOf("hidden");
  expect((await two.links()).map(({ ifname }) => ifname).sort()).toEqual(["eth0", "eth1", "lo"]);
  expect(await two.reaches(hidden.ipv4)).toBe(true);
  await daemon.must("network", "disconnect", "back", "two");
  expect((await two.links()).map(({ ifname }) => ifname).sort()).toEqual(["eth0", "lo"]);
  await daemon.must("sandbox", "rm", "hidden");
  await daemon.must("network", "rm", "back");
});

test("--link-local-ip: further addresses, by which neighbours reach it, shown as Docker does", async () => {
  await daemon.must("sandbox", "create", "--network", "web", "--link-local-ip", "169.254.7.1", "--link-local-ip", "fe80::a1", "near");
  await daemon.must("network", "create", "--subnet", "10.62.0.0/24", "back");
  await daemon.must("network", "connect", "--link-local-ip", "169.254.8.1,fe80::b1", "back", "near");
  await daemon.must("run", "-d", "--name", "asks", "--network", "web,ip=10.61.0.99,link-local-ip=169.254.7.2", "--", "sleep", "60");
  const near = await daemon.enter("near");
  expect(await near.reaches("169.254.7.2", ["-I", "eth0"])).toBe(true);
  expect(await one.reaches("fe80::a1%eth0")).toBe(true);
  expect(await near.must(["ip", "addr", "show", "eth1"])).toMatch(/169\.254\.8\.1\/16[\s\S]*fe80::b1\/64/);
  const settings = async (name: string) => (await daemon.json("sandbox", "inspect", name))[0].NetworkSettings.Networks;
  expect((await settings("near")).back.IPAMConfig).toEqual({ LinkLocalIPs: ["169.254.8.1", "fe80::b1"] });
  expect((await settings("asks")).web.IPAMConfig).toEqual({ IPv4Address: "10.61.0.99", LinkLocalIPs: ["169.254.7.2"] });
  expect((await settings("one")).web.IPAMConfig).toBeNull();
  await daemon.must("sandbox", "rm", "-f", "near", "asks");
  await daemon.must("network", "rm", "back");
});

test("an internal network has no default route", async () => {
  await daemon.must("network", "create", "--internal", "--subnet", "10.63.0.0/24", "inner");
  for (const name of ["i1", "i2"]) await daemon.must("sandbox", "create", "--network", "inner", name);
  const [i1] = (await daemon.enterAll("i1")) as [Host];
  expect(await i1.must(["ip", "route"])).not.toContain("default");
  expect(await i1.reaches((await addressesOf("i2")).ipv4)).toBe(true);
  await daemon.must("sandbox", "rm", "i1", "i2");
  await daemon.must("network", "rm", "inner");
});

test("enable_icc=false: sandboxes see the gateway and not each other", async () => {
  await daemon.must("network", "create", "--subnet", "10.64.0.0/24", "-o", "com.docker.network.bridge.enable_icc=false", "quiet");
  for (const name of ["q1", "q2"]) await daemon.must("sandbox", "create", "--network", "quiet", name);
  const [q1] = (await daemon.enterAll("q1")) as [Host];
  expect(await q1.reaches("10.64.0.1")).toBe(true);
  const before = (await daemon.drops()).isolated!;
  expect(await q1.reaches((await addressesOf("q2")).ipv4, ["-w", "1"], 1)).toBe(false);
  // Only the ARP request was flooded, and the gateway's copy of it isn't a drop. The frame for the neighbour's MAC address is refused.
  const { mac } = (await daemon.sandbox("q2")).endpoints[0]!.endpoint!;
  await q1.ip(`neigh replace ${(await addressesOf("q2")).ipv4} lladdr ${mac} dev eth0`);
  expect(await q1.reaches((await addressesOf("q2")).ipv4, ["-w", "1"], 1)).toBe(false);
  expect((await daemon.drops()).isolated!).toBeGreaterThan(before);
  await daemon.must("sandbox", "rm", "q1", "q2");
  await daemon.must("network", "rm", "quiet");
});

describe("namespaces of the user's own", () => {
  test("are taken, keep what they had, and stay when the sandbox goes", async () => {
    const mine = await lab.host("mine");
    await mine.ip("link add keep type bridge\nlink set keep up");
    await daemon.must("sandbox", "create", "--netns", mine.path, "--network", "web", "guest");
    expect(await mine.reaches("10.61.0.1")).toBe(true);
    expect((await mine.links()).map(({ ifname }) => ifname).sort()).toEqual(["eth0", "keep", "lo"]);
    await daemon.must("sandbox", "rm", "guest");
    expect(existsSync(mine.path)).toBe(true);
    expect((await mine.links()).map(({ ifname }) => ifname).sort()).toEqual(["keep", "lo"]);
  });

  test("that vanish do not keep their sandbox from being removed", async () => {
    await daemon.must("sandbox", "create", "--network", "web", "gone");
    const { namespacePath } = await daemon.sandbox("gone");
    await lab.umount(namespacePath);
    expect((await daemon.cli(["sandbox", "rm", "-f", "gone"])).code).toBe(0);
    expect(await one.reaches("10.61.0.1")).toBe(true);
  });
});

describe("run", () => {
  test.each([
    ["the program's own", ["sh", "-c", "exit 42"], 42],
    ["127 where there is no such program", ["/nonexistent"], 127],
    ["126 where it is no program", ["/etc/passwd"], 126],
    ["128 + n where a signal ended it", ["sh", "-c", "kill -KILL $$"], 137],
  ])("exit code: %s", async (_, command, code) => {
    const outcome = await daemon.cli(["run", "--rm", "--network", "web", "--", ...command]);
    expect(outcome.code).toBe(code);
    const { sandboxes } = await daemon.api.call("sandbox", "List", {});
    expect(sandboxes.map(({ name }) => name)).toEqual(["one", "two"]);
  });

  test("stdin, stdout and stderr are the program's", async () => {
    const command = ["run", "-i", "--rm", "--network", "web", "--", "sh", "-c", "cat; echo loud >&2"];
    const outcome = await daemon.cli(command, { input: "from outside\n" });
    expect(outcome.stdout).toBe("from outside\n");
    expect(outcome.stderr).toContain("loud");
  });

  test("-d returns at once, and --rm removes it when the program ends", async () => {
    const id = await daemon.must("run", "-d", "--rm", "--name", "later", "--network", "web", "--", "sleep", "0.3");
    expect(id).toMatch(/^[0-9a-f]{64}/);
    const names = async () => (await daemon.api.call("sandbox", "List", {})).sandboxes.map(({ name }) => name);
    await expect.poll(names).toEqual(["one", "two"]);
  });

  test("a signal reaches the program", async () => {
    const run = lab.background(host, [
      daemon.argv()[0]!,
      ...[
        "--socket",
        daemon.socket,
        "run",
        "--rm",
        "--network",
        "web",
        "--",
        "sh",
        "-c",
        "trap 'echo caught; exit 3' TERM; echo up; while :; do sleep 0.05; done",
      ],
    ]);
    await run.until(/up/);
    expect(await run.end("SIGTERM")).toBe(3);
    expect(run.stdout).toContain("caught");
  });
});

test("a hundred times made and removed: nothing grows", async () => {
  const one = async (name: string) => {
    const { sandbox } = await daemon.api.call("sandbox", "Create", { name, attachments: [{ network: "web" }] });
    await daemon.api.call("sandbox", "Remove", { sandbox: sandbox!.id });
  };
  // Ten at a time, because each waits most of the time.
  const cycle = () => Promise.all(Array.from({ length: 10 }, (_, i) => one(`brief${i}`)));
  await cycle();
  const before = { fds: daemon.openFds(), mounts: namespaceMounts(daemon.stateDir).length };
  for (let i = 0; i < 10; i++) await cycle();
  await expect.poll(() => daemon.openFds()).toBeLessThanOrEqual(before.fds);
  expect(namespaceMounts(daemon.stateDir).length).toBe(before.mounts);
});
