// What the host forwards while Weft runs: everything for sandboxes, through all present and future interfaces, and for others the same as
// without Weft.
//
//   out (192.0.2.2, 2001:db8::2) ── eth0 host eth1 ── far (198.51.100.2, 2001:db8:1::2)
import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterEach, expect, it } from "vitest";
import { Daemon, type DaemonOptions, eventually, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";

const OLD_KERNEL = { NODE_OPTIONS: `--require ${fileURLToPath(new URL("../support/failures/linux-6.16.cjs", import.meta.url))}` };
const FAR = ["198.51.100.2", "2001:db8:1::2"] as const;
const ON = "1";
/** Otherwise the host goes on forwarding for the fast path (fast-path-host-side.test.ts). */
const ENDS_WITH_DAEMON = ["--set", "datapath.outageS=0"];

const labs: Lab[] = [];
afterEach(async () => {
  for (const lab of labs.splice(0)) await lab.dispose();
});

interface World {
  readonly lab: Lab;
  readonly host: Host;
  readonly out: Host;
  readonly far: Host;
}

async function worldOf(): Promise<World> {
  const lab = new Lab();
  labs.push(lab);
  const [host, out, far] = (await Promise.all(["h", "out", "far"].map((name) => lab.host(name)))) as [Host, Host, Host];
  await lab.wire([host, "eth0", "192.0.2.1/24", "2001:db8::1/64"], [out, "eth0", "192.0.2.2/24", "2001:db8::2/64"]);
  await lab.wire([host, "eth1", "198.51.100.1/24", "2001:db8:1::1/64"], [far, "eth0", "198.51.100.2/24", "2001:db8:1::2/64"]);
  await out.ip("route add default via 192.0.2.1\nroute add ::/0 via 2001:db8::1");
  await far.ip("route add default via 198.51.100.1\nroute add ::/0 via 2001:db8:1::1");
  return { lab, host, out, far };
}

/** Starts a daemon with a network of both families and a sandbox on it. */
async function start({ lab, host }: World, options: DaemonOptions = {}): Promise<{ daemon: Daemon; sandbox: Host }> {
  const args = ["--set", "datapath.auditIntervalS=0", ...(options.args ?? [])]; // so that only events are tested
  const daemon = await Daemon.start(lab, host, { ...options, args });
  await daemon.must("network", "create", "--subnet", "10.80.1.0/24", "--subnet", "fd00:80:1::/64", "web");
  await daemon.must("sandbox", "create", "--network", "web", "a");
  return { daemon, sandbox: await daemon.enter("a") };
}

const set = (host: Host, ...values: readonly string[]): Promise<string> => host.must(["sysctl", "-qw", ...values]);
const get = async (host: Host, ...names: readonly string[]): Promise<string[]> =>
  (await host.must(["sysctl", "-n", ...names])).trimEnd().split("\n");
const GLOBAL = ["net.ipv4.ip_forward", "net.ipv6.conf.all.forwarding"];

/** Reports whether this kernel can forward IPv6 by single interfaces, as Linux can since 6.17. */
function hasSwitchPerInterface(): boolean {
  try {
    readFileSync("/proc/sys/net/ipv6/conf/all/force_forwarding");
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    return false;
  }
}
/** The host's IPv6 forwarding and the uplink's accept_ra while Weft runs. The last test is about older kernels. */
const IPV6 = hasSwitchPerInterface() ? { forwarding: "0", acceptRa: "1" } : { forwarding: "2", acceptRa: "2" };

/** Reports for each family whether an echo request is answered. */
const reaches = (from: Host, addresses: readonly string[]): Promise<boolean[]> =>
  Promise.all(addresses.map((address) => from.reaches(address, ["-w", "1"], 1)));
const soonReaches = (from: Host, addresses: readonly string[]): Promise<boolean> =>
  eventually(`${addresses} answer`, async () => (await reaches(from, addresses)).every(Boolean), 15_000);

it("serves sandboxes by uplinks of before and of later, and opens the host for nobody else", async () => {
  const world = await worldOf();
  const { lab, host, out } = world;
  await set(host, "net.ipv6.conf.eth0.accept_ra=1");
  const { daemon, sandbox } = await start(world, { args: ENDS_WITH_DAEMON });
  await soonReaches(sandbox, FAR);
  expect(await reaches(out, FAR)).toEqual([false, false]);
  const late = await lab.host("late");
  await lab.wire([host, "wan0", "203.0.113.1/24", "2001:db8:2::1/64"], [late, "eth0", "203.0.113.2/24", "2001:db8:2::2/64"]);
  await soonReaches(sandbox, ["203.0.113.2", "2001:db8:2::2"]);
  await late.ip("route add default via 203.0.113.1\nroute add ::/0 via 2001:db8:2::1");
  expect(await reaches(late, FAR)).toEqual([false, false]);
  expect(await get(host, ...GLOBAL, "net.ipv6.conf.eth0.accept_ra")).toEqual(["0", IPV6.forwarding, IPV6.acceptRa]);
  // A stopped daemon needs nothing open, and removing its rules opens nothing.
  await daemon.sigterm();
  await host.must(["nft", "flush", "ruleset"]);
  expect(await reaches(out, FAR)).toEqual([false, false]);
  await daemon.start();
  await soonReaches(sandbox, FAR);
});

it("leaves the host to whoever has it forward, as a whole or by single interfaces, and is closed again afterwards", async () => {
  const world = await worldOf();
  const { host, out, far } = world;
  const { daemon, sandbox } = await start(world);
  await set(host, ...GLOBAL.map((name) => `${name}=1`));
  await soonReaches(out, FAR);
  await set(host, ...GLOBAL.map((name) => `${name}=0`));
  await soonReaches(sandbox, FAR);
  expect(await reaches(out, FAR)).toEqual([false, false]);
  // systemd-networkd does this, and a purge doesn't change it.
  await set(host, "net.ipv4.conf.eth0.forwarding=1", "net.ipv4.conf.eth1.forwarding=1");
  await soonReaches(out, [FAR[0]]);
  await soonReaches(far, ["192.0.2.2"]);
  await daemon.killWeft();
  await host.must([WEFT, "daemon", "--purge", "-y", "--state-dir", daemon.stateDir, "--socket", daemon.socket], { timeoutMs: 100_000 });
  await soonReaches(out, [FAR[0]]);
  expect(await reaches(out, [FAR[1]])).toEqual([false]);
});

it("doesn't start before a reboot if 0.1.0 has made the host forward for everyone", async () => {
  const world = await worldOf();
  const { host, out } = world;
  const { daemon } = await start(world);
  await daemon.killWeft();
  const file = join(daemon.stateDir, "forwarding.json");
  const { life } = JSON.parse(readFileSync(file, "utf8")) as { life: string };
  const before = { "ipv4/ip_forward": "0", "ipv6/conf/eth0/accept_ra": "1", "ipv6/conf/all/forwarding": "0" };
  writeFileSync(file, JSON.stringify({ life, before }));
  expect(await host.execute(daemon.argv())).toMatchObject({ code: 1, stderr: expect.stringMatching(/Weft 0\.1\.0 .*: reboot the host/) });
  // After a boot, the file still exists, and the switches are as the administrator has set them.
  writeFileSync(file, JSON.stringify({ life: "another boot", before }));
  await set(host, ...GLOBAL.map((name) => `${name}=${ON}`));
  await daemon.start();
  expect(await get(host, ...GLOBAL)).toEqual(["1", "1"]);
  await soonReaches(out, FAR);
});

it("gives back what the one IPv6 switch of older kernels overwrites", async () => {
  const world = await worldOf();
  const { lab, host, out } = world;
  const names = ["eth0.accept_ra", "eth0.forwarding", "eth1.forwarding", "default.accept_ra", "all.forwarding"].map(
    (name) => `net.ipv6.conf.${name}`,
  );
  await set(host, "net.ipv6.conf.eth0.accept_ra=1", "net.ipv6.conf.eth1.forwarding=1");
  const before = await get(host, ...names);
  const { daemon, sandbox } = await start(world, { env: OLD_KERNEL, args: ENDS_WITH_DAEMON });
  expect(await get(host, ...names)).toEqual(["2", "2", "2", "2", "2"]);
  await soonReaches(sandbox, FAR);
  expect(await reaches(out, FAR)).toEqual([false, false]);
  const late = await lab.host("late");
  await lab.wire([host, "wan0", "2001:db8:2::1/64"], [late, "eth0", "2001:db8:2::2/64"]);
  await soonReaches(sandbox, ["2001:db8:2::2"]);
  await set(host, "net.ipv6.conf.all.forwarding=0");
  await soonReaches(sandbox, FAR);
  await daemon.sigterm();
  expect(await get(host, ...names)).toEqual(before);
  expect(await get(host, "net.ipv6.conf.wan0.accept_ra", "net.ipv6.conf.wan0.forwarding")).toEqual(["1", "0"]);
  await daemon.start();
  await soonReaches(sandbox, FAR);
});

it.each([
  ["with a switch for each interface", {}],
  ["with one IPv6 switch", OLD_KERNEL],
])("guards and closes what it has opened when its record is lost, on a kernel %s", async (_, env) => {
  const world = await worldOf();
  const { host, out } = world;
  const { daemon, sandbox } = await start(world, { env, args: ENDS_WITH_DAEMON });
  const file = join(daemon.stateDir, "forwarding.json");
  const losses: (() => unknown)[] = [
    () => writeFileSync(file, readFileSync(file, "utf8").slice(0, -9)),
    () => rmSync(file),
    () => host.must(["nft", "flush", "ruleset"]).then(() => writeFileSync(file, "")),
  ];
  for (const lose of losses) {
    await daemon.killWeft();
    await lose();
    await daemon.start();
    await soonReaches(sandbox, FAR);
    expect(await reaches(out, FAR), String(lose)).toEqual([false, false]);
  }
  await daemon.killWeft();
  writeFileSync(file, "null");
  const purge = [WEFT, "daemon", "--purge", "-y", "--state-dir", daemon.stateDir, "--socket", daemon.socket];
  await host.must(purge, { env, timeoutMs: 100_000 });
  expect(await reaches(out, FAR)).toEqual([false, false]);
});

it("doesn't take the administrator's switches for its own, after a stop or with a record that a power cut has damaged", async () => {
  const world = await worldOf();
  const { host, out } = world;
  const hasForce = (await host.execute(["sysctl", "net.ipv6.conf.all.force_forwarding"])).code === 0;
  const ofIpv6 = hasForce ? ["eth0.force_forwarding", "eth1.force_forwarding"] : ["all.forwarding"];
  const names = ["net.ipv4.conf.eth0.forwarding", "net.ipv4.conf.eth1.forwarding", ...ofIpv6.map((name) => `net.ipv6.conf.${name}`)];
  const { daemon } = await start(world, { args: ENDS_WITH_DAEMON });
  await daemon.sigterm();
  await set(host, ...names.map((name) => `${name}=${ON}`));
  await daemon.start();
  await soonReaches(out, FAR);
  // A boot leaves neither Weft's interfaces nor its rules.
  await daemon.killWeft();
  await host.must(["nft", "flush", "ruleset"]);
  for (const { ifname } of JSON.parse(await host.must(["ip", "-json", "link", "show", "type", "tun"])) as { ifname?: string }[])
    if (ifname !== undefined) await host.ip(`link delete ${ifname}`);
  writeFileSync(join(daemon.stateDir, "forwarding.json"), "");
  await daemon.start();
  expect(await reaches(out, FAR)).toEqual([true, true]);
});

const hasAnchor = async (host: Host): Promise<boolean> => (await host.must(["nft", "list", "tables"])).includes("weft_anchor");
const flush = (host: Host): Promise<string> => host.must(["nft", "flush", "ruleset"]);

it.each([
  ["with a switch for each interface", {}],
  ["with one IPv6 switch", OLD_KERNEL],
])("routes for nobody if the firewall is flushed while the daemon is down, on a kernel %s", async (_, env) => {
  const world = await worldOf();
  const { host, out } = world;
  const { daemon, sandbox } = await start(world, { env });
  const addresses = ["10.80.1.2", "fd00:80:1::2"];
  for (const end of [() => daemon.killWeft(), () => daemon.sigterm()]) {
    await soonReaches(sandbox, FAR);
    await end();
    await flush(host);
    const found = await Promise.all([reaches(out, FAR), reaches(out, addresses), reaches(sandbox, FAR)]);
    expect(found.flat()).toEqual(Array(6).fill(false));
    await daemon.start();
  }
  await soonReaches(sandbox, FAR);
  expect(await reaches(out, FAR)).toEqual([false, false]);

  // The control: only the anchor has kept the host from routing.
  await daemon.killWeft();
  await flush(host);
  rmSync(join(daemon.stateDir, "anchor-holder"));
  await soonReaches(out, FAR);
});

it("forwards other programs' traffic after such a flush, and a saved ruleset still loads", async () => {
  const world = await worldOf();
  const { host, out } = world;
  await set(host, "net.ipv4.ip_forward=1");
  const { daemon } = await start(world, { env: OLD_KERNEL });
  await host.ip("link add lan type bridge\nlink set lan up");
  await expect.poll(() => host.must(["nft", "list", "ruleset"])).toMatch(/weft_anchor[\s\S]*"lan" \. "lan"/);
  const saved = await host.must(["nft", "list", "ruleset"]);
  await daemon.killWeft();
  await host.must(["nft", "-f", "-"], { input: `flush ruleset\n${saved}` });
  await flush(host);
  expect(await reaches(out, FAR)).toEqual([true, false]);
  await host.must(["nft", "-f", "-"], {
    input: `table inet mine { chain c { type nat hook prerouting priority 0; ip6 daddr 2001:db8:9::9 dnat ip6 to ${FAR[1]}; }; }`,
  });
  expect(await reaches(out, ["2001:db8:9::9"])).toEqual([true]);
});

it("leaves no anchor when it closes the interfaces, after a purge, or to a daemon that doesn't know the holder", async () => {
  const world = await worldOf();
  const { host } = world;
  const { daemon } = await start(world, { args: ENDS_WITH_DAEMON });
  await daemon.sigterm();
  expect(await hasAnchor(host)).toBe(false);

  await daemon.start();
  await daemon.killWeft();
  expect(await hasAnchor(host)).toBe(true);
  const claim = `/run/weft/rules-${statSync(host.path).ino}.lock`;
  writeFileSync(claim, "an older daemon (pid 1)");
  await eventually("the holder ends", async () => !(await hasAnchor(host)));

  await daemon.start();
  await daemon.killWeft();
  await host.must([WEFT, "daemon", "--purge", "-y", "--state-dir", daemon.stateDir, "--socket", daemon.socket], { timeoutMs: 100_000 });
  expect(await hasAnchor(host)).toBe(false);
});
