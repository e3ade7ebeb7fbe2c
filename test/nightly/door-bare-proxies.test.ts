// A real nginx and HAProxy in front of the door, which are trusted but add no header. Strangers mustn't get the LAN's sites through them,
// and the requests of trusted machines themselves still pass.
// @needs partner:door:newest partner:proxies:newest

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import type { Code } from "../../src/diagnostics/diagnostic.ts";
import { eventually } from "../support/daemon.ts";
import { expectRemedy, fromStatus, type Shown } from "../support/diagnostics.ts";
import { startMember } from "../support/domains/door-hosts.ts";
import { CURL, DOOR, type OneDoor, oneDoor, TO_DOOR, VISITOR } from "../support/domains/one-door.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { unpackPartner, withPartner } from "../support/packages/partners.ts";

const STRANGER = "198.51.100.7";
const RESTRICTED = ["lan.example.org", "shop.internal"];
const STATUS = ["-o", "/dev/null", "-w", "%{http_code}"];
/** How each proxy forwards, by its port. */
const PORTS = { "nginx 1.0": 8010, "nginx 1.1": 8011, "nginx for WebSockets": 8012, HAProxy: 8013, "HAProxy 2": 8014, "with header": 8015 };
type Way = keyof typeof PORTS;
const BY_HTTP_1: readonly Way[] = ["nginx 1.0", "nginx 1.1", "nginx for WebSockets", "HAProxy"];

const server = (way: Way, lines: string): string =>
  `server { listen ${PORTS[way]}; location / { proxy_set_header Host $host; ${lines} proxy_pass https://${DOOR}; } }`;

const nginxConf = (folder: string): string => `daemon off; master_process off; user root; pid ${folder}/nginx.pid; events {}
http { access_log off; proxy_ssl_server_name on; proxy_ssl_name $host;
  ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${folder}/${name};`).join(" ")}
  ${server("nginx 1.0", "proxy_http_version 1.0;")}
  ${server("nginx 1.1", "proxy_http_version 1.1;")}
  ${server("nginx for WebSockets", "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;")}
  ${server("with header", "proxy_http_version 1.1; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;")}
}`;

const listen = (way: Way, options: string): string =>
  `listen port${PORTS[way]}\n  bind :${PORTS[way]}\n  server door ${DOOR}:443 ssl verify none sni req.hdr(host),host_only ${options}\n`;
const HAPROXY_CONF = `global\n  maxconn 100\ndefaults\n  mode http\n  timeout connect 30s\n  timeout client 30s\n  timeout server 30s\n${listen("HAProxy", "")}${listen("HAProxy 2", "alpn h2")}`;

const lab = new Lab();
let door: OneDoor;
let container: Host;

const warnings = async (): Promise<Shown[]> => fromStatus(await door.daemon.must("status", "--format", "json"));

async function through(proxy: string, way: Way, name: string, visitor = STRANGER): Promise<number> {
  const flags = ["--interface", visitor, "--connect-to", `::${proxy}:${PORTS[way]}`, ...STATUS];
  return Number((await door.outside.execute([...CURL, ...flags, `http://${name}/`])).stdout);
}

const restricted = (proxy: string, way: Way, visitor?: string): Promise<number[]> =>
  Promise.all(RESTRICTED.map((name) => through(proxy, way, name, visitor)));

const own = (host: Host, ...flags: readonly string[]): Promise<number[]> =>
  Promise.all(RESTRICTED.map(async (name) => Number(await host.must([...CURL, ...TO_DOOR, ...STATUS, ...flags, `https://${name}/`]))));

/** Starts both proxies there, and waits until a stranger gets the open site through them at `address`. */
async function startProxies(host: Host, address: string): Promise<void> {
  const prefix = await withPartner("proxies", "newest");
  lab.background(host, [...prefix, "/usr/sbin/nginx", "-e", "stderr", "-c", join(door.folder, "nginx.conf")]);
  lab.background(host, [...prefix, "/usr/sbin/haproxy", "-db", "-f", join(door.folder, "haproxy.cfg")]);
  for (const way of Object.keys(PORTS) as Way[])
    await eventually(`${way} forwards`, async () => (await through(address, way, "open.example.org")) === 200);
}

