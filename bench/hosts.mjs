// What does one more of each thing cost a cluster, and how does that grow with its hosts? Real daemons (hosts-fleet.mjs) get one kind of
// change after another. A figure is what all of them together use above idle (hosts-meter.mjs), so noise can make a small one negative.
//
//   WEFT_BENCH_HOSTS=3,5   other sizes
//   WEFT_BENCH_PAUSE=1     stops when a cluster is filled, for example to profile its daemons
import { existsSync, writeFileSync } from "node:fs";
import { totalmem } from "node:os";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { inNamespace } from "../scripts/lab.mjs";
import { run, StepError } from "../scripts/steps.mjs";
import { each } from "./fleet.mjs";
import { Fleet, NETWORKS, sandboxOf } from "./hosts-fleet.mjs";
import { coresWithin, Meter, read } from "./hosts-meter.mjs";
import { sizeOf, subjectsOf } from "./sizes.mjs";
import { lab, socketOf, weft } from "./topology.mjs";

/** A manager and two workers. */
const HOSTS_MIN = 3;
/** The link has a subnet of 256 addresses. */
const HOSTS_MAX = 250;
const NEWCOMERS_MAX = 3;
const DAEMON_BYTES = 200e6;
/** By then, the hosts have noticed that the manager is gone, and have slowed their attempts. */
const NOTICED_MS = 10_000;
const DOWN_MS = 15_000;

const WANTED = subjectsOf("WEFT_BENCH_HOSTS", [10, 50]);
const TOO_LARGE = WANTED.filter((subject) => sizeOf(subject) * DAEMON_BYTES > totalmem());

export const subjects = WANTED.filter((subject) => !TOO_LARGE.includes(subject));
export const unable = TOO_LARGE.length === 0 ? null : `leaves out ${TOO_LARGE.join(" and ")}: each host needs 200 MB of memory`;
export const rounds = 1;

/** The changes, by the start of their metrics' names. */
const CHANGES = {
  label: "a label on a host",
  host: "a host",
  network: "a network",
  sandbox: "a sandbox that concerns two hosts",
  policy: "a policy for two sandboxes",
  service: "a service with a port",
  members: "a member on each host",
  encrypted: "the first encrypted network",
};

/** @type {Record<string, { title: string, unit: string, digits: number }>} */
export const metrics = {
  ...Object.fromEntries(
    Object.entries(CHANGES).flatMap(([key, title]) => [
      [`${key}Seconds`, { title: `${title}: processor time of all daemons`, unit: "s", digits: 3 }],
      [`${key}Kb`, { title: `${title}: sent by all hosts`, unit: "kB", digits: 1 }],
    ]),
  ),
  newcomerSeconds: { title: "a host: processor time of its own daemon, with the idle seconds after its join", unit: "s", digits: 3 },
  idlePercent: { title: "an idle daemon", unit: "% of a core", digits: 2 },
  downPercent: { title: "a worker's daemon while the manager is down", unit: "% of a core", digits: 2 },
};

