// What a grant doesn't allow, on a bridge and on an overlay of two hosts, and how it ends.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { bareAddress, bracketed } from "../../src/net/text.ts";
import { type ClusterHosts, joined } from "../support/cluster-hosts.ts";
import type { Daemon } from "../support/daemon.ts";
import { curl, ends, forward, grant, runApp, runEcho, sessions, startApp } from "../support/forwarding.ts";
import { type Background, Lab } from "../support/hosts.ts";
import { type LaptopOptions, SshLaptop, SshServer } from "../support/ssh-hosts.ts";

const lab = new Lab();
let cluster: ClusterHosts;
let a: Daemon;
let b: Daemon;
let server: SshServer;
let laptop: SshLaptop;
let anna: LaptopOptions;
let commands: Background[] = [];

beforeAll(async () => {
  cluster = await joined(lab, 2);
  [a, b] = cluster.daemons as [Daemon, Daemon];
  server = await SshServer.start(lab, a);
  laptop = await SshLaptop.create(lab);
  await laptop.connect(server);
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "--ipv6", "shop");
  await a.must("network", "create", "-d", "overlay", "--internal", "inner");
  for (const name of ["lab", "other"]) await a.must("network", "create", "--ipv6", name);
  await a.must("service", "create", "--network", "shop", "web");
  await Promise.all([runApp(b, "far", 7000, "--network", "shop"), runApp(a, "near", 7000, "--network", "lab")]);
  await Promise.all([runApp(a, "secret", 7000, "--network", "other"), runEcho(a, "echo", "--network", "lab")]);
  // The laptop stands for the outside.
  for (const host of [...cluster.hosts, laptop.host]) await startApp(lab, host, "host", 7000, "::");
  anna = await grant(laptop, server, "anna", "--network", "shop,lab,inner");
}, 300_000);
afterAll(() => lab.dispose());

afterEach(async () => {
  await Promise.all(commands.map((one) => one.end()));
  commands = [];
});

async function start(words: readonly string[], options = anna): Promise<Background> {
  const command = await forward(laptop, [...words, "--port", commands.length === 0 ? "9480" : "0"], options);
  commands.push(command);
  return command;
}

test("plain ssh gets neither a shell nor a tunnel", async () => {
  const ssh = (...words: readonly string[]) => laptop.execute(["ssh", ...words], anna);
  for (const words of [[], ["id"], ["weft ssh-session anna shop; id"], ["weft", "dial-stdio"], ["weft", "ssh-session", "anna", "other"]])
    expect(await ssh("-T", "db-1", ...words)).toMatchObject({ code: 77, stdout: "", stderr: expect.stringContaining("anna may only run") });
  expect((await ssh("-W", "localhost:7000", "db-1")).stderr).toContain("administratively prohibited");
  expect((await ssh("-N", "-o", "ExitOnForwardFailure=yes", "-R", "7001:localhost:7000", "db-1")).code).toBe(255);
  const tunnel = lab.background(laptop.host, ["ssh", "-v", "-N", "-L", "7001:localhost:7000", "db-1"], laptop.env(anna));
  await tunnel.until(/Entering interactive session/);
  expect(await curl(laptop, "http://127.0.0.1:7001")).toMatch(/^curl: /);
  await tunnel.until(/administratively prohibited/);
  await tunnel.end();
  const serving = await laptop.weft(["forward", "shop", "--serve", "web:80"], anna);
  expect(serving).toMatchObject({ code: 77, stderr: "weft: anna may not use --serve on db-1: ask for another grant\n" });
});

/** Returns the addresses at which port 7000 answers in the session's namespace, where only the engine decides. */
async function answering(addresses: readonly string[]): Promise<string[]> {
  const inside = await a.enter((await sessions(a))[0]!);
  const answers = await Promise.all(addresses.map((one) => curl(inside, "--noproxy", "*", "-m", "3", `http://${bracketed(one)}:7000`)));
  return addresses.filter((_, at) => !answers[at]!.startsWith("curl: "));
}

async function hostAddresses(): Promise<string[]> {
  const texts = await Promise.all(
    [...cluster.hosts, laptop.host].map((host) => host.must(["ip", "-o", "address", "show", "scope", "global"])),
  );
  return Array.from(texts.join("\n").matchAll(/inet6? ([^/ ]+)/g), ([, address]) => address!);
}

const addressesOf = async (daemon: Daemon, name: string): Promise<string[]> =>
  (await daemon.sandbox(name)).endpoints.flatMap(({ endpoint }) => [endpoint!.ipv4, endpoint!.ipv6].map(bareAddress));

