// Faults between sandboxes of several hosts: a is the manager, b a worker, and c allows no faults.
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";
import { clusterHosts, join } from "../support/topologies/cluster-hosts.ts";

const lab = new Lab();
let hosts: readonly Host[];
let daemons: readonly Daemon[];
let inside: Record<string, Host>;
let addresses: Record<string, readonly string[]>;

/** Which sandboxes are on which host. */
const PLACES = [["api", "web"], ["db", "old"], ["far"]] as const;

/** Creates an overlay, and resolves when all hosts know it. */
async function overlay(...args: readonly string[]): Promise<void> {
  await daemons[0]!.must("network", "create", "-d", "overlay", ...args);
  const isKnown = async (daemon: Daemon): Promise<boolean> => (await daemon.cli(["network", "inspect", args.at(-1)!])).code === 0;
  await Promise.all(daemons.map((daemon) => eventually("the host knows the network", () => isKnown(daemon))));
}

beforeAll(async () => {
  const cluster = await clusterHosts(lab, 3, (index) => (index === 2 ? [] : ["--set", "faults.allowed=true"]));
  ({ hosts, daemons } = cluster);
  await join(cluster);
  await overlay("--subnet", "10.88.0.0/24", "--ipv6", "--subnet", "fd88::/64", "shop");
  await Promise.all(
    PLACES.map(async (names, at) => {
      for (const name of names) {
        const labels = ["--label", "app=shop", "--label", `place=${names[0] === name ? "first" : "second"}`];
        await daemons[at]!.must("sandbox", "create", "--network", "shop", ...labels, name);
      }
    }),
  );
  const found = await Promise.all(
    PLACES.flatMap((names, at) =>
      names.map(async (name) => {
        const { GlobalIPv6Address, IPAddress } = (await daemons[at]!.json("inspect", name))[0].NetworkSettings.Networks.shop;
        return [name, await daemons[at]!.enter(name), [IPAddress, GlobalIPv6Address]] as const;
      }),
    ),
  );
  inside = Object.fromEntries(found.map(([name, host]) => [name, host]));
  addresses = Object.fromEntries(found.map(([name, , some]) => [name, some]));
  await allReach();
});
afterAll(async () => {
  for (const daemon of daemons ?? []) await daemon.law();
  await lab.dispose();
});

const PAIRS = ["api-db", "api-old", "api-web", "db-api", "db-old", "far-db", "old-api", "web-db"];

/** Reports for each family whether a ping is answered. */
function answers(pair: string, waitS: number): Promise<boolean[]> {
  const [from, to] = pair.split("-") as [string, string];
  return Promise.all(addresses[to]!.map((address) => inside[from]!.reaches(address, ["-w", String(waitS)], 1)));
}

/** One family may begin to work before the other. */
const allReach = (): Promise<unknown> =>
  eventually("all reach each other", async () => (await Promise.all(PAIRS.map((pair) => answers(pair, 1)))).flat().every(Boolean));

/** Checks of which pairs a ping is answered, in both families. Expected answers get enough time for a busy machine. */
async function expectReached(expected: readonly string[]): Promise<void> {
  const found = await Promise.all(
    PAIRS.map(async (pair) => {
      const answered = await answers(pair, expected.includes(pair) ? 6 : 1);
      if (answered[0] !== answered[1]) throw new Error(`${pair}: answered by IPv4: ${answered[0]}, by IPv6: ${answered[1]}`);
      return answered[0] ? [pair] : [];
    }),
  );
  expect(found.flat()).toEqual(expected);
}
const without = (...pairs: readonly string[]): string[] => PAIRS.filter((pair) => !pairs.includes(pair));
const listed = async (at: number): Promise<string[]> => (await daemons[at]!.api.call("fault", "List", {})).faults.map(({ id }) => id);
const none = (): Promise<unknown> =>
  eventually("no fault is left", async () => (await Promise.all([0, 1, 2].map(listed))).flat().length === 0);

/** Starts `weft fault ...` on the manager, and resolves when the fault is in force. */
async function fault(...args: string[]): Promise<Background> {
  const command = lab.background(hosts[0]!, [WEFT, "--socket", daemons[0]!.socket, "fault", ...args]);
  await command.until(/^\d+\n/);
  return command;
}

test("a partition cuts sandboxes of two hosts off from each other, and nobody else", async () => {
  const command = await fault("partition", "api", "db");
  expect(command.stderr).toBe("weft: no traffic passes between api and db (host b)\n");
  await expectReached(without("api-db", "db-api"));
  const id = command.stdout.trim();
  expect([await listed(0), await listed(1), await listed(2)]).toEqual([[id], [`a/${id}`], []]);
  const there = `no traffic passes between api (host a) and db, because of fault a/${id} of root (process ${process.pid}) on host a`;
  expect(await daemons[1]!.must("status")).toContain(there);
  command.child.stdin!.end();
  expect(await command.ended).toBe(0);
  expect([await listed(0), await listed(1)]).toEqual([[], []]);
  await expectReached(PAIRS);
});

test("a fault has a direction, also between hosts, and may be for all sandboxes of a host", async () => {
  const cut = async (at: number): Promise<number> => (await daemons[at]!.drops())["fault-cut"]!;
  const [here, before] = [await cut(0), await cut(1)];
  const command = await fault("add", "--from", "api", "--to", "host:b", "--cut");
  expect(command.stderr).toBe("weft: no traffic from api reaches db (host b) and old (host b)\n");
  // The answers to pings of db and old are lost, too.
  await expectReached(without("api-db", "api-old", "db-api", "old-api"));
  // They are dropped at the host of their receivers.
  expect([await cut(0), (await cut(1)) > before]).toEqual([here, true]);
  await command.end("SIGINT");
  await none();
});