/** @param {string} subject @returns {Promise<Record<string, number>>} */
export async function measure(subject) {
  const count = sizeOf(subject);
  if (!(Number.isInteger(count) && count >= HOSTS_MIN && count <= HOSTS_MAX))
    throw new StepError(`invalid WEFT_BENCH_HOSTS ${process.env.WEFT_BENCH_HOSTS}: give whole numbers from ${HOSTS_MIN} to ${HOSTS_MAX}`);
  const fleet = await Fleet.start(count, Math.min(NEWCOMERS_MAX, Math.ceil(count / 5)));
  if (process.env.WEFT_BENCH_PAUSE === "1") await pause(fleet);
  const { hosts, manager } = fleet;
  const meter = await Meter.start(hosts);
  /** @type {Map<keyof typeof CHANGES, import("./hosts-meter.mjs").Span>} */
  const spans = new Map();
  /** @param {keyof typeof CHANGES} key @param {number} timesMax @param {(n: number) => Promise<unknown>} change */
  const take = async (key, timesMax, change) => spans.set(key, await meter.span(timesMax, change));
  const [network = ""] = NETWORKS;
  const createService = (/** @type {number} */ n) => {
    const publish = [{ protocol: "tcp", hostPortFirst: 9000 + n, hostPortLast: 9000 + n, portFirst: 80, portLast: 80 }];
    return manager.client.call("service", "Create", { name: `web-${n}`, networks: [{ network }], publish });
  };

  await take("label", 20, (n) => manager.client.call("cluster", "UpdateNode", { node: fleet.worker(n).name, labelsAdd: { rack: `${n}` } }));
  const { span, newcomer } = await joins(fleet, meter);
  spans.set("host", span);
  await take("network", 10, (n) => fleet.createNetwork(`more-${n}`));

  // The first service isn't measured, because it also creates the network ingress.
  await createService(0);
  for (const n of [0, 1]) await fleet.createSandbox(fleet.worker(n), `first-${n}`, ["more-0"]);
  await meter.settle();
  await take("sandbox", 20, (n) => fleet.createSandbox(fleet.worker(n % 2), `further-${n}`, ["more-0"]));

  // Each policy is the first of its network.
  const sides = ["--from", sandboxOf(fleet.worker(0), 0), "--to", `${sandboxOf(fleet.worker(1), 0)}:80`];
  await take("policy", NETWORKS.length, (n) => weft(manager.name, ["policy", "allow", "-y", "--network", NETWORKS[n] ?? "", ...sides]));

  await take("service", 5, (n) => createService(n + 1));
  await take("members", 1, () => each(hosts, 4, (host) => fleet.createSandbox(host, `member-${host.name}`, [network], "web-0")));
  // The idle minute comes late, because daemons compile code and collect garbage in their first ones. That would make changes look cheaper.
  const idleCores = await meter.recordIdle();
  // This is the last change, because keys may add to what idle hosts use.
  await take("encrypted", 1, () => encryptedPair(fleet));

  process.kill(manager.daemon, "SIGKILL");
  await wait(NOTICED_MS);
  const downCores = await coresWithin(fleet.workers, DOWN_MS);
  await fleet.end();

  /** @type {Record<string, number>} */
  const figures = {};
  for (const [key, one] of spans) {
    const { cpuSeconds, bytes } = meter.costOf(one);
    figures[`${key}Seconds`] = cpuSeconds;
    figures[`${key}Kb`] = (bytes + (key === "host" ? newcomer.bytes : 0)) / 1000;
  }
  const [idlePercent, downPercent] = [(100 * idleCores) / count, (100 * downCores) / (count - 1)];
  return { ...figures, newcomerSeconds: newcomer.cpuSeconds, idlePercent, downPercent };
}

/** Measures joins. The newcomers leave afterwards, so that the cluster keeps its size. @param {Fleet} fleet @param {Meter} meter */
async function joins(fleet, meter) {
  const waiting = [...fleet.outsiders];
  /** @type {{ host: import("./hosts-fleet.mjs").Host, from: import("./hosts-meter.mjs").Reading }[]} */
  const joined = [];
  const span = await meter.span(waiting.length, () => {
    const host = /** @type {import("./hosts-fleet.mjs").Host} */ (waiting.shift());
    joined.push({ host, from: read([host]) });
    return fleet.join(host);
  });
  const newcomer = { cpuSeconds: 0, bytes: 0 };
  for (const { host, from } of joined) {
    const to = read([host]);
    newcomer.cpuSeconds += (to.cpuSeconds - from.cpuSeconds) / span.times;
    newcomer.bytes += (to.bytes - from.bytes) / span.times;
  }
  for (const { host } of joined) await host.client.call("cluster", "Leave", {});
  await meter.settle();
  return { span, newcomer };
}

/** Creates an encrypted network with a sandbox on each of two workers. A ping shows that their keys are ready. @param {Fleet} fleet */
async function encryptedPair(fleet) {
  await fleet.createNetwork("secret", { encrypted: "" });
  const from = await fleet.createSandbox(fleet.worker(0), "secret-0", ["secret"]);
  const to = await fleet.createSandbox(fleet.worker(1), "secret-1", ["secret"]);
  await run(inNamespace(from.namespacePath, ["ping", "-q", "-c", "1", "-w", "300", to.address]));
}

/** Prints where the daemons are, and waits until a file is removed. @param {Fleet} fleet */
async function pause({ hosts }) {
  const file = join(lab.folder, "paused");
  writeFileSync(file, "");
  for (const { name, daemon } of hosts) console.log(`${name}  pid ${daemon}  ${socketOf(name)}`);
  console.log(`paused: continue with \`rm ${file}\``);
  while (existsSync(file)) await wait(200);
}
