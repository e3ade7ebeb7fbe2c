// A controller runs 40 jobs that fork. It, its jobs and the daemon are killed at random. Afterwards nothing of it is left, and everything
// else is as it was. The kernel is the judge: processes are found by their command lines, and the rest with ip, ss and nft.
// WEFT_FUZZ_SEED chooses the events.
// @reads docs/api.md
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, expect, it } from "vitest";
import type { LeaseHandle } from "../../src/api/library/leases.ts";
import { connect, type Weft } from "../../src/api/library.ts";
import { ROOT } from "../../src/base/paths.ts";
import { readText } from "../../src/base/read-text.ts";
import { signalQuietly } from "../../src/netns/programs.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { type Background, Lab } from "../support/hosts.ts";
import { type Random, random } from "../support/random.ts";

const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const JOBS = 40;
const FIRST_PORT = 21_000;
const LONG_MS = 120_000;
const SIGKILL = 9;
/** In the command lines of the jobs' processes, and of those that must stay. */
const OF_JOBS = `900.1${process.pid}`;
const OF_OTHERS = `900.2${process.pid}`;
/** A child, a daemon without environment, one in new namespaces, one that ignores signals, and one that keeps forking. */
const JOB = `exec 3>&1 >/dev/null
  sleep ${OF_JOBS} &
  (env -i setsid sleep ${OF_JOBS} &)
  (env -i unshare --net --mount --uts --pid --fork setsid sleep ${OF_JOBS} &)
  (trap "" TERM HUP; sleep ${OF_JOBS} &)
  echo ready >&3
  while sleep 3; do (env -i timeout 5 sleep ${OF_JOBS} &); done`;

const lab = new Lab();
let daemon: Daemon;
let neighbour: Weft;
let neighboursLease: LeaseHandle;
let before: unknown;

const processesWith = (word: string): number[] =>
  readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name) && readText(`/proc/${name}/cmdline`)?.includes(word))
    .map(Number);

async function everything(): Promise<unknown> {
  const { networks } = await daemon.api.call("network", "List", {});
  const { sandboxes } = await daemon.api.call("sandbox", "List", {});
  const { subnets } = await daemon.api.call("network", "Inspect", { network: "common" });
  const rules = await daemon.shell("nft list ruleset");
  return {
    networks: networks.map(({ id, name }) => `${name} ${id}`),
    sandboxes: sandboxes.map(({ id, name, state, endpoints }) => [name, id, state, endpoints.map(({ endpoint }) => endpoint!.ipv4)]),
    subnets,
    namespaces: readdirSync(join(daemon.stateDir, "netns")),
    addresses: await daemon.shell("ip -4 -o address | awk '{ print $2, $4 }' | sort"),
    ports: await daemon.shell("ss -Hltn 'sport >= :20000 and sport < :22000' | awk '{ print $4 }' | sort"),
    rules: rules.match(/\b10\.77\.\d+\.\d+|\b210[0-3]\d\b/g),
    jobs: processesWith(OF_JOBS),
    others: processesWith(OF_OTHERS),
  };
}

async function crashDaemon(meanwhile?: () => Promise<unknown>): Promise<void> {
  await daemon.killWeft();
  await meanwhile?.();
  await daemon.start();
}

/** Kills the daemon and the jobs' processes at random, until `count` jobs have started. */
async function disturbed(dice: Random, count: number): Promise<Background> {
  const script = join(ROOT, "test/support/failures/controller.mjs");
  const controller = lab.background(daemon.host, [process.execPath, script, daemon.socket, String(JOBS), String(FIRST_PORT), JOB]);
  for (let started = 1; started <= count; started++) {
    await controller.until(new RegExp(`^started ${started}$`, "m"), LONG_MS);
    const victims = processesWith(OF_JOBS).filter((pid) => pid !== controller.pid);
    const victim = victims[Math.floor((dice.below(1000) / 1000) * victims.length)];
    if (dice.chance(0.5) && victim !== undefined) signalQuietly(victim, SIGKILL);
    if (dice.chance(0.08)) await crashDaemon();
  }
  return controller;
}

