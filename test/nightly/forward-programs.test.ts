// `weft forward` with the programs that developers use, as an ordinary user with only weft-cli, and what happens when processes die.
// @needs partner:databases partner:databases:debian12

import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Browser, chromium } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from "vitest";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Background, Lab, must } from "../support/hosts.ts";
import { installClient } from "../support/packages/client-package.ts";
import { EDITION, unpackPartner, withPartner } from "../support/packages/partners.ts";
import { APP, curl, ends, forward, runApp, runEcho, sessions, startApp } from "../support/remote/forwarding.ts";
import { SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";
import { wording } from "../support/wording.ts";

const NOBODY = ["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"];
const ANNA = { env: { SUDO_USER: "anna" } };

const lab = new Lab();
let daemon: Daemon;
let laptop: SshLaptop;
let link: string;
let psql: string[];
let command: Background;

beforeAll(async () => {
  const edition = EDITION ?? "debian12";
  const [usr, partner] = [await unpackPartner("databases", edition), await withPartner("databases", edition)];
  const data = mkdtempSync(join(tmpdir(), `${lab.prefix}-pg-`));
  lab.defer(() => rmSync(data, { recursive: true }));
  await must(["chown", "65534", data]);
  const bin = `/usr/lib/postgresql/${readdirSync(join(usr, "lib/postgresql"))[0]}/bin`;
  await must([...partner, ...NOBODY, `${bin}/initdb`, "--no-sync", "--no-locale", "-U", "postgres", "-A", "trust", data]);
  await must(["sh", "-c", 'echo "host all all all trust" >> "$1/pg_hba.conf"', "sh", data]);
  psql = [...partner, `${bin}/psql`, "-XAt", "-U", "postgres"];

  daemon = await Daemon.start(lab, await lab.host("db"));
  laptop = await SshLaptop.create(lab);
  ({ link } = await laptop.connect(await SshServer.start(lab, daemon)));
  const { script } = await installClient(lab);
  await must(["chmod", "-R", "a+rX", script.slice(0, script.indexOf("/node_modules/"))]);
  await must(["chown", "-R", "65534", laptop.home]);
  laptop.program = [...NOBODY, process.execPath, script];

  await daemon.must("network", "create", "--ipv6", "shop");
  await daemon.must("service", "create", "--network", "shop", "--health", "http:5000/", "web");
  await Promise.all([runApp(daemon, "web-1", 5000, "--service", "web"), runEcho(daemon, "echo", "--network", "shop")]);
  const postgres = [...partner, ...NOBODY, `${bin}/postgres`, "-D", data, "-c", "listen_addresses=*", "-c", "unix_socket_directories="];
  await daemon.must("run", "-d", "--name", "db", "--network", "shop", "--", ...postgres);
  await eventually("db is ready", async () => /ready to accept/.test(Object.values(await daemon.cli(["logs", "db"])).join()));
}, 600_000);
afterAll(() => lab.dispose());

afterEach(async () => {
  await command.end();
  await expect.poll(() => sessions(daemon)).toEqual([]);
});

async function browserOnLaptop(...args: readonly string[]): Promise<Browser> {
  const executablePath = join(laptop.home, "chromium");
  writeFileSync(executablePath, `#!/bin/sh\nexec ${laptop.host.argv(["/usr/bin/chromium"]).join(" ")} "$@"\n`);
  chmodSync(executablePath, 0o755);
  const env = { PATH: process.env.PATH! };
  const browser = await chromium.launch({ executablePath, env, args: ["--no-sandbox", "--disable-background-networking", ...args] });
  onTestFinished(() => browser.close());
  return browser;
}

test("Chromium opens both kinds of name with a websocket, and another website reaches neither", async () => {
  command = await forward(laptop, ["shop"], ANNA);
  await startApp(lab, laptop.host, "other", 8000);
  const browser = await browserOnLaptop(
    "--proxy-pac-url=http://localhost:9480/proxy.pac",
    "--host-resolver-rules=MAP other.example 127.0.0.1",
  );
  const page = await browser.newPage();
  const sites = ["web.shop.localhost:9480", "web.shop:5000"];
  for (const site of sites) {
    await page.goto(`http://${site}/page`);
    await page.getByText("web-1").waitFor();
  }

  await page.goto("http://other.example:8000/");
  for (const site of sites) {
    await page.evaluate(`fetch("http://${site}/forged", { method: "POST", mode: "no-cors" }).catch(() => {})`);
    const opened = `new Promise((done) => Object.assign(new WebSocket("ws://${site}"), { onopen: () => done(true), onerror: () => done(false) }))`;
    expect(await page.evaluate(opened)).toBe(false);
  }
  expect(await daemon.must("logs", "web-1")).not.toMatch(/forged|other\.example/);
  await page.evaluate(`location.href = "http://${sites[0]}/"`);
  await page.getByText("web-1").waitFor();
});

test("Chromium follows the list's links, and a page stays logged in at another site of a Compose network", async () => {
  await daemon.must("network", "create", "blog_default");
  for (const name of ["front", "api"]) {
    await daemon.must("service", "create", "--network", "blog_default", "--health", "http:3000/", name);
    await runApp(daemon, `${name}-1`, 3000, "--service", name);
  }
  command = await forward(laptop, ["blog_default"], ANNA);
  const [api, front] = command.stdout.match(/http:\S+\.localhost:9480/g)!;
  await expect.poll(() => Promise.all([curl(laptop, api!), curl(laptop, front!)]), { timeout: 60_000 }).toEqual(["api-1", "front-1"]);
  const page = await (await browserOnLaptop()).newPage();
  await page.goto("http://localhost:9480");
  await page.getByRole("link", { name: front! }).click();
  await page.getByText("front-1").waitFor();
  const fetched = (path: string): Promise<unknown> =>
    page.evaluate(`fetch("${api}${path}", { credentials: "include" }).then((answer) => answer.text())`);
  await fetched("/login");
  expect(await fetched("/cookie")).toBe("user=anna");
});

test("the ports that Weft suggests work in Chromium, Node and Python", async () => {
  await runApp(daemon, "proxy", 80, "--network", "shop");
  const { stderr } = await laptop.weft(["-H", "db-1", "forward", "shop", "proxy:80"], ANNA);
  const [, forBrowser] = /port 80 is reserved on this computer: choose another, as in (\S+)/.exec(stderr)!;
  command = await forward(laptop, ["shop"], ANNA);
  const [, forPrograms] = /For Node or Python, add a port: (\S+)/.exec(command.stdout)!;
  await command.end();
  command = await forward(laptop, ["shop", forBrowser!, forPrograms!], ANNA);
  const urlOf = (pair: string): string => `http://localhost:${Number.parseInt(pair, 10)}`;
  const page = await (await browserOnLaptop()).newPage();
  await page.goto(urlOf(forBrowser!));
  await page.getByText("proxy").waitFor();
  const node = [process.execPath, "-e", "fetch(process.argv[1]).then((answer) => answer.text()).then(console.log)"];
  const python = ["python3", "-c", "import sys, urllib.request as u; print(u.urlopen(sys.argv[1]).read().decode())"];
  for (const program of [node, python]) expect(await laptop.host.must([...program, urlOf(forPrograms!)])).toMatch(/^web-\d$/m);
});

test("a port of the host is named as outside the network, and the suggested ssh -L reaches it", async () => {
  const app = await startApp(lab, daemon.host, "host", 6000, "0.0.0.0");
  const { gateway } = (await daemon.api.call("network", "Inspect", { network: "shop" })).network!.ipam[0]!;
  command = await forward(laptop, ["shop", `${gateway}:6000`, "6001:db.example.com:5432"], ANNA);
  await command.until(/warning: db.example.com isn't a sandbox or service on network shop, .*`ssh -N -L 5432:db.example.com:5432 db-1`/);
  expect(await curl(laptop, "http://localhost:6000")).toMatch(/^curl: /);
  const [, advice] = await command.until(/^\d\d:\S+ \S+ isn't a sandbox or service on network shop, .* reaches nothing else: use `(.*)`/m);
  await command.end();
  const tunnel = lab.background(laptop.host, advice!.split(" "), laptop.env());
  await expect.poll(() => curl(laptop, "http://localhost:6000"), { timeout: 60_000 }).toBe("host");
  await Promise.all([tunnel.end(), app.end()]);
});

test("a debugger on the container's loopback is named as the cause", async () => {
  await daemon.must("run", "-d", "--name", "debugged", "--network", "shop", "--", process.execPath, APP, "debugged", "9229", "127.0.0.1");
  await eventually("it listens", async () => (await daemon.must("logs", "debugged")).includes("listening"));
  command = await forward(laptop, ["shop", "debugged:9229"], ANNA);
  expect(await curl(laptop, "http://localhost:9229")).toMatch(/^curl: /);
  await command.until(/debugged:9229 refused the connection: .*on all addresses/);
});

test("a connection that waits behind an upload blames the link", async () => {
  command = await forward(laptop, ["shop", "7007:echo:7", "web:5000"], ANNA);
  await laptop.host.must(["tc", "qdisc", "add", "dev", link, "root", "tbf", "rate", "1mbit", "burst", "32k", "latency", "200ms"]);
  const upload = lab.background(laptop.host, ends("mirror", 7007, 64));
  const queued = async (): Promise<number> => Number((await laptop.host.must(["ss", "-Htn", "sport", ":7007"])).split(/\s+/)[1] ?? 0);
  await expect.poll(queued, { timeout: 60_000 }).toBeGreaterThan(0);
  const client = lab.background(laptop.host, ["sh", "-c", "while :; do curl -sm 8 http://localhost:5000; done"]);
  await command.until(/web:5000 waits, because the link to db-1 is slow: an upload or download may be filling it/, 60_000);
  expect(command.stderr).not.toContain(wording("src/forward/laptop/failures.ts", "weft policy explain"));
  await laptop.host.must(["tc", "qdisc", "del", "dev", link, "root"]);
  await Promise.all([upload.end(), client.end()]);
});

test("psql connects by port and by name, and its session survives kill -9 of the daemon", async () => {
  command = await forward(laptop, ["shop", "db:5432"], ANNA);
  const hosts = join(laptop.home, "hosts");
  writeFileSync(hosts, (await laptop.weft(["forward", "shop", "db:5432", "--hosts"])).stdout);
  const withHosts = ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /etc/hosts; exec "$@"', hosts];
  expect(await laptop.host.must([...withHosts, ...psql, "-h", "db.shop", "-c", "select 1 + 1"])).toMatch(/^2$/m);

  const open = lab.background(laptop.host, [...psql, "-h", "localhost"]);
  open.child.stdin!.write("select 'before', pg_backend_pid();\n");
  const [, backend] = await open.until(/before\|(\d+)/);
  await daemon.killWeft();
  await daemon.start();
  open.child.stdin!.write("select 'after', pg_backend_pid();\n");
  await open.until(new RegExp(`after\\|${backend}\n`));
  expect(await laptop.host.must([...psql, "-h", "::1", "-c", "select 3"])).toMatch(/^3$/m);
  expect(command.stderr).toBe("");
  await open.end();
});

test("a forward outlives all members, and finds names that are new", async () => {
  command = await forward(laptop, ["shop", "web:5000", "8001:later:80"], ANNA);
  await command.until(/warning: no sandbox or service on network shop is called later yet/);
  await daemon.must("rm", "-f", "web-1");
  await Promise.all([runApp(daemon, "web-2", 5000, "--service", "web"), runApp(daemon, "later", 80, "--network", "shop")]);
  await expect.poll(() => curl(laptop, "http://localhost:5000")).toBe("web-2");
  expect([await curl(laptop, "http://localhost:8001"), await curl(laptop, "http://later.localhost:9480")]).toEqual(["later", "later"]);
});

test("views show the laptop by name, and policies and faults apply to it", async () => {
  command = await forward(laptop, ["shop", "7007:echo:7"], ANNA);
  onTestFinished(async () => void (await daemon.must("policy", "rm", "--network", "shop", "db-to-echo-7", "anna-to-echo-7")));
  await daemon.must("policy", "allow", "-y", "--network", "shop", "--from", "db", "--to", "echo:7");
  const refused = lab.background(laptop.host, ends("hold", 7007));
  await command.until(/echo:7 can't be reached: `weft policy explain anna echo:7` or `weft fault ls` on db-1 may say why/);
  expect(refused.stdout).toBe("");
  await refused.end();

  await daemon.must("policy", "allow", "-y", "--network", "shop", "--from", "anna", "--to", "echo:7");
  const held = lab.background(laptop.host, ends("hold", 7007));
  await held.until(/open/);
  await expect.poll(() => daemon.must("connections")).toMatch(/^anna-\w{4} +echo +7\/tcp +1 .*allowed/m);
  await held.end();

  const fault = lab.background(daemon.host, [
    WEFT,
    "--socket",
    daemon.socket,
    "fault",
    "add",
    "--from",
    "anna",
    "--to",
    "web",
    "--delay",
    "400ms",
  ]);
  await fault.until(/arrive 400 ms later/);
  const seconds = await curl(laptop, "-o", "/dev/null", "-w", "%{time_total}", "http://web.localhost:9480");
  expect(Number(seconds)).toBeGreaterThan(0.4);
  await fault.end();
});

test("1 GiB arrives unchanged in both directions", async () => {
  command = await forward(laptop, ["shop", "7007:echo:7"], ANNA);
  expect(await laptop.host.must(ends("mirror", 7007, 1024), { timeoutMs: 280_000 })).toMatch(/^same$/m);
}, 300_000);

const parentOf = (pid: number): number => Number(/^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]);
const isAlive = (pid: number): boolean => readdirSync("/proc").includes(String(pid));

test.each(["the laptop's command", "the forwarder", "root's process"])("nothing stays after kill -9 of %s", async (victim) => {
  command = await forward(laptop, ["shop", "7007:echo:7"], ANNA);
  const [name] = await sessions(daemon);
  const forwarder = (await daemon.sandbox(name!)).program!.pid;
  expect(readFileSync(`/proc/${forwarder}/status`, "utf8")).toMatch(/^Uid:\t65533\t.*^CapEff:\t0+$.*^NoNewPrivs:\t1$/ms);
  const root = parentOf(forwarder);
  const held = lab.background(laptop.host, ends("hold", 7007));
  await held.until(/open/);
  process.kill({ "the forwarder": forwarder, "root's process": root }[victim] ?? command.pid, "SIGKILL");
  await held.ended;
  await expect
    .poll(async () => [(await sessions(daemon)).includes(name!), ...[forwarder, root].map(isAlive)])
    .toEqual([false, false, false]);
  if (victim === "the laptop's command") return;
  expect(held.stdout).toBe("open\nreset\n");
  expect(await curl(laptop, "http://web.localhost:9480")).toMatch(/^web-\d$/);
  expect(command.stderr).toMatch(/lost db-1: connecting again\n.* connected to db-1 again\n$/);
});
