// `npm run demo`: makes three hosts of network namespaces, joins them to a cluster, and sends ping and HTTP by name across an encrypted
// network. It shows the encryption, a service and an allowlist. Then it kills the manager's daemon under traffic, and starts it again.
// It prints each command and result, and cleans up.
//
//   npm run demo -- --keep     keeps everything and says how to enter it
//   npm run demo -- --clean    removes what --keep or a killed run left
import { readFileSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { parseArgs } from "node:util";
import { build } from "./build.mjs";
import { showAllowlist, showBalancing, showEncryption } from "./demo/features.mjs";
import {
  ask,
  begin,
  HOSTS,
  lab,
  logOf,
  makeHosts,
  serves,
  show,
  showLogs,
  socketOf,
  startDaemon,
  type,
  WEFT,
  weft,
} from "./demo/hosts.mjs";
import { rootProblem, withNamespaces } from "./namespaces.mjs";
import { DEMO_PACKAGES, setup } from "./setup.mjs";
import { bold, cyan, dim, elapsed, green, report, StepError, step } from "./steps.mjs";

/** @typedef {import("./demo/hosts.mjs").Host} Host */

const USAGE = "usage: npm run demo [-- --keep | --clean]";
const NETWORK = "shop";
const [A, B, C] = HOSTS;
/** It takes some seconds until hosts suspect a silent host, and longer on a busy machine. */
const NOTICE_MS = 60_000;

/** @type {{ what: string, result: string }[]} */
const results = [];

/** @param {string} text */
const heading = (text) => console.log(`\n${bold(text)}`);

async function makeCluster() {
  heading("Three hosts form a cluster");
  for (const host of HOSTS) startDaemon(host);
  await Promise.all(HOSTS.map(serves));
  const invitation = await weft(A, "cluster", "init", "--advertise-address", A.address);
  const join = /weft (cluster join .*)/.exec(invitation)?.[1]?.split(" ");
  if (join === undefined) throw new StepError("`weft cluster init` printed no command for other hosts", invitation);
  for (const host of [B, C]) await weft(host, ...join);
  await seen(B, A, "Ready");
  await weft(B, "node", "ls");
}

/**
 * Waits until one host sees another in a certain state, and returns how many seconds that took.
 * @param {Host} by
 * @param {Host} of
 * @param {string} status
 */
async function seen(by, of, status) {
  const started = performance.now();
  for (;;) {
    const nodes = JSON.parse(await ask(by, "node", "ls", "--format", "json"));
    const found = nodes.find((/** @type {{ Hostname: string }} */ node) => node.Hostname === of.name)?.Status;
    const seconds = (performance.now() - started) / 1000;
    if (found === status) return seconds;
    if (seconds * 1000 > NOTICE_MS) throw new StepError(`host ${by.name} still sees host ${of.name} as ${found}, not as ${status}`);
    await wait(250);
  }
}

async function makeNetwork() {
  heading("One encrypted network for all of them, and a server on host b");
  await weft(A, "network", "create", "-d", "overlay", "--ipv6", "--opt", "encrypted", NETWORK);
  const server = ["python3", "-m", "http.server", "--bind", "::", "--directory", "/usr/share/doc", "80"];
  await weft(B, "run", "-d", "--name", "db", "--network", NETWORK, "--", ...server);
  await ask(B, "sandbox", "exec", "db", "--", "sh", "-c", "until curl -s -o /dev/null http://localhost/; do sleep 0.1; done");
}

async function ping() {
  const output = await weft(A, "run", "--rm", "--network", NETWORK, "--", "ping", "-c", "3", "-i", "0.2", "db");
  const answered = Number(/(\d+) received/.exec(output)?.[1] ?? 0);
  // The first ping may arrive before the news of the sandbox that sends it.
  if (answered < 2) throw new StepError("ping from host a to db lost packets", output);
  const average = /= [\d.]+\/([\d.]+)\//.exec(output)?.[1];
  results.push({ what: "ping a -> db on b", result: `${answered} of 3 answered, ${average} ms on average` });
}

/**
 * Sends a request to the server on host b by name.
 * @param {Host} host
 * @param {4 | 6} family
 * @param {string[]} where the `weft` command that runs curl
 */
async function http(host, family, ...where) {
  const output = await weft(host, ...where, "--", "curl", `-${family}`, "-sSI", "--max-time", "5", "http://db/");
  const status = /^HTTP\/.*/m.exec(output)?.[0] ?? "";
  if (!status.includes(" 200 ")) throw new StepError("the HTTP response isn't from db", output);
  return status;
}

async function showTraffic() {
  heading("The other hosts reach it by name");
  await ping();
  const asANewSandbox = ["run", "--rm", "--network", NETWORK];
  results.push({ what: "HTTP a -> db on b, IPv6", result: await http(A, 6, ...asANewSandbox) });
  results.push({ what: "HTTP c -> db on b, IPv4", result: await http(C, 4, ...asANewSandbox) });
  heading("The wire only carries ESP");
  results.push(await showEncryption(NETWORK));
  heading("A service balances over two hosts");
  results.push(await showBalancing(NETWORK));
  heading("An allowlist refuses what it doesn't name");
  results.push(await showAllowlist(NETWORK));
}

async function killManager() {
  heading("The manager, host a, is killed while host c pings host b");
  await weft(C, "run", "-d", "--name", "client", "--network", NETWORK, "--", "sleep", "infinity");
  const pinging = begin(C, "ping", "sandbox", "exec", "client", "--", "ping", "-i", "0.1", "db");
  await wait(1000);
  type(A, ["kill", "-9", String(A.pid)]);
  process.kill(A.pid, "SIGKILL");
  const down = await seen(B, A, "Down");
  await weft(B, "node", "ls");
  results.push({ what: "host b sees that host a is down", result: `after ${down.toFixed(1)} s` });
  results.push({ what: "HTTP c -> db on b without the manager", result: await http(C, 4, "sandbox", "exec", "client") });

  heading("The manager comes back");
  startDaemon(A);
  await serves(A);
  const ready = await seen(B, A, "Ready");
  await weft(B, "node", "ls");
  results.push({ what: "host b sees that host a is ready", result: `${ready.toFixed(1)} s after its start` });
  process.kill(pinging, "SIGINT");
  await lab.ended(pinging);
  const summary = /.* packets transmitted.*/.exec(readFileSync(logOf(C, "ping"), "utf8"))?.[0] ?? "";
  show(summary);
  const [sent = 0, answered = 0] = (/(\d+) packets transmitted, (\d+) received/.exec(summary) ?? []).slice(1).map(Number);
  // The last ping may still be in transit when ping is stopped.
  if (answered === 0 || sent - answered > 1) throw new StepError("ping from host c to db lost packets while host a was down", summary);
  results.push({ what: "ping c -> db on b throughout", result: `${answered} answered, none lost` });
}

function showResults() {
  heading("Results");
  const width = Math.max(...results.map(({ what }) => what.length));
  for (const { what, result } of results) console.log(`  ${what.padEnd(width)}   ${green(result)}`);
}

async function cleanUp() {
  heading("Cleaning up");
  await weft(C, "rm", "-f", "client");
  await weft(B, "rm", "-f", "db");
  await weft(A, "network", "rm", NETWORK);
  for (const host of HOSTS) {
    type(host, ["kill", String(host.pid)]);
    await lab.end(host.pid);
  }
  await lab.tearDown();
}

async function sayHowToEnter() {
  const [db = ""] = (await ask(C, "sandbox", "exec", "client", "--", "getent", "ahostsv4", "db")).split(" ");
  heading("Everything is still running. To look around:");
  for (const host of HOSTS) console.log(`  alias weft-${host.name}='${WEFT} --socket ${socketOf(host)}'`);
  const hints = [
    ["weft-b node ls", "the hosts, as host b sees them"],
    [`weft-a run -it --rm --network ${NETWORK} -- bash`, "a shell in a new sandbox on host a"],
    [`weft-c trace client ${db}`, "the path of a packet through the engine"],
    ["weft-c capture -w client.pcapng client", "the frames on client's interface, for tshark"],
    [`nsenter --net=${lab.namespacePath("a")} bash`, "a shell on host a"],
    [`tail -f ${logOf(A)}`, "the log of its daemon"],
    ["npm run demo -- --clean", "removes everything"],
  ];
  console.log();
  for (const [command = "", purpose = ""] of hints) console.log(`  ${command.padEnd(48)} ${dim(purpose)}`);
}

function options() {
  try {
    return parseArgs({ options: { keep: { type: "boolean" }, clean: { type: "boolean" }, help: { type: "boolean" } } }).values;
  } catch (error) {
    console.error(`${/** @type {Error} */ (error).message}\n${USAGE}`);
    process.exit(2);
  }
}

const { keep, clean, help } = options();
if (help) {
  console.log(USAGE);
  process.exit(0);
}
if ((keep || clean) && (await rootProblem()) !== null) {
  console.error(`--${keep ? "keep" : "clean"} needs root. Without root, the demo runs in a user namespace, and nothing of it stays.`);
  process.exit(2);
}
if (clean) {
  try {
    await step("removing what an earlier demo left behind", async () => {
      await lab.claim();
      await lab.tearDown();
    });
    process.exit(0);
  } catch (error) {
    report(error);
    process.exit(1);
  }
}

let claimed = false;
try {
  await withNamespaces(() => setup({ packages: DEMO_PACKAGES }).then(() => build()));
  const started = performance.now();
  await lab.claim();
  claimed = true;
  await makeHosts();
  const prompts = HOSTS.map(({ name }) => cyan(`${name}#`)).join(", ");
  console.log(`\n${prompts} are three hosts on one link, simulated with network namespaces on this machine.`);
  await makeCluster();
  await makeNetwork();
  await showTraffic();
  await killManager();
  if (!keep) await cleanUp();
  showResults();
  if (keep) await sayHowToEnter();
  console.log(`\n${green("done")} ${dim(`in ${elapsed(started)}`)}`);
} catch (error) {
  // This step failed because the signal handler is cleaning up and ending the process.
  if (lab.interrupted) await new Promise(() => {});
  report(error);
  if (claimed) {
    showLogs();
    await lab.tearDown();
  }
  process.exit(1);
}
