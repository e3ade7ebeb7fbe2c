// Ways around the restrictions of a domain, with a real Docker, Compose, Caddy and nginx: the manual's tunnel, and `ports:`.
// Host b is the visitor.
// @needs partner:door:newest partner:nginx:debian12
// @reads docs/behind-a-proxy.md
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { parse, stringify } from "yaml";
import { ROOT } from "../../src/base/paths.ts";
import { expectRemedy, fromStatus, pasted } from "../support/diagnostics.ts";
import { BUSYBOX, ComposeProject } from "../support/docker/compose-project.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { selfSigned } from "../support/domains/door-hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const NGINX = await unpackPartner("nginx", "debian12");
const PAGE = readFileSync(join(ROOT, "docs/behind-a-proxy.md"), "utf8");
const [LAN, STRANGER] = ["192.168.1.7", "198.51.100.7"];
const [HOST6, LAN6, STRANGER6] = ["2001:db8:a::1", "fd00:1::7", "2001:db8:b::7"];
const RETRIED = { timeout: 40_000, interval: 500 };

let world: DockerHosts;
let [a, b] = [] as unknown as [DockerHost, DockerHost];
let files: string;

/** nginx only writes to /dev, because a container that has stored files isn't put to sleep. */
function configure(name: string, server: string): void {
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path /dev/temp;`).join(" ");
  const http = `http { access_log off; ${temporary} server { ${server} } }`;
  writeFileSync(join(files, `${name}.conf`), `daemon off; master_process off; user root root; pid /dev/pid; events {} ${http}`);
}

/** There is no registry, so containers get the program and its libraries from here. */
const nginx = (name: string, labels: Record<string, string> = {}) => ({
  image: BUSYBOX,
  command: `/usr/sbin/nginx -e stderr -c /files/${name}.conf`,
  stop_signal: "SIGKILL",
  labels,
  volumes: [
    `${files}:/files:ro`,
    `${files}/passwd:/etc/passwd:ro`,
    `${files}/group:/etc/group:ro`,
    `${NGINX}:/usr:ro`,
    `${NGINX}/lib:/lib:ro`,
    `${NGINX}/lib64:/lib64:ro`,
  ],
});
const fileOf = (services: object): string =>
  stringify({ version: "2.4", services, networks: { default: { driver: "weft" } } }, { lineWidth: 0, aliasDuplicateObjects: false });

/** "200 BODY", or only the status of other answers. */
async function visit(from: string, url: string): Promise<string> {
  const curl = ["curl", "-sk", "-m", "5", "--noproxy", "*", "--interface", from, "--connect-to", `::${a.address}:`];
  const { stdout } = await b.machine.do([...curl, "-w", "%{http_code}", url]);
  return stdout.endsWith("200") ? `200 ${stdout.slice(0, -3)}` : stdout.slice(-3);
}

beforeAll(async () => {
  world = await dockerHosts(2);
  [a, b] = world.hosts as [DockerHost, DockerHost];
  files = join(a.disk, "files");
  mkdirSync(files);
  configure("web", 'listen 80; return 200 "$server_port $request_uri";');
  configure("two", 'listen 3000; listen 3001; return 200 "$server_port";');
  writeFileSync(join(files, "passwd"), "root:x:0:0::/:/bin/sh\n");
  writeFileSync(join(files, "group"), "root:x:0:\n");
  const [cert, key] = await selfSigned(files, "own", "DNS:*.example.com");
  await a.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  a.machine.environment = { ...a.machine.environment, PATH: `/opt/bin:${a.machine.environment.PATH}` };
  for (const address of [LAN, STRANGER]) {
    await b.machine.do(["ip", "address", "add", address, "dev", "lo"]);
    await a.machine.do(["ip", "route", "add", address, "via", b.address]);
  }
  const nicOf = async ({ machine, address }: DockerHost): Promise<string> =>
    (await machine.do(["ip", "-oneline", "address", "show", "to", address])).stdout.split(/\s+/)[1]!;
  const [nicA, nicB] = [await nicOf(a), await nicOf(b)];
  await a.machine.do(["ip", "address", "add", `${HOST6}/64`, "dev", nicA, "nodad"]);
  await b.machine.do(["ip", "address", "add", "2001:db8:a::2/64", "dev", nicB, "nodad"]);
  for (const address of [LAN6, STRANGER6]) {
    await b.machine.do(["ip", "address", "add", address, "dev", "lo"]);
    await a.machine.do(["ip", "route", "add", address, "via", "2001:db8:a::2"]);
  }
  await a.startWeft("--set", `door.trust=${/"door.trust": (.*?)`/.exec(PAGE)![1]}`);
  await a.startDocker();
  await a.weft("domain", "cert", "--cert", cert, "--key", key);
}, 400_000);
afterAll(() => world?.end());

