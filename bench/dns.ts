// How many questions per second does the embedded DNS server answer? A sandbox asks for one name, with 64 questions under way. The network
// has either one other member, or a thousand names. The figure is answers per second of the CPU time of the daemon and its DNS
// helper, because the client uses the other core and may be the slower one.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../scripts/steps.mjs";
import { ApiClient } from "../src/api/client.ts";
import { ask } from "./child.ts";
import { processSeconds } from "./cpu.ts";
import { namespace, socketOf, startDaemon, weft } from "./topology.ts";

export const subjects = ["2 names", "1000 names"];

export const metrics = {
  perSecond: { title: "local names, asked from one sandbox", unit: "answers/s", digits: 0 },
  perCore: { title: "per second of Weft's CPU time", unit: "answers/s of a core", digits: 0 },
};

const SECONDS = 2;
const ALIASES = 50;
/** The other sandboxes, with ALIASES names each. */
const OTHERS = { "2 names": 0, "1000 names": 20 };

const prepared = new Map<string, { daemon: number; asker: string }>();

async function prepare(subject: string) {
  const host = `d${prepared.size}`;
  await namespace(host);
  const daemon = await startDaemon(host, null);
  await weft(host, ["network", "create", "-d", "bridge", "--subnet", "10.219.0.0/16", "bench-dns"]);
  for (const name of ["asker", "asked"]) await weft(host, ["sandbox", "create", "--network", "bench-dns", name]);
  const client = new ApiClient(socketOf(host));
  try {
    for (let n = 0; n < OTHERS[subject as keyof typeof OTHERS]; n++) {
      const aliases = Array.from({ length: ALIASES }, (_, at) => `alias-${n}-${at}`);
      await client.call("sandbox", "Create", { name: `other-${n}`, attachments: [{ network: "bench-dns", aliases }] });
    }
    const { sandbox } = await client.call("sandbox", "Inspect", { sandbox: "asker" });
    return { daemon, asker: sandbox!.namespacePath };
  } finally {
    client.close();
  }
}

export async function measure(subject: string): Promise<Record<keyof typeof metrics, number>> {
  const { daemon, asker } = prepared.get(subject) ?? (await prepare(subject));
  prepared.set(subject, { daemon, asker });
  const argv = [process.execPath, join(ROOT, "bench/dns-client.ts"), "127.0.0.11", "asked", String(SECONDS)];
  await ask(asker, argv); // until V8 has compiled both sides
  // The helper is the daemon's only child here.
  const helper = Number(readFileSync(`/proc/${daemon}/task/${daemon}/children`, "utf8"));
  const used = () => processSeconds(daemon) + processSeconds(helper);
  const before = used();
  const { answers, seconds } = await ask<{ answers: number; seconds: number }>(asker, argv);
  return { perSecond: answers / seconds, perCore: answers / (used() - before) };
}
