// Hosts whose only way out is Squid with its stock rules, which only allow port 443. They join an existing cluster as the manual says.
// @reads docs/http-proxy.md
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { isIpv6 } from "../../src/net/text.ts";
import { PROXY_ADVICE } from "../../src/trust/http-proxy.ts";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { addressIn, pathBecomes, reaches, statesOn } from "../support/encryption/fallback-hosts.ts";
import { temporaryFolder } from "../support/folders.ts";
import { machine } from "../support/portable/hosts.ts";
import { PortableDaemon, WITHOUT_CAPABILITIES } from "../support/portable/portable-daemon.ts";
import { addressOf, clusterForFile, hostOnLink, onLink, placeOf } from "../support/topologies/cluster-hosts.ts";
import { dropOnLink } from "../support/topologies/link-firewall.ts";
import { LOGIN_PROXY_URL, Office, PASSWORD, PROXY_URL } from "../support/topologies/office.ts";
import { servers, transfer } from "../support/traffic/traffic.ts";
import { wording } from "../support/wording.ts";

const SLOW = { timeout: 240_000 };
/** Indexes on the cluster's link. */
const PROXY = 2;
const SERVER = 3;
const SECOND_ADDRESS = 8;
const NOBODY = 20;
const ENTRANCE = `${placeOf(SECOND_ADDRESS)}:443`;
const IP = isIpv6(addressOf(0)) ? "ip6" : "ip";
let a: Daemon;
let b: Daemon;
let desk: Daemon;
let office: Office;
let token: string;

/** A world may have set the variable in lower case. */
const behind = (url: string): Record<string, string> => ({ https_proxy: "", HTTPS_PROXY: url });
const withLogin = (password: string): string => LOGIN_PROXY_URL.replace("//", `//ann:${encodeURIComponent(password)}@`);

/** Loads the manual's rule on the manager. `match` replaces the second address. */
async function forwardPort(match: string): Promise<void> {
  const [, rules] = /```nft\n(.*?)```/s.exec(readFileSync(join(ROOT, "docs/http-proxy.md"), "utf8"))!;
  const input = rules!.replace("ip daddr 192.0.2.9", match).replace("ip to 192.0.2.1", `${IP} to ${placeOf(0)}`);
  await a.host.must(["nft", "-f", "-"], { input });
}

const cluster = clusterForFile(2, async ({ daemons, lab, link }) => {
  [a, b] = daemons as [Daemon, Daemon];
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted=true", "safe");
  for (const [daemon, name] of [
    [a, "on-a"],
    [b, "on-b"],
  ] as const) {
    await daemon.must("sandbox", "create", "--network", "safe", name);
    await servers(lab, await daemon.enter(name));
  }
  // Like the front door, a published port takes port 443 of all addresses.
  await a.must("network", "create", "--ipv6", "sites");
  await a.must("sandbox", "create", "--network", "sites", "-p", "443:443", "door");
  await a.host.ip(`address add ${onLink(SECOND_ADDRESS)} dev up0${IP === "ip6" ? " nodad preferred_lft 0" : ""}`);
  await forwardPort(`${IP} daddr ${addressOf(SECOND_ADDRESS)}`);
  token = await a.must("cluster", "token", "worker", "-q");
  office = await Office.open(lab, link, PROXY);
  desk = await Daemon.start(lab, await office.host("desk", { hasDefaultRoute: true }), {
    nodeName: "desk",
    env: behind(withLogin(PASSWORD)),
  });
});

/** Starts a portable daemon in the office, without a route to the cluster. */
async function laptopBehind(url: string, name: string): Promise<PortableDaemon> {
  const host = await office.host(name, { hasDefaultRoute: false });
  const variables = Object.entries(behind(url)).map((pair) => pair.join("="));
  const laptop = new PortableDaemon(name, ["env", ...variables, ...host.argv(WITHOUT_CAPABILITIES)]);
  onTestFinished(() => laptop.remove());
  return await laptop.start();
}