it("keeps strangers out of /admin behind the manual's tunnel, on every network", async () => {
  const { web, tunnel } = parse(/```yaml\n(name: shop\n[^`]*cloudflared[^`]*)```/.exec(PAGE)![1]!).services;
  const target = /route `shop.example.com` to `(.*?)`/.exec(PAGE)![1];
  // nginx plays cloudflared, with the same headers. Visitors come to its published port.
  const headers = ["Host $host", "X-Forwarded-For $proxy_add_x_forwarded_for", "X-Forwarded-Proto https", "CF-Connecting-IP $remote_addr"];
  configure("tunnel", `listen 80; location / { proxy_pass ${target}; ${headers.map((one) => `proxy_set_header ${one};`).join(" ")} }`);
  const tunnelAt = (port: number) => ({ ...nginx("tunnel"), extra_hosts: tunnel.extra_hosts, ports: [`${port}:80`] });
  const services = { web: nginx("web", web.labels), tunnel: tunnelAt(7001), bridged: { ...tunnelAt(7002), network_mode: "bridge" } };
  await new ComposeProject(a, "shop", fileOf(services)).runWithin(120_000, "up", "-d");
  await new ComposeProject(a, "tunnel", fileOf({ tunnel: tunnelAt(7003) })).runWithin(120_000, "up", "-d");
  for (const port of [7001, 7002, 7003]) {
    const url = `http://shop.example.com:${port}`;
    await expect.poll(() => visit(LAN, `${url}/admin`), RETRIED).toBe("200 80 /admin");
    expect([await visit(STRANGER, url), await visit(STRANGER, `${url}/admin`)]).toEqual(["200 80 /", "403"]);
  }
}, 300_000);

/** "200", or "refused" if the host has answered with a reset. */
async function knock(from: string, port: number): Promise<string> {
  const to = from.includes(":") ? `[${HOST6}]` : a.address;
  const curl = `curl -s -m 5 --noproxy '*' -o /dev/null -w '%{http_code}' --interface ${from} 'http://${to}:${port}/'; echo " $?"`;
  const [status, exit] = (await b.machine.do(["sh", "-c", curl])).stdout.trim().split(" ");
  return exit === "7" ? "refused" : exit === "0" ? status! : `curl failed with ${exit}`;
}
const knockAll = (port: number): Promise<string[]> => Promise.all([LAN, LAN6, STRANGER, STRANGER6].map((from) => knock(from, port)));
const fromHost = async (port: number): Promise<string> =>
  (await a.machine.do(["curl", "-s", "-m", "5", "--noproxy", "*", `http://127.0.0.1:${port}/`])).stdout;
const [OPEN, FOR_LAN, CLOSED] = [Array(4).fill("200"), ["200", "200", "refused", "refused"], Array(4).fill("refused")];
const PASSWORD = `password=ann:$$2b$$04$$${"a".repeat(53)}`;
const site = (domain: string, ...ports: string[]) => ({ ...nginx("two", { "weft.domain": domain }), ports });

