// Services that sleep, on the real kernel: who wakes them, what their clients get, and what survives the daemon.
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { flowsPath, waitingPath } from "../../src/config/defaults.ts";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import { eventually } from "../support/daemon.ts";
import type { Host } from "../support/hosts.ts";
import { answersLike, call, fallenAsleep, membersOf, PORT, startMember } from "../support/sleep/sleepers.ts";
import { askBriefly, dual, HOST4, HOST6, OUTSIDE4, OUTSIDE6, PYTHON, useRoutedHost } from "../support/topologies/routed-host.ts";

const world = useRoutedHost("file");
const [VIP4, VIP6] = ["10.80.1.100", "fd00:80:1::100"];

/** Each test's member has its own name, by which its lines in the log are found. */
let member = "";
let members = 0;

/** Creates service wiki with a member that takes 0.3 s to start, and returns a client. */
async function wiki(...flags: string[]): Promise<Host> {
  const { daemon } = world;
  await daemon.must("network", "create", ...dual(1), "shop");
  await daemon.must("service", "create", "--network", `shop,ip=${VIP4},ip6=${VIP6}`, "-p", `8080:${PORT}`, "wiki");
  await daemon.must("sandbox", "create", "--network", "shop", "reader");
  member = `wiki-${++members}`;
  await startMember(daemon, "wiki", member, 0.3, ...flags);
  return await daemon.enter("reader");
}

/** Lets the member fall asleep once. Otherwise it might do so again between two clients on a busy machine. */
async function asleep(mode = "stop"): Promise<void> {
  const { daemon } = world;
  await daemon.must("service", "update", "--sleep", `1s,${mode}`, "wiki");
  await fallenAsleep(daemon, member);
  await daemon.must("service", "update", "--sleep", `1h,${mode}`, "wiki");
}

const pidOf = async (): Promise<number> => (await world.daemon.sandbox(member)).program!.pid;
const shimOf = async (): Promise<string> => /^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${await pidOf()}/status`, "utf8"))![1]!;
const events = (): Promise<string> => world.daemon.must("events", "--since", "10m", "--until", "0s", "--filter", "service=wiki");
const states = async (): Promise<string[]> => (await membersOf(world.daemon, "wiki")).map(({ State }) => State);

/** Starts a client that stays connected. `sends`: it exchanges data all the time. Otherwise it does once for each SIGUSR1. */
async function connected(from: Host, sends: boolean) {
  const program = `
import signal, socket, time
s = socket.create_connection(("${VIP4}", ${PORT}))
for option in socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL: s.setsockopt(socket.IPPROTO_TCP, option, 1)
s.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
def ask(word): s.send(word); print(s.recv(999).decode(), flush=True)
signal.signal(signal.SIGUSR1, lambda *_: ask(b"again"))
ask(b"first")
while True:
    began = time.monotonic()
    time.sleep(0.1)
    if time.monotonic() > began + 2: print("stalled", flush=True)
    if ${sends ? "True" : "False"}: ask(b"more")`;
  const client = world.lab.background(from, [...PYTHON, program]);
  await client.until(/first/);
  return client;
}

it("stops an idle member, and starts it as it was for 200 clients of TCP and of UDP", async () => {
  const { daemon } = world;
  const reader = await wiki("-e", "WORD=kept");
  const first = await pidOf();
  await asleep();
  expect(existsSync(`/proc/${first}`)).toBe(false);
  expect(await daemon.must("service", "ls")).toMatch(/wiki +vip +0\/1, 1 asleep for \d+s /);
  for (const [address, kind] of [
    [VIP4, "tcp"],
    [VIP6, "udp"],
  ] as const) {
    await asleep();
    const answers = await call(reader, address, kind, 200);
    expect(answers[0]).toMatch(/^\d+ kept \/\S* 0$/);
    expect(answers).toEqual(answersLike(answers, 200));
  }
  expect((await daemon.must("logs", member)).match(/listening/g)).toHaveLength(3);
  expect(await events()).toMatch(/member serving .*wokenBy=reader/);
  await daemon.law();
});

it("stays awake for data, but not for idle connections or health checks, and continues from a pause when data comes", async () => {
  const { daemon } = world;
  const reader = await wiki();
  // The connections are older than the setting, so the engine hasn't seen them begin.
  const [pool, talker] = [await connected(reader, false), await connected(reader, true)];
  await daemon.must("service", "update", "--sleep", "3s,pause", "--health", `tcp:${PORT}`, "--health-interval", "100ms", "wiki");
  const before = talker.stdout.split("more").length;
  await eventually("the client has talked for 5 s", () => talker.stdout.split("more").length > before + 50);
  await expect.poll(() => membersOf(daemon, "wiki")).toMatchObject([{ State: "serving", Sleep: "kept awake by reader" }]);
  // If the client had to wait for a CPU, the member was right to sleep.
  const hasSlept = new RegExp(`member asleep .*name=${member}\\b`).test(await events());
  expect(hasSlept && !talker.stdout.includes("stalled")).toBe(false);
  await talker.end();
  await asleep("pause");
  expect(await events()).toMatch(new RegExp(`member asleep .*lastClient=reader.*name=${member}`));
  const pid = await pidOf();
  await expect.poll(() => readFileSync(`/proc/${pid}/status`, "utf8")).toMatch(/State:\s+T/);
  process.kill(pool.pid, "SIGUSR1");
  await pool.until(new RegExp(`${pid} .*again`));
  await asleep("pause");
  expect(await call(reader, VIP4)).toEqual([expect.stringMatching(`^${pid} `)]);
  await asleep("pause");
  await daemon.must("service", "update", "--no-sleep", "wiki");
  await expect.poll(states).toEqual(["serving"]);
});

it("stays awake while a client waits for its answer", async () => {
  const { daemon, lab } = world;
  const reader = await wiki();
  const program = `