beforeAll(async () => {
  door = await oneDoor(lab, join(await unpackPartner("door", "newest"), "bin/caddy"), 'door.trust=["127.0.0.1","10.79.0.0/24"]');
  const { daemon, outside, folder } = door;
  await outside.ip(`address add ${STRANGER} dev down0`);
  await daemon.host.ip(`route add ${STRANGER} via ${VISITOR}`);
  writeFileSync(join(folder, "nginx.conf"), nginxConf(folder));
  writeFileSync(join(folder, "haproxy.cfg"), HAPROXY_CONF);
  const domains = "open.example.org,port=5000 lan.example.org,port=5000,from=lan shop.internal,port=5000";
  await daemon.must("service", "create", "--network", "shop", "--domain", domains, "app");
  await startMember(daemon, "app-1", "app");
  for (const name of RESTRICTED) await door.opened(`https://${name}/`);
  await daemon.must("sandbox", "create", "--network", "shop", "proxy");
  container = await daemon.enter("proxy");
});
afterAll(() => lab.dispose());

it("admits the LAN's own requests and not the host's, by each version of HTTP", async () => {
  for (const version of ["--http1.1", "--http2"]) {
    expect(await own(door.outside, version)).toEqual([200, 200]);
    expect(await own(door.daemon.host, version)).toEqual([403, 403]);
  }
  expect(await door.status("http://lan.example.org/")).toBe(308);
});

it("admits any client in a container that publishes no port beyond loopback", async () => {
  expect(await own(container, "--http1.1", "--no-alpn")).toEqual([200, 200]);
  await door.daemon.must("sandbox", "update", "--publish-add", "127.0.0.1:9000:9000", "proxy");
  expect(await own(container, "--http1.1", "--no-alpn")).toEqual([200, 200]);
  expect(JSON.stringify(await warnings())).not.toContain("door-client-hidden" satisfies Code);
});

it("refuses a container from the moment that it publishes a port, until it names a client", async () => {
  await door.daemon.must("sandbox", "update", "--publish-add", "8010-8015:8010-8015", "proxy");
  expect(await own(container)).toEqual([403, 403]);
  const [warning] = (await warnings()).filter(({ code }) => code === "door-client-hidden");
  expect(await own(container, "-H", /"(X-Forwarded-For: .*?)"/.exec(warning!.remedy)![1]!)).toEqual([200, 200]);
});

it("refuses strangers who come through a container, by each version of HTTP", async () => {
  await startProxies(container, DOOR);
  for (const way of Object.keys(PORTS) as Way[]) expect([way, await restricted(DOOR, way)]).toEqual([way, [403, 403]]);
  expect(await restricted(DOOR, "with header", VISITOR)).toEqual([200, 200]);
  await door.daemon.must("sandbox", "rm", "--force", "proxy");
});

it.each([
  ["the host", () => door.daemon.host, DOOR, Object.keys(PORTS) as Way[]],
  ["a machine in a trusted subnet", () => door.outside, VISITOR, [...BY_HTTP_1, "with header"] as Way[]],
])("refuses strangers who come through %s", async (_, hostOf, address, ways) => {
  await startProxies(hostOf(), address);
  for (const way of ways) expect([way, await restricted(address, way)]).toEqual([way, [403, 403]]);
});

it("admits each client of a machine once door.trust no longer includes it", async () => {
  expect(await own(door.outside, "--http1.1", "--no-alpn")).toEqual([403, 403]);
  await expectRemedy(
    "door-client-hidden",
    async () => (await warnings()).filter(({ text }) => text.includes(`${VISITOR} `)),
    async () => {
      await door.daemon.sigterm();
      await door.daemon.start(["--set", 'door.trust=["10.79.0.9"]']);
    },
  );
  await expect.poll(() => own(door.outside, "--http1.1", "--no-alpn")).toEqual([200, 200]);
});
