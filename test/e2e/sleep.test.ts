// Services that sleep, on the real kernel: who wakes them, what their clients get, and what survives the daemon.
// test/nightly/sleep-timers.test.ts has the cases that wait for long times.
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { flowsPath, waitingPath } from "../../src/config/defaults.ts";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import { eventually } from "../support/daemon.ts";
import { answersLike, call, membersOf, PORT } from "../support/sleep/sleepers.ts";
import { VIP4, VIP6, Wiki } from "../support/sleep/wiki.ts";
import { askBriefly, dual, HOST4, HOST6, OUTSIDE4, OUTSIDE6, PYTHON, useRoutedHost } from "../support/topologies/routed-host.ts";

const world = useRoutedHost("file");
const wiki = new Wiki(world);

it("stops an idle member, and starts it as it was for 200 clients of TCP and of UDP", async () => {
  const { daemon } = world;
  const reader = await wiki.create("-e", "WORD=kept");
  const first = await wiki.pid();
  await wiki.asleep();
  expect(existsSync(`/proc/${first}`)).toBe(false);
  expect(await daemon.must("service", "ls")).toMatch(/wiki +vip +0\/1, 1 asleep for \d+s /);
  for (const [address, kind] of [
    [VIP4, "tcp"],
    [VIP6, "udp"],
  ] as const) {
    await wiki.asleep();
    const answers = await call(reader, address, kind, 200);
    expect(answers[0]).toMatch(/^\d+ kept \/\S* 0$/);
    expect(answers).toEqual(answersLike(answers, 200));
  }
  expect((await daemon.must("logs", wiki.member)).match(/listening/g)).toHaveLength(3);
  expect(await wiki.events()).toMatch(/member serving .*wokenBy=reader/);
  await daemon.law();
});

it("is woken at its published port by the host, and by outside clients only with --wake-by", async () => {
  const { daemon, host, outside } = world;
  await wiki.create();
  const { stderr } = await daemon.cli(["service", "update", "--sleep", "1h", "wiki"]);
  expect(stderr).toMatch(/port 8080 refuses connections from other machines: .*`weft service update --wake-by \S+ wiki`/);
  await wiki.asleep("pause");
  expect(await call(outside, HOST4, "tcp", 1, 8080)).toEqual(["ConnectionRefusedError"]);
  await expect.poll(async () => (await membersOf(daemon, "wiki"))[0]!.Sleep).toContain(`refused ${OUTSIDE4}: see --wake-by`);
  expect([await wiki.states(), (await daemon.drops())["wake-denied"]]).toEqual([["asleep"], 1]);
  expect(await call(host, "127.0.0.1", "tcp", 1, 8080)).toEqual([expect.stringMatching(/ 0$/)]);
  await daemon.must("service", "update", "--wake-by", "192.0.2.0/24", "wiki");
  await wiki.asleep("pause");
  expect(await daemon.must("service", "ps", "wiki")).not.toContain(OUTSIDE4);
  expect(await call(outside, HOST4, "tcp", 1, 8080)).toEqual([expect.stringMatching(/ 0$/)]);
  await expect.poll(() => daemon.log).toContain(`"by":"${OUTSIDE4}"`);
});

it.each(["macvlan", "ipvlan"])("isn't woken by other machines in the subnet of a %s network", async (driver) => {
  const { daemon, outside } = world;
  await wiki.create();
  await daemon.must("network", "create", "--config-only", "--subnet", "192.0.2.0/24", "settings");
  await daemon.must("network", "create", "-d", driver, "-o", "parent=eth0", "--subnet", "192.0.2.0/24", "--subnet", "2001:db8::/64", "lan");
  await wiki.asleep("pause");
  for (const address of [HOST4, HOST6]) expect(await call(outside, address, "tcp", 1, 8080)).toEqual(["ConnectionRefusedError"]);
  expect(await wiki.states()).toEqual(["asleep"]);
});

it("is woken by relayed IPv6 clients only if they are the host's own, or in --wake-by", async () => {
  const { daemon, host, outside } = world;
  await daemon.must("network", "create", "--subnet", "10.80.1.0/24", "shop");
  await daemon.must("service", "create", "--network", "shop", "-p", `8080:${PORT}`, "-p", `8080:${PORT}/udp`, "wiki");
  await wiki.addMember(0);
  await wiki.asleep("pause");
  expect(await askBriefly(outside, HOST6, 8080, "udp")).not.toMatch(/^\d+ /);
  expect([await call(outside, HOST6, "tcp", 1, 8080), await wiki.states()]).toEqual([["ConnectionResetError"], ["asleep"]]);
  expect(await call(host, HOST6, "udp", 1, 8080)).toEqual([expect.stringMatching(/ 0$/)]);
  await expect.poll(() => call(outside, HOST6, "tcp", 1, 8080)).toEqual([expect.stringMatching(/ 0$/)]);
  await daemon.must("service", "update", "--wake-by", OUTSIDE6, "wiki");
  await wiki.asleep("pause");
  expect(await call(outside, HOST6, "tcp", 1, 8080)).toEqual([expect.stringMatching(/ 0$/)]);
});