test.each([
  ["shop", "far"],
  ["lab", "near"],
])("on %s, the engine lets the session reach only %s, by IPv4 and IPv6", async (network, name) => {
  await start([network, "7001:secret:7000", "7002:10.0.0.1:7000", "7003:localhost:7000"], { ...anna, env: { SUDO_USER: "far" } });
  expect(await sessions(a)).toEqual([expect.stringMatching(/^anna-/)]);
  expect(await curl(laptop, `http://7000.${name}.localhost:9480`)).toBe(name);
  for (const port of [7001, 7002, 7003]) expect(await curl(laptop, `http://localhost:${port}`)).toMatch(/^curl: /);
  const own = await addressesOf(name === "far" ? b : a, name);
  expect(await answering([...own, ...(await addressesOf(a, "secret")), ...(await hostAddresses())])).toEqual(own);
});

test("an address that the host takes later is closed, too", async () => {
  await a.must("network", "create", "-d", "overlay", "late");
  await a.must("sandbox", "create", "--network", "late", "--egress", "none", "--label", "weft.laptop=late", "late-0000");
  const { network } = await a.api.call("network", "Inspect", { network: "late" });
  await a.must("update", "--egress", network!.ipam[0]!.subnet, "late-0000");
  await a.must("network", "expose", "late");
  const { hostAddresses: own } = (await a.api.call("network", "Inspect", { network: "late" })).network!;
  expect(own).toHaveLength(1);
  expect(await answering(own.map(bareAddress))).toEqual([]);
  await a.must("rm", "late-0000");
});

test("weft grant refuses what would give more, and warns of a key that is there already", async () => {
  await a.must("network", "create", "-d", "routed", "routed");
  const key = join(laptop.home, ".ssh/anna.pub");
  const refusal = async (...words: readonly string[]): Promise<string> => (await a.cli(["grant", ...words, "--key", key])).stderr;
  expect(await refusal("far", "--network", "shop")).toContain("a sandbox or service on network shop is called far, too");
  expect(await refusal("ben", "--network", "routed")).toContain("use a bridge or an overlay");
  expect(await refusal("ben", "--network", "host")).toContain("sandboxes have no names on network host");
  expect(await refusal("ben", "--network", "lab", "--serve", "web")).toContain("network lab has no service web");
  const again = await laptop.weft(["-H", "db-1", "grant", "anna", "--network", "other", "--key", key]);
  expect(again.stdout).toMatch(/^restrict,command="\/usr\/bin\/weft ssh-session --as anna --network other" /);
  expect(again.stderr).toMatch(/warning: line 2 of \S+ already has this key, and sshd only uses the first: delete that line/);
});

test("a grant has 8 sessions at most", async () => {
  const all = Array.from({ length: 10 }, () => laptop.background(["forward", "--port", "0", "lab"], anna));
  commands.push(...all);
  const outcomes = await Promise.all(all.map(async (one) => (await one.until(/Connected|anna has 8 sessions/, 90_000))[0]));
  expect(outcomes.filter((text) => text === "Connected")).toHaveLength(8);
});

test("--end resets the connections at both ends, and a connection of ssh that is still open gives no new session", async () => {
  laptop.configure("db-1", "ControlMaster auto", `ControlPath ${laptop.home}/shared`);
  const shared = lab.background(laptop.host, ["ssh", "-v", "-N", "db-1"], laptop.env(anna));
  await shared.until(/Entering interactive session/);
  const command = await start(["lab", "7007:echo:7"]);
  const held = lab.background(laptop.host, ends("hold", 7007));
  await held.until(/open/);
  const lines = readFileSync(server.authorizedKeys(), "utf8");
  writeFileSync(server.authorizedKeys(), lines.replace(/^restrict.*\n/m, ""));
  await a.must("grant", "--end", "anna");
  expect(await sessions(a)).toEqual([]);
  expect([await command.ended, await held.ended, held.stdout]).toEqual([1, 0, "open\nreset\n"]);
  await expect.poll(() => a.must("logs", "echo")).toBe("listening\nreset");

  const overShared = await laptop.weft(["forward", "lab"], anna);
  expect(overShared).toMatchObject({ code: 77, stderr: expect.stringContaining("anna's sessions on db-1 were ended") });
  await shared.end();
  expect(await laptop.weft(["forward", "lab"], anna)).toMatchObject({ code: 1, stderr: expect.stringContaining("cannot log in to db-1") });
  writeFileSync(server.authorizedKeys(), lines);
  await start(["lab"]);
});
