// A container with weft.egress that is also on one of Docker's bridges, with the real Docker. It has changed its routes to leave there.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { CLOSED, DockerPaths, HOST, HOST_ADDRESS, OUTSIDE, OUTSIDE_ADDRESS } from "../support/docker/docker-paths.ts";

let world: DockerHosts;
let host: DockerHost;
let paths: DockerPaths;

const [BRIDGE, PROXY, APP] = ["10.71.0.1", "10.71.0.2", "10.71.0.3"];
const [BRIDGE6, PROXY6, APP6] = ["fd71::1", "fd71::2", "fd71::3"];
/** More addresses of the machine outside. The first is reached through the host, the second through the neighbour. */
const [FAR, FARTHER] = ["198.51.100.1", "198.51.100.2"];

beforeAll(async () => {
  world = await dockerHosts(1);
  [host] = world.hosts as [DockerHost];
  paths = new DockerPaths(host);
  await host.startWeft();
  await host.startDocker();
  host.machine.serveOutside(
    ["python3", join(ROOT, "test/support/dns/dns-double.py"), OUTSIDE_ADDRESS, `allowed.test=${FAR}`, `secret.test=${FAR}`],
    "dns",
  );
  for (const address of [FAR, FARTHER]) await paths.run(OUTSIDE, "ip", "address", "add", address, "dev", "lo");
  await host.command("network", "create", "--subnet", "10.71.0.0/24", "--ipv6", "--subnet", "fd71::/64", "proxy");
  await host.command(
    "network",
    "create",
    "-d",
    "weft",
    "--subnet",
    "10.72.0.0/24",
    "-o",
    `weft.egress=${OUTSIDE_ADDRESS},allowed.test`,
    "shop",
  );
  await Promise.all([
    paths.serve(HOST),
    paths.serve(OUTSIDE),
    paths.start("proxy", [`proxy ${PROXY} --ip6 ${PROXY6}`], "--sysctl", "net.ipv4.ip_forward=1"),
    paths.start("other", ["bridge"], "-p", "8081:80"),
    paths.start("app", ["shop 10.72.0.3", `proxy ${APP} --ip6 ${APP6}`]),
  ]);
  await paths.run(
    "proxy",
    "nft",
    "add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }; add rule ip nat out masquerade",
  );
  await paths.run("app", "sh", "-c", `ip route add ${FAR} via ${BRIDGE}; ip route add ${FARTHER} via ${PROXY}`);
});
afterAll(() => world?.end());

/** Reports for each way out whether it works. */
async function escapes(): Promise<boolean[]> {
  const calls = [...[FAR, FARTHER, BRIDGE, BRIDGE6].map((address) => paths.call("app", address)), paths.call("app", BRIDGE, 8081)];
  return (await Promise.all(calls)).map((seen) => seen !== CLOSED);
}
const [NONE, ALL] = [false, true].map((works) => Array(5).fill(works));

it.each([1, 0])("only talks to its neighbours there, and answers the host, with bridge-nf-call %i", async (calls) => {
  await paths.run(HOST, "sysctl", `net.bridge.bridge-nf-call-iptables=${calls}`, `net.bridge.bridge-nf-call-ip6tables=${calls}`);
  expect(await escapes()).toEqual(NONE);
  const working = [
    ...[paths.call("app", PROXY), paths.call("app", PROXY6), paths.call("proxy", APP), paths.call("proxy", APP6)],
    ...[paths.call(HOST, APP), paths.call(HOST, APP6), paths.call("app", OUTSIDE_ADDRESS)],
    ...[paths.call("proxy", FAR), paths.call("proxy", BRIDGE)],
  ];
  expect(await Promise.all(working)).toEqual([APP, APP6, PROXY, PROXY6, BRIDGE, BRIDGE6, HOST_ADDRESS, HOST_ADDRESS, PROXY]);
});

it("resolves its neighbours and the allowed names, and no others", async () => {
  const lookUp = async (name: string): Promise<string> => (await host.try("exec", "app", "nslookup", "-type=a", `${name}.`)).stdout;
  expect(await lookUp("secret.test")).toContain("NXDOMAIN");
  expect(await lookUp("proxy")).toContain(PROXY);
  expect(await lookUp("allowed.test")).toContain(FAR);
});