it("keeps sleeping while the daemon is killed, and the next one finishes waking it", async () => {
  const { daemon } = world;
  const held = join(daemon.stateDir, "held");
  const reader = await wiki.create("-e", `HELD=${held}`);
  // Nothing answers ARP while the daemon is dead, and the kernel would give up on the TCP clients after 3 s.
  await reader.ip(`neighbor replace ${VIP4} lladdr ${VIP_MAC} dev eth0 nud permanent`);
  await wiki.asleep();
  await daemon.killWeft();
  await daemon.start();
  expect(await wiki.states()).toEqual(["asleep"]);
  // The member can't finish waking before the second crash.
  writeFileSync(held, "");
  // One datagram, so that it is waiting when the member wakes. Its sender doesn't repeat it.
  const datagram = call(reader, VIP6, "udp");
  await eventually("it wakes", () => daemon.log.includes("a member of a service wakes"));
  const answers = call(reader, VIP4, "tcp", 20);
  await daemon.killWeft();
  await daemon.start();
  rmSync(held);
  expect([await answers, await datagram]).toEqual([answersLike(await answers, 20), answersLike(await answers, 1)]);
  await eventually("no datagram is saved", () => !existsSync(waitingPath(flowsPath(daemon.socket))));
  expect((await daemon.must("logs", wiki.member)).match(/listening/g)).toHaveLength(2);
});

it("keeps clients waiting for a member that was woken at a port which it doesn't use", async () => {
  const { daemon, lab } = world;
  const held = join(daemon.stateDir, "held-unused-port");
  const reader = await wiki.create("-e", `HELD=${held}`);
  await wiki.asleep();
  writeFileSync(held, "");
  lab.background(reader, [...PYTHON, `import socket; socket.create_connection(("${VIP4}", 9))`]);
  await eventually("the member's program runs", async () => (await daemon.json("inspect", wiki.member))[0].State.Running);
  const program = `
import socket, time
s = socket.socket(); s.setblocking(False); s.connect_ex(("${VIP4}", ${PORT}))
time.sleep(0.5); print("error", s.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR), flush=True)
s.settimeout(40); s.send(b"answered"); print(s.recv(999).decode())`;
  const client = lab.background(reader, [...PYTHON, program]);
  expect((await client.until(/error (\d+)/))[1]).toBe("0");
  rmSync(held);
  await client.until(/answered/);
});

it("warns of a slow start until the member listens", async () => {
  const { daemon } = world;
  const held = join(daemon.stateDir, "held");
  const reader = await wiki.create("-e", `HELD=${held}`);
  await wiki.asleep();
  await daemon.must("service", "update", "--wake-timeout", "1s", "wiki");
  writeFileSync(held, "");
  expect(await call(reader, VIP4)).toEqual(["ConnectionRefusedError"]);
  await eventually("it warns", async () => /didn't listen on 5000\/tcp within 1 s.*raise --wake-timeout/.test(await daemon.must("status")));
  rmSync(held);
  await eventually("the warning is gone", async () => !(await daemon.must("status")).includes(wiki.member));
});

it.each(["stop", "rm -f"])("leaves no process and no sleeper after weft %s", async (command) => {
  const { daemon } = world;
  const reader = await wiki.create();
  const pid = await wiki.shim();
  await wiki.asleep();
  expect(existsSync(`/proc/${pid}/exe`)).toBe(true);
  const listed = (status: string): Promise<string> => daemon.must("ps", "-f", `status=${status}`, "--format", "{{.Name}} {{.Status}}");
  expect([await listed("asleep"), await listed("exited")]).toEqual([expect.stringMatching(`^${wiki.member} Asleep `), ""]);
  expect(await daemon.json("inspect", wiki.member)).toMatchObject([{ State: { Status: "asleep", Running: false } }]);
  expect((await daemon.cli(["rm", wiki.member])).stderr).toContain(`run \`weft stop ${wiki.member}\` first, or force remove`);
  await daemon.must(...command.split(" "), wiki.member);
  await eventually("the shim has ended", () => !existsSync(`/proc/${pid}/exe`));
  expect(await wiki.states()).toEqual(command === "stop" ? ["ended"] : []);
  expect(await call(reader, VIP4)).toEqual(["ConnectionRefusedError"]);
});

it("refuses settings that can't work, and warns of members that stay awake", async () => {
  const { daemon } = world;
  await daemon.must("network", "create", ...dual(1), "shop");
  const create = (...flags: string[]) => daemon.cli(["service", "create", "--network", "shop", ...flags, "wiki"]);
  for (const [flags, text] of [
    [["--sleep", "10m,freeze"], "write 10m or 10m,pause"],
    [["--sleep", "0"], "use at least 1s"],
    [["--wake-by", "all"], "add --sleep"],
    [["--sleep", "10m", "--wake-by", "lan"], 'invalid --wake-by "lan"'],
    [["--sleep", "10m", "--wake-timeout", "1h"], "use 1s to 10m"],
    [["--sleep", "10m", "--endpoint-mode", "dnsrr"], "dnsrr can't sleep"],
  ] as const)
    expect((await create(...flags)).stderr).toContain(text);
  expect((await create("--sleep", "10m", "--wake-by", "192.0.2.2,fd00::/8")).code).toBe(0);
  await daemon.must("sandbox", "create", "--service", "wiki", "plain");
  expect(await daemon.json("service", "inspect", "wiki")).toMatchObject([
    {
      Sleep: { AfterMs: 600_000, Way: "stop", WakeTimeoutMs: 30_000, WakeBy: ["192.0.2.2/32", "fd00::/8"] },
      Warnings: expect.arrayContaining([expect.stringContaining("member plain stays awake")]),
    },
  ]);
});
