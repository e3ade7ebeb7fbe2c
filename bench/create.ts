// How long does it take to create a sandbox with one network, and to create a network, with few and with many others? The time ends with
// the response, when a program in the sandbox can use its interface and its name server.
import { createSandbox, each, type Fleet, makeFleet, namesOf, POOL, removeSandbox } from "./fleet.ts";
import { median } from "./statistics.ts";
import { durationMs } from "./time.ts";

export const subjects = ["10 sandboxes", "500 sandboxes"];

export const metrics = {
  sandboxMs: { title: "sandbox create with one network", unit: "ms", digits: 1 },
  networkMs: { title: "network create", unit: "ms", digits: 1 },
  sandboxRemoveMs: { title: "sandbox remove", unit: "ms", digits: 1 },
};

const EXISTING = { "10 sandboxes": 10, "500 sandboxes": 500 };
const SAMPLES = 25;

const fleets = new Map<string, Fleet>();

async function prepare(subject: string) {
  const fleet = await makeFleet(`c${fleets.size}`);
  fleets.set(subject, fleet);
  await each(namesOf(EXISTING[subject as keyof typeof EXISTING]), POOL, (name) => createSandbox(fleet.client, name));
  return fleet;
}

/** Returns the median time of the work for an item. */
async function medianMs(items: string[], work: (item: string) => Promise<unknown>): Promise<number> {
  const times = [];
  for (const item of items) times.push(await durationMs(() => work(item)));
  return median(times);
}

export async function measure(subject: string): Promise<Record<keyof typeof metrics, number>> {
  const { client } = fleets.get(subject) ?? (await prepare(subject));
  const names = namesOf(SAMPLES, "sample");
  const sandboxMs = await medianMs(names, (name) => createSandbox(client, name));
  const sandboxRemoveMs = await medianMs(names, (name) => removeSandbox(client, name));
  const networkMs = await medianMs(names, (name) => client.call("network", "Create", { name, driver: "bridge" }));
  for (const network of names) await client.call("network", "Remove", { network });
  return { sandboxMs, networkMs, sandboxRemoveMs };
}
