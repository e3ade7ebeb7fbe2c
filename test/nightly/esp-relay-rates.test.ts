// How TCP shares a relay's limit: one pair of hosts has all 50 Mbit/s, and two have half of them each.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as wait } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterEach, beforeEach, expect, it } from "vitest";
import { type End, RelayedEnds } from "../support/encryption/relayed-ends.ts";

const STREAM = fileURLToPath(new URL("../support/traffic/stream.py", import.meta.url));
const MBIT = 50;
/** TCP has found its rate after some seconds. */
const [WARM_MS, MEASURED_MS] = [3000, 15_000];

let hosts: RelayedEnds;
const programs: ChildProcess[] = [];

beforeEach(async () => {
  hosts = new RelayedEnds("rat", new Array<End>(3).fill({ by: 4, names: 4 }));
  await hosts.start(MBIT);
});
afterEach(async () => {
  for (const program of programs.splice(0)) {
    program.kill("SIGKILL");
    if (program.exitCode === null && program.signalCode === null) await once(program, "exit");
  }
  await hosts.stop();
});

/** Runs stream.py in the sandbox of an end until the test is over. */
function run(end: number, ...args: string[]): ChildProcess {
  const argv = [`--net=${hosts.namespaces.path(`s${end}`)}`, "python3", STREAM, ...args];
  const program = spawn("nsenter", argv, { stdio: ["ignore", "pipe", "inherit"] });
  programs.push(program);
  return program;
}

/** Sends more to another end than the test will see. */
const send = (to: number): ChildProcess => run(0, "send", hosts.inner(to), "5001", "1000000000000");

/** What the relay passes on from end 0 to the two others, in Mbit/s. */
async function rates(): Promise<number[]> {
  const read = async (): Promise<number[]> => {
    const entries = await hosts.relay.dumpRelays();
    return [1, 2].map((end) => Number(entries.find(({ spi }) => spi === hosts.spi(0, end))!.bytes));
  };
  await wait(WARM_MS);
  const began = performance.now();
  const before = await read();
  await wait(MEASURED_MS);
  const after = await read();
  const elapsedMs = performance.now() - began;
  return after.map((bytes, i) => Math.round(((bytes - before[i]!) * 8) / 1000 / elapsedMs));
}

it("gives one connection all of it, and two about half each, and answers pings meanwhile", async () => {
  for (const end of [1, 2]) await once(run(end, "serve", "4", "5001").stdout!, "data");
  send(1);
  const alone = await rates();
  send(2);
  const both = await rates();
  const pings = await hosts.namespaces.ping("s0", hosts.inner(1), 50, 0.1);
  console.log(`alone: ${alone[0]} Mbit/s, together: ${both.join(" and ")}, pings: ${pings.received} of ${pings.sent}`);
  expect(alone[0]).toBeGreaterThan(0.85 * MBIT);
  expect(alone[0]).toBeLessThan(1.05 * MBIT);
  for (const one of both) expect(Math.abs(one - MBIT / 2)).toBeLessThan(0.15 * MBIT);
  expect(pings.received).toBeGreaterThan(45);
});
