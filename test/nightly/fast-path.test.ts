// Known flows for longer than a minute, after which the engine judges each one again, and while they change their path ten times a second.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { NumberedFlow } from "../support/traffic/arrivals.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";

const lab = new Lab();
const ADDRESSES = { a: "10.84.0.11", b: "10.84.0.12", c: "10.84.0.13", d: "10.84.0.14" } as const;
const MINUTE = 60_000;
let daemon: Daemon;
let a: Host;
let b: Host;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"));
  await daemon.must("network", "create", "--subnet", "10.84.0.0/24", "lab");
  for (const [name, ip] of Object.entries(ADDRESSES)) await daemon.must("sandbox", "create", "--network", `lab,ip=${ip}`, name);
  [a, b] = (await daemon.enterAll("a", "b")) as [Host, Host];
  await servers(lab, b);
});
afterAll(() => lab.dispose());

/** Disturbs two other sandboxes of the network, which takes all of its flows back, ten times a second. Returns how often. */
async function whilePathsChange(work: Promise<unknown>): Promise<number> {
  let isOver = false;
  const ended = work.finally(() => {
    isOver = true;
  });
  let changes = 0;
  for (; !isOver; changes += 2) {
    const request = { from: [{ name: "c" }], to: [{ name: "d" }], cut: true, durationMs: MINUTE };
    for await (const _ of daemon.api.stream("fault", "Add", request)) break;
    await pause(80);
    await daemon.api.call("fault", "Remove", { all: true });
    await pause(80);
  }
  await ended;
  return changes;
}

// The engine takes a flow back that has more than 20,000 datagrams a second (BURST_MAX in native/bpf/forward.c).
test.each([
  [1000, "kernel"],
  [10_000, "kernel"],
  [100_000, "engine"],
])("%i datagrams a second: none arrives twice, and the %s forwards most", async (rate, forwarder) => {
  const flow = await NumberedFlow.start(daemon, a, b, ADDRESSES.b, rate);
  await whilePathsChange(pause(5000));
  const arrivals = await flow.end();
  expect(arrivals.doubled).toBe(0);
  expect(arrivals.forwarded).toBeGreaterThan(0);
  expect(arrivals.forwarded > arrivals.received / 2 ? "kernel" : "engine").toBe(forwarder);
});

test("TCP sends few segments again", async () => {
  const sentAgain = async (): Promise<number> => Number(/TcpRetransSegs +(\d+)/.exec(await a.must(["nstat", "-az", "TcpRetransSegs"]))![1]);
  const before = await sentAgain();
  const changes = await whilePathsChange(transfer(a, ADDRESSES.b, 3000));
  expect(((await sentAgain()) - before) / changes).toBeLessThan(1000);
});

test("a flow lasts longer than a minute without a loss", { timeout: 3 * MINUTE }, async () => {
  const flow = await NumberedFlow.start(daemon, a, b, ADDRESSES.b, 1000);
  await pause(1.2 * MINUTE);
  expect(await flow.end()).toMatchObject({ lost: 0, doubled: 0 });
});
