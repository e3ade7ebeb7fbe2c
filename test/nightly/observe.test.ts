// Observation with the real Docker and its cgroupfs driver: every kind of network, short jobs, restarts, and the cases in which Weft can't
// see. test/kernel/observe compares the counts with tcpdump's, and observe-stock.test.ts has systemd's driver.

import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import type { Row } from "../../src/cli/connections/listing.ts";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { Background } from "../support/hosts.ts";
import { openMap, startBrowser } from "../support/map/map-browser.ts";
import { HOST_ADDRESS, OUTSIDE_ADDRESS } from "../support/oracle/machine.ts";
import { diagnosticsOn } from "../support/status.ts";
import { wording } from "../support/wording.ts";

const CALLS = ["python3", join(ROOT, "test/support/map/observed-calls.py")];
const IMAGE = "weft-oracle:busybox";
const POLL = { timeout: 60_000 };
const LONG = { timeout: 600_000 };
const API = "api.payments.example";

let world: DockerHosts;
let host: DockerHost;

const of = (service: string): string[] => ["-l", "com.docker.compose.project=shop", "-l", `com.docker.compose.service=${service}`];
const callOf = (server: string, port: number): string[] => ["sh", "-c", `echo hello | /bin/busybox nc -w 1 ${server} ${port}`];
const call = (client: string, server: string, port: number): Promise<unknown> => host.try("exec", client, ...callOf(server, port));
const listen = (name: string, port: number): Promise<string> => host.docker("serve", name, "httpd", "-f", "-p", String(port));
const attached = async (): Promise<number> =>
  Number((await host.machine.do([...CALLS, "attached", `/sys/fs/cgroup/${host.machine.lab.name}`])).stdout);

async function seen(...names: string[]): Promise<string[]> {
  const rows = (JSON.parse(await host.weft("connections", "--format", "json", ...names)) as Row[]).filter(({ Port }) => Port !== 53);
  return rows.map((row) => `${row.Client} > ${row.Server} ${row.Port} on ${row.NetworkDisplayName} ${row.Cause}`.trim()).sort();
}

const notices = async (): Promise<string> => (await host.machine.do([join(ROOT, "bin/weft"), "connections"])).stderr;

/** Runs `look` while the map is open in Chromium. */
async function onMap(look: (text: () => Promise<string>) => Promise<void>): Promise<void> {
  const { machine } = host;
  const socket = `/proc/${machine.init}/root/run/weft/weft.sock`;
  const command = new Background([join(ROOT, "bin/weft"), "--socket", socket, "map", "--port", "0"]);
  const browser = await startBrowser();
  try {
    const errors: string[] = [];
    const page = await openMap(browser, (await command.until(/http:\S+(?=\n)/))[0], { width: 1500, height: 1000 }, errors);
    await look(() => page.locator("body").ariaSnapshot());
    if (process.env.WEFT_SCREENSHOT) await page.screenshot({ path: process.env.WEFT_SCREENSHOT });
    expect(errors).toEqual([]);
  } finally {
    await browser.close();
    await command.end();
  }
}

beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  const { machine } = host;
  await machine.outside(["sh", "-c", "ip route add local 198.51.100.0/24 dev lo; ip route add blackhole 203.0.113.0/24"]);
  machine.serveOutside([...CALLS, "serve", "443"], "servers");
  const names = [`${API}=198.51.100.7`, "jobs.example=198.51.100.8", `office.example=${HOST_ADDRESS}`, "*=nxdomain"];
  machine.serveOutside(["python3", join(ROOT, "test/support/dns/dns-double.py"), OUTSIDE_ADDRESS, ...names], "names");
  await machine.do(["mount", "-t", "cgroup2", "none", "/sys/fs/cgroup"]);
  // As on a host that gets Docker later.
  await host.startWeft();
  await host.weft("observe", "on");
  expect(await notices()).toBe("");
  await host.startDocker();
  await host.command("network", "create", "--ipv6", "--subnet", "fd18::/64", "shop_default");
  await host.docker("start", "shop-db-1", "--network", "shop_default", "--ip6", "fd18::5", "-p", "5432:5432", ...of("db"));
  await host.docker("start", "shop-app-1", "--network", "shop_default", ...of("app"));
  await listen("shop-db-1", 5432);
}, LONG.timeout);
afterAll(() => world?.end());

test("containers on a bridge are shown with their neighbours, servers' names, visitors and failures", LONG, async () => {
  await call("shop-app-1", "fd18::5", 5432);
  await call("shop-app-1", "shop-db-1", 6380);
  await call("shop-app-1", API, 443);
  await call("shop-app-1", "203.0.113.1", 25);
  await host.machine.outside(["python3", "-c", `import socket; socket.create_connection(("${HOST_ADDRESS}", 5432))`]);
  const ofDb = [
    `${OUTSIDE_ADDRESS} > shop-db-1 5432 on shop_default`,
    "shop-app-1 > shop-db-1 5432 on shop_default",
    "shop-app-1 > shop-db-1 6380 on shop_default port closed",
  ];
  const outward = ["shop-app-1 > 203.0.113.1 25 on shop_default no answer", `shop-app-1 > ${API} 443 on shop_default`];
  await expect.poll(async () => [...new Set(await seen("shop"))], POLL).toEqual([...ofDb, ...outward].sort());
  expect([...new Set(await seen("shop/db"))]).toEqual(ofDb);
  expect(await notices()).toBe("");
  await call("shop-app-1", API, 443);
  await call("shop-app-1", "shop-db-1", 6380);
  await onMap(async (text) => {
    for (const part of ["shop/app", "payments.example", "Port closed"]) await expect.poll(text, POLL).toContain(part);
  });
});

