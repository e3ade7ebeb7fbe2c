// `weft forward` through what happens to laptops and servers: gaps, reboots, redeploys, locked keys, and a firewall that counts logins.
// @needs release:latest partner:docker:debian12
import { readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { type Background, Lab, must } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { withPartner } from "../support/packages/partners.ts";
import { LATEST_RELEASE } from "../support/packages/releases.ts";
import { curl, forward, grant, runApp, runEcho, sessions, startApp } from "../support/remote/forwarding.ts";
import { PASSWORD, SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";

const RELEASED = earlierWeft(LATEST_RELEASE);
const WITH_IPTABLES = await withPartner("docker", "debian12");
const LONG_MS = 90_000;
const SOON = { timeout: LONG_MS, interval: 250 };
const WORDS = ["shop", "db:5432", "7007:echo:7"];

const lab = new Lab();
let daemon: Daemon;
let server: SshServer;
let laptop: SshLaptop;
let link: string;
let command: Background;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("db"));
  server = await SshServer.start(lab, daemon);
  laptop = await SshLaptop.create(lab);
  ({ link } = await laptop.connect(server));
  await daemon.must("network", "create", "shop");
  await daemon.must("service", "create", "--network", "shop", "web");
  await Promise.all([runApp(daemon, "db", 5432, "--network", "shop"), runEcho(daemon, "echo", "--network", "shop")]);
  await runApp(daemon, "web-1", 3000, "--service", "web");
}, 300_000);
afterAll(() => lab.dispose());

afterEach(async () => {
  expect(await command.end("SIGINT"), command.stderr).toBe(0);
  await expect.poll(() => sessions(daemon), SOON).toEqual([]);
});

const db = (): Promise<string> => curl(laptop, "--max-time", "40", "http://localhost:5432");
const says = (pattern: RegExp): Promise<unknown> => command.until(pattern, LONG_MS);
const logins = (): number => server.log.match(/^Accepted /gm)?.length ?? 0;

/** Ends the command's ssh, as a broken connection does. */
function endSsh(): void {
  for (const pid of readFileSync(`/proc/${command.pid}/task/${command.pid}/children`, "utf8").trim().split(" ")) process.kill(Number(pid));
}

/** Opens a connection to the echo. `echoes` resolves when the word has come back over it. */
async function hold(): Promise<{ echoes(word: string): Promise<unknown>; end(): Promise<unknown> }> {
  const script = 'process.stdin.pipe(require("net").connect(7007, "127.0.0.1")).pipe(process.stdout)';
  const client = lab.background(laptop.host, [process.execPath, "-e", script]);
  const echoes = (word: string): Promise<unknown> => {
    client.child.stdin!.write(`${word}\n`);
    return client.until(new RegExp(`^${word}$`, "m"), LONG_MS);
  };
  await echoes("before");
  return { echoes, end: () => client.end() };
}

/** Returns the variables with which ssh asks this script instead of a person. */
function askpass(script: string): Record<string, string> {
  const path = join(laptop.home, "askpass");
  writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return { SSH_ASKPASS: path, SSH_ASKPASS_REQUIRE: "force" };
}