it("says that the daemon needs the variable, if only the shell has it", SLOW, async () => {
  const host = await office.host("unset", { hasDefaultRoute: true });
  const daemon = await Daemon.start(cluster.lab, host, { nodeName: "unset", env: behind("") });
  const { stderr } = await daemon.cli(["cluster", "join", "--token", token, ENTRANCE], { env: behind(PROXY_URL) });
  expect(stderr).toContain(PROXY_ADVICE);
});

it.each([
  ["the cluster's own port", `${placeOf(0)}:7946`, `refuses to connect to ${placeOf(0)}:7946 (status 403)`],
  ["a closed port", `${placeOf(1)}:443`, `can't connect to ${placeOf(1)}:443 (status 503)`],
])("names the proxy's answer for %s", SLOW, async (_, place, answer) => {
  const { stderr } = await desk.cli(["cluster", "join", "--token", token, place]);
  expect(stderr).toContain(`The proxy ${LOGIN_PROXY_URL} ${answer}`);
});

it("says that the password is wrong, without showing it", SLOW, async () => {
  const laptop = await laptopBehind(withLogin("mistyped"), "typo");
  const { stderr } = await laptop.cli("cluster", "join", "--token", token, ENTRANCE);
  expect(stderr).toContain(`The proxy ${LOGIN_PROXY_URL} wants a valid user and password (status 407)`);
  expect(stderr).not.toContain("mistyped");
});

it("refuses a public address that it can't test", SLOW, async () => {
  const { stderr } = await desk.cli(["cluster", "join", "--token", token, "--advertise-address", addressOf(NOBODY), ENTRANCE]);
  expect(stderr).toContain(`through the proxy ${LOGIN_PROXY_URL}, so its public address can't be tested`);
});

it("a Linux host joins, and reaches sandboxes and services by name", SLOW, async () => {
  const joined = await desk.cli(["cluster", "join", "--token", token, ENTRANCE]);
  expect(joined).toMatchObject({ code: 0, stderr: expect.stringContaining(`through the proxy ${LOGIN_PROXY_URL}`) });
  await desk.must("sandbox", "create", "--network", "safe", "on-desk");
  await Promise.all([reaches(desk, "on-desk", "on-a"), reaches(desk, "on-desk", "on-b"), reaches(b, "on-b", "on-desk")]);
  await Promise.all([pathBecomes(desk, "a", "direct (TCP)"), pathBecomes(desk, "b", "by a (TCP)")]);
  const inside = await desk.enter("on-desk");
  await transfer(inside, await addressIn(a, "on-a"), 20);
  await a.must("service", "create", "--network", "safe", "web");
  await b.must("sandbox", "create", "--service", "web", "member");
  await servers(cluster.lab, await b.enter("member"));
  const lookUp = async () => /^\S+/.exec((await desk.cli(["exec", "on-desk", "getent", "hosts", "web"])).stdout)?.[0];
  await transfer(inside, await eventually("the service has an address", lookUp), 1);
});

it("nothing takes the proxy's address for the host's, or raises an alarm", SLOW, async () => {
  expect(await a.must("node", "inspect", "desk")).not.toContain(`"${addressOf(PROXY)}"`);
  expect(await statesOn(a)).toEqual(["a Ready", "b Ready", "desk Ready"]);
  const { diagnostics } = await desk.api.call("node", "Status", {});
  expect(diagnostics.filter(({ severity }) => severity !== "note")).toEqual([]);
});

it("doctor finds no problem, except that the test's network has no DNS server", SLOW, async () => {
  const { stdout } = await desk.host.execute([WEFT, "--socket", desk.socket, "doctor"]);
  expect(stdout.match(/^problem .*/gm), stdout).toEqual(["problem  DNS servers"]);
  expect(stdout).not.toContain(wording("src/cli/doctor/peer-checks.ts", "but this host works without it"));
});

