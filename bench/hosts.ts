// What does one more of each thing cost a cluster, and how does that grow with its hosts? Real daemons (hosts-fleet.ts) get one kind of
// change after another. A figure is what all of them together use above idle (hosts-meter.ts), so noise can make a small one negative.
//
//   WEFT_BENCH_HOSTS=3,5   other sizes
//   WEFT_BENCH_PAUSE=1     stops when a cluster is filled, for example to profile its daemons
import { existsSync, writeFileSync } from "node:fs";
import { totalmem } from "node:os";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { inNamespace } from "../scripts/lab/netns.ts";
import { run, StepError } from "../scripts/steps.mjs";
import { each } from "./fleet.ts";
import { Fleet, NETWORKS, sandboxOf } from "./hosts-fleet.ts";
import { type Cost, coresWithin, Meter, read, used } from "./hosts-meter.ts";
import { sizeOf, subjectsOf } from "./sizes.ts";
import { median } from "./statistics.ts";
import { lab, socketOf, weft } from "./topology.ts";

/** A manager and two workers. */
const HOSTS_MIN = 3;
/** The link has a subnet of 256 addresses. */
const HOSTS_MAX = 240;
/** How often each change is made: most often those whose targets are near the noise, and least often those on all hosts. */
const TIMES_SMALL = 15;
const TIMES = 7;
const TIMES_ON_ALL = 3;
/** Each newcomer makes the cluster larger until all of them leave. */
const JOINS = 11;
const IDLE_MS = 60_000;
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
  nothing: "no change, which shows the error of the measurement",
  label: "a label on a host",
  host: "a host",
  network: "a network",
  sandbox: "a sandbox that concerns two hosts",
  policy: "a policy for two sandboxes",
  service: "a service with a port",
  sandboxes: "a sandbox on each host",
  apart: "a sandbox on each host, on a network that no other host is on",
  members: "a sandbox on each host that is a member of a service",
  silent: "the same on a network whose sandboxes don't announce their addresses",
  encrypted: "the first encrypted network",
};

export const metrics: Record<string, { title: string; unit: string; digits: number }> = {
  ...Object.fromEntries(
    Object.entries(CHANGES).flatMap(([key, title]) => [
      [`${key}Seconds`, { title: `${title}: CPU time of all daemons`, unit: "s", digits: 3 }],
      [`${key}MeanSeconds`, { title: `${title}: the same as a mean`, unit: "s", digits: 3 }],
      [`${key}Kb`, { title: `${title}: sent by all hosts`, unit: "kB", digits: 1 }],
    ]),
  ),
  newcomerSeconds: { title: "a host: CPU time of its own daemon until the join returns", unit: "s", digits: 3 },
  idlePercent: { title: "an idle daemon", unit: "% of a core", digits: 2 },
  downPercent: { title: "a worker's daemon while the manager is down", unit: "% of a core", digits: 2 },
};

