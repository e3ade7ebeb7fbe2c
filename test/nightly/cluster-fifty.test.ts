// A cluster of fifty hosts is cut into halves, loses its manager, and loses all daemons. Afterwards all hosts follow, no address is given
// twice, and sandboxes reach each other by name. Each network is only on some of the hosts, and on one more after each failure.
//
//   WEFT_TEST_HOSTS=6   another number of hosts, from 6 to 250
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { bareAddress } from "../../src/net/text.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import type { ClusterHosts } from "../support/topologies/cluster-hosts.ts";
import { cutOff, inLanes, manyHosts, nameOf, startAndJoin } from "../support/topologies/many-hosts.ts";

const HOSTS = Number(process.env.WEFT_TEST_HOSTS ?? 50);
const ALL = Array.from({ length: HOSTS }, (_, index) => index);
const NEAR = ALL.slice(0, HOSTS >> 1);
const FAR = ALL.slice(HOSTS >> 1);

/** Fifty daemons keep two cores busy for minutes after a failure. */
const STEP_MS = 1_200_000;
const WELL_MS = 300_000;
/** Asking fifty daemons more often would slow down what the test waits for. */
const LOOK_MS = 250;

/** The hosts that each network is on at first. Some are on both, and some on neither. */
const FIRST_HOSTS = { plain: ALL.filter((index) => index % 2 === 0), secret: ALL.filter((index) => index % 3 === 1) };
type Network = keyof typeof FIRST_HOSTS;
const NETWORKS = Object.keys(FIRST_HOSTS) as Network[];

/** Subnets on interfaces of workers, from the first worker to the last. */
const USED = Array.from({ length: 12 }, (_, n) => ({ prefix: `10.77.${n}`, index: 1 + Math.round((n * (HOSTS - 2)) / 11) }));

interface Box {
  readonly name: string;
  readonly index: number;
  readonly network: Network;
  readonly address: string;
}

const lab = new Lab();
let cluster: ClusterHosts;
let manager: Daemon;
let boxes: Box[] = [];
let serial = 0;

const at = (index: number): Daemon => cluster.daemons[index]!;
const boxesOn = (network: Network): Box[] => boxes.filter((box) => box.network === network);

beforeAll(async () => {
  cluster = await manyHosts(lab, HOSTS);
  manager = at(0);
  const lans = await lab.host("lans");
  for (const [n, { prefix, index }] of USED.entries())
    await lab.wire([cluster.hosts[index]!, `lan${n}`, `${prefix}.1/24`], [lans, `lan${n}`]);
  await startAndJoin(cluster);
  await manager.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "plain");
  await manager.must("network", "create", "-d", "overlay", "--opt", "encrypted", "secret");
  await allFollow();
  for (const network of NETWORKS) await inLanes(FIRST_HOSTS[network], (index) => create(index, network));
  await allReach(boxes);
}, STEP_MS);
afterAll(() => lab.dispose(), STEP_MS);

async function addressOf(index: number, name: string): Promise<string> {
  return bareAddress((await at(index).sandbox(name)).endpoints[0]!.endpoint!.ipv4);
}

async function create(index: number, network: Network): Promise<void> {
  const name = `${network}-${serial++}-${nameOf(index)}`;
  await at(index).must("sandbox", "create", "--network", network, name);
  boxes.push({ name, index, network, address: await addressOf(index, name) });
}

/** Waits until `look` returns true for each of the hosts. */
async function onEach(indexes: readonly number[], what: string, look: (daemon: Daemon) => Promise<boolean>): Promise<void> {
  for (const index of indexes) {
    await eventually(`host ${nameOf(index)} ${what}`, async () => (await look(at(index))) || pause(LOOK_MS, false), WELL_MS);
  }
}

const stateOf = async ({ api }: Daemon): Promise<string> => (await api.call("cluster", "Status", {})).state;

async function namesOfReady({ api }: Daemon): Promise<string[]> {
  const { nodes } = await api.call("cluster", "ListNodes", {});
  return nodes.filter(({ state }) => state === "ready").map(({ name }) => name);
}

const areCutOff = (indexes: readonly number[]): Promise<void> =>
  onEach(indexes, "is cut off", async (daemon) => (await stateOf(daemon)) === "cut-off");

