// Each kind of restriction against each way in, on two stock machines with ufw. A stranger gets through none of the ways, and each rightful
// visitor does. Machine a has the sites, and b has another front door.
// @needs partner:proxies:newest
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { stringify } from "yaml";
import { isPrivateName } from "../../src/net/domain.ts";
import { bracketed } from "../../src/net/text.ts";
import { Lab } from "../support/hosts.ts";
import { withPartner } from "../support/packages/partners.ts";
import { INTERNET, ROUTER, StockLan } from "../support/stock/stock-lan.ts";
import { StockMachine } from "../support/stock/stock-machine.ts";
import { warningsOf } from "../support/stock/stock-projects.ts";
import { joinCluster, WAITING } from "../support/stock/stock-shop.ts";

vi.setConfig({ testTimeout: 120_000, hookTimeout: 600_000 });

const A_6 = "2001:db8:1::1";
/** A visitor's addresses, all of which are the router's. */
const STRANGER = { ipv4: INTERNET, ipv6: "2001:db8:9::7" };
const NEIGHBOUR = { ipv4: ROUTER, ipv6: "2001:db8:1::fe" };
const OFFICE = { ipv4: "203.0.113.5", ipv6: "2001:db8:5::5" };
const [NGINX_PORT, SSH_PORT, OPENED] = [7001, 7002, 1000];
const HASH = "$$2y$$04$$xUukltMDTWyICo1gQNhETOVB6thPIk5w.vgpS3M4zB1YUy78LV6Xq";

interface Kind {
  readonly name: string;
  readonly options: string;
  /** The host's port that leads to the site's container. The next one leads to that of its path /api. */
  readonly port: number;
  /** Where rightful visitors are, or what they send. */
  readonly at?: typeof STRANGER;
  readonly user?: string;
  /** Whether containers are among them. */
  readonly isForLan?: boolean;
}

const KINDS: Readonly<Record<string, Kind>> = {
  lan: { name: "lan.example.com", options: ",from=lan", port: 8010, at: NEIGHBOUR, isForLan: true },
  private: { name: "nas.internal", options: "", port: 8020, at: NEIGHBOUR, isForLan: true },
  office: { name: "office.example.com", options: ",from=203.0.113.0/24,2001:db8:5::/64", port: 8030, at: OFFICE },
  password: { name: "wiki.example.com", options: `,password=anna:${HASH}`, port: 8040, user: "anna:sesame" },
  login: { name: "app.example.com", options: ",auth=http://judge:4180/", port: 8050, user: "bert:secret" },
};
const ALL = Object.values(KINDS);

const lab = new Lab();
let lan: StockLan;
let [a, b] = [] as unknown as [StockMachine, StockMachine];

const CURL = ["curl", "-skg", "--noproxy", "*", "--max-time", "10", "-w", " %{http_code}"];
const outcome = (output: string): string => (/^hello\s+200$/.test(output) ? "page" : (/\d{3}$/.exec(output)?.[0] ?? output));
/** "000": the connection has failed. */
const REFUSED = expect.stringMatching(/^(401|403|000)$/);

/** Returns "page", or the status. `place`: the address and port to connect to. */
async function visit(from: string, url: string, place: string, user?: string): Promise<string> {
  const flags = ["--interface", from, "--connect-to", `::${place}`, ...(user === undefined ? [] : ["--user", user])];
  return outcome((await lan.router.execute([...CURL, ...flags, url])).stdout);
}

/** The same from a container of another project. */
async function visitFrom(container: string, url: string, user?: string): Promise<string> {
  const pid = await a.must(`docker inspect --format '{{.State.Pid}}' ${container}`);
  const flags = ["--connect-to", `::${a.address}:`, ...(user === undefined ? [] : ["--user", user])];
  return outcome((await a.system.run("nsenter", "--net", "--target", pid, ...CURL, ...flags, url)).output);
}

async function up(project: string, services: object, network: object): Promise<void> {
  await a.write(`${project}/compose.yaml`, stringify({ services, networks: { default: network } }, { aliasDuplicateObjects: false }));
  await a.must(`cd ${project} && docker compose up -d`);
}

