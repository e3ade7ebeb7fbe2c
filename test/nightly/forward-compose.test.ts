// `weft forward --serve` for Compose services without labels, with a real sshd, Docker, nginx and Caddy.
// @needs partner:door:newest partner:nginx:debian12

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { eventually } from "../support/daemon.ts";
import { BUSYBOX, ComposeProject, serverImage } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { DockerLaptop, type Running } from "../support/docker/docker-laptop.ts";
import { HOST_ADDRESS, HOST_ADDRESS6 } from "../support/oracle/machine.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { APP } from "../support/remote/forwarding.ts";
import { wording } from "../support/wording.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const NGINX = await unpackPartner("nginx", "debian12");
const TEMPORARY = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path /temp;`).join(" ");
const NGINX_CONF = `user root; daemon off; master_process off; pid /pid; events {}
http { access_log off; ${TEMPORARY} server { listen 80; location / { proxy_pass http://api:3000; } } }`;
const FILE = `
services:
  proxy:
    image: ${BUSYBOX}
    command: /usr/sbin/nginx -e stderr -c /nginx.conf
    volumes: ["${NGINX}:/usr:ro", "${NGINX}/lib:/lib:ro", "${NGINX}/lib64:/lib64:ro", "./nginx.conf:/nginx.conf", "./passwd:/etc/passwd", "./group:/etc/group"]
    ports: ["8080:80"]
    depends_on: [api]
    restart: on-failure
  api: { image: site, hostname: container, ports: ["3000:3000"], networks: [default, back] }
  worker: { image: site, hostname: worker, expose: ["8125/udp"], deploy: { replicas: 2 } }
  site: { image: site, hostname: site, labels: { weft.domain: shop.internal } }
  two: { image: site, command: "/bin/busybox sh -c '/bin/busybox httpd -p 81; exec /bin/busybox httpd -f -p 82'" }
  moved: { image: site, ports: ["8181:81"] }
  side: { image: ${BUSYBOX}, command: /bin/busybox sleep 9999, stop_signal: SIGKILL, network_mode: "service:moved" }
  client: { image: ${BUSYBOX}, command: /bin/busybox sleep 9999, stop_signal: SIGKILL, networks: [default, back] }
networks:
  default: { driver: weft, enable_ipv6: true, ipam: { config: [{ subnet: 10.66.0.0/24 }, { subnet: "fd66::/64" }] } }
  back: { driver: weft, ipam: { config: [{ subnet: 10.67.0.0/24 }] } }
`;
const SOON = { timeout: 60_000, interval: 200 };
const CURL = ["curl", "-sk", "-m", "30", "--noproxy", "*"];

let world: DockerHosts;
let host: DockerHost;
let laptop: DockerLaptop;
let project: ComposeProject;

const visit = async (place: string): Promise<string> => (await host.machine.outside([...CURL, `http://${place}/hostname`])).stdout.trim();
const throughNginx = (): Promise<string> => visit(`${HOST_ADDRESS}:8080`);
const byDomain = async (): Promise<string> =>
  (await host.machine.do([...CURL, "--connect-to", "::127.0.0.1:", "https://shop.internal/hostname"])).stdout.trim();
const printed = (program: Running, text: string): Promise<void> => expect.poll(program.output, SOON).toContain(text);

const containers = async (service: string): Promise<string[]> =>
  (await host.command("ps", "-q", "--filter", `label=com.docker.compose.service=${service}`)).split("\n");
const fromClient = async (place: string, timeoutS = 30): Promise<string> =>
  host
    .command(
      "exec",
      (await containers("client"))[0]!,
      "/bin/busybox",
      "timeout",
      `${timeoutS}`,
      "/bin/busybox",
      "wget",
      "-qO-",
      `http://${place}/hostname`,
    )
    .catch(() => "failed");

/** Returns ADDRESS:3000 for each address that the service's containers have on a network. */
async function placesOf(service: string, network = "shop_default"): Promise<string[]> {
  const format = `{{with index .NetworkSettings.Networks "${network}"}}{{.IPAddress}} {{.GlobalIPv6Address}}{{end}}`;
  const addresses = (await host.command("inspect", "--format", format, ...(await containers(service)))).split(/\s+/);
  return addresses.map((address) => `${address.includes(":") ? `[${address}]` : address}:3000`);
}

function untilTheEnd(program: Running): Running {
  onTestFinished(() => program.end());
  return program;
}

async function startApp(port = 3000): Promise<Running> {
  const app = untilTheEnd(laptop.run([process.execPath, APP, "laptop", `${port}`, "127.0.0.1"]));
  await printed(app, "listening");
  return app;
}

async function serve(service: string, user = "anna"): Promise<Running> {
  const command = untilTheEnd(laptop.forward(user, "shop", "--serve", service));
  await printed(command, "come to localhost");
  return command;
}

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  host.machine.environment = { ...host.machine.environment, PATH: `/opt/bin:${host.machine.environment.PATH}` };
  await host.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  await Promise.all([host.startWeft(), host.startDocker()]);
  await serverImage(host, "site", 3000);
  laptop = await DockerLaptop.start(host);
  project = new ComposeProject(host, "shop", FILE);
  const files = { "nginx.conf": NGINX_CONF, passwd: "root:x:0:0::/:/bin/sh\n", group: "root:x:0:\n" };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(host.disk, "shop", name), text);
  await project.runWithin(180_000, "up", "-d");
  await eventually("nginx answers", async () => (await throughNginx()) === "container", SOON.timeout);
}, 400_000);
afterAll(() => world?.end());