test("labels select sandboxes of all hosts", async () => {
  const command = await fault("add", "--from", "place=second", "--to", "api", "--cut");
  expect(command.stderr).toBe("weft: no traffic from old (host b) and web reaches api\n");
  await expectReached(without("api-old", "api-web", "old-api"));
  // Host c was asked, and has no such sandbox.
  expect(await listed(2)).toEqual([]);
  await command.end("SIGINT");
  await none();
});

test("delays are those of one direction, and losses the same at any host", async () => {
  const late = await fault("add", "--from", "web", "--to", "db", "--delay", "200ms");
  const [sent] = [performance.now()];
  expect(await inside.web!.reaches(addresses.db![0]!, ["-w", "6"], 1)).toBe(true);
  expect(performance.now() - sent).toBeGreaterThan(200);
  await late.end("SIGINT");
  const lossy = await fault("add", "--from", "db", "--to", "web", "--loss", "100%", "--seed", "7");
  expect(lossy.stderr).toBe("weft: 100% of the packets from db (host b) to web are lost (seed 7)\n");
  await expectReached(without("web-db"));
  await lossy.end("SIGINT");
  await none();
});

test("senders on other hosts are told of a cut if they shall be", async () => {
  const call = "import socket, sys\nsocket.create_connection((sys.argv[1], 80), 5)";
  const calls = [addresses.db!.map((address) => ["api", address]), addresses.api!.map((address) => ["db", address])].flat();
  const outcomes = (): Promise<string[]> =>
    Promise.all(calls.map(async ([from, address]) => (await inside[from!]!.execute(["python3", "-c", call, address!])).stderr));
  // Nobody listens there.
  for (const stderr of await outcomes()) expect(stderr).toContain("Connection refused");
  const command = await fault("add", "--from", "api", "--to", "db", "--both", "--cut", "--reject");
  for (const stderr of await outcomes()) expect(stderr).toMatch(/No route to host|Permission denied/);
  await command.end("SIGINT");
  await none();
});

test("each host that doesn't allow it is named, and the fault begins nowhere", async () => {
  const refused = async (at: number, ...args: string[]): Promise<string> => {
    const { code, stderr } = await daemons[at]!.cli(["fault", ...args, "--for", "1m"]);
    expect([code > 0, await listed(0), await listed(1), await listed(2)]).toEqual([true, [], [], []]);
    return stderr;
  };
  const off = /host c refuses it or can't be reached: faults are disabled on this host.*faults\.allowed=true/;
  expect(await refused(0, "partition", "api", "far")).toMatch(off);
  expect(await refused(0, "partition", "db", "api,far")).toMatch(off);
  expect(await refused(1, "partition", "db", "api")).toContain(
    "only managers can inject faults across hosts: run the command on a manager (a)",
  );
  expect(await refused(2, "partition", "far", "db")).toContain("run the command on a manager (a)");
  expect(await refused(0, "partition", "host:x", "api")).toContain("no host x has sandboxes");
  expect(await refused(0, "add", "--from", "app=shop", "--to", "db", "--cut")).toMatch(off);
  expect(await refused(0, "add", "--from", "app=none", "--to", "db", "--cut")).toContain("no sandbox of the cluster is app=none");
  expect(await refused(1, "add", "--from", "place=second", "--to", "db", "--cut")).toContain("run the command on a manager");
});

test("a fault names sandboxes that not all of its hosts know", async () => {
  // Host b doesn't have the network of solo, and nobody meant can talk to alone, which is on host c.
  await daemons[0]!.must("network", "create", "--subnet", "10.87.0.0/24", "own");
  await daemons[0]!.must("sandbox", "create", "--network", "own", "solo");
  await overlay("--subnet", "10.91.0.0/24", "side");
  await daemons[2]!.must("sandbox", "create", "--network", "side", "alone");
  await daemons[0]!.must("sandbox", "create", "--network", "side", "--label", "app=side", "near");
  await eventually("a knows it", async () => (await daemons[0]!.cli(["trace", "near", "alone"])).code === 0);
  const command = await fault("partition", "db", "api,solo,alone");
  await expectReached(without("api-db", "db-api"));
  expect(await listed(2)).toEqual([]);
  await command.end("SIGINT");
  await none();
});

test("a fault between two other hosts, and its end at any of them", async () => {
  const command = await fault("partition", "db", "api,web");
  await expectReached(without("api-db", "db-api", "web-db"));
  const [id] = await listed(1);
  await daemons[1]!.must("fault", "rm", id!);
  expect([await command.ended, command.stderr]).toEqual([1, expect.stringContaining("host b ended it")]);
  await none();
  await expectReached(PAIRS);
});

test("it ends when its command is killed, and when either daemon is", async () => {
  const killed = await fault("partition", "api", "db");
  process.kill(killed.pid, "SIGKILL");
  await none();
  await expectReached(PAIRS);

  const other = await fault("partition", "api", "db");
  await daemons[1]!.killWeft();
  await daemons[1]!.start();
  expect([await other.ended, other.stderr]).toEqual([1, expect.stringContaining("host b")]);
  await none();

  const home = await fault("partition", "api", "db");
  await daemons[0]!.killWeft();
  expect(await home.ended).toBe(1);
  const killedAt = performance.now();
  // A busy machine may answer late. So only a question that was asked after the limit shows that the fault has lasted too long.
  await eventually("b has ended it by itself", async () => {
    const askedAfterMs = performance.now() - killedAt;
    if ((await listed(1)).length === 0) return true;
    expect(askedAfterMs).toBeLessThan(6000);
    return false;
  });
  await daemons[0]!.start();
  await allReach();
});
