// What does it cost the daemon to publish one more port, or one less, when there are thousands? The cost should depend on the change only,
// because the same thread serves the API and the sandboxes' DNS.
import { processSeconds } from "./cpu.ts";
import { each, type Fleet, makeFleet, NETWORKS, namesOf, POOL } from "./fleet.ts";

const [SMALL, LARGE] = ["of a sandbox with one port", "of a sandbox with 100 ports"];
export const subjects = [SMALL, LARGE];

export const metrics = {
  cpuMs: { title: "one published port changed among 5,000, CPU time of the daemon", unit: "ms", digits: 2 },
  changeMs: { title: "the same, from the call to its answer", unit: "ms", digits: 1 },
};

const SANDBOXES = 50;
const PORTS_EACH = 100;
const FIRST_PORT = 10_000;
const CHANGES = 40;
const ALONE = "alone";

/** Separate ports, as if each had its own `-p`. */
const spec = (hostPort: number) => ({
  protocol: "tcp",
  hostAddress: "0.0.0.0",
  hostPortFirst: hostPort,
  hostPortLast: hostPort,
  portFirst: hostPort - 5000,
  portLast: hostPort - 5000,
});

let fleet: Promise<Fleet> | undefined;

async function prepare() {
  const made = await makeFleet("p");
  await each(namesOf(SANDBOXES), POOL, (name) => {
    const n = Number(name.split("-").at(-1));
    const publish = Array.from({ length: PORTS_EACH }, (_, port) => spec(FIRST_PORT + n * PORTS_EACH + port));
    return made.client.call("sandbox", "Create", { name, attachments: [{ network: `bench-${n % NETWORKS}` }], publish });
  });
  await made.client.call("sandbox", "Create", { name: ALONE, attachments: [{ network: "bench-0" }] });
  return made;
}

export async function measure(subject: string): Promise<Record<keyof typeof metrics, number>> {
  fleet ??= prepare();
  const { client, daemon } = await fleet;
  const sandbox = subject === SMALL ? ALONE : "bench-0";
  const change = (ports: object) => client.call("sandbox", "Update", { sandbox, ...ports });
  const one = [spec(FIRST_PORT - 1)];
  // The first change runs code that V8 hasn't compiled yet.
  for (let n = 0; n < CHANGES; n += 1) await change(n % 2 === 0 ? { publishAdd: one } : { publishRemove: one });
  const [before, started] = [processSeconds(daemon), performance.now()];
  for (let n = 0; n < CHANGES; n += 1) await change(n % 2 === 0 ? { publishAdd: one } : { publishRemove: one });
  const changeMs = (performance.now() - started) / CHANGES;
  return { cpuMs: ((processSeconds(daemon) - before) * 1000) / CHANGES, changeMs };
}
