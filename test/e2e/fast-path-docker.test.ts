// Docker's `ports:` and outbound traffic while the daemon doesn't work. Docker's own bridge needs no daemon for them, so neither may Weft.
// Starts of containers during an outage are in test/nightly/docker-outage.test.ts.
import { existsSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { DockerTraffic, type Routes } from "../support/docker/docker-traffic.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { HOST_ADDRESS } from "../support/oracle/machine.ts";
import { BRIEF_S, TALKER_PORT } from "../support/traffic/talker.ts";

const SOON = { timeout: 20_000, interval: 100 };
const NETWORKS = ["local", "local6", "wide", "wide6"];
/** A member's answers only pass if they aren't for a client of the VIP. NET_ADMIN must not cost a container with ports its veth. */
const OPTIONS: Readonly<Record<string, readonly string[]>> = {
  local: ["--label", "weft.service=local"],
  local6: ["--cap-add", "NET_ADMIN"],
  wide: ["--label", "weft.service=wide"],
};
const lab = new Lab();
let world: DockerHosts;
let host: DockerHost;
let traffic: DockerTraffic;
const containers = new Map<string, Host>();
/** Of containers without rules, and those that rules refuse. */
let [open, closed]: Routes[] = [];
/** From a container to its neighbour. */
let neighbours: Routes;

async function createNetworks(name: string, number: number): Promise<void> {
  await host.command("network", "create", "-d", "weft", name);
  await host.command("network", "create", "-d", "weft", "--ipv6", "--subnet", `fd86:${number}::/64`, `${name}6`);
}

/** Returns the container's routes in both directions. */
async function run(name: string, network: string, port: number, ...options: string[]): Promise<Routes> {
  await host.docker("start", name, "--network", network, "-p", `${port}:${TALKER_PORT}`, ...options);
  const container = await traffic.serveIn(name);
  containers.set(name, container);
  return { ...traffic.inbound(name, port), ...traffic.outbound(name, container, network.endsWith("6")) };
}

const weftName = async (network: string): Promise<string> =>
  `docker-${(await host.command("network", "inspect", "--format", "{{.Id}}", network)).slice(0, 12)}`;

const only = (routes: Routes, pattern: RegExp): Routes => Object.fromEntries(Object.entries(routes).filter(([name]) => pattern.test(name)));

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await Promise.all([host.startWeft(), host.startDocker()]);
  traffic = await DockerTraffic.start(lab, host);
  // Docker only sets this policy if it has switched forwarding on.
  expect((await host.machine.do(["iptables", "--policy", "FORWARD", "DROP"])).stderr).toBe("");
  await createNetworks("local", 1);
  await host.command("network", "create", "-d", "weft", "-o", "weft.egress=192.0.2.99", "limited");
  await host.weft("cluster", "init", "--advertise-address", HOST_ADDRESS);
  await createNetworks("wide", 2);
  const routes = await Promise.all(NETWORKS.map((network, at) => run(`on-${network}`, network, 8000 + at, ...(OPTIONS[network] ?? []))));
  open = Object.assign({}, ...routes);
  const [limited, guarded] = await Promise.all([run("limited", "limited", 8010), run("guarded", "wide6", 8011)]);
  await host.weft("policy", "allow", "-y", "--network", await weftName("wide6"), "--from", "on-wide6", "--to", "guarded");
  closed = { ...only(limited, /outbound/), ...only(guarded, /inbound/) };
});
afterAll(async () => {
  await lab.dispose();
  await world?.end();
});

async function endWeft(signal: NodeJS.Signals): Promise<void> {
  const pid = host.signalWeft(signal);
  await eventually("the daemon has ended", () => !existsSync(`/proc/${pid}`));
}

/** The host's conntrack entries of TCP connections that were just closed. They last two minutes, and no packet would bring them back. */
async function trackedConnections(): Promise<{ readonly recent: string[]; readonly table: string }> {
  const table = await traffic.host.must(["cat", "/proc/net/nf_conntrack"]);
  return { table, recent: Array.from(table.matchAll(/ 11\d TIME_WAIT (src=.*? dport=\d+ )/g), ([, ends]) => ends!) };
}

/** Everything works without neighbour entries, and rules hold. */
async function expectTraffic(): Promise<void> {
  await Promise.all([traffic.host, ...containers.values()].map((one) => one.ip("neighbor flush all")));
  const [calls, talks, refusals] = await Promise.all([traffic.call(open!), traffic.goOn(open!), traffic.call(closed!, BRIEF_S)]);
  expect({ calls, talks, refused: Object.keys(refusals) }).toEqual({ calls: {}, talks: {}, refused: Object.keys(closed!) });
}

test("the networks are two bridges and a manager's encrypted overlays, and all connections open", async () => {
  const names = await Promise.all(NETWORKS.map(weftName));
  const kinds = await host.weft("network", "inspect", "--format", "{{.Driver}} {{json .Options}}", ...names);
  expect(kinds).toMatch(/^(bridge .*\n){2}(overlay .*"encrypted".*\n?){2}$/);
  expect(await traffic.talk(open!)).toEqual({});
  await expectTraffic();
});

test.each(["SIGKILL", "SIGTERM"] as const)("they go on and new ones work after %s, and while the next daemon starts", async (signal) => {
  await endWeft(signal);
  await expectTraffic();
  const { recent } = await trackedConnections();
  let hasStarted = false;
  const starting = host.startWeft().finally(() => {
    hasStarted = true;
  });
  const failures = [];
  while (!hasStarted) failures.push(...Object.entries(await traffic.call(open!)));
  await starting;
  expect(failures).toEqual([]);
  // Without its entry, a connection through docker-proxy would be reset if the container sends next.
  const { table } = await trackedConnections();
  expect(recent.length).toBeGreaterThan(0);
  expect(recent.filter((one) => !table.includes(one))).toEqual([]);
  await expectTraffic();
});

test("and while the daemon hangs", async () => {
  host.signalWeft("SIGSTOP");
  try {
    await expect.poll(() => traffic.call(open!, BRIEF_S), SOON).toEqual({});
    await expectTraffic();
  } finally {
    host.signalWeft("SIGCONT");
  }
});

test("containers that have never sent a packet are reached, and connect outward", async () => {
  const [reached, connecting] = await Promise.all([run("reached", "local6", 8020), run("connecting", "wide6", 8021)]);
  const address = await host.command("inspect", "--format", "{{.NetworkSettings.Networks.wide6.IPAddress}}", "connecting");
  neighbours = { neighbour: [containers.get("on-wide6")!, address, TALKER_PORT] };
  await endWeft("SIGKILL");
  try {
    expect(await traffic.call({ ...only(reached, /inbound/), ...only(connecting, /outbound/) })).toEqual({});
    expect(await traffic.call({ ...reached, ...connecting, ...neighbours })).toEqual({});
  } finally {
    await host.startWeft("--set", "datapath.outageS=1");
  }
});

test("datapath.outageS ends the traffic between containers, but not their ports and outbound traffic", async () => {
  expect(await traffic.call(neighbours)).toEqual({});
  await endWeft("SIGKILL");
  await expect.poll(() => traffic.call(neighbours, BRIEF_S), SOON).toHaveProperty("neighbour");
  await expectTraffic();
});