async function allFollow(): Promise<void> {
  const { revision } = await manager.api.call("cluster", "Status", {});
  await onEach(ALL, "follows the manager, and has its rows", async ({ api }) => {
    const status = await api.call("cluster", "Status", {});
    return status.state === "following" && Number(status.revision) >= Number(revision);
  });
  await onEach(ALL, "sees all hosts", async (daemon) => (await namesOfReady(daemon)).length === HOSTS);
}

/** Reports whether the name leads to the sandbox's address, and the sandbox answers there. */
async function reaches(from: Box, to: Box): Promise<boolean> {
  const { code, stdout } = await at(from.index).cli(["sandbox", "exec", from.name, "--", "ping", "-n", "-c", "1", "-w", "5", to.name]);
  return code === 0 && stdout.includes(`from ${to.address}:`);
}

/** Each sandbox pings its successor, and the one that is furthest from it in the order of the hosts. All pairs would be too many. */
async function allReach(some: readonly Box[]): Promise<void> {
  const pairs = NETWORKS.flatMap((network) => {
    const ring = some.filter((box) => box.network === network).sort((a, b) => a.index - b.index);
    const steps = [...new Set([1, ring.length >> 1])];
    return ring.flatMap((from, n) => steps.map((step) => [from, ring[(n + step) % ring.length]!] as const));
  });
  await inLanes(pairs, ([from, to]) => eventually(`${from.name} reaches ${to.name}`, () => reaches(from, to), WELL_MS));
}

/** New sandboxes get their addresses after the failure, so they would show a manager that has forgotten the earlier ones. */
async function expectWell(): Promise<void> {
  await allFollow();
  for (const network of NETWORKS) {
    const taken = boxesOn(network).map(({ index }) => index);
    const newcomer = ALL.findLast((index) => !taken.includes(index)) ?? 0;
    await inLanes([newcomer, FIRST_HOSTS[network][0]!, FIRST_HOSTS[network].at(-1)!], (index) => create(index, network));
  }
  const addresses = await Promise.all(boxes.map(({ index, name }) => addressOf(index, name)));
  expect(addresses).toEqual(boxes.map(({ address }) => address));
  expect(addresses.filter((address, n) => addresses.indexOf(address) !== n)).toEqual([]);
  await allReach(boxes);
}

describe(`a cluster of ${HOSTS} hosts`, { timeout: STEP_MS }, () => {
  it("refuses each subnet that a worker uses, and names the worker", async () => {
    for (const { prefix, index } of USED) {
      const { code, stderr } = await manager.cli(["network", "create", "-d", "overlay", "--subnet", `${prefix}.0/24`, `over-${prefix}`]);
      expect.soft(code, `${prefix}.0/24 of host ${nameOf(index)}`).not.toBe(0);
      expect.soft(stderr).toMatch(new RegExp(`host ${nameOf(index)}\\b`));
    }
    expect(await manager.must("network", "ls")).not.toContain("over-");
  });

  it("goes on in both halves while it is cut, and gives the far half what it has missed", async () => {
    const [near, far] = [NEAR, FAR].map((half) => boxes.filter(({ index }) => half.includes(index)));
    const removed = near!.find(({ network }) => network === "plain")!;
    const heal = await cutOff(cluster, FAR);
    try {
      await areCutOff(FAR);
      await onEach([0], "sees only its half", async (daemon) => {
        const ready = await namesOfReady(daemon);
        return ALL.every((index) => ready.includes(nameOf(index)) === NEAR.includes(index));
      });
      await allReach(near!);
      await allReach(far!);
      await at(removed.index).must("sandbox", "rm", removed.name);
      boxes = boxes.filter((box) => box !== removed);
      for (const network of NETWORKS) await create(NEAR.at(-1)!, network);
    } finally {
      await heal();
    }
    await expectWell();
    const { index, name } = far!.find(({ network }) => network === "plain")!;
    const { stdout } = await at(index).cli(["sandbox", "exec", name, "--", "getent", "ahostsv4", removed.name]);
    expect(stdout).not.toContain(`${removed.address} `);
  });

  it("goes on while its manager is killed, and follows it when it is back", async () => {
    await manager.killWeft();
    try {
      await areCutOff(ALL.slice(1));
      await allReach(boxes.filter(({ index }) => index !== 0));
    } finally {
      await manager.start();
    }
    await expectWell();
  });

  it("comes back after all daemons are killed", async () => {
    await Promise.all(cluster.daemons.map((daemon) => daemon.killWeft()));
    // One half starts before the manager, and the other after it.
    await inLanes([...FAR, ...NEAR], (index) => at(index).start());
    await expectWell();
  });
});