it("applies from= to ports: in both families, until the file follows the note", async () => {
  const web = site("metrics.example.com,port=3000,from=lan", "9090-9091:3000-3001");
  const project = new ComposeProject(a, "metrics", fileOf({ web }));
  await project.run("up", "-d");
  await expect.poll(() => knockAll(9090), RETRIED).toEqual(FOR_LAN);
  expect(await knockAll(9091)).toEqual(OPEN);
  await expect.poll(() => visit(LAN, "https://metrics.example.com"), RETRIED).toMatch(/^200 3000/);
  await expectRemedy(
    "port-restricted",
    async () => fromStatus(await a.weft("status", "--format", "json")),
    async ({ remedy }) => {
      project.write(fileOf({ web: { ...web, ...pasted(/`(.*?)`/.exec(remedy)![1]!) } }));
      await project.run("up", "-d");
    },
  );
  await expect.poll(() => knock(STRANGER, 9090), RETRIED).toBe("200");
  await expect.poll(() => visit(STRANGER, "https://metrics.example.com"), RETRIED).toBe("403");
  await project.run("down");
}, 180_000);

it("keeps the port of a site with a password to the host, however Docker publishes it", async () => {
  const services = {
    plain: site(`plain.example.com,${PASSWORD}`, "9101:3000"),
    gateway: { ...site(`gateway.example.com,${PASSWORD}`, "9102:3000"), networks: ["gateway"] },
    bound: { ...site(`bound.example.com,${PASSWORD}`, "9103:3000"), networks: ["bound"] },
    // Its default route and its port are on Docker's bridge.
    bridged: { ...site(`bridged.example.com,${PASSWORD}`, "9104:3000"), networks: ["inner", "bridged"] },
    typo: site("typo.example.com,pasword=secret", "9105:3000"),
    vpn: { ...site(`vpn.example.com,${PASSWORD}`, "9106:3000"), command: "/bin/busybox sleep 1000" },
    sidecar: { ...nginx("two"), network_mode: "service:vpn" },
    balanced: nginx("two", { "weft.domain": `balanced.example.com,${PASSWORD}`, "weft.publish": "9107:3000" }),
  };
  const networks = {
    default: { driver: "weft" },
    gateway: { driver: "weft", driver_opts: { "weft.gateway": "true" } },
    bound: { driver: "weft", driver_opts: { "com.docker.network.bridge.host_binding_ipv4": a.address } },
    inner: { driver: "weft", internal: true },
    bridged: { driver: "bridge" },
  };
  const file = stringify({ version: "2.4", services, networks }, { lineWidth: 0, aliasDuplicateObjects: false });
  const project = new ComposeProject(a, "closed", file);
  await project.runWithin(180_000, "up", "-d");
  for (const port of [9101, 9102, 9104, 9105, 9106, 9107]) {
    await expect.poll(() => fromHost(port), RETRIED).toBe("3000");
    expect([port, await knockAll(port)]).toEqual([port, CLOSED]);
  }
  const atAddress = ["curl", "-s", "-m", "5", "--noproxy", "*", `http://${a.address}:9103/`];
  expect([(await a.machine.do(atAddress)).stdout, await knockAll(9103)]).toEqual(["3000", CLOSED]);
  await project.runWithin(120_000, "down");
}, 400_000);

it("never opens the port while the container starts, sleeps and wakes", async () => {
  const web = site("wiki.internal", "9110:3000");
  const labels = { ...web.labels, "weft.sleep": "3s", "weft.wake-by": "0.0.0.0/0" };
  // The last container on a network stays awake.
  const project = new ComposeProject(a, "wiki", fileOf({ web: { ...web, labels }, neighbour: nginx("web") }));
  const answers = new Set<string>();
  let isDone = false;
  const knocking = (async (): Promise<void> => {
    while (!isDone) for (const answer of await Promise.all([STRANGER, STRANGER6].map((from) => knock(from, 9110)))) answers.add(answer);
  })();
  try {
    await project.run("up", "-d");
    await expect.poll(() => knock(LAN, 9110), RETRIED).toBe("200");
    await expect.poll(() => a.command("ps", "-q", "--filter", "name=wiki.web"), RETRIED).toBe("");
    expect(await knock(STRANGER, 9110)).toBe("refused");
    await expect.poll(() => knock(LAN, 9110), RETRIED).toBe("200");
  } finally {
    isDone = true;
    await knocking;
  }
  expect([answers.has("refused"), answers.has("200")]).toEqual([true, false]);
}, 180_000);
