// Compose projects with labels on one host, through what happens to a home server: reboots, prunes, backups and other programs.
// @needs partner:door:newest

import { existsSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { killServed } from "../support/containers/engine-hosts.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { BUSYBOX, ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { selfSigned } from "../support/domains/door-hosts.ts";
import { HOST_ADDRESS, HOST_ADDRESS6, OUTSIDE_ADDRESS, OUTSIDE_ADDRESS6 } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { diagnosed } from "../support/status.ts";
import { wording } from "../support/wording.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOON = { timeout: 40_000, interval: 300 };
const SLEEPY = `weft.sleep: 2s, weft.wake-by: all`;

let world: DockerHosts;
let host: DockerHost;
let project: ComposeProject | undefined;

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  host.machine.environment = { ...host.machine.environment, PATH: `${dirname(CADDY)}:${host.machine.environment.PATH}` };
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "wiki", 3000, 'HEALTHCHECK CMD ["/bin/busybox", "wget", "-qO-", "127.0.0.1:3000/hostname"]');
  await serverImage(host, "plain", 3000);
}, 180_000);
afterEach(async () => void (await project?.run("down", "-t", "0")), 60_000);
afterAll(() => world?.end());

/** The last running container on a network stays awake. */
const NEIGHBOUR = "neighbour: { image: plain, restart: unless-stopped }";
const file = (keys: string, network = "", image = "plain"): string => `
services:
  app: { image: ${image}, container_name: app, hostname: wiki, restart: unless-stopped, ${keys} }
  ${keys.includes(SLEEPY) ? NEIGHBOUR : ""}
networks:
  default: { driver: weft, ${network} }
`;
async function up(...described: Parameters<typeof file>): Promise<void> {
  project = new ComposeProject(host, "home", file(...described));
  await project.run("up", "-d");
}

async function curl(by: "do" | "outside", ...argv: string[]): Promise<string> {
  const { stdout, stderr } = await host.machine[by](["curl", "-sS", "-m", "15", "--noproxy", "*", ...argv]);
  return `${stdout}${stderr}`.trim();
}
const byPort = (port = 8080): Promise<string> => curl("outside", `${HOST_ADDRESS}:${port}/hostname`);
async function byDomain(): Promise<string> {
  const root = join(host.disk, "root.pem");
  writeFileSync(root, await host.weft("domain", "ca"));
  return await curl("outside", "--cacert", root, "--connect-to", `::${HOST_ADDRESS}:`, "https://wiki.internal/hostname");
}
const state = (): Promise<string> => host.command("inspect", "-f", "{{.State.Status}}", "app");
const becomes = (wanted: string): Promise<void> => expect.poll(state, SOON).toBe(wanted);
const status = (): Promise<string> => host.weft("status");
const diagnostics = async () => fromStatus(await host.weft("status", "--format", "json"));
const inspected = (field: string): Promise<string> => host.weft("service", "inspect", "-f", `{{${field}}}`, "home-app");

it("wakes by port and by domain after a reboot, with a HEALTHCHECK", async () => {
  await up(`ports: ["8080:3000"], labels: { weft.domain: wiki.internal, ${SLEEPY} }`, "", "wiki");
  await expect.poll(byDomain, SOON).toBe("wiki");
  await becomes("exited");
  await host.reboot();
  await host.startWeft();
  await host.startDocker();
  expect(await state()).toBe("exited");
  // Docker's firewall comes with Docker, and Weft's chain a moment later.
  await expect.poll(async () => (await host.machine.do(["iptables", "-S", "FORWARD"])).stdout, SOON).toMatch(/-j WEFT-FORWARD\n$/);
  expect(await byPort()).toBe("wiki");
  await becomes("exited");
  await expect.poll(byDomain, SOON).toBe("wiki");
  await becomes("exited");
  expect(await curl("do", "127.0.0.1:8080/hostname")).toBe("wiki");
}, 240_000);