it("says that a sidecar isn't redirected, and prefers a site's published port to the exposed one", async () => {
  await startApp();
  const command = await serve("moved:3000");
  await printed(command, "containers that share moved's network (network_mode) still reach its container");
  expect(command.output()).not.toContain("http://81.moved.");
  expect(command.output()).toContain("http://3000.moved.");
}, 240_000);

it("redirects the clients of nginx, of published ports and of all addresses, and leaves open connections alone", async () => {
  const go = join(host.disk, "go");
  const script = `exec 3<>/dev/tcp/${HOST_ADDRESS}/3000; echo open; until [ -e ${go} ]; do sleep 0.1; done; printf 'GET /hostname HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3`;
  const early = untilTheEnd(laptop.run(["bash", "-c", script]));
  await printed(early, "open");
  const own = [...(await placesOf("api")), ...(await placesOf("api", "shop_back"))];
  expect(own).toHaveLength(3);
  const fromDockersBridge = ["run", "--rm", BUSYBOX, "/bin/busybox", "wget", "-qO-", `http://${HOST_ADDRESS}:3000/hostname`];
  const answers = (): Promise<string[]> =>
    Promise.all([
      ...[throughNginx(), visit(`${HOST_ADDRESS}:3000`), visit(`[${HOST_ADDRESS6}]:3000`), host.command(...fromDockersBridge)],
      ...["api:3000", ...own].map((place) => fromClient(place)),
    ]);
  await startApp();
  const command = await serve("api");
  writeFileSync(go, "");
  await printed(early, "container");
  expect(command.output()).toContain("new connections to api:3000 come to localhost:3000");
  expect(command.output()).not.toContain(wording("src/forward/laptop/serving.ts", "the first connection to"));
  expect(command.output()).not.toContain(wording("src/cli/session.ts", "warning:"));
  expect(await answers()).toEqual(Array(8).fill("laptop"));
  expect(command.output().match(/the first connection to api:3000 has arrived at localhost:3000\n/g)).toHaveLength(1);
  const large = await host.machine.outside([...CURL, "-o", "/dev/null", "-w", "%{size_download}", `${HOST_ADDRESS}:8080/bytes/20000000`]);
  expect(large.stdout).toBe("20000000");
  // As a HEALTHCHECK does.
  const [api] = await containers("api");
  expect(await host.command("exec", api!, "/bin/busybox", "wget", "-qO-", "127.0.0.1:3000/hostname")).toBe("container");
  await command.end("SIGINT");
  expect(await answers()).toEqual(Array(8).fill("container"));
}, 240_000);

it("redirects all replicas, also new ones, and says that UDP stays", async () => {
  await startApp();
  const command = await serve("worker");
  expect(command.output()).toContain("--serve only redirects TCP: UDP stays with worker's containers");
  const answers = async (): Promise<string[]> => Promise.all((await placesOf("worker")).map((place) => fromClient(place)));
  expect(await answers()).toEqual(Array(4).fill("laptop"));
  await project.run("up", "-d", "--no-deps", "--no-recreate", "--scale", "worker=3", "worker");
  await expect.poll(answers, SOON).toEqual(Array(6).fill("laptop"));
  expect(await throughNginx()).toBe("container");
}, 240_000);

it("redirects a domain and its container's own address, but never the front door", async () => {
  await expect.poll(byDomain, SOON).toBe("site");
  await startApp(4000);
  const command = await serve("site:3000:4000");
  expect([await byDomain(), await fromClient((await placesOf("site"))[0]!)]).toEqual(["laptop", "laptop"]);
  await command.end();
  expect(await byDomain()).toBe("site");
  expect((await laptop.refused("anna", "shop", "--serve", "door:443:4000")).stderr).toContain("door is Weft's front door");
}, 240_000);

