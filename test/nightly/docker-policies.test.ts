// Policies and views for containers on networks with nothing but `driver: weft`, with the real Docker. Each answer of `weft policy explain`
// is compared with a real connection.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { CLOSED, DockerPaths, HOST, HOST_ADDRESS, HOST_ADDRESS6, OUTSIDE, OUTSIDE_ADDRESS } from "../support/docker/docker-paths.ts";

let world: DockerHosts;
let host: DockerHost;
let paths: DockerPaths;

const OUTSIDE6 = "2001:db8::2";
/** Another address of the machine outside. */
const FAR = "198.51.100.1";
const LOCATION = `http://${OUTSIDE_ADDRESS}/device.xml`;

beforeAll(async () => {
  world = await dockerHosts(1);
  [host] = world.hosts as [DockerHost];
  paths = new DockerPaths(host);
  await host.startWeft();
  await host.startDocker();
  await paths.run(OUTSIDE, "ip", "address", "add", FAR, "dev", "lo");
  await Promise.all([paths.serve(HOST), paths.serve(OUTSIDE)]);
}, 120_000);
afterEach(async () => {
  const containers = await host.command("ps", "-aq");
  if (containers !== "") await host.command("rm", "-f", ...containers.split("\n"));
  await host.command("network", "prune", "-f");
  // A network of the same name would get the policies back.
  await expect.poll(() => host.weft("network", "ls", "--format", "{{.Name}}"), { timeout: 20_000 }).not.toContain("docker-");
  const projects = await host.weft("project", "ls", "-q");
  if (projects !== "") await host.weft("project", "rm", ...projects.split("\n"));
}, 60_000);
afterAll(() => world?.end());

/** Returns Weft's name for it. */
async function network(name: string, number: number, ...options: string[]): Promise<string> {
  await host.command("network", "create", "-d", "weft", "--subnet", `10.${number}.0.0/24`, ...options, name);
  return await paths.network(name);
}

/** Returns its warnings. */
async function allow(on: string, from: string, to: string): Promise<string> {
  const { code, stderr } = await paths.weft("policy", "allow", "-y", "--network", on, "--from", from, "--to", to);
  expect(code, stderr).toBe(0);
  return stderr;
}

type Case = readonly [verdict: "allowed" | "refused", question: string, from: string, address: string, port?: number];

/** Checks that each connection and each answer to its question have this verdict. */
async function agree(...cases: Case[]): Promise<void> {
  const found = cases.map(async ([, question, ...call]) => {
    const [seen, answer] = await Promise.all([paths.call(...call), paths.explain(...question.split(" "))]);
    return `${question}: ${seen === CLOSED ? "refused" : "allowed"}, explained as ${answer.split(" ")[0]}`;
  });
  expect(await Promise.all(found)).toEqual(cases.map(([verdict, question]) => `${question}: ${verdict}, explained as ${verdict}`));
}

const bypasses = async (): Promise<string[]> => (await paths.warnings()).filter((text) => text.includes(" past "));