export async function measure(subject: string): Promise<Record<string, number>> {
  const count = sizeOf(subject);
  if (!(Number.isInteger(count) && count >= HOSTS_MIN && count <= HOSTS_MAX))
    throw new StepError(`invalid WEFT_BENCH_HOSTS ${process.env.WEFT_BENCH_HOSTS}: give whole numbers from ${HOSTS_MIN} to ${HOSTS_MAX}`);
  const fleet = await Fleet.start(count, JOINS);
  if (process.env.WEFT_BENCH_PAUSE === "1") await pause(fleet);
  const { hosts, manager } = fleet;
  const meter = await Meter.start(hosts);
  const costs = new Map<keyof typeof CHANGES, Cost>();
  const take = async (key: keyof typeof CHANGES, ...how: Parameters<Meter["cost"]>) => costs.set(key, await meter.cost(...how));
  const [network = ""] = NETWORKS;
  const createService = (n: number, on = network) => {
    const publish = [{ protocol: "tcp", hostPortFirst: 9000 + n, hostPortLast: 9000 + n, portFirst: 80, portLast: 80 }];
    return manager.client.call("service", "Create", { name: `web-${n}`, networks: [{ network: on }], publish });
  };

  const label = (n: number) => manager.client.call("cluster", "UpdateNode", { node: fleet.worker(n).name, labelsAdd: { rack: `${n}` } });
  await take("label", TIMES_SMALL, label, { isNews: true });
  await take("nothing", TIMES_SMALL, async () => {}, { isNews: true });
  await take("network", TIMES, (n) => fleet.createNetwork(`more-${n}`));

  // It is plain, so that hosts have no keys before "the first encrypted network".
  const ingress = { name: "ingress", driver: "overlay", ingress: true, enableIpv6: true, options: { encrypted: "false" } };
  await manager.client.call("network", "Create", ingress);
  // The first service isn't measured, because it also starts the routing mesh.
  await createService(0);
  for (const n of [0, 1]) await fleet.createSandbox(fleet.worker(n), `first-${n}`, ["more-0"]);
  await meter.settle();
  await take("sandbox", TIMES, (n) => fleet.createSandbox(fleet.worker(n % 2), `further-${n}`, ["more-0"]));
  await take("service", TIMES, (n) => createService(n + 1));
  const onAll = (name: string, service = "", on = network) =>
    each(hosts, 4, (host) => fleet.createSandbox(host, `${name}-${host.name}`, [on], service));
  await take("sandboxes", TIMES_ON_ALL, (n) => onAll(`plain-${n}`));
  await take("members", TIMES_ON_ALL, (n) => onAll(`member-${n}`, `web-${n}`));

  // Hosts join late, so that they find services with members.
  const { cost, newcomerSeconds } = await joins(fleet, meter);
  costs.set("host", cost);

  // Each policy is the first of its network.
  const sides = ["--from", sandboxOf(fleet.worker(0), 0), "--to", `${sandboxOf(fleet.worker(1), 0)}:80`];
  const policy = (verb: string, n: number, rest: string[]) =>
    weft(manager.name, ["policy", verb, "--network", NETWORKS[n % NETWORKS.length] ?? "", ...rest]);
  const allow = (n: number) => policy("allow", n, ["-y", "--name", "two", ...sides]);
  await take("policy", TIMES_SMALL, allow, { undo: (n) => policy("rm", n, ["two"]) });
  const idleCores = await coresWithin(hosts, IDLE_MS);
  // Hosts forget their keys with the last encrypted network, so each one is the first.
  await take("encrypted", TIMES, () => encryptedPair(fleet), { undo: () => removeEncrypted(fleet) });

  await fleet.createNetwork("silent", { "com.docker.network.advertise_addr_nmsgs": "0" });
  await onAll("silent", "", "silent");
  const firstSilent = TIMES + 1;
  for (let n = 0; n < TIMES_ON_ALL; n++) await createService(firstSilent + n, "silent");
  await meter.settle();
  await take("silent", TIMES_ON_ALL, (n) => onAll(`silent-${n}`, `web-${firstSilent + n}`, "silent"));

  // This comes last, because it needs a network for each host.
  const createApart = (n: number) => each(hosts, 4, (host) => fleet.createSandbox(host, `apart-${n}-${host.name}`, [`of-${host.name}`]));
  for (const [n, { name }] of hosts.entries()) await fleet.createNetwork(`of-${name}`, {}, `10.99.${n}.0/24`);
  await createApart(0);
  await meter.settle();
  await take("apart", TIMES_ON_ALL, (n) => createApart(n + 1));

  process.kill(manager.daemon, "SIGKILL");
  await wait(NOTICED_MS);
  const downCores = await coresWithin(fleet.workers, DOWN_MS);
  await fleet.end();

  const figures = [...costs].flatMap(([key, { cpuSeconds, meanCpuSeconds, bytes }]) => [
    [`${key}Seconds`, cpuSeconds],
    [`${key}MeanSeconds`, meanCpuSeconds],
    [`${key}Kb`, bytes / 1000],
  ]);
  const [idlePercent, downPercent] = [(100 * idleCores) / count, (100 * downCores) / (count - 1)];
  return { ...Object.fromEntries(figures), newcomerSeconds, idlePercent, downPercent };
}

/** Measures joins. The newcomers leave afterwards, so that the cluster keeps its size. */
async function joins(fleet: Fleet, meter: Meter) {
  const own: { cpuSeconds: number[]; bytes: number[] } = { cpuSeconds: [], bytes: [] };
  const joinNext = async (n: number) => {
    const host = fleet.outsiders[n]!;
    const from = read([host]);
    await fleet.join(host);
    const to = read([host]);
    for (const what of ["cpuSeconds", "bytes"] as const) own[what].push(...used(from, to, what));
  };
  const cost = await meter.cost(JOINS, joinNext, { isNews: true });
  for (const { client } of fleet.outsiders) await client.call("cluster", "Leave", {});
  await meter.settle();
  return { cost: { ...cost, bytes: cost.bytes + median(own.bytes) }, newcomerSeconds: median(own.cpuSeconds) };
}

/** Creates an encrypted network with a sandbox on each of two workers. A ping shows that their keys are ready. */
async function encryptedPair(fleet: Fleet) {
  await fleet.createNetwork("secret", { encrypted: "" });
  const from = await fleet.createSandbox(fleet.worker(0), "secret-0", ["secret"]);
  const to = await fleet.createSandbox(fleet.worker(1), "secret-1", ["secret"]);
  await run(inNamespace(from.namespacePath, ["ping", "-q", "-c", "1", "-w", "300", to.address]));
}

async function removeEncrypted(fleet: Fleet) {
  for (const n of [0, 1]) await fleet.worker(n).client.call("sandbox", "Remove", { sandbox: `secret-${n}`, force: true });
  await fleet.manager.client.call("network", "Remove", { network: "secret" });
}

/** Prints where the daemons are, and waits until a file is removed. */
async function pause({ hosts }: Fleet) {
  const file = join(lab.folder, "paused");
  writeFileSync(file, "");
  for (const { name, daemon } of hosts) console.log(`${name}  pid ${daemon}  ${socketOf(name)}`);
  console.log(`paused: continue with \`rm ${file}\``);
  while (existsSync(file)) await wait(200);
}
