// What does a list cost the daemon when there are 1,000 sandboxes, all of them members of services? The thread that answers also serves the
// sandboxes' DNS.
import { setTimeout as wait } from "node:timers/promises";
import { processSeconds } from "./cpu.ts";
import { each, makeFleet, NETWORKS, namesOf, POOL } from "./fleet.ts";
import { weft } from "./topology.ts";

const SERVICES = { "1,000 members of one service": 1, "1,000 members of 100 services": 100 };
export const subjects = Object.keys(SERVICES);

/** The commands, by metric. */
const COMMANDS = {
  servicesMs: ["service", "ls"],
  membersMs: ["service", "ps", "service-0"],
  sandboxesMs: ["sandbox", "ls"],
};

export const metrics = {
  servicesMs: { title: "weft service ls, CPU time of the daemon", unit: "ms", digits: 1 },
  membersMs: { title: "weft service ps of one service, the same", unit: "ms", digits: 1 },
  sandboxesMs: { title: "weft sandbox ls, the same", unit: "ms", digits: 1 },
};

const SANDBOXES = 1000;
const CALLS = 5;
/** After creating new sandboxes, the daemon checks their interfaces once more. */
const SETTLE_MS = 3000;

const fleets = new Map<string, Promise<{ host: string; daemon: number }>>();

async function prepare(subject: string) {
  const services = SERVICES[subject as keyof typeof SERVICES];
  const key = `l${services}`;
  const { client, daemon } = await makeFleet(key);
  const networkOf = (service: number) => ({ network: `bench-${service % NETWORKS}` });
  for (const [n, name] of namesOf(services, "service").entries())
    await client.call("service", "Create", { name, networks: [networkOf(n)] });
  await each(namesOf(SANDBOXES), POOL, (name) => {
    const service = Number(name.split("-").at(-1)) % services;
    return client.call("sandbox", "Create", { name, attachments: [networkOf(service)], service: `service-${service}` });
  });
  client.close();
  await wait(SETTLE_MS);
  return { host: `fleet-${key}`, daemon };
}

export async function measure(subject: string): Promise<Record<string, number>> {
  const fleet = fleets.get(subject) ?? prepare(subject);
  fleets.set(subject, fleet);
  const { host, daemon } = await fleet;
  const sample: Record<string, number> = {};
  for (const [metric, command] of Object.entries(COMMANDS)) {
    const before = processSeconds(daemon);
    for (let n = 0; n < CALLS; n += 1) await weft(host, command);
    sample[metric] = ((processSeconds(daemon) - before) * 1000) / CALLS;
  }
  return sample;
}