import socket, time
s = socket.create_connection(("${VIP6}", ${PORT}))
s.send(b"first"); s.recv(999); time.sleep(0.1)
s.send(b"slow"); print("sent", flush=True); print(s.recv(999).decode(), flush=True); time.sleep(999)`;
  const client = lab.background(reader, [...PYTHON, program]);
  await client.until(/sent/);
  await daemon.must("service", "update", "--sleep", "1s", "wiki");
  await client.until(/slow/);
  // The connection is still open.
  await fallenAsleep(daemon, member);
});

it("stays awake while it has data for a client that doesn't read, until that client is gone", async () => {
  const { daemon, lab } = world;
  const reader = await wiki();
  // The second film is never read.
  const program = `
import socket, time
s = socket.create_connection(("${VIP4}", ${PORT}))
s.send(b"film"); s.recv(1, socket.MSG_PEEK); print("paused", flush=True); time.sleep(6)
print("got", len(s.recv(16 << 20, socket.MSG_WAITALL)), flush=True)
s.send(b"film"); s.recv(1); print("again", flush=True); time.sleep(999)`;
  const client = lab.background(reader, [...PYTHON, program]);
  await client.until(/paused/);
  await daemon.must("service", "update", "--sleep", "1s", "wiki");
  await client.until(/again/);
  expect(client.stdout).toContain(`got ${16 << 20}`);
  await reader.ip(`route add blackhole ${VIP4}/32`);
  await eventually("it sleeps", async () => (await states())[0] === "asleep", 60_000);
});

it("is woken at its published port by the host, and by outside clients only with --wake-by", async () => {
  const { daemon, host, outside } = world;
  await wiki();
  const { stderr } = await daemon.cli(["service", "update", "--sleep", "1h", "wiki"]);
  expect(stderr).toMatch(/port 8080 refuses connections from other machines: .*`weft service update --wake-by \S+ wiki`/);
  await asleep("pause");
  expect(await call(outside, HOST4, "tcp", 1, 8080)).toEqual(["ConnectionRefusedError"]);
  await expect.poll(async () => (await membersOf(daemon, "wiki"))[0]!.Sleep).toContain(`refused ${OUTSIDE4}: see --wake-by`);
  expect([await states(), (await daemon.drops())["wake-denied"]]).toEqual([["asleep"], 1]);
  expect(await call(host, "127.0.0.1", "tcp", 1, 8080)).toEqual([expect.stringMatching(/ 0$/)]);
  await daemon.must("service", "update", "--wake-by", "192.0.2.0/24", "wiki");
  await asleep("pause");
  expect(await daemon.must("service", "ps", "wiki")).not.toContain("refused");
  expect(await call(outside, HOST4, "tcp", 1, 8080)).toEqual([expect.stringMatching(/ 0$/)]);
  await expect.poll(() => daemon.log).toContain(`"by":"${OUTSIDE4}"`);
});

it.each(["macvlan", "ipvlan"])("isn't woken by other machines in the subnet of a %s network", async (driver) => {
  const { daemon, outside } = world;
  await wiki();
  await daemon.must("network", "create", "--config-only", "--subnet", "192.0.2.0/24", "settings");
  await daemon.must("network", "create", "-d", driver, "-o", "parent=eth0", "--subnet", "192.0.2.0/24", "--subnet", "2001:db8::/64", "lan");
  await asleep("pause");
  for (const address of [HOST4, HOST6]) expect(await call(outside, address, "tcp", 1, 8080)).toEqual(["ConnectionRefusedError"]);
  expect(await states()).toEqual(["asleep"]);
});

it("is woken by relayed IPv6 clients only if they are the host's own, or in --wake-by", async () => {
  const { daemon, host, outside } = world;
  await daemon.must("network", "create", "--subnet", "10.80.1.0/24", "shop");
  await daemon.must("service", "create", "--network", "shop", "-p", `8080:${PORT}`, "-p", `8080:${PORT}/udp`, "wiki");
  member = `wiki-${++members}`;
  await startMember(daemon, "wiki", member, 0);
  await asleep("pause");
  expect(await askBriefly(outside, HOST6, 8080, "udp")).not.toMatch(/^\d+ /);
  expect([await call(outside, HOST6, "tcp", 1, 8080), await states()]).toEqual([["ConnectionResetError"], ["asleep"]]);
  expect(await call(host, HOST6, "udp", 1, 8080)).toEqual([expect.stringMatching(/ 0$/)]);
  await expect.poll(() => call(outside, HOST6, "tcp", 1, 8080)).toEqual([expect.stringMatching(/ 0$/)]);
  await daemon.must("service", "update", "--wake-by", OUTSIDE6, "wiki");
  await asleep("pause");
  expect(await call(outside, HOST6, "tcp", 1, 8080)).toEqual([expect.stringMatching(/ 0$/)]);
});

it("keeps sleeping while the daemon is killed, and the next one finishes waking it", async () => {
  const { daemon } = world;
  const held = join(daemon.stateDir, "held");
  const reader = await wiki("-e", `HELD=${held}`);
  // Nothing answers ARP while the daemon is dead, and the kernel would give up on the TCP clients after 3 s.
  await reader.ip(`neighbor replace ${VIP4} lladdr ${VIP_MAC} dev eth0 nud permanent`);
  await asleep();
  await daemon.killWeft();
  await daemon.start();
  expect(await states()).toEqual(["asleep"]);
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
  expect((await daemon.must("logs", member)).match(/listening/g)).toHaveLength(2);
});

it("keeps clients waiting for a member that was woken at a port which it doesn't use", async () => {
  const { daemon, lab } = world;
  const held = join(daemon.stateDir, "held-unused-port");
  const reader = await wiki("-e", `HELD=${held}`);
  await asleep();
  writeFileSync(held, "");
  lab.background(reader, [...PYTHON, `import socket; socket.create_connection(("${VIP4}", 9))`]);
  await eventually("the member's program runs", async () => (await daemon.json("inspect", member))[0].State.Running);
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

it("refuses clients at once if the program ends when it wakes, says why, and starts it again for later ones", async () => {
  const { daemon } = world;
  const broken = join(daemon.stateDir, "broken");
  const reader = await wiki("-e", `BROKEN=${broken}`);
  await asleep();
  writeFileSync(broken, "");
  expect(await call(reader, VIP4)).toEqual(["ConnectionRefusedError"]);
  expect(await daemon.must("status")).toMatch(new RegExp(`member ${member} of service wiki .*its program has exited`));
  expect(await daemon.must("logs", member)).toContain("broken");
  rmSync(broken);
  await eventually("it may be woken again", async () => (await states())[0] === "asleep");
  expect(await call(reader, VIP4)).toEqual([expect.stringMatching(/ 0$/)]);
  expect(await daemon.must("status")).not.toContain(member);
  // Now that it is awake, its end is final.
  const [pid, shim] = [await pidOf(), await shimOf()];
  process.kill(pid, "SIGKILL");
  await eventually("the shim has ended", () => !existsSync(`/proc/${shim}/exe`));
});

it("warns of a slow start until the member listens", async () => {
  const { daemon } = world;
  const held = join(daemon.stateDir, "held");
  const reader = await wiki("-e", `HELD=${held}`);
  await asleep();
  await daemon.must("service", "update", "--wake-timeout", "1s", "wiki");
  writeFileSync(held, "");
  expect(await call(reader, VIP4)).toEqual(["ConnectionRefusedError"]);
  await eventually("it warns", async () => /didn't listen on 5000\/tcp within 1 s.*raise --wake-timeout/.test(await daemon.must("status")));
  rmSync(held);
  await eventually("the warning is gone", async () => !(await daemon.must("status")).includes(member));
});

it.each(["stop", "rm -f"])("leaves no process and no sleeper after weft %s", async (command) => {
  const { daemon } = world;
  const reader = await wiki();
  const pid = await shimOf();
  await asleep();
  expect(existsSync(`/proc/${pid}/exe`)).toBe(true);
  const listed = (status: string): Promise<string> => daemon.must("ps", "-f", `status=${status}`, "--format", "{{.Name}} {{.Status}}");
  expect([await listed("asleep"), await listed("exited")]).toEqual([expect.stringMatching(`^${member} Asleep `), ""]);
  expect(await daemon.json("inspect", member)).toMatchObject([{ State: { Status: "asleep", Running: false } }]);
  expect((await daemon.cli(["rm", member])).stderr).toContain(`run \`weft stop ${member}\` first, or force remove`);
  await daemon.must(...command.split(" "), member);
  await eventually("the shim has ended", () => !existsSync(`/proc/${pid}/exe`));
  expect(await states()).toEqual(command === "stop" ? ["ended"] : []);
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
