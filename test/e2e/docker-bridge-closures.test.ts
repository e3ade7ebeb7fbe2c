// Allowlists that Weft can't apply as they are written, with the real Docker: on Docker's own networks, as a network's label, and beside
// NET_ADMIN. test/unit/docker/closures has the exemptions.
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../support/daemon.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { CLOSED, DockerPaths, HOST, HOST_ADDRESS, HOST_ADDRESS6, OUTSIDE, OUTSIDE_ADDRESS } from "../support/docker/docker-paths.ts";

let world: DockerHosts;
let host: DockerHost;
let paths: DockerPaths;

const [BRIDGE, PLAIN, SENDER, SERVER] = ["10.73.0.1", "10.73.0.2", "10.73.0.3", "10.73.0.4"];
const [BRIDGE6, PLAIN6, SENDER6, SERVER6] = ["fd73::1", "fd73::2", "fd73::3", "fd73::4"];

/** Reports for each connection whether it works. */
const work = async (...calls: Parameters<DockerPaths["call"]>[]): Promise<boolean[]> =>
  (await Promise.all(calls.map((call) => paths.call(...call)))).map((seen) => seen !== CLOSED);
const about = async (name: string): Promise<string> => (await paths.warnings()).filter((text) => text.includes(` ${name} `)).join("\n");
const closed = (name: string): Promise<unknown> =>
  eventually(`${name} is closed`, async () => (await about(name)).includes("Weft has closed that"));
const status = async (): Promise<Shown[]> => fromStatus(await host.weft("status", "--format", "json"));
const tables = (): Promise<string> => paths.run(HOST, "nft", "list tables");

beforeAll(async () => {
  world = await dockerHosts(1);
  [host] = world.hosts as [DockerHost];
  paths = new DockerPaths(host);
  await host.startWeft();
  await host.startDocker();
  await host.command("network", "create", "--subnet", "10.73.0.0/24", "--ipv6", "--subnet", "fd73::/64", "shop");
  await Promise.all([
    paths.serve(HOST),
    paths.serve(OUTSIDE),
    paths.start("plain", [`shop ${PLAIN} --ip6 ${PLAIN6}`], "-p", "8082:80"),
    paths.start("sender", [`shop ${SENDER} --ip6 ${SENDER6}`], "-p", "8083:80", "-l", "weft.egress=none", "--restart", "always"),
    paths.start("server", [`shop ${SERVER} --ip6 ${SERVER6}`], "-p", "8084:80", "-l", "weft.ingress=plain:80"),
  ]);
  await Promise.all(["sender", "server"].map(closed));
});
afterAll(() => world?.end());

it.each([1, 0])("closes only what each list restricts, with bridge-nf-call %i", async (calls) => {
  await paths.run(HOST, "sysctl", `net.bridge.bridge-nf-call-iptables=${calls}`, `net.bridge.bridge-nf-call-ip6tables=${calls}`);
  const outbound = (from: string): Promise<boolean[]> => work([from, OUTSIDE_ADDRESS], [from, BRIDGE], [from, BRIDGE6]);
  const inbound = (port: number): Promise<boolean[]> => work([OUTSIDE, HOST_ADDRESS, port], [OUTSIDE, HOST_ADDRESS6, port]);
  expect(await Promise.all(["plain", "sender", "server"].map(outbound))).toEqual([true, false, true].map((one) => [one, one, one]));
  expect(await Promise.all([8082, 8083, 8084].map(inbound))).toEqual([true, true, false].map((one) => [one, one]));
  const ofNeighbours = await work(["sender", SERVER], ["sender", SERVER6], ["plain", SENDER], ["server", PLAIN6]);
  const ofHost = await work([HOST, SENDER], [HOST, SERVER], [HOST, SERVER6], [HOST, "127.0.0.1", 8084]);
  expect([...ofNeighbours, ...ofHost]).not.toContain(false);
  expect((await host.try("exec", "sender", "nslookup", "-type=a", "server.")).stdout).toContain(SERVER);
});

it("says what is closed, and why", async () => {
  expect(await about("sender")).toContain(
    "container sender can't connect to this host or the internet. Weft has closed that instead of applying weft.egress, because it isn't on a Weft network",
  );
  expect(await about("server")).toContain("accepts no clients from other machines");
  expect(await about("plain")).toBe("");
});

it("closes the default bridge, where docker-proxy serves IPv6 clients, and frees the address and port afterwards", async () => {
  const reached = (): Promise<boolean[]> => work([OUTSIDE, HOST_ADDRESS, 8085], [OUTSIDE, HOST_ADDRESS6, 8085], ["web", OUTSIDE_ADDRESS]);
  await paths.start("web", ["bridge"], "-p", "8085:80", "-l", "weft.ingress=none", "-l", "weft.egress=none");
  await closed("web");
  expect(await reached()).toEqual([false, false, false]);
  await host.command("rm", "-f", "web");
  await paths.start("web", ["bridge"], "-p", "8085:80");
  expect(await reached()).toEqual([true, true, true]);
});

