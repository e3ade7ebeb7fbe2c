// How long does a container wait for its network by CNI? Each ADD starts the plugin as a runtime does, and the container's namespace is
// there already. Then 50 containers start at once. The plugin's own start is that of VERSION, which asks no daemon.
import { spawn, spawnSync } from "node:child_process";
import { join } from "node:path";
import { ROOT } from "../scripts/steps.mjs";
import { each, makeFleet, namesOf } from "./fleet.ts";
import { median } from "./statistics.ts";
import { lab, namespace, socketOf } from "./topology.ts";

export const subjects = ["weft-cni"];

export const metrics = {
  startMs: { title: "start of the plugin", unit: "ms", digits: 1 },
  addMs: { title: "ADD, median", unit: "ms", digits: 1 },
  delMs: { title: "DEL, median", unit: "ms", digits: 1 },
  crowdMs: { title: "50 ADDs at once", unit: "ms", digits: 0 },
};

const HOST = "cni";
const SAMPLES = 25;
const CROWD = 50;
const STARTS = 200;
const CONFIG = JSON.stringify({ cniVersion: "1.0.0", name: "bench", type: "weft", network: "bench-0" });

/** Returns how many milliseconds the plugin takes. */
function plugin(command: string, container: string): Promise<number> {
  const started = performance.now();
  const variables = { CNI_COMMAND: command, CNI_CONTAINERID: container, CNI_IFNAME: "eth0", CNI_NETNS: lab.namespacePath(container) };
  const env = { ...process.env, ...variables, WEFT_SOCKET: socketOf(`fleet-${HOST}`) };
  return new Promise((resolve, reject) => {
    const child = spawn(join(ROOT, "build/weft-cni"), { env, stdio: ["pipe", "pipe", "inherit"] });
    let printed = "";
    child.stdout.on("data", (text) => {
      printed += text;
    });
    child.on("error", reject);
    child.on("close", (code) => (code === 0 ? resolve(performance.now() - started) : reject(new Error(`${command}: ${printed}`))));
    child.stdin.end(CONFIG);
  });
}

/** Returns how many milliseconds one start takes. A shell starts it faster than Node. */
function startTime() {
  const script = `for n in $(seq ${STARTS}); do "$0" < /dev/null > /dev/null; done`;
  const started = performance.now();
  spawnSync("sh", ["-c", script, join(ROOT, "build/weft-cni")], { env: { ...process.env, CNI_COMMAND: "VERSION" } });
  return (performance.now() - started) / STARTS;
}

async function medianMs(command: string, containers: string[]) {
  const times: number[] = [];
  for (const container of containers) times.push(await plugin(command, container));
  return median(times);
}

const containers = namesOf(CROWD, "pod");
let prepared = false;

export async function measure(): Promise<Record<keyof typeof metrics, number>> {
  if (!prepared) {
    (await makeFleet(HOST)).client.close();
    await each(containers, 4, namespace);
  }
  prepared = true;
  const samples = containers.slice(0, SAMPLES);
  const startMs = startTime();
  const addMs = await medianMs("ADD", samples);
  const delMs = await medianMs("DEL", samples);
  const started = performance.now();
  await Promise.all(containers.map((container) => plugin("ADD", container)));
  const crowdMs = performance.now() - started;
  await each(containers, 4, (container) => plugin("DEL", container));
  return { startMs, addMs, delMs, crowdMs };
}