it("follows a redeploy, and says when no container runs", async () => {
  await startApp();
  const command = await serve("api");
  await project.run("up", "-d", "--no-deps", "--force-recreate", "api");
  await expect.poll(throughNginx, SOON).toBe("laptop");
  await project.run("stop", "api");
  await expect.poll(command.output, SOON).toMatch(/api has no running container on \w+: start one\n$/);
  await project.run("start", "api");
  await expect.poll(command.output, SOON).toMatch(/new connections to api:3000 come to [^\n]*\n$/);
  await expect.poll(throughNginx, SOON).toBe("laptop");
}, 240_000);

it("says what to write if the port is unclear, or leads back to the service", async () => {
  const unclear = await laptop.refused("anna", "shop", "--serve", "two");
  expect(unclear).toMatchObject({ stdout: "", stderr: "weft: two has 2 ports: write --serve two:81 or --serve two:82\n" });
  const none = await laptop.refused("anna", "shop", "--serve", "client");
  expect(none.stderr).toBe("weft: client exposes no TCP port, and listens on none: write --serve client:PORT\n");
  await expect(host.weft("forward", "shop", "--serve", "api")).rejects.toThrow("localhost:3000 is a published port of api itself");
  await startApp(4000);
  await serve("two:82:4000");
  expect(await fromClient("two:82")).toBe("laptop");
}, 240_000);

it("lets a grant serve only its service, on its network, and only while nobody else does", async () => {
  laptop.authorize(await host.weft("grant", "ben", "--network", "shop", "--serve", "api", "--key", await laptop.newKey("ben")));
  expect((await laptop.refused("ben", "shop", "--serve", "worker")).stderr).toContain("ben may only serve api");
  await startApp();
  const first = await serve("api");
  expect((await laptop.refused("ben", "shop", "--serve", "api")).stderr).toMatch(/^weft: anna has served api since \d\d:\d\d: ask them/);
  const second = await serve("api");
  await printed(first, "or by your next --serve");
  expect(await throughNginx()).toBe("laptop");
  await second.end();

  const command = await serve("api", "ben");
  await printed(command, "keeps the clients and published ports of its other networks (10.67.0.");
  const places = [...(await placesOf("api")), ...(await placesOf("api", "shop_back"))];
  expect(await Promise.all(places.map((place) => fromClient(place)))).toEqual(["laptop", "laptop", "container"]);
  await host.weft("grant", "--end", "ben");
  await expect.poll(throughNginx, SOON).toBe("container");
}, 240_000);

it("goes back to the container when the session is killed, and works without the daemon", async () => {
  const app = await startApp();
  const command = await serve("api");
  const [session] = (await host.weft("ps", "-q", "--filter", "label=weft.laptop")).split("\n");
  const { stdout } = await host.machine.do(["sh", "-c", "grep -l 'ssh-sessio[n]' /proc/[0-9]*/cmdline | cut -d/ -f3"]);
  expect(stdout).toMatch(/^\d+\n$/);
  // The laptop can't log in again meanwhile.
  const keys = join(host.disk, "ssh/keys");
  const lines = readFileSync(keys, "utf8");
  writeFileSync(keys, "");
  await host.machine.do(["kill", "-9", stdout.trim()]);
  await expect.poll(throughNginx, SOON).toBe("container");
  await expect.poll(() => host.weft("ps", "-q"), SOON).not.toContain(session);
  await command.end();
  writeFileSync(keys, lines);

  const next = await serve("api");
  await host.killWeft();
  expect(await throughNginx()).toBe("laptop");
  await app.end("SIGKILL");
  expect(await throughNginx()).toBe("container");
  await host.startWeft();
  await startApp();
  await expect.poll(throughNginx, SOON).toBe("laptop");
  await host.killWeft();
  await next.end("SIGKILL");
  await expect.poll(throughNginx, SOON).toBe("container");
  await host.startWeft();
}, 300_000);

it("lets only those clients reach the laptop that a policy allows, and gives them back without a failure", async () => {
  await host.weft("policy", "allow", "-y", "--network", "shop_default", "--from", "shop/proxy", "--to", "shop/api:3000");
  const app = await startApp();
  const command = await serve("api");
  expect(await throughNginx()).toBe("laptop");
  const forbidden = [...(await placesOf("api")), "anna:3000"];
  expect(await Promise.all(forbidden.map((place) => fromClient(place, 3)))).toEqual(["failed", "failed", "failed"]);
  expect(app.output()).toBe("listening\nGET /hostname\n");
  // The policy keeps the laptop's sandbox from api, too.
  await app.end("SIGKILL");
  expect(await Promise.all(Array.from({ length: 10 }, throughNginx))).toEqual(Array(10).fill("container"));
  await printed(command, "nothing is listening on localhost:3000: connections go to api as usual");
}, 240_000);
