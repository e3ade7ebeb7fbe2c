// What does it cost that three managers share an etcd, and how soon can a cluster be changed again when one of them dies? The same three
// hosts have the list in the file of one manager, and then in the etcd that all of them run.
import { readdirSync, readFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { ROOT, StepError } from "../scripts/steps.mjs";
import { etcdServer, PROGRAM } from "../test/support/programs/etcd-server.ts";
import { reaches } from "./cluster.ts";
import { type Member, members, NETWORK, nextName, resize } from "./cluster-hosts.ts";
import { now } from "./time.ts";
import { lab, startDaemon } from "./topology.ts";

const FILE = "one manager's file";
const ETCD = "three managers' etcd";
export const subjects = [FILE, ETCD];

export const metrics = {
  reachP50Ms: { title: "after its creation, a sandbox is reached by name: p50", unit: "ms", digits: 1 },
  reachP99Ms: { title: "the same, p99", unit: "ms", digits: 1 },
  claimMs: { title: "the claim of an address for another host, on the manager's", unit: "ms", digits: 2 },
  transactionMs: { title: "a transaction of etcd by itself, there", unit: "ms", digits: 2 },
  ownClaimMs: { title: "the claim of an address for a manager's own host", unit: "ms", digits: 2 },
  ownTransactionMs: { title: "a transaction of etcd by itself, in turn with that", unit: "ms", digits: 2 },
  changedSeconds: { title: "the manager with etcd's leader is killed until another one makes a network", unit: "s", digits: 2 },
};

const MANAGERS = 3;
const READY_MS = 60_000;
const first = () => members[0]!;
const stateOf = ({ name }: Member) => join(lab.folder, name, "state");

async function until(what: string, test: () => Promise<boolean>) {
  for (const deadline = now() + READY_MS; !(await test()); await wait(100)) {
    if (now() > deadline) throw new StepError(`${what} takes over ${READY_MS / 1000} s`);
  }
}

/** The members of etcd that respond. */
async function etcdMembers() {
  const status = await first().client.call("cluster", "StoreStatus", {});
  return status.members.filter(({ trouble }) => trouble === "");
}

async function keepIn(subject: string) {
  await etcdServer();
  const path = dirname(PROGRAM);
  if (!process.env.PATH?.startsWith(path)) process.env.PATH = `${path}${delimiter}${process.env.PATH}`;
  await resize(MANAGERS + 1); // the last host represents hosts that send requests
  for (const { name } of members.slice(1, MANAGERS)) await first().client.call("cluster", "UpdateNode", { node: name, role: "manager" });
  const { kind } = await first().client.call("cluster", "StoreStatus", {});
  if (subject === FILE) {
    if (kind === "etcd") await first().client.call("cluster", "MoveStore", { etcd: null });
  } else if (kind === "file") {
    await first().client.call("cluster", "MoveStore", { etcd: { endpoints: ["managed-etcd"] } });
    await until("the start of etcd on three hosts", async () => (await etcdMembers()).length === MANAGERS);
  }
}

/**
 * Makes bench/claims.ts send requests in place of a host's daemon.
 * @param at the host in whose namespace it runs
 */
async function claimsOf(absent: Member, at: Member, manager: string, isInEtcd: boolean) {
  process.kill(absent.daemon, "SIGKILL");
  const { networks } = await first().client.call("network", "List", {});
  const network = networks.find(({ name }) => name === NETWORK)?.id ?? "";
  const more = isInEtcd ? [join(stateOf(at), "etcd")] : [];
  const argv = [process.execPath, join(ROOT, "bench/claims.ts"), stateOf(absent), manager, network, ...more];
  const printed = await lab.run(at.name, argv);
  absent.daemon = await startDaemon(absent.name, absent.address);
  return JSON.parse(printed);
}

async function claims(subject: string): Promise<Record<string, number>> {
  const worker = members.at(-1)!;
  const costs = await claimsOf(worker, first(), `${first().address}:7946`, subject === ETCD);
  if (subject === FILE) return costs;
  const manager = members[MANAGERS - 1]!;
  const own = await claimsOf(manager, manager, "self", true);
  await until("etcd's return", async () => (await etcdMembers()).length === MANAGERS);
  return { ...costs, ownClaimMs: own.claimMs, ownTransactionMs: own.transactionMs };
}

/** The process of the host's etcd, which survives a killed daemon. */
function etcdOf(member: Member) {
  const isIts = (pid: string) => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(`--data-dir=${stateOf(member)}/`);
    } catch {
      return false; // it has ended
    }
  };
  return Number(readdirSync("/proc").find((name) => /^\d+$/.test(name) && isIts(name)));
}

async function killLeader() {
  const leader = (await etcdMembers()).find(({ leader }) => leader);
  const victim = members.find(({ address }) => leader?.endpoint.includes(`//${address}:`));
  const other = members.slice(0, MANAGERS).find((member) => member !== victim);
  if (victim === undefined || other === undefined) throw new StepError("etcd has no leader");
  process.kill(etcdOf(victim), "SIGKILL");
  process.kill(victim.daemon, "SIGKILL");
  const started = now();
  const name = nextName();
  await until("a new network", () =>
    other.client.call("network", "Create", { name, driver: "overlay", internal: true }).then(
      () => true,
      () => false,
    ),
  );
  const seconds = (now() - started) / 1000;
  victim.daemon = await startDaemon(victim.name, victim.address);
  await other.client.call("network", "Remove", { network: name });
  await until("etcd's return", async () => (await etcdMembers()).length === MANAGERS);
  return seconds;
}

export async function measure(subject: string): Promise<Record<string, number>> {
  await keepIn(subject);
  const { p50, p99 } = await reaches(members.slice(0, MANAGERS));
  const costs = await claims(subject);
  return { reachP50Ms: p50, reachP99Ms: p99, ...costs, ...(subject === ETCD && { changedSeconds: await killLeader() }) };
}
