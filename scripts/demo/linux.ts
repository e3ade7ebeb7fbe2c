// The demo on Linux: makes three hosts of network namespaces, joins them to a cluster, and sends ping and HTTP by name across an encrypted
// network. It shows the encryption, a service and an allowlist. Then it kills the manager's daemon under traffic, and starts it again.
import { readFileSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";
import { cyan, dim, StepError } from "../steps.mjs";
import { keepBusy, showAllowlist, showBalancing, showEncryption } from "./features.ts";
import { begin, HOSTS, type Host, lab, logOf, makeHosts, showLogs, startDaemon } from "./hosts.ts";
import { ask, formCluster, heading, type Result, seen, serves, show, showMap, showResults, type, WEFT, weft } from "./screen.ts";

const NETWORK = "shop";
const [A, B, C] = HOSTS;

const results: Result[] = [];

async function makeCluster() {
  heading("Three hosts form a cluster");
  for (const host of HOSTS) startDaemon(host);
  await Promise.all(HOSTS.map(serves));
  await formCluster(HOSTS, A.address);
}

async function makeNetwork() {
  heading("One encrypted network for all of them, and a server on host b");
  await weft(A, "network", "create", "-d", "overlay", "--ipv6", NETWORK);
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
 * @param where the `weft` command that runs curl
 */
async function http(host: Host, family: 4 | 6, ...where: string[]) {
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
  for (const host of HOSTS) console.log(`  alias weft-${host.name}='${WEFT} --socket ${host.socket}'`);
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

/** Removes what an earlier demo has left. */
export async function cleanLinuxDemo(): Promise<void> {
  lab.claim();
  await lab.tearDown();
}

/** Runs it, and cleans up unless it is kept. */
export async function runLinuxDemo({ keep, map }: { keep?: boolean; map?: boolean }): Promise<void> {
  lab.claim();
  try {
    await makeHosts();
    console.log(
      `\n${HOSTS.map(({ prompt }) => cyan(prompt)).join(", ")} are three hosts on one link, simulated with network namespaces on this machine.`,
    );
    await makeCluster();
    await makeNetwork();
    await showTraffic();
    await killManager();
    if (!keep && !map) await cleanUp();
    showResults(results);
    if (keep) {
      await sayHowToEnter();
      lab.keep();
    }
    if (!map) return;
    await keepBusy(NETWORK);
    await showMap(A);
    await lab.tearDown();
  } catch (error) {
    showLogs();
    await lab.tearDown();
    throw error;
  }
}