it.each([
  [["status"], `uses TCP, which is slower, because this host goes through the proxy ${LOGIN_PROXY_URL}`],
  [["status"], `is relayed by a (this host reaches the relay through the proxy ${LOGIN_PROXY_URL})`],
  [["node", "inspect", "a"], `this host goes through the proxy ${LOGIN_PROXY_URL}`],
])("%j says: %s", SLOW, async (command, sentence) => {
  await eventually("it names the proxy", async () => {
    const { stdout, stderr } = await desk.cli(command);
    return `${stdout}${stderr}`.replace(/\s+/g, " ").includes(sentence);
  });
});

it("after a restart, its first attempt reaches the manager", SLOW, async () => {
  await desk.killWeft();
  await desk.start();
  await reaches(desk, "on-desk", "on-a");
  await reaches(desk, "on-desk", "on-b");
  await eventually("it follows the manager", () => desk.log.includes("this host follows a manager"));
  expect(desk.log).not.toContain(wording("src/cluster/member/session.ts", "the manager is lost"));
});

it("it reconnects after the proxy, its daemon or the manager has restarted", SLOW, async () => {
  const restart = async (daemon: Daemon): Promise<void> => {
    await daemon.killWeft();
    await daemon.start();
  };
  const restarts = [() => office.stopProxy().then(() => office.startProxy()), () => restart(desk), () => restart(a)];
  for (const [index, restarted] of restarts.entries()) {
    await restarted();
    // Only a session with the manager brings the new name.
    await a.must("sandbox", "create", "--network", "safe", `new-${index}`);
    await reaches(desk, "on-desk", `new-${index}`);
  }
});

it("a portable daemon without a route shares the proxy", SLOW, async () => {
  const laptop = await laptopBehind(PROXY_URL, "laptop");
  expect(await laptop.cli("cluster", "join", "--token", token, ENTRANCE)).toMatchObject({ code: 0 });
  const guest = await machine(laptop.api, "guest", "safe");
  onTestFinished(() => void guest.close());
  await Promise.all([reaches(a, "on-a", "guest"), reaches(desk, "on-desk", "guest")]);
});

const PROGRAM = `
const [library, token, manager] = process.argv.slice(1);
require(library).startHost({ name: "job", settings: { resolvConf: "/dev/null" } }).then(async (host) => {
  await host.cluster.join({ token, managers: [manager] });
  await host.createProgram({ name: "in-job", network: "safe" });
  process.once("SIGUSR2", () => host.close());
  console.log("joined");
});
`;

it("a program joins a manager that has only one address, and exits when its host is closed", SLOW, async () => {
  await forwardPort(`${IP} saddr ${addressOf(PROXY)} ${IP} daddr ${addressOf(0)}`);
  const host = await office.host("job", { hasDefaultRoute: true });
  const argv = [process.execPath, "-e", PROGRAM, join(ROOT, "build/library.cjs"), token, `${placeOf(0)}:443`];
  const program = cluster.lab.background(host, argv, { TMPDIR: temporaryFolder(), https_proxy: PROXY_URL });
  await program.until(/joined/);
  await reaches(a, "on-a", "in-job");
  process.kill(program.pid, "SIGUSR2");
  await eventually("it has exited", () => program.over);
});

it("a host that can connect directly joins as a server, and uses the proxy once it no longer can", SLOW, async () => {
  const host = await hostOnLink(cluster.lab, cluster.link, SERVER, "server");
  const server = await Daemon.start(cluster.lab, host, {
    nodeName: "server",
    env: behind(`http://${placeOf(PROXY)}:3128`),
    args: ["--set", `cluster.managers=${JSON.stringify([ENTRANCE])}`],
  });
  expect(await server.cli(["cluster", "join", "--token", token, addressOf(0)])).toMatchObject({ code: 0, stderr: "" });
  await server.must("sandbox", "create", "--network", "safe", "on-server");
  await reaches(server, "on-server", "on-a");
  await pathBecomes(server, "a", "direct");
  await server.killWeft();
  await dropOnLink(cluster, [`iifname port${SERVER} oifname != port${PROXY} meta l4proto { tcp, udp }`]);
  await server.start();
  await reaches(server, "on-server", "on-a");
  await pathBecomes(server, "a", "direct (TCP)");
});
