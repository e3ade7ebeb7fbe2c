// What do 200 sleeping services cost, and how long does the first client of each wait? The members are echo servers that start within a
// millisecond, so the wait is Weft's. Each client sends one datagram and never repeats it, so every loss shows.
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { inNamespace } from "../scripts/lab/netns.ts";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { SENDER } from "./child.ts";
import { processSeconds } from "./cpu.ts";
import { createSandbox, each, type Fleet, makeFleet, namesOf } from "./fleet.ts";
import { median, p99 } from "./statistics.ts";
import { weft } from "./topology.ts";

export const subjects = ["stop", "pause"];

export const metrics = {
  wakeMs: { title: "until the first answer of a sleeping service, median", unit: "ms", digits: 1 },
  wakeP99Ms: { title: "the same, p99", unit: "ms", digits: 1 },
  lost: { title: "first datagrams without an answer, of 200", unit: "", digits: 0 },
  asleepPercent: { title: "the daemon while all of them sleep", unit: "% of a core", digits: 2 },
  awakePercent: { title: "the daemon with the same services without --sleep", unit: "% of a core", digits: 2 },
};

const SERVICES = namesOf(200, "echo");
const PORT = "7805";
const CALM_MS = 5000;
const CHANGED_MS = 60_000;
const IDLE_MS = 20_000;

export type Sleepers = Fleet & { caller: string; vips: string[] };

let sleepers: Sleepers | undefined;

async function prepare(): Promise<Sleepers> {
  const fleet = await makeFleet("sleep");
  const vips: string[] = [];
  await each(SERVICES, 2, async (name) => {
    const { service } = await fleet.client.call("service", "Create", { name, networks: [{ network: "bench-0" }] });
    vips.push(service!.networks[0]!.ipv4);
    // The server ends with its input.
    await weft("fleet-sleep", ["run", "-d", "-i", "--service", name, "--", SENDER, "echo", "0.0.0.0", PORT]);
  });
  return { ...fleet, caller: await createSandbox(fleet.client, "caller-0"), vips };
}

async function idlePercent({ daemon }: Fleet) {
  await wait(CALM_MS);
  const before = processSeconds(daemon);
  await wait(IDLE_MS);
  return (100_000 * (processSeconds(daemon) - before)) / IDLE_MS;
}

/** Changes all services, and waits until their members have the state. */
async function change({ client }: Fleet, change: object, state: string) {
  for (const service of SERVICES) await client.call("service", "Update", { service, ...change });
  const isDone = async () => {
    const { services } = await client.call("service", "List", { brief: true });
    return services.every((one) => one.members[0]?.state === state);
  };
  for (const deadline = Date.now() + CHANGED_MS; !(await isDone()); await wait(500))
    if (Date.now() > deadline) throw new StepError(`not all members are ${state} after ${CHANGED_MS / 1000} s`);
}

export async function measure(mode: string): Promise<Record<keyof typeof metrics, number>> {
  sleepers ??= await prepare();
  await change(sleepers, { noSleep: true }, "serving");
  const awakePercent = await idlePercent(sleepers);
  await change(sleepers, { sleep: { afterMs: 1000, way: mode } }, "asleep");
  await wait(CALM_MS);
  // Members that have woken stay awake, so they don't disturb the next ones.
  await change(sleepers, { sleep: { afterMs: 3_600_000 } }, "asleep");
  const asleepPercent = await idlePercent(sleepers);
  const argv = [process.execPath, join(ROOT, "bench/first-answers.ts"), PORT, ...sleepers.vips];
  const times: number[] = JSON.parse(await run(inNamespace(sleepers.caller, argv)));
  return { wakeMs: median(times), wakeP99Ms: p99(times), lost: SERVICES.length - times.length, asleepPercent, awakePercent };
}