test("docker0, the host's network and a shared namespace each count for the right container", LONG, async () => {
  const networks = { plain: "bridge", monitor: "host", sidecar: "container:shop-app-1" };
  for (const [name, network] of Object.entries(networks)) {
    await host.docker("start", name, "--network", network);
    await call(name, API, 443);
    const shown = name === "sidecar" ? "shop_default" : network;
    await expect.poll(() => seen(name), POLL).toEqual([`${name} > ${API} 443 on ${shown}`]);
  }
  await host.docker("remove", ...Object.keys(networks));
});

test("calls to a published port by one of the host's domains have one row in the history", LONG, async () => {
  await host.docker("start", "cloud", "--network", "shop_default");
  for (let run = 0; run < 3; run++) await call("cloud", "office.example", 5432);
  const rows = async (): Promise<unknown[]> =>
    (JSON.parse(await host.weft("connections", "--since", "1h", "--format", "json", "cloud")) as Row[]).filter(({ Port }) => Port === 5432);
  await expect.poll(rows, POLL).toMatchObject([{ Server: "office.example", Connections: 3, SentBytes: 3 * "hello\n".length }]);
  await host.docker("remove", "cloud");
});

test("jobs that connect at once and end are all recorded, under their image", LONG, async () => {
  for (let run = 0; run < 5; run++) await host.command("run", "--rm", "--network", "shop_default", IMAGE, ...callOf("jobs.example", 443));
  await expect
    .poll(() => host.weft("connections", "--since", "1h", "jobs.example"), POLL)
    .toMatch(/weft-oracle +jobs\.example +443\/tcp +5 /);
});

test("what the engine carries is listed once and recorded, and its refusals aren't taken for a silent server", LONG, async () => {
  await host.command("network", "create", "-d", "weft", "-o", "weft.gateway=true", "-o", `weft.egress=${API}:443`, "locked");
  await host.docker("start", "agent", "--network", "locked");
  await host.docker("serve", "agent", "sh", "-c", `while :; do echo hello; /bin/busybox sleep 1; done | /bin/busybox nc ${API} 443`);
  await expect.poll(() => seen("agent"), POLL).toEqual([`agent > ${API} 443 on locked`]);
  await call("agent", "198.51.100.9", 443);
  await call("shop-app-1", "203.0.113.2", 26);
  // That attempt was later, so the refused one has been judged by then.
  await expect.poll(() => host.weft("connections", "--since", "1h"), POLL).toMatch(/203\.0\.113\.2 .*no answer/);
  const recorded = await host.weft("connections", "--since", "1h", "agent");
  expect(recorded).toMatch(new RegExp(`agent +${API} +443/tcp +1 `));
  expect(recorded).not.toContain(wording("src/history/words.ts", "no answer"));
  expect(recorded).not.toContain(wording("src/history/words.ts", "port closed"));
  await host.docker("remove", "agent");
});

test("a container with another cgroup parent is named as unseen", LONG, async () => {
  await host.docker("start", "apart", "--cgroup-parent", `/${host.machine.lab.name}/other`);
  await expect.poll(notices, POLL).toMatch(/can't see the traffic of apart .*remove `cgroup_parent`/);
  await host.docker("remove", "apart");
  await host.docker("start", "apart");
  await expect.poll(notices, POLL).toBe("");
  await host.docker("remove", "apart");
});

test("observation goes on after a restart of Docker, and a killed daemon leaves no program and stops no traffic", LONG, async () => {
  await host.command("kill", "shop-app-1", "shop-db-1");
  await host.stopDocker();
  await host.startDocker();
  await host.command("start", "shop-app-1");
  await call("shop-app-1", "198.51.100.30", 443);
  await expect.poll(() => seen("app"), POLL).toContain("shop-app-1 > 198.51.100.30 443 on shop_default");
  expect(await attached()).toBe(2);
  await host.killWeft();
  await eventually("the programs are gone", async () => (await attached()) === 0, POLL.timeout);
  expect(await host.docker("exec", "shop-app-1", ...callOf(API, 443))).toContain("hello");
});

test("switched off or under cgroup v1, the views say why they can't see, and the status has no warning", LONG, async () => {
  await host.startWeft();
  await host.weft("observe", "off");
  expect(await notices()).toMatch(/can't see the traffic of shop-app-1 .*observation is off: run `weft observe on`/);
  expect(await attached()).toBe(0);
  await host.killWeft();
  await host.machine.do(["sh", "-c", "mount -t tmpfs none /sys/fs/cgroup && mkdir /sys/fs/cgroup/cpu"]);
  await host.startWeft("--replace");
  expect(await notices()).toMatch(/can't see the traffic of shop-app-1 .*this host uses cgroup v1/);
  await expect(host.weft("observe", "on")).rejects.toThrow("cannot observe containers, because this host uses cgroup v1");
  expect((await diagnosticsOn(host)).filter(({ Subject }) => Subject.Kind === "host")).toEqual([]);
  expect(await host.weft("status")).not.toContain("cgroup");
  await onMap(async (text) => {
    await expect.poll(text, POLL).toContain("this host uses cgroup v1");
    expect(await text()).toContain("shop-app-1");
    expect(await text()).toContain("some traffic isn't shown");
  });
});
