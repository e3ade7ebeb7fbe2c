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
const RETRIED = { timeout: 40_000, interval: 500 };

let world: DockerHosts;
let [a, b] = [] as unknown as [DockerHost, DockerHost];
let files: string;

function configure(name: string, server: string): void {
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path /temp;`).join(" ");
  const http = `http { access_log off; ${temporary} server { ${server} } }`;
  writeFileSync(join(files, `${name}.conf`), `daemon off; master_process off; user root root; pid /pid; events {} ${http}`);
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
  writeFileSync(join(files, "passwd"), "root:x:0:0::/:/bin/sh\n");
  writeFileSync(join(files, "group"), "root:x:0:\n");
  const [cert, key] = await selfSigned(files, "own", "DNS:*.example.com");
  await a.machine.do(["install", "-D", CADDY, "/opt/bin/caddy"]);
  a.machine.environment = { ...a.machine.environment, PATH: `/opt/bin:${a.machine.environment.PATH}` };
  for (const address of [LAN, STRANGER]) {
    await b.machine.do(["ip", "address", "add", address, "dev", "lo"]);
    await a.machine.do(["ip", "route", "add", address, "via", b.address]);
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

it("warns of ports: beside a restricted domain, until the file follows the advice", async () => {
  const [site, port] = ["https://metrics.example.com", "http://metrics.example.com:9090"];
  configure("metrics", 'listen 3000; return 200 "$server_port";');
  const web = nginx("metrics", { "weft.domain": "metrics.example.com,from=lan" });
  const project = new ComposeProject(a, "metrics", fileOf({ web: { ...web, ports: ["9090:3000"] } }));
  await project.run("up", "-d");
  await expect.poll(() => visit(STRANGER, port), RETRIED).toMatch(/^200 3000/);
  await expect.poll(() => visit(LAN, site), RETRIED).toMatch(/^200 3000/);
  await expectRemedy(
    "domain-bypassed",
    async () => fromStatus(await a.weft("status", "--format", "json")),
    async ({ remedy }) => {
      project.write(fileOf({ web: { ...web, ...pasted(/`(.*?)`/.exec(remedy)![1]!) } }));
      await project.run("up", "-d");
    },
  );
  await expect.poll(() => visit(LAN, site), RETRIED).toMatch(/^200 3000/);
  expect([await visit(STRANGER, site), await visit(STRANGER, port)]).toEqual(["403", "000"]);
}, 180_000);
