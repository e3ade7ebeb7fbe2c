// `weft forward --serve` in a cluster of two hosts, each with a member and a front door.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { addressOf, join, placeOf } from "../support/cluster-hosts.ts";
import type { Daemon } from "../support/daemon.ts";
import { DoorHosts, serving } from "../support/door-hosts.ts";
import { countAnswers, curl, ends, forward, runApp, sessions, startApp, vipOf } from "../support/forwarding.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";
import { fallenAsleep } from "../support/sleepers.ts";
import { SshLaptop, SshServer } from "../support/ssh-hosts.ts";

const SERVING = "new connections to web:5000 come to localhost:3000";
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

const as = (user: string) => ({ env: { SUDO_USER: user } });
/** Waits until both hosts see the laptop serve. */
const laptopServes = (): Promise<unknown> =>
  expect
    .poll(() => Promise.all([a, b].map((one) => one.must("service", "ps", "web"))), { timeout: 40_000 })
    .toEqual(Array(2).fill(expect.stringMatching(/anna-\w{4} .* serving/)));

async function serve(): Promise<void> {
  app = await startApp(lab, laptop.host, "laptop", 3000, "::1");
  command = await forward(laptop, ["shop", "--serve", "web:5000:3000"], as("anna"));
  await command.until(new RegExp(SERVING));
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

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 2);
  await join(doors.cluster);
  [a, b] = doors.cluster.daemons as [Daemon, Daemon];
  laptop = await SshLaptop.create(lab);
  ({ link } = await laptop.connect(await SshServer.start(lab, a)));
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
}, 400_000);
afterAll(() => lab.dispose());

afterEach(async () => {
  await Promise.all([command.end(), app.end()]);
  await expect.poll(() => sessions(a)).toEqual([]);
});

const visit = async (at: number): Promise<string> => (await doors.curl(addressOf(at), "https://shop.internal/", "--insecure")).stdout;

test.each(["none", "near"])("with --prefer %s, the laptop gets the connections by name, port and domain on both hosts", async (prefer) => {
  await a.must("service", "update", "--prefer", prefer, "web");
  // The doors now keep connections to the other members.
  for (const at of [0, 1]) await expect.poll(() => visit(at), { timeout: 60_000 }).toMatch(/^web-\d$/);
  await serve();
  const counts = [];
  for (const at of [0, 1]) {
    counts.push(await countAnswers(clients[at]!, url, 240), await countAnswers(doors.cluster.link, `http://${placeOf(at)}:8000`, 240));
    await expect.poll(() => visit(at)).toBe("laptop");
    for (let round = 0; round < 20; round++) counts.push({ [await visit(at)]: 1 });
  }
  expect(counts.reduce((sum, { laptop: own = 0 }) => sum + own, 0)).toBeGreaterThanOrEqual(999);
  expect(app.stdout).not.toMatch(/health|HEAD/);
  expect(await a.must("status")).not.toContain("anna");
});

test("a second laptop is refused, and the same user's next command replaces the first", async () => {
  await serve();
  const words = ["-H", "db-1", "forward", "shop", "--serve", "web:5000:3000"];
  const { code, stderr } = await laptop.weft(words, as("ben"));
  expect(stderr).toMatch(/^weft: anna has served web since \d\d:\d\d: ask them, or run `weft grant --end anna` on a\n$/);
  expect(code).toBe(1);
  const first = command;
  command = laptop.background(words, as("anna"));
  await command.until(new RegExp(SERVING));
  expect(await first.ended).toBe(1);
  expect(await sessions(a)).toHaveLength(1);
});

test("after the program has ended, the other members get all connections, also those that reach the laptop's sandbox", async () => {
  await serve();
  for (let round = 0; round < 15; round++) {
    await expect.poll(() => countAnswers(clients[1]!, url, 1)).toEqual({ laptop: 1 });
    await app.end("SIGKILL");
    // The laptop only notices at the next connection, so the first of these arrive before the drain.
    const { slowest, ...answers } = await underLoad(200, async (next) => void (await next(/(web-\d\s*){100}/)));
    expect(Object.keys(answers).filter((answer) => !answer.startsWith("web-"))).toEqual([]);
    expect(slowest).toBeLessThan(4);
    app = await startApp(lab, laptop.host, "laptop", 3000);
  }
});

test("when the link is cut, the other members take over and the sandbox goes, and all returns with the link", async () => {
  await serve();
  const counts = await underLoad(20, async (next) => {
    await next(/laptop/);
    await laptop.host.must(["tc", "qdisc", "add", "dev", link, "root", "pfifo", "limit", "0"]);
    await next(/(web-\d\s*){80}/);
    await expect.poll(() => sessions(a), { timeout: 65_000, interval: 1000 }).toEqual([]);
    await laptop.host.must(["tc", "qdisc", "del", "dev", link, "root"]);
    await next(/laptop/);
  });
  const { laptop: _, "web-0": near = 0, "web-1": far = 0, slowest, ...failed } = counts;
  expect(near + far).toBeGreaterThan(80);
  // A request that the laptop had taken waits until the session ends.
  expect(Object.values(failed).reduce((sum, count) => sum + count, 0)).toBeLessThanOrEqual(1);
  if (Object.keys(failed).length === 0) expect(slowest).toBeLessThan(4);
  await command.until(/lost db-1: connecting again\n.*connected to db-1 again\n.*new connections/s);
}, 240_000);

test("a request survives a minute at a breakpoint", async () => {
  await serve();
  process.kill(app.pid, "SIGSTOP");
  const answer = clients[1]!.must(["curl", "-sS", "--noproxy", "*", `${url}/waiting`], { timeoutMs: 100_000 });
  await pause(60_000);
  process.kill(app.pid, "SIGCONT");
  expect(await answer).toBe("laptop");
  expect(app.stdout).toBe("listening\nGET /waiting\n");
});

test("the laptop stays awake while the other members sleep, and they wake when its program ends", async () => {
  await serve();
  await a.must("service", "update", "--sleep", "2s", "web");
  await Promise.all([fallenAsleep(a, "web-0"), fallenAsleep(b, "web-1")]);
  expect(await countAnswers(clients[1]!, url, 50)).toEqual({ laptop: 50 });
  expect((await a.api.call("service", "Inspect", { service: "web" })).service!.warnings).toEqual([]);
  await app.end();
  expect(await curl(clients[1]!, "--noproxy", "*", url)).toMatch(/^web-\d$/);
});
