// Runs the benchmarks. Each answers a question. In every round, all subjects of a question are measured in random order, so that other
// load on the machine affects all of them alike. Prints tables and verdicts, and writes everything with the samples to build/bench/.
//
//   npm run bench -- --only tcp,rtt --rounds 3 --seconds 3 --kernel
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { cpus, release, totalmem } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { bold, dim, elapsed, ROOT, report, StepError, step } from "../scripts/steps.mjs";
import * as builds from "./builds.ts";
import * as bulk from "./bulk.ts";
import * as calls from "./calls.ts";
import * as cluster from "./cluster.ts";
import * as cni from "./cni.ts";
import * as command from "./command.ts";
import * as connections from "./connections.ts";
import * as create from "./create.ts";
import * as databases from "./databases.ts";
import * as dns from "./dns.ts";
import * as dnsDocker from "./dns-docker.ts";
import * as docker from "./docker.ts";
import * as dockerGateway from "./docker-gateway.ts";
import * as dockerStarts from "./docker-starts.ts";
import * as door from "./door.ts";
import * as encrypted from "./encrypted.ts";
import * as fastPath from "./fast-path.ts";
import * as fdb from "./fdb.ts";
import * as flood from "./flood.ts";
import * as footprint from "./footprint.ts";
import * as forward from "./forward.ts";
import * as hosts from "./hosts.ts";
import * as idle from "./idle.ts";
import * as ipam from "./ipam.ts";
import * as links from "./links.ts";
import * as lists from "./lists.ts";
import * as machines from "./machines.ts";
import * as managers from "./managers.ts";
import * as mesh from "./mesh.ts";
import * as names from "./names.ts";
import * as observe from "./observe.ts";
import * as oneHost from "./one-host.ts";
import * as outage from "./outage.ts";
import * as policies from "./policies.ts";
import * as policyChanges from "./policy-changes.ts";
import * as ports from "./ports.ts";
import * as programs from "./programs.ts";
import * as publish from "./publish.ts";
import * as rate from "./rate.ts";
import * as rekeys from "./rekeys.ts";
import * as relayed from "./relayed.ts";
import { print } from "./report.ts";
import * as restart from "./restart.ts";
import * as rootless from "./rootless.ts";
import * as routes from "./routes.ts";
import * as rtt from "./rtt.ts";
import * as scale from "./scale.ts";
import * as service from "./service.ts";
import * as simulatedHosts from "./simulated-hosts.ts";
import * as siteGaps from "./site-gaps.ts";
import * as sleep from "./sleep.ts";
import * as slow from "./slow.ts";
import * as start from "./start.ts";
import { shuffled } from "./statistics.ts";
import * as tcp from "./tcp.ts";
import { buildSubjects, KERNEL_SUBJECTS, lab } from "./topology.ts";
import type { Absences, Samples } from "./verdicts.ts";

// Node reads this file in each process, which takes 50 ms. A daemon started by systemd doesn't have the variable.
delete process.env.NODE_EXTRA_CA_CERTS;

/** Questions about paths between namespaces created by topology.ts. */
const PATH_QUESTIONS = { tcp, publish, rate, rtt, calls, idle, service };
/** Questions that create what they measure. */
const OWN_QUESTIONS = {
  encrypted,
  builds,
  oneHost,
  databases,
  links,
  scale,
  fdb,
  command,
  start,
  rekeys,
  restart,
  outage,
  siteGaps,
  door,
  dns,
  dnsDocker,
  names,
  create,
  cni,
  bulk,
  ipam,
  flood,
  policies,
  ports,
  lists,
  cluster,
  policyChanges,
  slow,
  managers,
  mesh,
  relayed,
  routes,
  fastPath,
  docker,
  dockerGateway,
  dockerStarts,
  connections,
  footprint,
  observe,
  rootless,
  machines,
  hosts,
  simulatedHosts,
  sleep,
  forward,
  programs,
};
/** All benchmarks, by their names for --only. */
export const QUESTIONS = { ...PATH_QUESTIONS, ...OWN_QUESTIONS };

const USAGE = `usage: npm run bench -- [--only ${Object.keys(QUESTIONS).join(",")}] [--subjects TEXT] [--rounds 3] [--seconds 3] [--kernel]
  --only     which benchmarks to run, separated by commas; default: all
  --subjects only those whose names contain this text; can be repeated
  --rounds   how often to measure each subject, in turn with the others; default: 3, 15 for fast-path, and 1 for large clusters
  --seconds  how long a measurement of throughput or round trips takes
  --kernel   measure only the kernel, without Weft`;

function parse() {
  try {
    return parseArgs({
      options: {
        only: { type: "string" },
        subjects: { type: "string", multiple: true, default: [""] },
        rounds: { type: "string" },
        seconds: { type: "string", default: "3" },
        kernel: { type: "boolean", default: false },
        help: { type: "boolean", default: false },
      },
    }).values;
  } catch (error) {
    throw new StepError(`${(error as Error).message}\n${USAGE}`);
  }
}

function options() {
  const values = parse();
  if (values.help) {
    console.log(USAGE);
    process.exit(0);
  }
  // "simulated-hosts" means simulatedHosts.
  const only = values.only?.replaceAll(/-(\w)/g, (_, letter) => letter.toUpperCase()).split(",") ?? Object.keys(QUESTIONS);
  const unknown = only.filter((key) => !(key in QUESTIONS));
  const [rounds, seconds] = [Number(values.rounds ?? 3), Number(values.seconds)];
  if (unknown.length > 0) throw new StepError(`unknown benchmark ${unknown.join(", ")}\n${USAGE}`);
  if (!Number.isInteger(rounds) || rounds < 1)
    throw new StepError(`invalid --rounds ${values.rounds}: give a whole number from 1\n${USAGE}`);
  if (!(seconds > 0)) throw new StepError(`invalid --seconds ${values.seconds}: give a number above 0\n${USAGE}`);
  const offered: string[] = only.flatMap((name) => QUESTIONS[name as keyof typeof QUESTIONS].subjects);
  const unmatched = values.subjects.find((text) => text !== "" && !offered.some((subject) => subject.includes(text)));
  if (unmatched !== undefined) throw new StepError(`no subject contains "${unmatched}": use a part of one of these: ${offered.join("; ")}`);
  return { only, subjects: values.subjects, rounds, areRoundsGiven: values.rounds !== undefined, seconds, kernel: values.kernel };
}