it.each([
  ["label", ["--label", "weft.egress=none"], "label"],
  ["option", ["--opt", "weft.egress=none"], "option"],
  ["opts", [], "name=opts,driver-opt=weft.egress=none"],
])("closes a container on the network %s", async (network, options, place) => {
  await host.command("network", "create", ...options, network);
  await paths.start(`on-${network}`, [place]);
  await closed(`on-${network}`);
  expect(await work([`on-${network}`, OUTSIDE_ADDRESS])).toEqual([false]);
  expect(await about(network)).toBe("");
  await host.command("rm", "-f", `on-${network}`);
});

it("applies the label of a Weft network as its option", async () => {
  await host.command("network", "create", "-d", "weft", "--label", `weft.egress=${OUTSIDE_ADDRESS}`, "listed");
  await paths.start("member", ["listed"]);
  expect(await work(["member", OUTSIDE_ADDRESS], ["member", HOST_ADDRESS])).toEqual([true, false]);
  expect(await about("listed")).toBe("");
  await host.command("rm", "-f", "member");
});

it("stops a container on the host's network", async () => {
  await host.command(
    "run",
    "-d",
    "--name",
    "bare",
    "--network",
    "host",
    "--stop-timeout",
    "0",
    "-l",
    "weft.egress=none",
    "weft-oracle:busybox",
    "/bin/busybox",
    "sleep",
    "100000",
  );
  await host.command("wait", "bare");
  await expectRemedy(
    "allowlist-closed",
    async () => (await status()).filter(({ text }) => text.includes(" bare ")),
    async ({ text }) => {
      expect(text).toContain(
        "Weft stops container bare whenever it starts. It can't apply weft.egress, because it uses the host's network",
      );
      await host.command("rm", "bare");
      await host.command("network", "create", "-d", "weft", "woven");
      await paths.start("bare", ["woven"], "-l", "weft.egress=none");
    },
  );
  expect(await work(["bare", OUTSIDE_ADDRESS])).toEqual([false]);
  await host.command("rm", "-f", "bare");
});

it("doesn't start a container whose NET_ADMIN could get around its own list, and names a remedy that works", async () => {
  const [admin, listed, port] = [
    ["--cap-add", "NET_ADMIN"],
    ["-l", "weft.egress=none"],
    ["-p", "8086:80"],
  ];
  const run = (...options: string[]) => host.try("run", "--rm", ...options, "weft-oracle:busybox", "/bin/busybox", "true");
  const { stderr } = await run("--network", "woven", ...admin, ...listed, ...port);
  expect(stderr).toMatch(/weft.egress can't restrict this container, because .* NET_ADMIN.*give network woven .*weft.gateway/);
  await host.command("create", "--name", "both", "--network", "woven", ...admin, ...listed, "weft-oracle:busybox", "/bin/busybox", "true");
  await host.command("network", "connect", "shop", "both");
  await expect(host.command("start", "both")).rejects.toThrow("on Docker's network shop: connect it only to Weft's networks");
  await host.command("network", "disconnect", "shop", "both");
  await host.command("start", "--attach", "both");
  await host.command("network", "create", "-d", "weft", "-o", "weft.gateway=true", "gated");
  for (const options of [
    ["gated", ...admin, ...listed, ...port],
    ["woven", ...admin, ...port],
    ["woven", ...listed, ...port],
    ["woven", ...admin, ...listed, ...port, "-l", "weft.audit=true"],
  ])
    expect(await run("--network", ...options), options.join(" ")).toMatchObject({ code: 0 });
});

it("starts a container with NET_ADMIN whose neighbour has a list, and reports it", async () => {
  await paths.start("guarded", ["woven"], "-l", "weft.ingress=none");
  const vpn = (network: string): Promise<void> => paths.start("vpn", [network], "--cap-add", "NET_ADMIN", "-p", "8086:80");
  await vpn("woven");
  const { remedy } = await expectRemedy("net-admin-veth", status, () => host.command("rm", "-f", "vpn").then(() => vpn("gated")));
  expect(remedy).toContain("weft.gateway=true");
  await host.command("rm", "-f", "vpn", "guarded");
});

it("stays closed without the daemon, and is closed again after a flush, a restart and a reboot", async () => {
  const escapes = (): Promise<boolean[]> => work(["sender", BRIDGE], ["sender", BRIDGE6]);
  await host.killWeft();
  expect(await escapes()).toEqual([false, false]);
  await paths.run(HOST, "nft", "delete table bridge weft_closed");
  expect(await escapes()).toEqual([true, true]);
  await host.startWeft();
  await closed("sender");
  expect(await escapes()).toEqual([false, false]);

  await paths.run(HOST, "nft", "delete table inet weft_closed");
  await eventually("the table is back", async () => (await tables()).includes("inet weft_closed"));
  await host.command("restart", "-t", "0", "sender");
  await paths.serve("sender");
  expect(await escapes()).toEqual([false, false]);

  await host.reboot();
  await host.startWeft();
  await host.startDocker();
  await Promise.all([paths.serve(HOST), paths.serve("sender")]);
  expect(await escapes()).toEqual([false, false]);
});

it("opens a container that joins a Weft network, and leaves no rules after a purge", async () => {
  await host.command("network", "connect", "woven", "sender");
  await eventually("the tables are gone", async () => !(await tables()).includes("weft_closed"));
  await host.command("start", "server");
  await closed("server");
  await host.killWeft();
  await host.weft("daemon", "--purge", "--yes", "--state-dir", join(host.disk, "weft"));
  expect(await tables()).not.toContain("weft");
});