it("covers ports and outbound traffic", async () => {
  const shop = await network("shop", 81);
  await network("blog", 82);
  await Promise.all([
    paths.start("db", ["shop 10.81.0.2"], "-p", "8080:80"),
    paths.start("web", ["shop 10.81.0.3"]),
    paths.start("guest", ["shop 10.81.0.4"], "--expose", "80"),
    paths.start("blog", ["blog 10.82.0.2"]),
    paths.start("plain", ["bridge"]),
  ]);
  await paths.named("db", "web", "guest", "blog");
  await agree(
    ["allowed", `${OUTSIDE_ADDRESS} db:80`, OUTSIDE, HOST_ADDRESS, 8080],
    ["allowed", `${OUTSIDE6} db:80`, OUTSIDE, HOST_ADDRESS6, 8080],
    ["allowed", `guest ${HOST_ADDRESS}:8080`, "guest", HOST_ADDRESS, 8080],
    ["allowed", `blog ${HOST_ADDRESS}:8080`, "blog", HOST_ADDRESS, 8080],
    ["allowed", `guest ${FAR}:80`, "guest", FAR],
  );
  expect(await allow(shop, "web", "db:80")).toBe("");
  await agree(
    ["refused", `${OUTSIDE_ADDRESS} db:80`, OUTSIDE, HOST_ADDRESS, 8080],
    ["refused", `${OUTSIDE6} db:80`, OUTSIDE, HOST_ADDRESS6, 8080],
    ["allowed", "web db:80", "web", "10.81.0.2"],
    ["refused", "guest db:80", "guest", "10.81.0.2"],
    ["refused", `guest ${HOST_ADDRESS}:8080`, "guest", HOST_ADDRESS, 8080],
    ["refused", "guest 10.81.0.1:8080", "guest", "10.81.0.1", 8080],
    ["refused", `web ${HOST_ADDRESS}:8080`, "web", HOST_ADDRESS, 8080],
    ["refused", `blog ${HOST_ADDRESS}:8080`, "blog", HOST_ADDRESS, 8080],
    ["refused", "172.17.0.2 db:80", "plain", HOST_ADDRESS, 8080],
    ["allowed", `${HOST_ADDRESS} db:80`, HOST, HOST_ADDRESS, 8080],
    ["allowed", "10.81.0.1 db:80", HOST, "127.0.0.1", 8080],
    ["allowed", "10.81.0.1 db:80", HOST, "::1", 8080],
  );
  for (const client of [OUTSIDE_ADDRESS, OUTSIDE6, "10.82.0.2"]) await allow(shop, client, "db:80");
  await allow(shop, "guest", `${OUTSIDE_ADDRESS}:80`);
  await agree(
    ["allowed", `${OUTSIDE_ADDRESS} db:80`, OUTSIDE, HOST_ADDRESS, 8080],
    ["refused", `${OUTSIDE6} db:80`, OUTSIDE, HOST_ADDRESS6, 8080],
    ["allowed", `blog ${HOST_ADDRESS}:8080`, "blog", HOST_ADDRESS, 8080],
    ["refused", "blog 10.81.0.2:80", "blog", "10.81.0.2"],
    ["allowed", "10.82.0.2 db:80", "blog", HOST_ADDRESS, 8080],
    ["allowed", `guest ${OUTSIDE_ADDRESS}:80`, "guest", OUTSIDE_ADDRESS],
    ["refused", `guest ${FAR}:80`, "guest", FAR],
    ["refused", `guest ${HOST_ADDRESS}:80`, "guest", HOST_ADDRESS],
  );
  expect(await bypasses()).toEqual([]);
}, 180_000);

it("shows outbound connections and the clients of ports, and applies the settings of containers", async () => {
  const shop = await network("shop", 81, "-o", "weft.discover=lan");
  await paths.run(HOST, "ip", "address", "add", "192.0.2.9/24", "dev", "uplink");
  await paths.start("web", ["shop 10.81.0.2"], "-p", "8080:80", "--label", "weft.egress-address=192.0.2.9");
  await paths.named("web");
  await eventually("the address is used", async () => (await paths.call("web", FAR)) === "192.0.2.9");
  const ssdp = ["python3", join(ROOT, "test/support/traffic/ssdp.py")];
  host.machine.serveOutside([...ssdp, "device", OUTSIDE_ADDRESS, LOCATION], "device");
  await eventually("the device is found", async () => (await paths.run("web", ...ssdp, "search", "10.81.0.2")).includes(LOCATION));

  await allow(shop, OUTSIDE_ADDRESS, "web:80");
  host.machine.serve([join(ROOT, "bin/weft"), "map", "--no-open"], "map");
  const calls = setInterval(() => {
    for (const call of [paths.call("web", FAR), paths.call(OUTSIDE, HOST_ADDRESS, 8080), paths.call(HOST, "10.81.0.2")])
      call.catch(() => {});
  }, 700);
  try {
    await eventually("all three are shown", async () => {
      const shown = await host.weft("connections");
      expect(shown).not.toContain("refused");
      return [`web .*${FAR}`, `${OUTSIDE_ADDRESS}.* web`, "(host|gateway|10.81.0.1).* web"].every((row) => new RegExp(row).test(shown));
    });
    const printed = readFileSync(join(host.machine.lab.folder, "map.log"), "utf8");
    const [, origin, secret] = /(http:\S+)\/#(\S+)/.exec(printed)!;
    const lines = await host.machine.do(["curl", "-sNm", "4", "-H", `Authorization: Bearer ${secret}`, `${origin}/connections`]);
    for (const text of [`"${FAR}"`, `"${OUTSIDE_ADDRESS}"`, '"publishedPort":8080']) expect(lines.stdout).toContain(text);
    expect(lines.stdout).not.toContain('"verdict":"refused"');
  } finally {
    clearInterval(calls);
  }
}, 180_000);