const site = (domain: string, ...ports: readonly string[]): object => ({ image: "nginx", ports, labels: { "weft.domain": domain } });

async function startProjects(): Promise<void> {
  const ofCluster = { driver: "weft", ipam: { driver: "weft" } };
  const services = Object.entries(KINDS).flatMap(([service, { name, options, port }]) => [
    [service, site(`${name}${options}`, `${port}:80`, `0.0.0.0:${port + OPENED}:80`)],
    [`${service}-api`, site(`${name}/api,strip`, `${port + 1}:80`)],
  ]);
  const command = ["sh", "-c", "echo /:bert:secret > /tmp/users && exec httpd -f -h /www -p 4180 -c /tmp/users"];
  const judge = { image: "busybox", command, stop_signal: "SIGKILL", labels: { "weft.health": "tcp:4180" } };
  await up("sites", { ...Object.fromEntries(services), judge }, ofCluster);
  await up("other", { web: site(ALL.map(({ name }) => `${name}/other,strip`).join(" ")) }, ofCluster);
  await up("monitor", { app: { image: "busybox" } }, { driver: "weft" });
  await a.must("docker run --detach --name bridged busybox");
}

/** nginx with its default headers, and a tunnel of ssh. Both lead strangers to the front door's port on loopback. */
async function startProxies(): Promise<void> {
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${lan.folder}/${name};`);
  const conf = join(lan.folder, "nginx.conf");
  const forward = "proxy_pass https://127.0.0.1; proxy_set_header Host $host; proxy_ssl_server_name on; proxy_ssl_name $host;";
  const http = `access_log off; ${temporary.join(" ")} server { listen ${NGINX_PORT}; location / { ${forward} } }`;
  writeFileSync(conf, `daemon off; master_process off; user root; pid ${lan.folder}/nginx.pid; events {} http { ${http} }`);
  lab.background(a.system.network, [...(await withPartner("proxies", "newest")), "/usr/sbin/nginx", "-e", "stderr", "-c", conf]);
  await a.install("openssh-server");
  await a.system.must("sh", "-c", "echo GatewayPorts yes > /etc/ssh/sshd_config.d/tunnel.conf && systemctl restart ssh");
  await a.must("ssh-keygen -q -N '' -t ed25519 -f ~/.ssh/id_ed25519 && cp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys");
  a.background(`ssh -N -o StrictHostKeyChecking=no -R ${SSH_PORT}:localhost:443 localhost`);
}

async function boot(name: string, ipv6: string): Promise<StockMachine> {
  const machine = await StockMachine.boot(lan, name);
  const settings = `[Network]\\nAddress=${ipv6}/64\\nGateway=${NEIGHBOUR.ipv6}\\n`;
  await machine.system.must("sh", "-c", `printf '${settings}' >> /etc/systemd/network/10-eth0.network && networkctl reload`);
  await machine.install("ufw");
  // Docker 26 serves IPv6 clients by docker-proxy, at ports that ufw would close to everyone.
  const ports = ["8010:8051/tcp", "80/tcp", "443", "7946", "4500/udp", "4789/udp", `${NGINX_PORT}:${SSH_PORT}/tcp`];
  await machine.system.must("sh", "-ec", `${ports.map((port) => `ufw allow ${port}`).join("; ")}; ufw --force enable`);
  return machine;
}

beforeAll(async () => {
  lan = await StockLan.start(lab);
  await lan.router.ip(`address add ${NEIGHBOUR.ipv6}/64 dev switch nodad
    ${[STRANGER.ipv6, OFFICE.ipv4, OFFICE.ipv6].map((address) => `address add ${address} dev lo`).join("\n")}`);
  [a, b] = [await boot("a", A_6), await boot("b", "2001:db8:1::2")];
  await Promise.all([a.installDocker(), b.installDocker()]);
  await Promise.all([a.installWeft(), b.installWeft()]);
  await a.must(`sudo weft cluster init --advertise-address ${a.address}`);
  await joinCluster(a, b, "");
  await a.must("weft node update --door on b");
  for (const { name } of ALL) await lan.point(name, a.address);
  await startProjects();
  await startProxies();
});
afterAll(() => lab.dispose());

it("serves each site and its path at both hosts", { timeout: 300_000 }, async () => {
  for (const { name, at = STRANGER, user } of ALL)
    for (const { address } of [a, b])
      for (const path of ["/", "/api/"])
        await expect.poll(() => visit(at.ipv4, `https://${name}${path}`, `${address}:443`, user), WAITING).toBe("page");
});

