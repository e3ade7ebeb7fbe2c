// DNS while the daemon is killed, hung or replaced. The daemon's own answers are the reference for those of the DNS helper. The host's
// server is a fake that prints each question. test/e2e/docker-resolver.test.ts has the same for Docker's containers.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { findHelpers } from "../../src/dns/helper/processes.ts";
import { Daemon, eventually, WEFT } from "../support/daemon.ts";
import { type Background, type Host, Lab } from "../support/hosts.ts";

const lab = new Lab();
let folder: string;
let host: Host;
let daemon: Daemon;
let upstream: Background;
let one: Host;
let limited: Host;
let own: Host;

async function double(where: Host, address: string, ...table: readonly string[]): Promise<Background> {
  const server = lab.background(where, ["python3", join(ROOT, "test/support/dns/dns-double.py"), address, ...table]);
  await server.until(/^ready$/m);
  return server;
}

beforeAll(async () => {
  host = await lab.host("h");
  folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-dns-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  // Nothing listens at the first server.
  writeFileSync(join(folder, "resolv.conf"), "nameserver 127.0.0.54\nnameserver 127.0.0.53\n");
  writeFileSync(join(folder, "over-tcp.conf"), "nameserver 127.0.0.11\noptions use-vc\n");
  upstream = await double(host, "127.0.0.53", "*.example=192.0.2.99", "*=nxdomain");
  daemon = await Daemon.start(lab, host, { args: ["--set", `resolvConf=${folder}/resolv.conf`] });
  await daemon.must("network", "create", "--subnet", "10.71.0.0/24", "--ipv6", "--subnet", "fd71::/64", "web");
  await daemon.must("network", "create", "--subnet", "10.72.0.0/24", "back");
  await daemon.must("service", "create", "--network", "web", "shop");
  const create = (...args: string[]) => daemon.must("sandbox", "create", ...args);
  await create("--network", "web,ip=10.71.0.20,ip6=fd71::20,alias=db", "--service", "shop", "two");
  await create("--network", "web,ip=10.71.0.21,alias=db", "--egress", "allowed.example", "limited");
  await create("--network", "web", "--link", "two:linked", "one");
  await create("--network", "back", "--dns", "127.0.0.99", "hidden");
  [one, limited, own] = (await daemon.enterAll("one", "limited", "hidden")) as [Host, Host, Host];
  await double(own, "127.0.0.99", "*=192.0.2.77");
});
afterAll(() => lab.dispose());

const dig = (...args: readonly string[]): string[] => ["dig", "@127.0.0.11", "+tries=1", "+time=10", ...args];
const short = async (from: Host, ...args: readonly string[]): Promise<string> => (await from.must(dig("+short", ...args))).trim();
const isSilent = async (from: Host, name: string): Promise<boolean> => (await from.execute(dig("+time=1", name))).code === 9;
const LOOK_UP = `
import socket, sys
try: print(socket.getaddrinfo(sys.argv[1], 0)[0][4][0])
except OSError: print("no address")`;
const WITH_RESOLV_CONF = ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /etc/resolv.conf; exec "$@"'];
const lookUpOverTcp = (name: string): string[] => [...WITH_RESOLV_CONF, join(folder, "over-tcp.conf"), "python3", "-c", LOOK_UP, name];
const helper = (): number | undefined => findHelpers(daemon.stateDir)[0];

const QUESTIONS = [
  ...["two", "TWO.web", "two AAAA", "two MX", "two ANY", "db", "linked", "linked.web", "shop", "shop AAAA", "tasks.shop"],
  ...["-x 10.71.0.20", "-x fd71::20", "two +noedns", "two +dnssec", "www.example", "hidden", "two CH A"],
];

/** The flags, status and records of each answer, by UDP and TCP. */
async function answers(): Promise<string[]> {
  const all = ["+notcp", "+tcp"].flatMap((protocol) => QUESTIONS.flatMap((question) => [...question.split(" "), protocol]));
  const text = await one.must(dig("+noall", "+comments", "+question", "+answer", "+nottlid", ...all));
  const each = text.replace(/, id: \d+/g, "").split(";; Got answer:");
  return each.map((answer) => answer.trim().split("\n").sort().join("\n"));
}

/**
 * Asks for a service and an outside name until its input ends. Prints each outcome that isn't an address. A TCP connection is nearly always
 * open, as if its client were waiting for the CPU.
 */
const STEADY = `
import random, select, socket, sys
random.seed(1)
def ask(name):
    with socket.socket(type=socket.SOCK_DGRAM) as s:
        s.settimeout(10)
        s.connect(("127.0.0.11", 53))
        s.send(bytes([0, 1, 1, 0, 0, 1] + 6 * [0]) + name + bytes([0, 0, 1, 0, 1]))
        if not s.recv(512)[7]: print("no address for", name, flush=True)
print("asking", flush=True)
while True:
    with socket.create_connection(("127.0.0.11", 53), 10) as stream:
        if select.select([sys.stdin], [], [], random.random() / 10)[0]: break
        ask(b"\\4shop")
        ask(b"\\3www\\7example")
        stream.send(bytes([0, 22, 0, 1, 1, 0, 0, 1] + 6 * [0]) + b"\\4shop" + bytes([0, 0, 1, 0, 1]))
        if not stream.recv(512)[9]: print("no address over TCP", flush=True)`;