it("says what a shared bridge carries, and confines a container with an outbound policy", async () => {
  const shop = await network("shop", 81);
  await host.command("network", "create", "--subnet", "10.83.0.0/24", "proxy");
  await Promise.all([
    paths.start("db", ["shop 10.81.0.2", "proxy 10.83.0.2"], "-p", "8080:80"),
    paths.start("guest", ["shop 10.81.0.4", "proxy 10.83.0.4"]),
    paths.start("proxy", ["proxy 10.83.0.9"]),
  ]);
  await paths.named("db", "guest");
  expect(await bypasses()).toEqual([]);
  await agree(["allowed", "guest 10.83.0.1:80", "guest", "10.83.0.1"]);

  const fault = await paths.weft("fault", "add", "--from", "guest", "--to", "db", "--cut", "--for", "1m");
  expect(fault.stderr).toContain("container guest reaches db through Docker's network proxy, past the fault");
  expect(await bypasses()).toEqual([expect.stringContaining("past fault 1")]);
  await agree(["allowed", "guest db:80", "guest", "10.83.0.2"], ["refused", "guest 10.81.0.2:80", "guest", "10.81.0.2"]);
  await host.weft("fault", "rm", "1");

  expect(await allow(shop, FAR, "db:80")).toContain("container db and its neighbours on Docker's network proxy reach each other past");
  await allow(shop, "guest", `${FAR}:80`);
  await agree(
    ["allowed", "guest db:80", "guest", "10.83.0.2"],
    ["refused", "guest 10.81.0.2:80", "guest", "10.81.0.2"],
    ["allowed", "10.83.0.9 db:80", "proxy", "10.83.0.2"],
    ["allowed", "guest 10.83.0.9:80", "guest", "10.83.0.9"],
    ["refused", "guest 10.83.0.1:80", "guest", "10.83.0.1"],
    ["refused", `guest ${OUTSIDE_ADDRESS}:80`, "guest", OUTSIDE_ADDRESS],
    ["refused", `${OUTSIDE_ADDRESS} db:80`, OUTSIDE, HOST_ADDRESS, 8080],
  );
  expect(await paths.explain("10.83.0.9", "db:80")).toMatch(/^allowed on network proxy, .*\n {2}the connection bypasses policy /);
  expect(await host.weft("trace", "guest", "10.83.0.9")).toContain("but its programs reach 10.83.0.9 through network proxy");
  expect(await host.weft("inspect", "db")).toContain("neighbours on Docker's network proxy");

  expect(await bypasses()).toHaveLength(2);
  for (const text of await bypasses()) await host.command(.../`docker (network disconnect [^`]+)`/.exec(text)![1]!.split(" "));
  await eventually("the warnings are gone", async () => (await bypasses()).length === 0);
  await agree(["refused", "guest db:80", "guest", "10.81.0.2"], ["allowed", `guest ${FAR}:80`, "guest", FAR]);
}, 180_000);

it("says so if another driver's network has a default route", async () => {
  const [cell, shop] = [await network("cell", 81, "--internal"), await network("shop", 82)];
  const both = await network("both", 85, "--ipv6", "--subnet", "fd85::/64");
  await host.command("network", "create", "--subnet", "10.83.0.0/24", "proxy");
  await host.command("network", "create", "--subnet", "10.84.0.0/24", "--ipv6", "--subnet", "2001:db8:84::/64", "dual");
  await paths.run(HOST, "sh", "-c", "ip6tables -P FORWARD ACCEPT; ip6tables -I FORWARD -j ACCEPT");
  await paths.run(OUTSIDE, "ip", "route", "add", "2001:db8:84::/64", "via", HOST_ADDRESS6);
  await Promise.all([
    paths.start("inner", ["cell 10.81.0.2", "proxy 10.83.0.2"], "-p", "8080:80"),
    paths.start("half", ["shop 10.82.0.2", "dual 10.84.0.2"]),
    paths.start("whole", ["both 10.85.0.2", "dual 10.84.0.3"]),
  ]);
  await paths.named("inner", "half", "whole");
  const carries = "carries the";
  expect(await allow(cell, "inner", `${FAR}:80`)).toContain(`network proxy ${carries} outbound traffic and the ports of container inner`);
  await allow(cell, FAR, "inner:80");
  expect(await allow(shop, "half", `${FAR}:80`)).toMatch(/network dual carries the IPv6 traffic of container half.*enable_ipv6: true/);
  expect(await allow(both, "whole", `${FAR}:80`)).not.toContain(carries);
  await agree(
    ["allowed", `inner ${OUTSIDE_ADDRESS}:80`, "inner", OUTSIDE_ADDRESS],
    ["allowed", `${OUTSIDE_ADDRESS} inner:80`, OUTSIDE, HOST_ADDRESS, 8080],
    ["refused", `half ${OUTSIDE_ADDRESS}:80`, "half", OUTSIDE_ADDRESS],
    ["allowed", `half [${OUTSIDE6}]:80`, "half", OUTSIDE6],
    ["refused", `whole [${OUTSIDE6}]:80`, "whole", OUTSIDE6],
  );
  // Docker's bridges yield to a Weft network with the same priority.
  await paths.connect("inner", "shop 10.82.0.3");
  await host.command("restart", "-t", "0", "inner");
  await paths.serve("inner");
  await paths.named("inner");
  await allow(shop, "inner", `${FAR}:80`);
  await allow(shop, FAR, "inner:80");
  expect((await bypasses()).join()).not.toContain(`network proxy ${carries}`);
  await agree(["refused", `${OUTSIDE_ADDRESS} inner:80`, OUTSIDE, HOST_ADDRESS, 8080]);
  for (const text of await bypasses()) await host.command(.../`docker (network disconnect [^`]+)`/.exec(text)![1]!.split(" "));
  await eventually("the warnings are gone", async () => (await bypasses()).length === 0);
  await agree(["refused", `inner ${OUTSIDE_ADDRESS}:80`, "inner", OUTSIDE_ADDRESS], ["refused", `half [${OUTSIDE6}]:80`, "half", OUTSIDE6]);
}, 180_000);

