// How long does a short command take, compared with an empty program of Node? Both are started in turn.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { ROOT } from "../scripts/steps.mjs";
import { makeFleet } from "./fleet.ts";
import { median } from "./statistics.ts";
import { socketOf } from "./topology.ts";

export const subjects = ["weft network ls"];

export const metrics = {
  toNode: { title: "a command / an empty program of Node", unit: "", digits: 1 },
};

const HOST = "c";
const PAIRS = 10;

function timed(argv: string[]) {
  const started = performance.now();
  const [program, ...rest] = argv as [string, ...string[]];
  const { status, stderr } = spawnSync(program, rest, { encoding: "utf8" });
  if (status !== 0) throw new Error(`\`${argv.join(" ")}\` failed: ${stderr}`);
  return performance.now() - started;
}

let prepared = false;

export async function measure(): Promise<Record<keyof typeof metrics, number>> {
  if (!prepared) (await makeFleet(HOST)).client.close();
  prepared = true;
  const command = [join(ROOT, "bin/weft"), "network", "ls", "--socket", socketOf(`fleet-${HOST}`)];
  const ratios = Array.from({ length: PAIRS }, () => timed(command) / timed(["node", "-e", "0"]));
  return { toNode: median(ratios) };
}
