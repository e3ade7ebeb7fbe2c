// What keeps a member awake, and when a failed one may be woken again. These cases wait for the real timers. test/e2e/sleep.test.ts has
// the others.
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import type { Host } from "../support/hosts.ts";
import { call, fallenAsleep, membersOf, PORT } from "../support/sleep/sleepers.ts";
import { VIP4, VIP6, Wiki } from "../support/sleep/wiki.ts";
import { PYTHON, useRoutedHost } from "../support/topologies/routed-host.ts";

const world = useRoutedHost("file");
const wiki = new Wiki(world);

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

it("stays awake for data, but not for idle connections or health checks, and continues from a pause when data comes", async () => {
  const { daemon } = world;
  const reader = await wiki.create();
  // The connections are older than the setting, so the engine hasn't seen them begin.
  const [pool, talker] = [await connected(reader, false), await connected(reader, true)];
  await daemon.must("service", "update", "--sleep", "3s,pause", "--health", `tcp:${PORT}`, "--health-interval", "100ms", "wiki");
  const before = talker.stdout.split("more").length;
  await eventually("the client has talked for 5 s", () => talker.stdout.split("more").length > before + 50);
  await expect.poll(() => membersOf(daemon, "wiki")).toMatchObject([{ State: "serving", Sleep: "kept awake by reader" }]);
  // If the client had to wait for a CPU, the member was right to sleep.
  const hasSlept = new RegExp(`member asleep .*name=${wiki.member}\\b`).test(await wiki.events());
  expect(hasSlept && !talker.stdout.includes("stalled")).toBe(false);
  await talker.end();
  await wiki.asleep("pause");
  expect(await wiki.events()).toMatch(new RegExp(`member asleep .*lastClient=reader.*name=${wiki.member}`));
  const pid = await wiki.pid();
  await expect.poll(() => readFileSync(`/proc/${pid}/status`, "utf8")).toMatch(/State:\s+T/);
  process.kill(pool.pid, "SIGUSR1");
  await pool.until(new RegExp(`${pid} .*again`));
  await wiki.asleep("pause");
  expect(await call(reader, VIP4)).toEqual([expect.stringMatching(`^${pid} `)]);
  await wiki.asleep("pause");
  await daemon.must("service", "update", "--no-sleep", "wiki");
  await expect.poll(() => wiki.states()).toEqual(["serving"]);
});

it("stays awake while a client waits for its answer", async () => {
  const { daemon, lab } = world;
  const reader = await wiki.create();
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
  await fallenAsleep(daemon, wiki.member);
});

it("stays awake while it has data for a client that doesn't read, until that client is gone", async () => {
  const { daemon, lab } = world;
  const reader = await wiki.create();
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
  await eventually("it sleeps", async () => (await wiki.states())[0] === "asleep", 60_000);
});

it("refuses clients at once if the program ends when it wakes, says why, and starts it again for later ones", async () => {
  const { daemon } = world;
  const broken = join(daemon.stateDir, "broken");
  const reader = await wiki.create("-e", `BROKEN=${broken}`);
  await wiki.asleep();
  writeFileSync(broken, "");
  expect(await call(reader, VIP4)).toEqual(["ConnectionRefusedError"]);
  expect(await daemon.must("status")).toMatch(new RegExp(`member ${wiki.member} of service wiki .*its program has exited`));
  expect(await daemon.must("logs", wiki.member)).toContain("broken");
  rmSync(broken);
  await eventually("it may be woken again", async () => (await wiki.states())[0] === "asleep");
  expect(await call(reader, VIP4)).toEqual([expect.stringMatching(/ 0$/)]);
  expect(await daemon.must("status")).not.toContain(wiki.member);
  // Now that it is awake, its end is final.
  const [pid, shim] = [await wiki.pid(), await wiki.shim()];
  process.kill(pid, "SIGKILL");
  await eventually("the shim has ended", () => !existsSync(`/proc/${shim}/exe`));
});
