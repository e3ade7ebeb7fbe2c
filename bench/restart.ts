// How long are sandboxes without traffic while their daemon is replaced, as for an upgrade? Either by `weft daemon --replace`, which loads
// everything before the old daemon stops, or by a stop and a start, as by `systemctl restart`. A datagram goes to another sandbox and back
// every 2 ms, and the longest silence is the result.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { ROOT } from "../scripts/steps.mjs";
import { SENDER, serve } from "./child.ts";
import { createSandbox, each, makeFleet, NETWORKS, namesOf, POOL, serves, startIn } from "./fleet.ts";
import { lab } from "./topology.ts";

const COUNTS = { "2 sandboxes": 2, "500 sandboxes": 500, "2000 sandboxes": 2000 };
export const subjects = Object.keys(COUNTS);

export const metrics = {
  replaceSeconds: { title: "without traffic while a daemon is replaced", unit: "s", digits: 2 },
  restartSeconds: { title: "without traffic while a daemon is stopped and started", unit: "s", digits: 2 },
};

const PORT = "7804";
/** Traffic before and after, so the silence has a start and an end. */
const SETTLE_MS = 500;

export interface Fleet {
  key: string;
  daemon: number;
  client: string;
  server: string;
  address: string;
}

const fleets = new Map<string, Fleet>();

async function prepare(subject: string): Promise<Fleet> {
  const count = COUNTS[subject as keyof typeof COUNTS];
  const key = `r${count}`;
  const { daemon, client } = await makeFleet(key);
  try {
    // These two sandboxes are on the same network.
    const [one, other] = ["bench-0", `bench-${NETWORKS}`];
    await each([...new Set([one, other, ...(count > 2 ? namesOf(count) : [])])], POOL, (name) => createSandbox(client, name));
    const inspect = async (sandbox: string) => (await client.call("sandbox", "Inspect", { sandbox })).sandbox!;
    const from = await inspect(one);
    const to = await inspect(other);
    const address = to.endpoints[0]!.endpoint!.ipv4.replace(/\/.*/, "");
    return { key, daemon, client: from.namespacePath, server: to.namespacePath, address };
  } finally {
    client.close();
  }
}

/** Returns the longest silence in seconds while `work` replaces a daemon. */
export async function silence(
  { client, server, address }: { client: string; server: string; address: string },
  work: () => Promise<void>,
): Promise<number> {
  const echo = await serve(server, [SENDER, "echo", address, PORT], /^ready\n/);
  try {
    const listener = await serve(client, [process.execPath, join(ROOT, "bench/silence.ts"), address, PORT], /^ready\n/);
    await wait(SETTLE_MS);
    await work();
    await wait(SETTLE_MS);
    return Number(await listener.end()) / 1000;
  } finally {
    await echo.end();
  }
}

export async function measure(subject: string): Promise<Record<keyof typeof metrics, number>> {
  const fleet = fleets.get(subject) ?? (await prepare(subject));
  fleets.set(subject, fleet);
  const replaceSeconds = await silence(fleet, async () => {
    const next = await startIn(fleet.key, ["--replace"]); // the old daemon may still have answered
    while (existsSync(`/proc/${fleet.daemon}`)) await wait(10);
    await serves(fleet.key);
    fleet.daemon = next;
  });
  const restartSeconds = await silence(fleet, async () => {
    await lab.end(fleet.daemon);
    fleet.daemon = await startIn(fleet.key);
  });
  return { replaceSeconds, restartSeconds };
}
