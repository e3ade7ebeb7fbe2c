// How much longer does a program wait for the answer to a new name if its sandbox may only reach what it has looked up? The answer leaves
// when the engine has rules for the addresses. Both sandboxes ask one daemon for names that nobody has asked for, in turn.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../scripts/steps.mjs";
import { ApiClient } from "../src/api/client.ts";
import { ask, serve } from "./child.ts";
import { processSeconds } from "./cpu.ts";
import { lab, socketOf, startDaemon, twoHosts, weft } from "./topology.ts";

const LISTS = { "names of a list": ["--egress", "*.example.com"], "all names": [] };
export const subjects = Object.keys(LISTS);

export const metrics = {
  p50Ms: { title: "answer to a new name, p50", unit: "ms", digits: 2 },
  p99Ms: { title: "answer to a new name, p99", unit: "ms", digits: 2 },
  cpuUs: { title: "CPU time of the daemon for it", unit: "us", digits: 0 },
};

const QUESTIONS = 1000;
const HOST = "na";
const SERVER = "10.226.0.2";

/** The daemon, and the sandboxes' namespaces. */
let asking: Promise<{ daemon: number; paths: Record<string, string> }> | undefined;
let round = 0;

async function prepare() {
  await twoHosts("n", "10.226.0");
  await serve(lab.namespacePath("nb"), [process.execPath, join(ROOT, "bench/name-server.ts"), SERVER], /^ready\n/);
  const resolvConf = join(lab.folder, "names.resolv.conf");
  writeFileSync(resolvConf, `nameserver ${SERVER}\n`);
  const daemon = await startDaemon(HOST, null, ["--set", `resolvConf=${resolvConf}`]);
  await weft(HOST, ["network", "create", "--subnet", "10.227.0.0/24", "bench"]);
  const client = new ApiClient(socketOf(HOST));
  const paths: Record<string, string> = {};
  for (const [n, [subject, list]] of Object.entries(LISTS).entries()) {
    await weft(HOST, ["sandbox", "create", "--network", "bench", ...list, `asker-${n}`]);
    paths[subject] = (await client.call("sandbox", "Inspect", { sandbox: `asker-${n}` })).sandbox!.namespacePath;
  }
  client.close();
  return { daemon, paths };
}

export async function measure(subject: string): Promise<Record<keyof typeof metrics, number>> {
  asking ??= prepare();
  const { daemon, paths } = await asking;
  round += 1;
  const before = processSeconds(daemon);
  const argv = [process.execPath, join(ROOT, "bench/name-client.ts"), "127.0.0.11", `r${round}n`, String(QUESTIONS)];
  const times = await ask<{ p50Ms: number; p99Ms: number }>(paths[subject] ?? "", argv);
  return { ...times, cpuUs: ((processSeconds(daemon) - before) * 1e6) / QUESTIONS };
}