it("serves its domain after the firewall was flushed and Docker restarted, also to the member itself", async () => {
  await up("labels: { weft.domain: wiki.internal }", 'driver_opts: { weft.gateway: "true" }');
  await expect.poll(byDomain, SOON).toBe("wiki");
  await host.machine.do(["iptables", "-F", "FORWARD"]);
  host.killDocker();
  await host.startDocker();
  await project!.run("start");
  await expect.poll(byDomain, SOON).toBe("wiki");
  const own = ["curl", "-sSk", "-m", "5", "--noproxy", "*", "--connect-to", `::${HOST_ADDRESS}:`, "https://wiki.internal/hostname"];
  expect(await host.weft("exec", "app", "--", ...own)).toBe("wiki");
}, 180_000);

it("publishes a service's ports beside Docker's, for TCP and UDP in both families", async () => {
  const ipv6 = 'enable_ipv6: true, ipam: { config: [{ subnet: 10.66.0.0/24 }, { subnet: "fd66::/64" }] }';
  await up('ports: ["8080:3000"], labels: { weft.publish: "8081:3000, 5300:53/udp" }', ipv6);
  await expect.poll(() => byPort(8081), SOON).toBe("wiki");
  expect(await byPort()).toBe("wiki");
  expect(await curl("outside", `[${HOST_ADDRESS6}]:8081/hostname`)).toBe("wiki");
  const echo =
    "import socket\ns = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)\ns.bind(('::', 53))\nwhile True: s.sendto(*s.recvfrom(99))";
  const server = host.machine.serve([join(ROOT, "bin/weft"), "exec", "app", "--", "python3", "-c", echo], "echo");
  const ask = async (by: "do" | "outside", address: string): Promise<string> => {
    const client = `import socket\ns = socket.socket(socket.AF_INET${address.includes(":") ? 6 : ""}, socket.SOCK_DGRAM)\ns.settimeout(1)\ns.connect(('${address}', 5300))\ns.send(b'hi')\nprint(s.recv(9).decode())`;
    return (await host.machine[by](["python3", "-c", client])).stdout.trim();
  };
  await expect.poll(() => ask("outside", HOST_ADDRESS), SOON).toBe("hi");
  expect(await ask("outside", HOST_ADDRESS6)).toBe("hi");
  killServed(server);
  expect(await inspected(".Warnings")).toBe("[]");
  // The host's address on the network is the same for the next daemon, and nobody else gets it.
  await host.killWeft();
  await host.startWeft();
  await expect.poll(() => byPort(8081), SOON).toBe("wiki");
  expect(host.log).not.toContain(wording("src/controller/upkeep/pools.ts", "leaked addresses"));
}, 180_000);

it("follows changed labels, keeps what was set by hand, and reports mistakes", async () => {
  await up("labels: { weft.sleep: 1h, weft.health: 'tcp:3000', weft.domain: wiki.internal }");
  await expect.poll(() => inspected(".Sleep.AfterMs"), SOON).toBe("3600000");
  await host.weft("service", "update", "--wake-timeout", "1m", "home-app");
  await up("labels: { weft.sleep: 2h, weft.wake-by: nobody, weft.domain: 'wiki.internal,port=81' }");
  await expect.poll(() => inspected(".Sleep.AfterMs"), SOON).toBe("7200000");
  expect([await inspected(".Sleep.WakeTimeoutMs"), await inspected("json .Health")]).toEqual(["60000", "null"]);
  expect(await status()).toMatch(/label weft\.wake-by of container app has no effect: invalid weft\.wake-by "nobody"/);
  expect(await status()).toMatch(/app listens on port 3000, not on 81: use .*weft\.domain\W+wiki\.internal,port=3000/);
  await host.weft("service", "update", "--no-sleep", "home-app");
  const [, advice = ""] = /differs from the labels of container app \(weft\.sleep\): run `weft (.*?)`/.exec(await status())!;
  await host.weft(...advice.split(" "));
  expect(await diagnosed(host, "labels-differ")).toEqual([]);
}, 180_000);