test("a hung and a killed daemon's helper gives the daemon's answers, and no name of Weft's leaves the host", async () => {
  const expected = await answers();
  expect(expected.filter((answer) => answer.includes("10.71.0.20")).length).toBeGreaterThanOrEqual(12);
  // Otherwise the helper would only repeat them.
  await daemon.must("dns", "flush");
  process.kill(daemon.pid, "SIGSTOP");
  try {
    expect(await answers()).toEqual(expected);
  } finally {
    await daemon.killWeft();
  }
  expect(await answers()).toEqual(expected);
  expect(upstream.stdout).not.toMatch(/two|db|linked|shop|arpa/i);
  expect([await short(own, "www.example"), await short(own, "+tcp", "www.example")]).toEqual(["192.0.2.77", "192.0.2.77"]);
});

test("a sandbox with an allowlist only gets Weft's names, and its other queries wait until the daemon is back", async () => {
  expect(await short(limited, "two")).toBe("10.71.0.20");
  const waiting = lab.background(limited, dig("+time=60", "allowed.example"));
  // glibc sends both of its queries on one connection, and doesn't repeat them after a failure.
  const [allowed, forbidden] = ["allowed.example", "secret.example"].map((name) => lab.background(limited, lookUpOverTcp(name)));
  await eventually("both have connected", async () => (await limited.must(["ss", "-Htn", "dport", "= :53"])).match(/ESTAB/g)?.length === 2);
  expect(await isSilent(limited, "secret.example")).toBe(true);
  expect(upstream.stdout).not.toMatch(/allowed|secret/);
  await daemon.start();
  await waiting.until(/MSG SIZE/);
  expect(waiting.stdout).toContain("192.0.2.99");
  await Promise.all([allowed!.until(/\n/), forbidden!.until(/\n/)]);
  expect([allowed!.stdout, forbidden!.stdout]).toEqual(["192.0.2.99\n", "no address\n"]);
  expect(await short(limited, "allowed.example")).toBe("192.0.2.99");
  expect(upstream.stdout).not.toContain("secret");
});

test("no query fails during a restart or a replacement, and one helper is left", async () => {
  const before = helper();
  const client = lab.background(one, ["python3", "-c", STEADY]);
  await client.until(/asking/);
  await daemon.sigterm();
  await daemon.start();
  await daemon.replace();
  await eventually("the previous helpers have ended", () => findHelpers(daemon.stateDir).length === 1 && helper() !== before);
  client.child.stdin!.end();
  expect([await client.ended, client.stdout, client.stderr]).toEqual([0, "asking\n", ""]);
});

test("the helper has no privileges, and repeats an answer only until it changes", async () => {
  const status = readFileSync(`/proc/${helper()}/status`, "utf8");
  expect(status).toMatch(/^Uid:(\t65533){4}$/m);
  expect(status).toMatch(/^CapPrm:\t0+$/m);
  const orders = await one.must(dig("+short", ...Array.from({ length: 40 }, () => "db")));
  expect(new Set(orders.match(/.+\n.+\n/g))).toEqual(new Set(["10.71.0.20\n10.71.0.21\n", "10.71.0.21\n10.71.0.20\n"]));
  await daemon.must("sandbox", "rm", "limited");
  expect(await short(one, "db")).toBe("10.71.0.20");
});

test("the daemon replaces a hung or killed helper, and answers by itself after three", async () => {
  for (const signal of ["SIGSTOP", "SIGKILL", "SIGKILL"]) {
    const pid = await eventually("there is a helper", helper);
    process.kill(pid, signal);
    await eventually("it has ended", () => helper() !== pid);
    expect(await short(one, "two")).toBe("10.71.0.20");
  }
  await eventually("the daemon warns", () => daemon.log.includes("cannot run the DNS helper"));
  await daemon.replace();
});

test("an allowlist that was added just before a crash holds, and a removed namespace isn't kept", async () => {
  const given = await lab.host("given");
  const path = `${daemon.stateDir}/given`;
  writeFileSync(path, "");
  await host.must(["mount", "--bind", given.path, path]);
  await daemon.must("sandbox", "create", "--netns", path, "--network", "web", "given");
  expect(await short(given, "two")).toBe("10.71.0.20");
  await daemon.must("sandbox", "update", "--egress", "allowed.example", "one");
  await daemon.killWeft();
  expect(await isSilent(one, "secret.example")).toBe(true);
  expect(upstream.stdout).not.toContain("secret");
  expect(await given.must(["ss", "-Hltun"])).toContain("127.0.0.11");
  await lab.umount(path);
  await eventually("the helper has closed its sockets there", async () => (await given.must(["ss", "-Hltun"])) === "");
});

test("the helper ends after datapath.outageS, with a release that has none, and with a purge", async () => {
  await daemon.start(["--set", "datapath.outageS=1"]);
  await daemon.killWeft();
  await eventually("the outage has ended the helper", () => helper() === undefined);
  expect(await isSilent(own, "hidden")).toBe(true);

  await daemon.start();
  await daemon.sigterm();
  expect(await short(own, "hidden")).toMatch(/^10\.72\./);
  // All that such a release does that the helper can see.
  writeFileSync(join(daemon.stateDir, "lock"), "1\n");
  await eventually("the other release has ended the helper", () => helper() === undefined);

  await daemon.start();
  await daemon.killWeft();
  const purged = await host.must([WEFT, "daemon", "--purge", "--yes", "--state-dir", daemon.stateDir, "--socket", daemon.socket]);
  expect(purged).toContain("removed the DNS helper");
});