it("follows the default route of a container on two Weft networks", async () => {
  const [front, back] = [await network("a-front", 81), await network("b-back", 82)];
  await paths.start("app", ["b-back 10.82.0.2", "a-front 10.81.0.2"], "-p", "8080:80");
  await paths.named("app");
  expect(await allow(back, "app", `${FAR}:80`)).toContain(`container app sends its outbound traffic through network a-front, past`);
  expect(await allow(back, FAR, "app:80")).toContain(`clients reach the ports of container app through network a-front, past`);
  const cases = (verdict: Case[0], option: string): Case[] => [
    [verdict, `app ${OUTSIDE_ADDRESS}:80${option}`, "app", OUTSIDE_ADDRESS],
    [verdict, `${OUTSIDE_ADDRESS} app:80${option}`, OUTSIDE, HOST_ADDRESS, 8080],
  ];
  await agree(...cases("allowed", ""), ...cases("allowed", ` --network ${back}`));
  await allow(front, "app", `${FAR}:80`);
  await allow(front, FAR, "app:80");
  expect(await bypasses()).toEqual([]);
  await agree(...cases("refused", ""), ...cases("refused", ` --network ${back}`));
}, 180_000);

it("limits the bandwidth on all networks, whatever their interfaces are called", async () => {
  await network("shop", 81);
  await host.command("network", "create", "--subnet", "10.83.0.0/24", "-o", "com.docker.network.container_iface_prefix=lan", "proxy");
  await paths.start("web", ["shop 10.81.0.2", "proxy 10.83.0.2"], "--label", "weft.bandwidth=1mbit");
  await eventually("the limit is set", async () => (await paths.run("web", "nft", "list ruleset")).includes("lan0"));
  for (const address of [OUTSIDE_ADDRESS, "10.83.0.1"]) {
    const report = await paths.run("web", "sh", "-c", `ping -q -c 1000 -i 0.002 -W 1 -s 1400 ${address}; true`);
    const [, answered, ms] = /(\d+) received.*time (\d+)ms/.exec(report)!.map(Number);
    // After a first burst, the limit lets some 90 of these packets through in a second.
    expect(answered, report).toBeLessThan(Math.min(1000, 300 + ms! / 10));
  }
  expect(await bypasses()).toEqual([]);
}, 180_000);