/** A benchmark whose round takes minutes has its own default. */
function roundsOf(key: string, { rounds, areRoundsGiven }: ReturnType<typeof options>) {
  const question = QUESTIONS[key as keyof typeof QUESTIONS];
  return "rounds" in question && !areRoundsGiven ? question.rounds : rounds;
}

/** Describes the machine, to put the numbers into context. */
function machine() {
  const meminfo = Math.round(totalmem() / 2 ** 30);
  let commit = "unknown";
  try {
    commit = execFileSync("git", ["describe", "--always", "--dirty"], { cwd: ROOT, stdio: ["ignore", "pipe", "ignore"] })
      .toString()
      .trim();
  } catch {
    // not a git checkout
  }
  return {
    processor: cpus()[0]?.model ?? "unknown",
    cores: cpus().length,
    memoryGib: meminfo,
    kernel: release(),
    node: process.versions.node,
    load: readFileSync("/proc/loadavg", "utf8").split(" ")[0],
    commit,
  };
}

/**
 * @param titles receives the subjects' titles
 * @param versions receives those of other programs
 * @param absences receives the subjects that can't be measured
 */
async function measureAll(
  chosen: ReturnType<typeof options>,
  titles: Record<string, string>,
  versions: Record<string, string>,
  absences: Absences,
) {
  const isSelected = (subject: string) => chosen.subjects.some((text) => subject.includes(text));
  const samples: Samples = {};
  const started = performance.now();
  const say = (text: string) => console.log(`${dim(`${elapsed(started).padStart(8)}`)}  ${text}`);
  const take = async (key: string, subject: string, round: number, work: () => Promise<Record<string, number>>) => {
    const sample = await work();
    samples[key] ??= {};
    samples[key][subject] ??= [];
    samples[key][subject].push(sample);
    const figures = Object.entries(sample).map(([metric, value]) => `${metric} ${value.toPrecision(4)}`);
    say(`${key.padEnd(6)} ${round + 1}/${roundsOf(key, chosen)} ${(titles[subject] ?? subject).padEnd(28)} ${figures.join("  ")}`);
  };

  const overPaths = Object.entries(PATH_QUESTIONS).filter(([key]) => chosen.only.includes(key));
  if (overPaths.length > 0) {
    const wanted = overPaths
      .flatMap(([, question]) => question.subjects)
      .filter((key) => isSelected(key) && (!chosen.kernel || KERNEL_SUBJECTS.includes(key)));
    const subjects = await step("namespaces, bridges, daemons", () => buildSubjects(wanted));
    for (const subject of subjects) titles[subject.key] = subject.title;
    for (const [key, question] of overPaths) {
      for (let round = 0; round < chosen.rounds; round += 1) {
        for (const subject of shuffled(subjects.filter((one) => question.subjects.includes(one.key)))) {
          await take(key, subject.key, round, () => question.measure(subject, chosen));
        }
      }
    }
    await lab.tearDown();
    lab.claim();
  }
  if (!chosen.kernel) {
    for (const [key, question] of Object.entries(OWN_QUESTIONS).filter(([name]) => chosen.only.includes(name))) {
      if ("unable" in question && question.unable !== null) say(`${key.padEnd(6)} ${question.unable}`);
      const selected = question.subjects.filter(isSelected);
      if ("createSubjects" in question) {
        const created = await step(`the hosts of ${key}`, () => question.createSubjects(selected));
        Object.assign(versions, created.versions);
        absences[key] = created.absences;
        console.log(dim(namesAndValues(created.versions)));
      }
      const present = selected.filter((subject) => absences[key]?.[subject] === undefined);
      for (let round = 0; round < roundsOf(key, chosen); round += 1) {
        // Some benchmarks build on their earlier subjects, and use the order in which they name them.
        for (const subject of "isShuffled" in question ? shuffled(present) : present)
          await take(key, subject, round, () => question.measure(subject, chosen));
      }
    }
  }
  return samples;
}

const namesAndValues = (values: Record<string, unknown>) =>
  Object.entries(values)
    .map(([key, value]) => `${key} ${value}`)
    .join(", ");

/** Runs the benchmarks named on the command line, and returns the exit code. */
export async function main(): Promise<number> {
  try {
    const chosen = options();
    lab.claim();
    const facts = machine();
    console.log(dim(namesAndValues(facts)));
    const titles: Record<string, string> = {};
    const versions: Record<string, string> = {};
    const absences: Absences = {};
    const samples = await measureAll(chosen, titles, versions, absences);
    const verdicts = print(samples, QUESTIONS, titles, absences);
    const folder = join(ROOT, "build/bench");
    mkdirSync(folder, { recursive: true });
    const path = join(folder, `${new Date().toISOString().replaceAll(":", "-")}.json`);
    writeFileSync(
      path,
      `${JSON.stringify({ at: new Date().toISOString(), machine: facts, options: chosen, versions, verdicts, samples }, null, 2)}\n`,
    );
    console.log(`\n${bold("written to")} ${path}`);
    return 0;
  } catch (error) {
    report(error);
    return 1;
  } finally {
    await lab.tearDown();
  }
}
