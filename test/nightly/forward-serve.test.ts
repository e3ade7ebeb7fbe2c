// `weft forward --serve` in a cluster of two hosts, each with a member and a front door.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { type Daemon, eventually, WEFT } from "../support/daemon.ts";
import { DoorHosts, serving } from "../support/domains/door-hosts.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";
import { addressOfSandbox, countAnswers, curl, ends, forward, runApp, sessions, startApp, vipOf } from "../support/remote/forwarding.ts";
import { SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";
import { fallenAsleep } from "../support/sleep/sleepers.ts";
import { addressOf, join, placeOf } from "../support/topologies/cluster-hosts.ts";

const SERVING = "new connections to web:5000 come to localhost:3000";
const SOON = { timeout: 60_000 };
const BREAKPOINT_MS = 60_000;
const lab = new Lab();
let doors: DoorHosts;
let a: Daemon;
let b: Daemon;
let laptop: SshLaptop;
let link: string;
let clients: Host[];
let url: string;
let app: Background;
let command: Background;
let breakpoint: { readonly app: Background; readonly request: Background; readonly since: number };

const as = (user: string) => ({ env: { SUDO_USER: user } });
/** Waits until both hosts see the laptop serve. */
const laptopServes = (): Promise<unknown> =>
  expect
    .poll(() => Promise.all([a, b].map((one) => one.must("service", "ps", "web"))), SOON)
    .toEqual(Array(2).fill(expect.stringMatching(/anna-\w{4} .* serving/)));

async function serve(): Promise<void> {
  app = await startApp(lab, laptop.host, "laptop", 3000, "::1");
  command = await forward(laptop, ["shop", "--serve", "web:5000:3000"], as("anna"));
  await command.until(new RegExp(SERVING), SOON.timeout);
  await laptopServes();
}

/** Makes requests from the other host while `steps` runs, and returns their counts. */
async function underLoad(
  rate: number,
  steps: (next: (answer: RegExp) => Promise<unknown>) => Promise<void>,
): Promise<Record<string, number>> {
  const load = lab.background(clients[1]!, ends("load", url, rate));
  await steps((answer) => {
    load.stderr = "";
    return load.until(answer, 90_000);
  });
  await load.end();
  return JSON.parse(load.stdout);
}

/** Stops a program that serves on host b, with a request waiting. The last test resumes it, so the minute passes during the others. */
async function stopAtBreakpoint(): Promise<void> {
  await a.must("service", "create", "--network", "shop", "--health", "http:5000/health", "--health-interval", "1s", "paused");
  await eventually("b has the service", async () => (await b.must("service", "ls")).includes("paused"), SOON.timeout);
  const stopped = await startApp(lab, b.host, "laptop", 3001);
  const words = ["forward", "--socket", b.socket, "--port", "0", "shop", "--serve", "paused:5000:3001"];
  const own = lab.background(b.host, [WEFT, ...words], as("cleo").env);
  await own.until(/new connections/, SOON.timeout);
  process.kill(stopped.pid, "SIGSTOP");
  const request = lab.background(clients[1]!, ["curl", "-sS", "--noproxy", "*", `http://${await vipOf(b, "paused")}:5000/waiting`]);
  await own.until(/the first connection/, SOON.timeout);
  breakpoint = { app: stopped, request, since: performance.now() };
}

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 2);
  await join(doors.cluster);
  [a, b] = doors.cluster.daemons as [Daemon, Daemon];
  laptop = await SshLaptop.create(lab);
  ({ link } = await laptop.connect(await SshServer.start(lab, a)));
  await laptop.connect(await SshServer.start(lab, b, "db-2"));
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  const flags = ["--health", "http:5000/health", "--health-interval", "1s", "-p", "8000:5000", "--domain", "shop.internal"];
  await a.must("service", "create", "--network", "shop", ...flags, "web");
  clients = [];
  for (const [at, daemon] of [a, b].entries()) {
    await runApp(daemon, `web-${at}`, 5000, "--service", "web");
    await daemon.must("sandbox", "create", "--network", "shop", `client-${at}`);
    clients.push(await daemon.enter(`client-${at}`));
  }
  await serving(b, "web", "web-0", "web-1");
  url = `http://${await vipOf(a, "web")}:5000`;
  await stopAtBreakpoint();
}, 400_000);
afterAll(() => lab.dispose());

afterEach(async () => {
  await Promise.all([command?.end(), app?.end()]);
  await expect.poll(() => sessions(a), SOON).toEqual([]);
});

const visit = async (at: number): Promise<string> => (await doors.curl(addressOf(at), "https://shop.internal/", "--insecure")).stdout;

test.each(["none", "near"])("with --prefer %s, the laptop gets the connections by name, port and domain on both hosts", async (prefer) => {
  await a.must("service", "update", "--prefer", prefer, "web");
  // The doors now keep connections to the other members.
  for (const at of [0, 1]) await expect.poll(() => visit(at), SOON).toMatch(/^web-\d$/);
  await serve();
  const counts = [];
  for (const at of [0, 1]) {
    const published = `http://${placeOf(at)}:8000`;
    // A host lists the member a moment before its engine has it.
    await expect.poll(() => countAnswers(clients[at]!, url, 5), SOON).toEqual({ laptop: 5 });
    await expect.poll(() => countAnswers(doors.cluster.link, published, 5), SOON).toEqual({ laptop: 5 });
    await expect.poll(() => visit(at), SOON).toBe("laptop");
    counts.push(await countAnswers(clients[at]!, url, 95), await countAnswers(doors.cluster.link, published, 95));
    for (let round = 0; round < 10; round++) counts.push({ [await visit(at)]: 1 });
  }
  // The member on the other host keeps a weight of 1 in 65,537.
  expect(counts.reduce((sum, { laptop: own = 0 }) => sum + own, 0)).toBeGreaterThanOrEqual(398);
  expect(app.stdout).not.toMatch(/health|HEAD/);
  expect(await a.must("status")).not.toContain("anna");
});