it("warns of a site that has crashed or was lost in Docker's restart, but not of one that was stopped", async () => {
  const app = "image: plain, container_name: app, hostname: wiki, labels: { weft.domain: wiki.internal }";
  project = new ComposeProject(host, "home", `{ services: { app: { ${app} } }, networks: { default: { driver: weft } } }`);
  await project.run("up", "-d");
  await expect.poll(byDomain, SOON).toBe("wiki");
  const startAsPrinted = async (): Promise<void> => {
    const start = ({ steps }: Shown): Promise<string> => host.command(...steps.at(-1)!.text.split(" ").slice(1));
    await expectRemedy("container-exited", diagnostics, start, { timeoutMs: SOON.timeout });
    await expect.poll(byDomain, SOON).toBe("wiki");
  };
  await host.machine.do(["kill", "-9", await host.command("inspect", "-f", "{{.State.Pid}}", "app")]);
  await startAsPrinted();
  await host.stopDocker();
  await host.startDocker();
  await startAsPrinted();
  await project.run("stop", "-t", "0");
  await expect.poll(() => host.weft("domain", "ls", "--format", "{{.Open}}"), SOON).not.toContain("true");
  expect(await diagnostics()).toEqual([]);
}, 180_000);

it("warns of a site that Docker keeps restarting", async () => {
  await up("command: /bin/busybox false, labels: { weft.domain: wiki.internal }");
  const repair = (): Promise<void> => up("labels: { weft.domain: wiki.internal }");
  await expectRemedy("container-restarting", diagnostics, repair, { timeoutMs: 90_000 });
}, 240_000);

it("gives a proxy that only resolves at its start an address that outlasts sleep", async () => {
  const resolves = "/bin/busybox nslookup -type=a app 127.0.0.11 > /etc/first; exec /bin/busybox sleep 999";
  const proxy = `  proxy: { image: plain, container_name: proxy, depends_on: [app], command: [/bin/busybox, sh, -c, "${resolves}"] }`;
  project = new ComposeProject(host, "home", file(`labels: { ${SLEEPY} }`).replace("networks:", `${proxy}\nnetworks:`));
  await project.run("up", "-d");
  await becomes("exited");
  const [, address] = /^Name:\s+app\s+Address: (\S+)/m.exec(await host.docker("exec", "proxy", "cat", "/etc/first"))!;
  expect(await host.docker("exec", "proxy", "wget", "-qO-", `${address}:3000/hostname`)).toBe("wiki");
}, 120_000);

it("gives containers on a network with IPv6 a route to the outside", async () => {
  await up("", 'enable_ipv6: true, ipam: { config: [{ subnet: 10.66.0.0/24 }, { subnet: "fd66::/64" }] }');
  await expect.poll(async () => (await host.try("exec", "app", "ping", "-6", "-c", "1", "-W", "2", OUTSIDE_ADDRESS6)).code, SOON).toBe(0);
  expect(await status()).not.toContain("app");
}, 120_000);

it("takes a domain's port from `expose:`", async () => {
  await up(
    "expose: [4000], command: /bin/busybox httpd -f -p 4000 -h /etc, stop_signal: SIGKILL, labels: { weft.domain: wiki.internal }",
    "",
    BUSYBOX,
  );
  await expect.poll(byDomain, SOON).toBe("wiki");
}, 120_000);