async function expectNothingLeft(): Promise<void> {
  await expect.poll(everything, { timeout: LONG_MS, interval: 500 }).toEqual(before);
  expect(neighboursLease.lost.aborted).toBe(false);
  await daemon.must("exec", "neighbour", "--", "ping", "-c", "1", "-w", "10", "plain");
}

beforeAll(async () => {
  lab.defer(() => {
    for (const pid of [...processesWith(OF_JOBS), ...processesWith(OF_OTHERS)]) signalQuietly(pid, SIGKILL);
  });
  daemon = await Daemon.start(lab, await lab.host("h"));
  await daemon.must("network", "create", "--subnet", "10.78.0.0/24", "common");
  await daemon.must("run", "-d", "--name", "plain", "--network", "common", "-p", "20080:80", "--", "sleep", OF_OTHERS);
  neighbour = await connect({ socket: daemon.socket });
  neighboursLease = await neighbour.lease.acquire({ graceMs: 3000 });
  await neighbour.sandbox.create({ name: "neighbour", attachments: [{ network: "common" }], lease: neighboursLease.id });
  await daemon.must("exec", "-d", "neighbour", "sleep", OF_OTHERS);
  before = await everything();
});
afterAll(async () => {
  neighbour?.close();
  await lab.dispose();
});

it("the example of docs/api.md leaves nothing", { timeout: 600_000 }, async () => {
  const programs = readFileSync(join(ROOT, "docs/api.md"), "utf8").matchAll(/```ts\n([\s\S]*?)```/g);
  const example = [...programs].find(([, text]) => text!.includes("lease.acquire"))![1]!;
  const program = example.replace("weft-cli", join(ROOT, "build/library.mjs"));
  await daemon.host.must(["env", `WEFT_SOCKET=${daemon.socket}`, process.execPath, "--input-type=module", "-e", program], {
    timeoutMs: LONG_MS,
  });
  expect(await everything()).toEqual(before);
});

it(`keeps the jobs of a living controller, and removes them when it is killed (seed ${SEED})`, { timeout: 600_000 }, async () => {
  const controller = await disturbed(random(SEED), JOBS);
  // It can't reconnect, as if it waited for the upgrade of a package. That lasts longer than its grace period.
  process.kill(controller.pid, "SIGSTOP");
  await daemon.sigterm();
  await daemon.start();
  await pause(5000);
  process.kill(controller.pid, "SIGCONT");
  const { sandboxes } = await daemon.api.call("sandbox", "List", { filters: ["name=^job-", "status=running"] });
  expect(sandboxes).toHaveLength(JOBS);
  expect(processesWith(OF_JOBS).length).toBeGreaterThan(4 * JOBS);

  await daemon.must("sandbox", "create", "--network", "job-7", "guest");
  const visitor = (await daemon.enter("job-3")).background(["sh", "-c", "echo in; exec sleep 600"]);
  await visitor.until(/in/);
  expect(controller.stdout).not.toContain("lost");
  await controller.end("SIGKILL");
  const networks = (): Promise<string> => daemon.must("network", "ls", "--filter", "name=^job-", "--format", "{{.Name}}");
  await eventually("only the guest's network is left", async () => (await networks()) === "job-7", LONG_MS);
  await daemon.must("exec", "guest", "--", "ping", "-c", "1", "-w", "10", "10.77.7.1");
  expect(visitor.over).toBe(false);
  await visitor.end();
  await crashDaemon();
  await daemon.must("rm", "guest");
  await expectNothingLeft();
});

it.each(["before", "after", "during"])(
  `leaks nothing if the controller dies %s a crash of the daemon (seed ${SEED})`,
  { timeout: 600_000 },
  async (order) => {
    const dice = random(SEED + order.length);
    const controller = await disturbed(dice, 1 + dice.below(JOBS / 2));
    const kill = (): Promise<number> => controller.end("SIGKILL");
    if (order === "before") {
      await kill();
      await pause(dice.below(300));
    }
    await crashDaemon(order === "during" ? kill : undefined);
    await kill();
    await expectNothingLeft();
  },
);
