// What do 200 sleeping services cost, and how long does the first client of each wait? The members are echo servers that start within a
// millisecond, so the wait is Weft's. Each client sends one datagram and never repeats it, so every loss shows.
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { inNamespace } from "../scripts/lab.mjs";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { SENDER } from "./child.mjs";
import { processSeconds } from "./cpu.mjs";
import { createSandbox, each, makeFleet, namesOf } from "./fleet.mjs";
import { weft } from "./topology.mjs";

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

/** @typedef {Awaited<ReturnType<typeof makeFleet>>} Fleet */
/** @typedef {Fleet & { caller: string, vips: string[] }} Sleepers */
/** @type {Sleepers | undefined} */
let sleepers;

/** @returns {Promise<Sleepers>} */
async function prepare() {
  const fleet = await makeFleet("sleep");
  /** @type {string[]} */
  const vips = [];
  await each(SERVICES, 2, async (name) => {
    const { service } = await fleet.client.call("service", "Create", { name, networks: [{ network: "bench-0" }] });
    vips.push(service.networks[0].ipv4);
    // The server ends with its input.
    await weft("fleet-sleep", ["run", "-d", "-i", "--service", name, "--", SENDER, "echo", "0.0.0.0", PORT]);
  });
  const { sandbox } = await createSandbox(fleet.client, "caller-0");
  return { ...fleet, caller: sandbox.namespacePath, vips };
}

/** @param {Fleet} fleet */
async function idlePercent({ daemon }) {
  await wait(CALM_MS);
  const before = processSeconds(daemon);
  await wait(IDLE_MS);
  return (100_000 * (processSeconds(daemon) - before)) / IDLE_MS;
}

/** Changes all services, and waits until their members have the state. @param {Fleet} fleet @param {object} change @param {string} state */
async function change({ client }, change, state) {
  for (const service of SERVICES) await client.call("service", "Update", { service, ...change });
  const isDone = async () => {
    const { services } = await client.call("service", "List", { brief: true });
    return services.every((/** @type {{ members: { state: string }[] }} */ one) => one.members[0]?.state === state);
  };
  for (const deadline = Date.now() + CHANGED_MS; !(await isDone()); await wait(500))
    if (Date.now() > deadline) throw new StepError(`not all members are ${state} after ${CHANGED_MS / 1000} s`);
}

/** @param {string} mode */
export async function measure(mode) {
  sleepers ??= await prepare();
  await change(sleepers, { noSleep: true }, "serving");
  const awakePercent = await idlePercent(sleepers);
  await change(sleepers, { sleep: { afterMs: 1000, way: mode } }, "asleep");
  await wait(CALM_MS);
  // Members that have woken stay awake, so they don't disturb the next ones.
  await change(sleepers, { sleep: { afterMs: 3_600_000 } }, "asleep");
  const asleepPercent = await idlePercent(sleepers);
  const argv = [process.execPath, join(ROOT, "bench/first-answers.mjs"), PORT, ...sleepers.vips];
  /** @type {number[]} */
  const times = JSON.parse(await run(inNamespace(sleepers.caller, argv)));
  const at = (/** @type {number} */ share) => times.toSorted((a, b) => a - b)[Math.floor(share * times.length)] ?? Number.NaN;
  return { wakeMs: at(0.5), wakeP99Ms: at(0.99), lost: SERVICES.length - times.length, asleepPercent, awakePercent };
}
