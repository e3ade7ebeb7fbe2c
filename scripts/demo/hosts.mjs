// The hosts of the demo: network namespaces on one link, with a daemon each. Commands are printed as a user types them on a host, and
// then run there. Only the options by which several daemons share this machine are left out: --socket, --state-dir and --node-name.
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Lab } from "../lab.mjs";
import { connect } from "../link.mjs";
import { bold, cyan, dim, ROOT, run } from "../steps.mjs";

export const WEFT = join(ROOT, "bin/weft");

/** @typedef {{ name: string, address: string, pid: number }} Host */

/** @type {[Host, Host, Host]} */
export const HOSTS = [
  { name: "a", address: "192.0.2.1", pid: 0 },
  { name: "b", address: "192.0.2.2", pid: 0 },
  { name: "c", address: "192.0.2.3", pid: 0 },
];

// Tests choose another name, so a demo can run at the same time.
export const lab = new Lab(process.env.WEFT_DEMO_NAME || "weft-demo");
export const socketOf = (/** @type {Host} */ host) => join(lab.folder, host.name, "weft.sock");
export const logOf = (/** @type {Host} */ host, of = "daemon") => join(lab.folder, host.name, `${of}.log`);

/** Quotes a word for the shell. @param {string} text */
const quote = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/** Prints a command as a user would type it. @param {Host} host @param {string[]} argv @param {string} [end] */
export function type(host, argv, end = "") {
  console.log(`${cyan(`${host.name}#`)} ${bold(argv.map(quote).join(" ") + end)}`);
}

/** @param {string} text */
export const show = (text) => console.log(dim(text.trimEnd().replace(/^(?=.)/gm, "  ")));

/** Runs a `weft` command against a host's daemon. @param {Host} host @param {string[]} argv */
export const ask = (host, ...argv) => run([WEFT, "--socket", socketOf(host), ...argv]);

/** Prints a `weft` command, runs it, and prints and returns its output. @param {Host} host @param {string[]} argv */
export async function weft(host, ...argv) {
  type(host, ["weft", ...argv]);
  const output = await ask(host, ...argv);
  show(output);
  return output;
}

/** Prints and starts a long-running `weft` command, and returns its pid. @param {Host} host @param {string} log @param {string[]} argv */
export function begin(host, log, ...argv) {
  type(host, ["weft", ...argv], " &");
  return lab.start(null, [WEFT, "--socket", socketOf(host), ...argv], { log: logOf(host, log) });
}

export async function makeHosts() {
  for (const { name } of HOSTS) await run(["ip", "netns", "add", `${lab.name}-${name}`]);
  await connect(lab, "link", HOSTS);
}

/** Prints the command that starts a host's daemon, and runs it. @param {Host} host */
export function startDaemon(host) {
  mkdirSync(join(lab.folder, host.name), { recursive: true });
  const argv = ["daemon"];
  type(host, ["weft", ...argv], " &");
  argv.push("--socket", socketOf(host), "--state-dir", join(lab.folder, host.name, "state"), "--node-name", host.name);
  host.pid = lab.start(lab.namespacePath(host.name), [WEFT, ...argv], { log: logOf(host) });
}

/** Resolves when a host's daemon is ready. @param {Host} host */
export const serves = (host) => ask(host, "status", "--wait", "30s");

/** Prints the end of the daemons' logs after a failure. */
export function showLogs() {
  for (const host of HOSTS) {
    try {
      const lines = readFileSync(logOf(host), "utf8").trimEnd().split("\n").slice(-15);
      console.error(dim(`last log lines of the daemon on host ${host.name}:\n  ${lines.join("\n  ")}`));
    } catch {
      // the daemon never started
    }
  }
}
