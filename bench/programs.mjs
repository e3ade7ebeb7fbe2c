// TCP between two programs that have their own stacks and no privileges, over an encrypted tunnel: embedded hosts of Weft (program.mjs),
// and wireguard-go's netstack (bench/netstack), on which Tailscale's tsnet is built. Each end is a process, and a veth connects them.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { inNamespace } from "../scripts/lab.mjs";
import { hasGo } from "../scripts/oracle/engines.mjs";
import { ROOT, run, StepError } from "../scripts/steps.mjs";
import { lab, twoHosts } from "./topology.mjs";

export const EMBEDDED = "embedded host";
export const NETSTACK = "wireguard-go netstack";
export const subjects = hasGo() ? [EMBEDDED, NETSTACK] : [EMBEDDED];
export const isShuffled = true;

export const metrics = {
  mbps: { title: "one TCP stream between programs", unit: "Mbit/s", digits: 0 },
  roundTripUs: { title: "round trip of one byte", unit: "µs", digits: 0 },
  firstMs: { title: "from the start to the first answer", unit: "ms", digits: 0 },
  idleMb: { title: "memory of 1,000 idle connections", unit: "MB", digits: 1 },
};

const NET = "10.232.0";
const SERVER = `${NET}.1`;
const NETSTACK_PATH = join(ROOT, "build/bench-tools/netstack");
const WITHOUT_CAPABILITIES = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"];

async function prepare() {
  await twoHosts("pg", NET);
  if (hasGo()) await run(["go", "build", "-o", NETSTACK_PATH, "."], { cwd: join(ROOT, "bench/netstack") });
}

/** @type {Promise<void> | undefined} */
let prepared;

/** @param {string} subject @param {{ seconds: number }} options @returns {Promise<Record<string, number>>} */
export async function measure(subject, { seconds }) {
  prepared ??= prepare();
  await prepared;
  const program = subject === EMBEDDED ? [process.execPath, "--expose-gc", join(ROOT, "bench/program.mjs")] : [NETSTACK_PATH];
  const on = (/** @type {string} */ host, /** @type {string[]} */ ...argv) =>
    inNamespace(lab.namespacePath(host), [...WITHOUT_CAPABILITIES, ...program, ...argv]);
  const [command = "", ...argv] = on("pga", "server", SERVER);
  const server = spawn(command, argv, { stdio: ["ignore", "pipe", "inherit"] });
  const ended = once(server, "close");
  try {
    for await (const ready of createInterface(server.stdout))
      return JSON.parse(await run(on("pgb", "client", subject === EMBEDDED ? ready : SERVER, String(seconds))));
    throw new StepError(`the server of ${subject} has ended`);
  } finally {
    server.kill();
    await ended;
  }
}
