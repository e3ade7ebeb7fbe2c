// `npm run demo`: builds Weft, shows a cluster of three hosts, and cleans up. Where this machine allows it, the hosts are network
// namespaces with the Linux daemon (demo/linux.ts). Anywhere else they are portable daemons (demo/portable.ts).
import { parseArgs } from "node:util";
import { buildLinuxDemo, buildPortable, whyNoLinuxDemo } from "./build.ts";
import { cleanLinuxDemo, runLinuxDemo } from "./demo/linux.ts";
import { namespaceAccess, rootProblem, withNamespaces } from "./namespaces.ts";
import { dim, elapsed, green, report, StepError, step } from "./steps.mjs";

const USAGE = `usage: npm run demo [-- OPTION...]
  --portable   use portable daemons, which only need Node
  --map        afterwards keep the hosts running with traffic, and open the map, until Ctrl-C
  --keep       leave the Linux hosts running, and say how to enter them
  --clean      remove what --keep or a killed run has left`;

function refuse(message: string): never {
  console.error(`${message}\n${USAGE}`);
  process.exit(2);
}

function readOptions() {
  const flag = { type: "boolean" } as const;
  try {
    return parseArgs({ options: { portable: flag, map: flag, keep: flag, clean: flag, help: flag } }).values;
  } catch (error) {
    return refuse((error as Error).message);
  }
}

const options = readOptions();

/** Returns why the Linux demo can't run here, without the remedy. Null: it can, and is built. */
async function prepareLinux() {
  if (process.env.WEFT_IN_USER_NAMESPACE === "1") return null;
  const { prefix, problem } = await namespaceAccess();
  if (problem === null && options.map && prefix.length > 0) return "without root, no browser could reach their map";
  const obstacle = problem ?? (await whyNoLinuxDemo());
  if (obstacle !== null) return obstacle;
  try {
    await withNamespaces(buildLinuxDemo);
    return null;
  } catch (error) {
    // For example, cargo or apt can't reach its servers.
    if (!(error instanceof StepError)) throw error;
    return error.message;
  }
}

async function main() {
  const obstacle = options.portable ? "" : await prepareLinux();
  if (obstacle && options.keep) throw new StepError(`--keep needs the Linux daemon, but ${obstacle}`);
  if (obstacle) console.log(`Using portable hosts, because Linux hosts aren't possible here: ${obstacle}`);
  if (obstacle !== null) await buildPortable();
  const started = performance.now();
  if (obstacle === null) await runLinuxDemo(options);
  // It uses a package that may only just have been installed.
  else await (await import("./demo/portable.ts")).runPortableDemo(options);
  console.log(`\n${green("done")} ${dim(`in ${elapsed(started)}`)}`);
}

if (options.help) {
  console.log(USAGE);
  process.exit(0);
}
const ofRoot = options.keep ? "--keep" : options.clean ? "--clean" : null;
if (ofRoot !== null && (options.portable || options.map))
  refuse(`${ofRoot} can't be combined with --portable or --map, which leave nothing`);
if (ofRoot !== null && (await rootProblem()) !== null) refuse(`${ofRoot} needs root. Without root, nothing of the demo stays`);
try {
  await (options.clean ? step("removing what an earlier demo left behind", cleanLinuxDemo) : main());
} catch (error) {
  report(error);
  process.exit(1);
}
