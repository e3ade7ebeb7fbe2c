// Kills a daemon by SIGKILL before and after each write by which its host takes part in creating a network or a service of the cluster, or in the
// promotion of a worker. Afterwards the cluster has what was acknowledged, all hosts agree, and the next command works. Sandboxes of other hosts notice nothing.
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join as path } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { type ClusterHosts, clusterHosts, join } from "../support/topologies/cluster-hosts.ts";

let lab: Lab;
let cluster: ClusterHosts;
const folder = mkdtempSync(path(tmpdir(), `weft-t${process.pid}-fate-`));
const fateOf = (host: number): string => path(folder, String(host));
const [MANAGER, WORKER] = [0, 1];

beforeAll(async () => {
  lab = new Lab();
  const env = (host: number) => ({ WEFT_NATIVE: path(ROOT, "test/support/failures/fatal-store.cjs"), WEFT_TEST_FATE: fateOf(host) });
  cluster = await clusterHosts(lab, 4, [], env);
  await join(cluster);
  // Each run of a change must make the same writes. On an encrypted network, only the first promotion would store keys, which then stay.
  await cluster.daemons[MANAGER]!.must(
    "network",
    "create",
    "-d",
    "overlay",
    "--opt",
    "encrypted=false",
    "--subnet",
    "10.81.0.0/24",
    "calm",
  );
  for (const host of [2, 3]) await cluster.daemons[host]!.must("sandbox", "create", "--network", "calm", `calm${host}`);
});
afterAll(async () => {
  await lab.dispose();
  rmSync(folder, { recursive: true });
});

const follows = (daemon: Daemon) =>
  eventually("the host follows the manager", async () => (await daemon.json("cluster", "status")).State === "following", 40_000);

/** What a command for the whole cluster does, and how to see and undo it on the manager. */
interface Change {
  readonly command: readonly string[];
  readonly undo: readonly string[];
  /** Reports whether this host has the change. */
  readonly isDone: (daemon: Daemon) => Promise<boolean>;
}

const NETWORK: Change = {
  command: ["network", "create", "-d", "overlay", "new"],
  undo: ["network", "rm", "new"],
  isDone: async (daemon) => (await daemon.json("network", "ls")).some(({ Name }: { Name: string }) => Name === "new"),
};

const PROMOTION: Change = {
  command: ["node", "promote", "b"],
  undo: ["node", "demote", "b"],
  isDone: async (daemon) => (await daemon.json("node", "inspect", "b"))[0].Spec.Role === "manager",
};

const SERVICE: Change = {
  command: ["service", "create", "--network", "calm,ip=10.81.0.200", "new"],
  undo: ["service", "rm", "new"],
  isDone: async (daemon) => (await daemon.json("service", "ls")).some(({ Name }: { Name: string }) => Name === "new"),
};

/** Resolves when the worker that is concerned has followed. */
const settled = async (change: Change, isDone: boolean): Promise<void> => {
  for (const daemon of cluster.daemons) {
    await eventually(`a host ${isDone ? "has" : "hasn't"} the change`, async () => (await change.isDone(daemon)) === isDone, 40_000);
  }
  if (change !== PROMOTION) return;
  const role = async (): Promise<string> => (await cluster.daemons[WORKER]!.json("cluster", "status")).Role;
  await eventually("the host has its role", async () => (await role()) === (isDone ? "manager" : "worker"), 40_000);
};

/** The writes of a host that belong to the change: those that nothing else makes at this time. */
async function writesOf(victim: number, change: Change): Promise<string[]> {
  writeFileSync(fateOf(victim), "never\n");
  await cluster.daemons[MANAGER]!.must(...change.command);
  await settled(change, true);
  const made = readFileSync(fateOf(victim), "utf8").trim().split("\n").slice(1);
  rmSync(fateOf(victim));
  await cluster.daemons[MANAGER]!.must(...change.undo);
  await settled(change, false);
  return [...new Set(made)];
}

/** Pings between the hosts that aren't concerned until `work` ends, and expects that none is lost. */
async function undisturbed(work: () => Promise<void>): Promise<void> {
  const [from, to] = [cluster.daemons[2]!, cluster.daemons[3]!];
  const address = (await to.json("sandbox", "inspect", "calm3"))[0].NetworkSettings.Networks.calm.IPAddress;
  const sandbox = await from.enter("calm2");
  let isOver = false;
  const pings = (async () => {
    const sum = { sent: 0, received: 0 };
    while (!isOver) {
      const { sent, received } = await sandbox.pings(address, 40, 0.05);
      sum.sent += sent;
      sum.received += received;
    }
    return sum;
  })();
  await work().finally(() => {
    isOver = true;
  });
  const { sent, received } = await pings;
  expect(received).toBe(sent);
  expect(sent).toBeGreaterThan(0);
}

const CASES = [
  ["the manager dies while a network is created", MANAGER, NETWORK],
  ["a worker dies while it is promoted", WORKER, PROMOTION],
  ["a worker dies while a network is created", WORKER, NETWORK],
  ["the manager dies while a worker is promoted", MANAGER, PROMOTION],
  ["the manager dies while a service is created", MANAGER, SERVICE],
  ["a worker dies while a service is created", WORKER, SERVICE],
] as const;
/** `npm run nightly` has all cases, with a death at each write. The gate has two, with one each. */
const KILLS = process.env.WEFT_KILLS === undefined ? 1 : Number.POSITIVE_INFINITY;

it.each(KILLS === 1 ? CASES.slice(0, 2) : CASES)("keeps what was acknowledged when %s", { timeout: 600_000 }, async (_, victim, change) => {
  const [manager, doomed] = [cluster.daemons[MANAGER]!, cluster.daemons[victim]!];
  await undisturbed(async () => {
    const steps = await writesOf(victim, change);
    expect(steps.length).toBeGreaterThan(1);
    const chosen = KILLS === 1 ? [steps[Math.floor(steps.length / 2)]!] : steps;
    for (const step of chosen) {
      writeFileSync(fateOf(victim), `${step}\n`);
      const { code } = await manager.cli(change.command);
      // A worker may write after the command has ended.
      await eventually(`the daemon dies ${step}`, () => !isAlive(doomed.pid), 20_000);
      expect(existsSync(fateOf(victim))).toBe(true);
      rmSync(fateOf(victim));
      await doomed.start();
      await Promise.all(cluster.daemons.map(follows));
      const isDone = await change.isDone(manager);
      if (code === 0) expect(isDone, `acknowledged, and killed ${step}`).toBe(true);
      await settled(change, isDone);
      if (!isDone) await manager.must(...change.command);
      await settled(change, true);
      await manager.must(...change.undo);
      await settled(change, false);
    }
  });
});

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}