it("says what Docker's macvlan network carries", async () => {
  const shop = await network("shop", 81);
  await host.command(
    "network",
    "create",
    "-d",
    "macvlan",
    "-o",
    "parent=uplink",
    "--subnet",
    "192.0.2.0/24",
    "--gateway",
    OUTSIDE_ADDRESS,
    "lan",
  );
  await paths.start("app", ["shop 10.81.0.2", "lan 192.0.2.50"]);
  await paths.named("app");
  expect(await allow(shop, "app", "203.0.113.1:80")).toContain("Docker's network lan carries the outbound traffic and the ports");
  await allow(shop, FAR, "app:80");
  await agree(["allowed", `app ${FAR}:80`, "app", FAR], ["allowed", `${OUTSIDE_ADDRESS} app:80`, OUTSIDE, "192.0.2.50"]);
  await host.command("network", "disconnect", "lan", "app");
  await eventually("the warning is gone", async () => (await bypasses()).length === 0);
  await agree(["refused", `app ${FAR}:80`, "app", FAR]);

  const listed = (): Promise<unknown> => paths.start("listed", ["shop 10.81.0.3", "lan 192.0.2.51"], "--label", "weft.egress=none");
  await expect(listed()).rejects.toThrow(/macvlan network lan would carry its traffic: .*weft.driver=macvlan/);
  await host.command("rm", "listed");
  await host.command("network", "rm", "lan");
  const lan = ["-o", "weft.driver=macvlan", "-o", "parent=uplink", "--subnet", "192.0.2.0/24", "--gateway", OUTSIDE_ADDRESS];
  await host.command("network", "create", "-d", "weft", ...lan, "--ip-range", "192.0.2.48/28", "lan");
  await listed();
  expect(await paths.call("listed", OUTSIDE_ADDRESS)).toBe(CLOSED);
}, 180_000);

it("confines a container on an internal bridge from its first packet", async () => {
  await network("cell", 81, "-o", "weft.egress=none");
  await host.command("network", "create", "--internal", "--subnet", "10.83.0.0/24", "--gateway", "10.83.0.1", "internal");
  const program = ["weft-oracle:busybox", "/bin/sh", "-c", "busybox nc -w 2 10.83.0.1 80; echo ."];
  expect(await host.command("run", "--network", "internal", ...program)).toBe("10.83.0.2.");
  await host.command("create", "--name", "job", "--network", "cell", ...program);
  await host.command("network", "connect", "internal", "job");
  expect(await host.command("start", "-a", "job")).toBe(".");
}, 180_000);

it("keeps an allowlist beside an internal Weft network, and warns of one that leads outside", async () => {
  host.machine.serveOutside(["python3", join(ROOT, "test/support/dns/dns-double.py"), OUTSIDE_ADDRESS, `*=${FAR}`], "dns");
  await network("cell", 81, "-o", "weft.egress=allowed.test");
  await network("back", 82, "--internal");
  await network("open", 83);
  await paths.start("app", ["cell 10.81.0.2", "back 10.82.0.2"]);
  await paths.named("app");
  const lookUp = async (name: string): Promise<string> => (await host.try("exec", "app", "nslookup", "-type=a", `${name}.`)).stdout;
  await eventually("the name server answers", async () => (await lookUp("allowed.test")).includes(FAR));
  expect(await lookUp("secret.test")).toContain("NXDOMAIN");
  expect(await bypasses()).toEqual([]);
  await paths.connect("app", "open 10.83.0.2");
  expect(await bypasses()).toEqual([expect.stringContaining("container app can leave through network open, past weft.egress")]);
  await agree(["refused", `app ${OUTSIDE_ADDRESS}:80`, "app", OUTSIDE_ADDRESS]);
}, 180_000);