test("a member's own address is redirected on the laptop's host, and on another by a second command", async () => {
  const own = [await addressOfSandbox(a, "web-0"), await addressOfSandbox(b, "web-1")];
  const direct = (): Promise<string[]> =>
    Promise.all([0, 1].map((at) => curl(clients[1 - at]!, "--noproxy", "*", `http://${own[at]}:5000`)));
  await serve();
  expect(command.stderr).toContain("web also has containers on b, which keep clients that use their own addresses or ports");
  expect(await direct()).toEqual(["laptop", "web-1"]);
  const second = laptop.background(["-H", "db-2", "forward", "shop", "--serve", "web:5000:3000"], as("anna"));
  await second.until(new RegExp(SERVING), SOON.timeout);
  expect(await direct()).toEqual(["laptop", "laptop"]);
  await second.end();
  await expect.poll(() => a.must("service", "ps", "web").then((text) => text.match(/anna-/g)), SOON).toHaveLength(1);
  const { stderr } = await laptop.weft(["-H", "db-1", "forward", "shop", "--serve", "client-1:80"], as("anna"));
  expect(stderr).toBe("weft: db-1: client-1 runs on b, and a host only redirects its own containers: connect to that host with -H\n");
});

test("a second laptop is refused, and the same user's next command replaces the first", async () => {
  await serve();
  const words = ["-H", "db-1", "forward", "shop", "--serve", "web:5000:3000"];
  const { code, stderr } = await laptop.weft(words, as("ben"));
  expect(stderr).toMatch(/^weft: anna has served web since \d\d:\d\d: ask them, or run `weft grant --end anna` on a\n$/);
  expect(code).toBe(1);
  const first = command;
  command = laptop.background(words, as("anna"));
  await command.until(new RegExp(SERVING), SOON.timeout);
  expect(await first.ended).toBe(1);
  expect(await sessions(a)).toHaveLength(1);
});

test("after the program has ended, the other members get all connections, also those that reach the laptop's sandbox", async () => {
  await serve();
  for (let round = 0; round < 5; round++) {
    await expect.poll(() => countAnswers(clients[1]!, url, 1), SOON).toEqual({ laptop: 1 });
    await app.end("SIGKILL");
    // The laptop only notices at the next connection, so the first of these arrive before the drain.
    const { slowest: _, ...answers } = await underLoad(200, async (next) => void (await next(/(web-\d\s*){100}/)));
    expect(Object.keys(answers).filter((answer) => !answer.startsWith("web-"))).toEqual([]);
    app = await startApp(lab, laptop.host, "laptop", 3000);
  }
});

test("when the link is cut, the other members take over and the sandbox goes, and all returns with the link", async () => {
  await serve();
  await expect.poll(() => countAnswers(clients[1]!, url, 1), SOON).toEqual({ laptop: 1 });
  // The load starts afterwards, because a request that the laptop has taken waits until the session ends.
  await laptop.host.must(["tc", "qdisc", "add", "dev", link, "root", "pfifo", "limit", "0"]);
  const { slowest: _, ...answers } = await underLoad(10, async (next) => {
    await next(/(web-\d\s*){40}/);
    await expect.poll(() => sessions(a), { timeout: 150_000, interval: 1000 }).toEqual([]);
    await laptop.host.must(["tc", "qdisc", "del", "dev", link, "root"]);
    await next(/laptop/);
  });
  expect(Object.keys(answers).filter((answer) => !/^(web-\d|laptop)$/.test(answer))).toEqual([]);
  await command.until(/connected to db-1 again\n.*new connections/s);
}, 360_000);

test("the laptop stays awake while the other members sleep, and they wake when its program ends", async () => {
  await serve();
  await a.must("service", "update", "--sleep", "2s", "web");
  await Promise.all([fallenAsleep(a, "web-0"), fallenAsleep(b, "web-1")]);
  expect(await countAnswers(clients[1]!, url, 50)).toEqual({ laptop: 50 });
  // The service's name is private, so its port only admits local clients.
  const { diagnostics } = (await a.api.call("service", "Inspect", { service: "web" })).service!;
  expect(diagnostics.map(({ code }) => code)).toEqual(["service-port-restricted"]);
  await app.end();
  expect(await curl(clients[1]!, "--noproxy", "*", url)).toMatch(/^web-\d$/);
});

test("a request survives a minute at a breakpoint, and no health check reaches the program", async () => {
  const { app: stopped, request, since } = breakpoint;
  await pause(Math.max(0, since + BREAKPOINT_MS - performance.now()));
  process.kill(stopped.pid, "SIGCONT");
  expect([await request.ended, request.stdout]).toEqual([0, "laptop"]);
  expect((await stopped.until(/^.*waiting\n/s))[0]).toBe("listening\nGET /waiting\n");
});