it("has its refusals in the history and as events, but not its allowed lookups", async () => {
  expect(await paths.call("app", "203.0.113.9", 25)).toBe(CLOSED);
  const saved = (): string => String(spawnSync("zcat", [join(host.disk, "weft/history.gz")]).stdout);
  await eventually("the refusal is saved", () => saved().includes("203.0.113.9"));
  const rows = await host.weft("connections", "--since", "1h", "app", "--format", "{{.Client}} {{.Server}} {{.Port}} {{.Result}}");
  expect(rows.split("\n")).toEqual(expect.arrayContaining(["app secret.test 0 refused", "app 203.0.113.9 25 refused"]));
  // An earlier attempt to reach its address may get the name, but has a port.
  expect(rows).not.toMatch(/allowed\.test (0|53) /);
  const events = await host.weft("events", "--filter", "type=connection", "--since", "1h", "--until", "0s");
  expect(events).toContain("connection new app (port=lookup, result=refused, server=secret.test)");
});

it("stays confined with another MAC and address, without the daemon, and after the rules were flushed", async () => {
  const device = /dev (\S+)/.exec(await paths.run("app", "ip", "route", "get", BRIDGE))![1]!;
  const change = `ip link set ${device} address 02:00:00:00:00:99; ip address add 10.71.0.99/24 dev ${device}`;
  await paths.run("app", "sh", "-c", `${change}; ip route replace ${FAR} via ${BRIDGE} src 10.71.0.99`);
  for (const place of [HOST, "proxy"]) await paths.run(place, "ip", "neighbour", "flush", "all");
  await host.killWeft();
  expect(await escapes()).toEqual(NONE);
  // Without the guard, each of these ways works.
  await paths.run(HOST, "nft", "delete table bridge weft_guard");
  expect(await escapes()).toEqual(ALL);
  await host.startWeft();
  expect(await escapes()).toEqual(NONE);
  expect(await host.weft("connections", "--since", "1h", "secret.test")).toContain("refused");

  await paths.run(HOST, "nft", "flush ruleset");
  await eventually("the guard is back", async () => (await paths.run(HOST, "nft", "list tables")).includes("bridge weft_guard"));
  expect(await Promise.all([paths.call("app", BRIDGE), paths.call("app", PROXY)])).toEqual([CLOSED, APP]);
});

it("is confined when it joins the bridge later, and leaves no rules behind", async () => {
  await host.command("network", "disconnect", "proxy", "app");
  await eventually("the guard is gone", async () => !(await paths.run(HOST, "nft", "list tables")).includes("weft_guard"));
  await paths.connect("app", `proxy ${APP}`);
  expect(await Promise.all([paths.call("app", BRIDGE), paths.call("app", PROXY)])).toEqual([CLOSED, APP]);
  await host.command("rm", "-f", "app");
  await eventually("the guard is gone", async () => !(await paths.run(HOST, "nft", "list tables")).includes("weft_guard"));
});

it("has its own list from its first packet, which only narrows that of its network", async () => {
  const waitS = (to: string): number => (to === "allowed.test" ? 10 : 1);
  const calls = [OUTSIDE_ADDRESS, "allowed.test", FARTHER, BRIDGE].map((to) => `echo ${to}=$(busybox nc -w ${waitS(to)} ${to} 80)`);
  const network = `name=shop,"driver-opt=weft.egress=allowed.test:80,${FARTHER}"`;
  await host.command("create", "--name", "own", "--network", network, "weft-oracle:busybox", "/bin/sh", "-c", calls.join("; "));
  await host.command("network", "connect", "proxy", "own");
  const seen = (await host.command("start", "--attach", "own")).split("\n");
  expect(seen).toEqual([`${OUTSIDE_ADDRESS}=`, `allowed.test=${HOST_ADDRESS}`, `${FARTHER}=`, `${BRIDGE}=`]);
  const empty = await host.try("run", "--rm", "--network", "shop", "--label", "weft.ingress=", "weft-oracle:busybox", "/bin/sh");
  expect(empty.stderr).toContain("weft.ingress is empty: write none");
});

it("is confined from its program's first packet, until Weft is purged", async () => {
  const program = ["weft-oracle:busybox", "/bin/sh", "-c", `busybox nc -w 2 ${BRIDGE} 80; echo .; exec busybox sleep 100000`];
  await host.command("create", "--name", "job", "--network", "shop", ...program);
  await host.command("network", "connect", "proxy", "job");
  await host.command("start", "job");
  await eventually("the job has tried", async () => (await host.command("logs", "job")) !== "");
  expect((await host.command("logs", "job")).trim()).toBe(".");
  await host.killWeft();
  await host.weft("daemon", "--purge", "--yes", "--state-dir", join(host.disk, "weft"));
  expect(await paths.run(HOST, "nft", "list tables")).not.toContain("weft");
});
