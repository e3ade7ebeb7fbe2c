// What both demos print: commands as a user types them on a host, their output, and a table of results. Only the options by which
// several daemons share this machine are left out of the commands: --socket, --state-dir and --node-name.
import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { bold, cyan, dim, green, ROOT, run, StepError } from "../steps.mjs";

export const WEFT = join(ROOT, "bin/weft");
export const IS_WINDOWS = process.platform === "win32";
/** It takes some seconds until hosts suspect a silent host, and longer on a busy machine. */
const NOTICE_MS = 60_000;

export interface Host {
  name: string;
  prompt: string;
  socket: string;
}

export interface Result {
  what: string;
  result: string;
}

/** Quotes a word for the shell. */
const quote = (text: string) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

export const heading = (text: string): void => console.log(`\n${bold(text)}`);

/** Prints a command as a user would type it. */
export function type(host: Pick<Host, "prompt">, argv: string[], end = ""): void {
  console.log(`${cyan(host.prompt)} ${bold(argv.map(quote).join(" ") + end)}`);
}

export const show = (text: string): void => console.log(dim(text.trimEnd().replace(/^(?=.)/gm, "  ")));

/** Returns the words that start `weft` for a host. Windows has no sh for bin/weft. */
function commandFor(host: Host, ...argv: string[]) {
  const program = IS_WINDOWS ? [process.execPath, "--", join(ROOT, "bin/start.cjs")] : [WEFT];
  return [...program, "--socket", host.socket, ...argv];
}

/** Starts `weft` in the background. */
export function startWeft(host: Host, argv: string[], stdio: StdioOptions): ChildProcess {
  const [program = "", ...words] = commandFor(host, ...argv);
  return spawn(program, words, { stdio });
}

/** Runs a `weft` command against a host's daemon. */
export const ask = (host: Host, ...argv: string[]): Promise<string> => run(commandFor(host, ...argv));

/** Prints a `weft` command, runs it, and prints and returns its output. */
export async function weft(host: Host, ...argv: string[]): Promise<string> {
  type(host, ["weft", ...argv]);
  const output = await ask(host, ...argv);
  show(output);
  return output;
}

/** Resolves when a host's daemon is ready. */
export const serves = (host: Host): Promise<string> => ask(host, "status", "--wait", "60s");

/** Waits until one host sees another in a certain state, and returns how many seconds that took. */
export async function seen(by: Host, of: Host, status: string): Promise<number> {
  const started = performance.now();
  for (;;) {
    const nodes = JSON.parse(await ask(by, "node", "ls", "--format", "json"));
    const found = nodes.find((node: { Hostname: string }) => node.Hostname === of.name)?.Status;
    const seconds = (performance.now() - started) / 1000;
    if (found === status) return seconds;
    if (seconds * 1000 > NOTICE_MS) throw new StepError(`host ${by.name} still sees host ${of.name} as ${found}, not as ${status}`);
    await wait(250);
  }
}

/** Makes the first host the manager of a cluster, and lets the others join. */
export async function formCluster([manager, ...workers]: [Host, Host, Host], address: string): Promise<void> {
  const invitation = await weft(manager, "cluster", "init", "--advertise-address", address);
  const words = /weft (cluster join .*)/.exec(invitation)?.[1]?.split(" ");
  if (words === undefined) throw new StepError("`weft cluster init` printed no command for other hosts", invitation);
  for (const host of workers) await weft(host, ...words);
  await seen(workers[0], manager, "Ready");
  await weft(workers[0], "node", "ls");
}

export function showResults(results: readonly Result[]): void {
  heading("Results");
  const width = Math.max(...results.map(({ what }) => what.length));
  for (const { what, result } of results) console.log(`  ${what.padEnd(width)}   ${green(result)}`);
}

/** Opens the map of the whole cluster. It ends with this process, or rejects. */
export async function showMap(manager: Host): Promise<void> {
  heading("The hosts keep running, with traffic. Press Ctrl-C to remove them");
  const argv = ["map", "--cluster", "--port", "0"];
  type(manager, ["weft", ...argv]);
  const map = startWeft(manager, argv, ["ignore", "inherit", "inherit"]);
  process.once("exit", () => map.kill());
  const [code] = await once(map, "exit");
  if (code !== 0 && code !== null) throw new StepError(`\`weft map\` ended with exit code ${code}`);
}