describe.each(Object.keys(KINDS))("a site for %s", (key) => {
  const { name, port, at = STRANGER, user, isForLan } = KINDS[key]!;
  const url = `https://${name}/`;

  it.each<[string, keyof typeof STRANGER, string, () => string]>([
    ["the domain", "ipv4", url, () => a.address],
    ["the domain by IPv6", "ipv6", url, () => A_6],
    ["another service's path", "ipv4", `${url}api/`, () => a.address],
    ["that path by IPv6", "ipv6", `${url}api/`, () => A_6],
    ["another host's front door", "ipv4", url, () => b.address],
    ["that path at another host", "ipv4", `${url}api/`, () => b.address],
  ])("only admits its own visitors at %s", async (_, family, target, address) => {
    const place = `${bracketed(address())}:443`;
    const refusal = user === undefined ? "403" : "401";
    expect([await visit(STRANGER[family], target, place), await visit(at[family], target, place, user)]).toEqual([refusal, "page"]);
  });

  it("closes another project's path, unless the name itself restricts it", async () => {
    for (const { address } of [a, b]) {
      const answers = [
        await visit(STRANGER.ipv4, `${url}other/`, `${address}:443`),
        await visit(at.ipv4, `${url}other/`, `${address}:443`, user),
      ];
      expect(answers).toEqual([expect.stringMatching(/^(403|503)$/), isPrivateName(name) ? "page" : "503"]);
    }
  });

  it.each([
    ["its published port", "ipv4", port],
    ["its published port by IPv6", "ipv6", port],
    ["the published port of its path", "ipv4", port + 1],
  ] as const)("only admits its own addresses and the host at %s", async (_, family, number) => {
    const place = `${bracketed(family === "ipv4" ? a.address : A_6)}:${number}`;
    const answers = [await visit(STRANGER[family], "http://site/", place), await visit(at[family], "http://site/", place, user)];
    expect(answers).toEqual([REFUSED, user === undefined ? "page" : REFUSED]);
    if (user !== undefined) expect(await visit(NEIGHBOUR[family], "http://site/", place)).toEqual(REFUSED);
    expect(await a.must(`curl -s http://localhost:${number}/`)).toBe("hello");
  });

  it("is open at a port with an address", async () => {
    expect(await visit(STRANGER.ipv4, "http://site/", `${a.address}:${port + OPENED}`)).toBe("page");
  });

  it.each([
    ["nginx", `http://${name}/`, NGINX_PORT],
    ["ssh -R", url, SSH_PORT],
  ])("admits no stranger through %s on the host", async (_, target, number) => {
    const place = `${a.address}:${number}`;
    await expect.poll(() => visit(STRANGER.ipv4, target, place), WAITING).not.toBe("000");
    expect(await visit(STRANGER.ipv4, target, place)).toBe(user === undefined ? "403" : "401");
    if (user !== undefined) expect(await visit(STRANGER.ipv4, target, place, user)).toBe("page");
  });

  it.each(["monitor-app-1", "bridged"])("takes the container %s for a visitor from the LAN", async (container) => {
    const answers = [await visitFrom(container, url), await visitFrom(container, `http://${a.address}:${port}/`)];
    expect(answers).toEqual(isForLan ? ["page", "page"] : [REFUSED, REFUSED]);
    if (user !== undefined) expect(await visitFrom(container, url, user)).toBe("page");
  });
});

it("only warns of the other project's paths", async () => {
  for (const machine of [a, b]) expect(new Set(await warningsOf(machine))).toEqual(new Set(["domain-path-closed"]));
});