test("a gap in the Wi-Fi costs neither an open connection nor a login", async () => {
  command = await forward(laptop, WORDS);
  const [held, before] = [await hold(), logins()];
  await laptop.host.must(["tc", "qdisc", "add", "dev", link, "root", "pfifo", "limit", "0"]);
  await says(/db-1 doesn't answer: open connections wait for up to a minute\n/);
  await laptop.host.must(["tc", "qdisc", "del", "dev", link, "root"]);
  await held.echoes("after");
  await says(/connected to db-1 again\n/);
  expect([await db(), logins()]).toEqual(["db", before]);
  await held.end();
});

test.each([[[]], [["--serve", "web:3000"]]])("with %j, a new connection gets a new login while the old one waits", async (more) => {
  const app = await startApp(lab, laptop.host, "laptop", 3000);
  onTestFinished(async () => void (await app.end()));
  command = await forward(laptop, [...WORDS, ...more]);
  const held = await hold();
  const [, port] = [...server.log.matchAll(/^Accepted .* port (\d+)/gm)].at(-1)!;
  const rule = `table inet gap { chain out { type filter hook output priority 0; tcp sport ${port} drop; }; }`;
  await laptop.host.must(["nft", rule]);
  await says(/db-1 doesn't answer/);
  expect(await db()).toBe("db");
  expect(await sessions(daemon)).toHaveLength(2);
  await laptop.host.must(["nft", "delete table inet gap"]);
  await held.echoes("after");
  await held.end();
  await expect.poll(() => sessions(daemon), SOON).toHaveLength(1);
  await expect.poll(() => curl(laptop, "http://3000.web.localhost:9480"), SOON).toBe(more.length > 0 ? "laptop" : "web-1");
});

test("a served container that is gone at the next login doesn't keep the other ports from working", async () => {
  const app = await startApp(lab, laptop.host, "laptop", 3000);
  onTestFinished(async () => void (await app.end()));
  await runApp(daemon, "api", 3000, "--network", "shop");
  command = await forward(laptop, [...WORDS, "--serve", "api:3000"]);
  await daemon.must("rm", "-f", "api");
  endSsh();
  await says(/waiting on db-1: api isn't running on network shop\n/);
  expect(await db()).toBe("db");
  await says(/connected to db-1 again\n.* api isn't redirected: api isn't running on network shop\n/);
  const held = await hold();
  await runApp(daemon, "api", 3000, "--network", "shop");
  await says(/api isn't redirected: api isn't running.*new connections to api:3000 come to localhost:3000/s);
  expect(await curl(laptop, "http://3000.api.localhost:9480")).toBe("laptop");
  await held.echoes("after");
  await held.end();
  await expect.poll(() => sessions(daemon), SOON).toHaveLength(1);
});

test("an upgrade of the daemon goes unnoticed", async () => {
  command = await forward(laptop, WORDS);
  const held = await hold();
  await daemon.replace();
  await held.echoes("after");
  expect([await db(), command.stderr]).toEqual(["db", ""]);
  await held.end();
});

test("through a reboot, a client that retries in a loop doesn't trip `ufw limit ssh`", async () => {
  const iptables = (rule: string): Promise<string> =>
    daemon.host.must([...WITH_IPTABLES, "/usr/sbin/xtables-nft-multi", "iptables", ...rule.split(" ")]);
  // The rules of `ufw limit ssh`.
  const recent = "-A INPUT -p tcp --dport 22 -m conntrack --ctstate NEW -m recent";
  await iptables(`${recent} --set`);
  await iptables(`${recent} --update --seconds 30 --hitcount 6 -j REJECT`);
  onTestFinished(async () => void (await iptables("-F INPUT")));
  const counted = async (): Promise<number[]> =>
    [...(await iptables("-nvxL INPUT")).matchAll(/^ *(\d+) .*recent:/gm)].map(([, packets]) => Number(packets));
  command = await forward(laptop, WORDS);
  await server.stop();
  endSsh();
  await expect.poll(() => sessions(daemon), SOON).toEqual([]);
  await daemon.sigterm();
  const loop = lab.background(laptop.host, ["sh", "-c", "until curl -sm 0.3 http://localhost:5432; do sleep 0.2; done"]);
  await says(/still trying: ssh: connect to host \S+ port 22: Connection refused\n/);
  await expect.poll(async () => (await counted())[0], SOON).toBeGreaterThanOrEqual(5);

  await server.listen();
  expect((await laptop.execute(["ssh", "db-1", "true"])).code).toBe(0);
  await says(/waiting on db-1: cannot reach the weft daemon/);
  await daemon.start();
  await says(/connected to db-1 again\n/);
  expect([await db(), logins(), (await counted())[1]]).toEqual(["db", 2, 0]);
  await loop.end();
}, 240_000);

/** The processes that wait for the network. */
const waiters = (network: string): string[] =>
  readdirSync("/proc").filter((pid) => {
    try {
      return new RegExp(`\0ssh-session\0.*\0${network}\0`).test(readFileSync(`/proc/${pid}/cmdline`, "utf8"));
    } catch {
      return false;
    }
  });

test.each(["sudo", "grant"])("with %s, one login waits for a network that was removed, and Ctrl-C leaves nothing there", async (way) => {
  const network = `${lab.prefix}-${way}`;
  const up = async (): Promise<void> => {
    await daemon.must("network", "create", network);
    await runApp(daemon, "store", 5432, "--network", network);
  };
  const down = async (): Promise<void> => {
    // The laptop must not return between the two steps.
    process.kill(command.pid, "SIGSTOP");
    await daemon.must("rm", "-f", "store", ...(await sessions(daemon)));
    await daemon.must("network", "rm", network);
    process.kill(command.pid, "SIGCONT");
  };
  await up();
  const options = way === "grant" ? await grant(laptop, server, "anna", "--network", network) : { env: { WEFT_HOST: "admin@db-1" } };
  command = await forward(laptop, [network, "store:5432"], options);
  const before = logins();
  await down();
  await says(/waiting on \S*db-1: network \S+ not found/);
  for (let round = 0; round < 2; round++) expect(await curl(laptop, "http://store.localhost:9480")).toMatch(/^weft: network \S+ not found/);
  await up();
  await says(/connected to \S*db-1 again\n/);
  expect([await db(), logins()]).toEqual(["store", before + 1]);

  await down();
  await says(/waiting on .*again\n.*waiting on /s);
  expect(waiters(network)).not.toEqual([]);
  expect(await command.end("SIGINT")).toBe(0);
  await expect.poll(() => waiters(network), SOON).toEqual([]);
});

test("a locked agent keeps the ports, and the first connection after the unlock works", async () => {
  server.authorize(readFileSync(await laptop.newKey("agent"), "utf8"));
  const [key, socket] = [join(laptop.home, ".ssh/agent"), join(laptop.home, "agent.sock")];
  await lab.background(laptop.host, ["ssh-agent", "-d", "-a", socket]).until(/Agent pid/);
  const add = (word: string): Promise<string> => must(["ssh-add", word], { env: { SSH_AUTH_SOCK: socket, ...askpass("echo secret") } });
  await add(key);
  // Only the agent has the private half now.
  writeFileSync(key, readFileSync(`${key}.pub`));
  command = await forward(laptop, WORDS, { key: "agent", env: { SSH_AUTH_SOCK: socket } });
  const logged = server.log.length;
  await add("-x");
  endSsh();
  await says(/still trying: \S+ Permission denied \(.*\): if your key or ssh agent is locked, unlock it\n/);
  await add("-X");
  expect(await db()).toBe("db");
  // fail2ban would count these.
  expect(server.log.slice(logged)).not.toMatch(/Failed (password|none)/);
});

test("a changed host key is never accepted, and the forward returns with the right one", async () => {
  const known = join(laptop.home, ".ssh/known_hosts");
  const right = readFileSync(known, "utf8");
  command = await forward(laptop, WORDS);
  const before = logins();
  writeFileSync(known, `* ${readFileSync(await laptop.newKey("other-host"), "utf8")}`);
  endSsh();
  await says(/still trying: db-1 has an unknown host key, so it may be another machine: .*`ssh db-1` must work first\n/);
  expect(logins()).toBe(before);
  writeFileSync(known, right);
  expect(await db()).toBe("db");
});

test("a password prompt that the server gives up on is followed by another", async () => {
  const [away, config] = [join(laptop.home, "away"), join(server.home("root"), "../../sshd_config")];
  const usual = readFileSync(config, "utf8");
  const restart = async (settings: string): Promise<void> => {
    await server.stop();
    writeFileSync(config, settings);
    await server.listen();
  };
  laptop.configure("asks", "PubkeyAuthentication no", `HostName ${/HostName (\S+)/.exec(readFileSync(laptop.config, "utf8"))![1]}`);
  const env = askpass(`while [ -e ${away} ]; do sleep 0.2; done; echo ${PASSWORD}`);
  command = await forward(laptop, WORDS, { env: { ...env, WEFT_HOST: "asks" } });
  writeFileSync(away, "");
  await restart(`LoginGraceTime 3\n${usual}`);
  endSsh();
  await expect.poll(() => laptop.host.must(["ss", "-Htn", "dport", ":22"]), SOON).toContain("CLOSE-WAIT");
  await restart(usual);
  renameSync(away, `${away}.over`);
  await says(/still trying: /);
  expect(await db()).toBe("db");
});

test("a laptop with the latest release connects again", async () => {
  const { program } = laptop;
  laptop.program = [RELEASED];
  command = await forward(laptop, WORDS).finally(() => Object.assign(laptop, { program }));
  endSsh();
  await says(/connected to db-1 again\n/);
  expect(await db()).toBe("db");
});