it("says that labels have no effect on other networks, and keeps a container awake whose network another uses", async () => {
  const others = `  stray: { image: plain, container_name: stray, network_mode: bridge, labels: { weft.sleep: 1h } }
  guest: { image: plain, container_name: guest, network_mode: "service:app", command: /bin/busybox sleep 999, labels: { weft.domain: a.internal } }`;
  project = new ComposeProject(host, "home", file(`labels: { ${SLEEPY} }`).replace("networks:", `${others}\nnetworks:`));
  await project.run("up", "-d");
  await expect.poll(status, SOON).toMatch(/container stray \(weft\.sleep\) have no effect, because it isn't on a Weft network/);
  await expect.poll(status, SOON).toMatch(/container guest \(weft\.domain\) have no effect, because it uses the network of container app/);
  await expect.poll(() => inspected(".Warnings"), SOON).toContain("member app stays awake: container guest uses its network");
  await project.run("stop", "stray", "guest");
  await becomes("exited");
  expect(await diagnosed(host, "labels-without-network", "label-idle")).toEqual([]);
}, 120_000);

it("names the sidecars that a restart has left in the old namespace", async () => {
  const side = `  side: { image: plain, container_name: side, network_mode: "service:app", stop_signal: SIGKILL }`;
  const keys = 'entrypoint: [/bin/busybox, sleep, "999"], stop_signal: SIGKILL, ports: ["8080:3000"]';
  project = new ComposeProject(host, "home", file(keys).replace("networks:", `${side}\nnetworks:`));
  await project.run("up", "-d");
  await expect.poll(() => byPort(), SOON).toBe("wiki");
  expect(await diagnosed(host, "sidecar-disconnected")).toEqual([]);
  await host.command("restart", "app");
  await expectRemedy("sidecar-disconnected", diagnostics, async ({ steps }) => {
    expect(await byPort()).not.toBe("wiki");
    expect(steps.map(({ text }) => text)).toEqual(["docker restart side"]);
    await host.command("restart", "side");
  });
  await expect.poll(() => byPort(), SOON).toBe("wiki");
}, 120_000);

it("wakes a paused container by its own port", async () => {
  await up('ports: ["8080:3000"], labels: { weft.sleep: "2s,pause" }');
  await becomes("paused");
  expect(await byPort()).toBe("wiki");
  await host.weft("service", "update", "--no-sleep", "home-app");
  await becomes("running");
}, 120_000);

it("keeps a container awake whose port Docker would change", async () => {
  await up(`ports: ["3000"], labels: { ${SLEEPY} }`);
  await expect.poll(() => inspected(".Warnings"), SOON).toContain("member app stays awake: Docker would assign different host ports");
}, 120_000);

it("leaves a sleeper's port to a program that binds it, and takes it back", async () => {
  await up(`ports: ["8080:3000"], labels: { ${SLEEPY} }`);
  await becomes("exited");
  const other = host.machine.serve(["python3", "-m", "http.server", "8080"], "other");
  await expect.poll(status, SOON).toMatch(/app .*another program has taken its port/);
  expect(await curl("outside", "-I", `${HOST_ADDRESS}:8080`)).toContain("SimpleHTTP");
  await expectRemedy("sleep-port-taken", diagnostics, () => killServed(other));
  expect(await byPort()).toBe("wiki");
}, 120_000);

it("leads to a container that speaks HTTPS, with the label that `weft status` advises", async () => {
  const [cert, key] = await selfSigned(host.disk, "nas", "DNS:nas");
  // The image has no server for TLS, so it gets the host's.
  const volumes = ["/usr", "/lib", "/lib64", cert, key].filter((path) => existsSync(path)).map((path) => `${path}:${path}:ro`);
  const command = ["/usr/bin/openssl", "s_server", "-WWW", "-accept", "8443", "-cert", cert, "-key", key];
  const labelled = (domain: string): Promise<void> =>
    up(`volumes: ${JSON.stringify(volumes)}, command: ${JSON.stringify(command)}, working_dir: /etc, labels: { weft.domain: "${domain}" }`);
  await labelled("wiki.internal,port=8443");
  const advice = async () => /app speaks HTTPS at port 8443: use `labels: \{ weft\.domain: "(\S+)" \}`/.exec(await status())?.[1];
  await expect.poll(advice, SOON).toBe("wiki.internal,port=8443,https");
  await expect.poll(byDomain, SOON).toContain("isn't available");
  expect(await host.weft("domain", "ls", "--format", "{{.Open}}")).toBe("false");
  expect(await host.weft("domain", "ls", "--format", "json")).toContain("use `labels: { weft.domain: ");
  await expectRemedy("domain-protocol", diagnostics, async () => labelled((await advice())!));
  await expect.poll(byDomain, SOON).toBe("wiki");
  expect([await host.weft("domain", "ls", "--format", "{{.Open}} {{.Protocol}}"), await advice()]).toEqual(["true https", undefined]);
}, 120_000);

it("keeps a sleeper down after `weft stop`, until it is started", async () => {
  await up(`ports: ["8080:3000"], labels: { ${SLEEPY} }`);
  await becomes("exited");
  await host.weft("stop", "app");
  expect(await byPort()).toContain("Failed to connect");
  expect(await state()).toBe("exited");
  await project!.run("start");
  await becomes("exited");
  expect(await byPort()).toBe("wiki");
}, 120_000);

it("says that a prune has removed a sleeper, until it runs again", async () => {
  await up(`labels: { ${SLEEPY} }`);
  await becomes("exited");
  await project!.run("stop", "neighbour");
  await host.command("system", "prune", "-f");
  await expect.poll(status, SOON).toContain("container app was removed while it slept");
  await expect.poll(() => host.weft("network", "ls", "--format", "{{.Name}}"), SOON).not.toContain("docker-");
  await project!.run("up", "-d");
  await expect.poll(() => diagnosed(host, "container-not-wakeable"), SOON).toEqual([]);
}, 120_000);

it("gives the first connection its egress address, and warns if another network has the default route", async () => {
  await host.machine.do(["ip", "address", "add", "192.0.2.11/24", "dev", "uplink"]);
  const tell = "import socket\ns = socket.create_server(('', 7000))\nc, (a, _) = s.accept()\nprint(a)";
  const seen = host.machine.outside(["timeout", "30", "python3", "-c", tell]);
  await host.command("network", "create", "-d", "weft", "-o", "weft.driver=bridge", "mail");
  const network = "name=mail,driver-opt=weft.egress-address=192.0.2.11";
  await host.command("run", "--rm", "--network", network, "plain", "/bin/busybox", "nc", OUTSIDE_ADDRESS, "7000");
  expect((await seen).stdout.trim()).toBe("192.0.2.11");
  await host.command("network", "rm", "mail");
  await up("labels: { weft.egress-address: 192.0.2.11 }", "driver_opts: { weft.driver: bridge }");
  await host.command("network", "create", "-d", "macvlan", "-o", "parent=uplink", "--subnet", "10.101.0.0/24", "lan");
  await host.command("network", "connect", "lan", "app");
  await expect.poll(status, SOON).toContain("weft.egress-address has no effect on container app");
  await host.command("network", "disconnect", "lan", "app");
  await host.command("network", "rm", "lan");
}, 120_000);

it("keeps a container on a VLAN without a router from everything else", async () => {
  const vlan = "weft.driver: macvlan, parent: uplink.100";
  const subnet = "ipam: { config: [{ subnet: 10.100.0.0/24, gateway: 10.100.0.1 }] }";
  const reaches = async (): Promise<boolean> => (await host.try("exec", "app", "ping", "-c", "1", "-W", "2", OUTSIDE_ADDRESS)).code === 0;
  await up('ports: ["8080:3000"]', `driver_opts: { ${vlan} }, ${subnet}`);
  expect(await host.docker("exec", "app", "ip", "route")).toMatch(/^default via 10\.100\.0\.1 dev eth0/);
  expect(await reaches()).toBe(false);
  await expect.poll(status, SOON).toMatch(/published ports of container app have no effect.*weft\.gateway: "false"/);
  await project!.run("down");
  await up('ports: ["8080:3000"]', `driver_opts: { ${vlan}, weft.gateway: "false" }, ${subnet}`);
  expect([await reaches(), await byPort()]).toEqual([true, "wiki"]);
}, 120_000);

it("refuses a network whose subnet is made up because it uses DHCP", async () => {
  await host.weft("network", "create", "-d", "macvlan", "-o", "parent=uplink.200", "-o", "weft.dhcp=true", "--docker", "office");
  expect(await status()).toMatch(/Docker can't use network office: .*gets its addresses by DHCP/);
  await host.weft("network", "rm", "office");
  expect(await status()).not.toContain("office");
});

it("has `weft doctor` say what a container gets", async () => {
  const { stdout } = await host.machine.do([join(ROOT, "bin/weft"), "doctor", "--format", "{{.Level}} {{.Check}} {{.Finding}}"]);
  expect(stdout).toMatch(
    /^note Docker with `driver: weft`, a container of Docker \S+ gets a bridge on this host, Docker's and Weft's names/m,
  );
});
