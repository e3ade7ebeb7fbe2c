// Faults under kills, and their figures against tcpdump on both sides.
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";

const KILLS = 100;
const lab = new Lab();
let host: Host;
let daemon: Daemon;
let inside: Host[];
let address = "";

beforeAll(async () => {
  host = await lab.host("h");
  daemon = await Daemon.start(lab, host);
  await daemon.must("network", "create", "--subnet", "10.87.0.0/24", "lab");
  for (const name of ["a", "b"]) await daemon.must("sandbox", "create", "--network", "lab", name);
  await look();
});
afterAll(async () => {
  await daemon?.law();
  await lab.dispose();
});

async function look(): Promise<void> {
  inside = await daemon.enterAll("a", "b");
  address = (await daemon.json("inspect", "b"))[0].NetworkSettings.Networks.lab.IPAddress;
}

const fault = (...args: string[]): Background => lab.background(host, [WEFT, "--socket", daemon.socket, "fault", ...args]);
const listed = async (): Promise<number> => (await daemon.api.call("fault", "List", {})).faults.length;

/** Each fault ends within five seconds, and a reaches b. */
async function isWhole(): Promise<void> {
  const killedAt = Date.now();
  await eventually("no fault is left", async () => (await listed()) === 0);
  expect(await inside[0]!.reaches(address, [], 1)).toBe(true);
  expect(Date.now() - killedAt).toBeLessThan(5000);
}

test("no fault outlives its command or its test, however early they are killed", { timeout: 600_000 }, async () => {
  const test = `import subprocess, sys, time
with subprocess.Popen(sys.argv[1:], stdin=subprocess.PIPE): time.sleep(99)`;
  for (let kill = 0; kill < KILLS; kill++) {
    const command = [WEFT, "--socket", daemon.socket, "fault", "partition", "a", "b"];
    const killed = kill % 2 === 0 ? fault("partition", "a", "b") : lab.background(host, ["python3", "-c", test, ...command]);
    // From before the fault begins until after that.
    const waitsMs = (kill * 600) / KILLS;
    await Promise.race([killed.ended, new Promise((resolve) => setTimeout(resolve, waitsMs))]);
    process.kill(killed.pid, "SIGKILL");
    await killed.ended;
    await isWhole();
  }
});

test("no fault outlives the daemon", { timeout: 300_000 }, async () => {
  for (let kill = 0; kill < 5; kill++) {
    const command = fault("partition", "a", "b");
    await command.until(/^\d+\n/);
    await daemon.killWeft();
    expect(await command.ended).toBe(1);
    await daemon.start();
    await look();
    await isWhole();
  }
});

/** The faults affect only the first port. The second shows what the engine and a busy machine add anyway. */
const FAULTY = 9;
const CONTROL = 10;
const SEND = `import socket, sys, time
out = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
for n in range(int(sys.argv[2])):
    for port in (${FAULTY}, ${CONTROL}): out.sendto(bytes(1 + n), (sys.argv[1], port))
    time.sleep(0.001)`;

/** Milliseconds for each datagram to a port, by its length. */
type Times = (port: number) => Map<number, number>;

/** When each datagram passes the sandbox's interface. */
async function watch(where: Host): Promise<{ readonly dump: Background; readonly times: Times }> {
  const filter = `udp dst portrange ${FAULTY}-${CONTROL}`;
  const dump = where.background(["tcpdump", "-i", "eth0", "-n", "-l", "-tt", "-s", "96", "-B", "16384", "--immediate-mode", filter]);
  await dump.until(/listening on/);
  const times: Times = (port) => {
    const lines = dump.stdout.matchAll(new RegExp(String.raw`^(\d+\.\d+) .*\.${port}: UDP, length (\d+)$`, "gm"));
    return new Map([...lines].map(([, at, length]) => [Number(length), Number(at) * 1000]));
  };
  return { dump, times };
}

/** Sends datagrams of 1 to 1400 bytes from a to b under a fault. Returns how much later each of those that arrive does so. */
async function measure(...args: string[]): Promise<Times> {
  const command = fault("add", "--from", "a", "--to", "b", "--port", String(FAULTY), ...args);
  await command.until(/^\d+\n/);
  const [sent, received] = [await watch(inside[0]!), await watch(inside[1]!)];
  await inside[0]!.must(["python3", "-c", SEND, address, "1400"]);
  await eventually("all were sent", async () => sent.times(CONTROL).size === 1400);
  await new Promise((resolve) => setTimeout(resolve, 1000)); // the last one is on its way for at most 200 ms
  await Promise.all([sent.dump.end("SIGINT"), received.dump.end("SIGINT"), command.end("SIGINT")]);
  return (port) => {
    const begun = sent.times(port);
    return new Map([...received.times(port)].map(([length, at]) => [length, at - begun.get(length)!]));
  };
}

test.each([1, 20, 200])("a delay of %i ms is one", { timeout: 120_000 }, async (ms) => {
  const times = await measure("--delay", `${ms}ms`);
  const sorted = (port: number): number[] => [...times(port).values()].sort((one, other) => one - other);
  const late = sorted(FAULTY);
  const control = sorted(CONTROL);
  expect([late.length, control.length]).toEqual([1400, 1400]);
  expect(late[0]).toBeGreaterThanOrEqual(ms);
  const figures = (all: number[]): string => `median ${all[700]!.toFixed(2)}, 99 % within ${all[1386]!.toFixed(2)} ms`;
  console.log(`delay of ${ms} ms: ${figures(late)}; without: ${figures(control)}`);
  // A busy machine only adds time, so the quickest twentieth shows the precision of the engine.
  expect(late[70]! - ms).toBeLessThan(1);
  // A delayed datagram waits for a CPU twice, so its median is compared with twice the upper quartile of the others.
  expect(late[700]! - ms - 2 * control[1050]!).toBeLessThan(1);
});

test("the same seed loses the same datagrams, and another one others", { timeout: 120_000 }, async () => {
  const arriving = async (seed: string): Promise<number[]> => [...(await measure("--loss", "10%", "--seed", seed))(FAULTY).keys()];
  const first = await arriving("3");
  expect(Math.abs(1400 - first.length - 140)).toBeLessThan(50);
  expect(await arriving("3")).toEqual(first);
  expect(await arriving("4")).not.toEqual(first);
});
