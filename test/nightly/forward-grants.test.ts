// What a grant doesn't allow, on a bridge and on an overlay of two hosts, and how it ends.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { bareAddress, bracketed } from "../../src/net/text.ts";
import type { Daemon } from "../support/daemon.ts";
import { type Background, Lab } from "../support/hosts.ts";
import { curl, ends, forward, grant, runApp, runEcho, sessions, startApp, vipOf } from "../support/remote/forwarding.ts";
import { type LaptopOptions, SshLaptop, SshServer } from "../support/remote/ssh-hosts.ts";
import { type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";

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
  const history = await laptop.weft(["-H", "db-1", "connections", "--since", "7d"], anna);
  expect(history).toMatchObject({ stdout: "", stderr: expect.stringContaining("anna may only run") });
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
  expect(await refusal("ben", "--network", "lab", "--to", "far:80")).toContain("--to far:80: no sandbox or service on network lab has");
  expect(await refusal("ben", "--network", "lab,shop", "--to", "near")).toContain("no --to names anything on network shop");
  await a.must("network", "create", "odd-");
  expect(await refusal("ben", "--network", "odd-", "--to", "near")).toContain("--to needs a network whose name is valid in DNS");
  const again = await laptop.weft(["-H", "db-1", "grant", "anna", "--network", "other", "--key", key]);
  expect(again.stdout).toMatch(/^restrict,command="\/usr\/bin\/weft ssh-session --as anna --network other" /);
  expect(again.stderr).toMatch(/warning: line 2 of \S+ already has this key, and sshd only uses the first: delete that line/);
});

test("--to holds in the engine, by IPv4 and IPv6, for a sandbox on another host that is replaced, and across a restart", async () => {
  await Promise.all([runApp(b, "db", 7000, "--network", "shop"), runApp(a, "db.backup", 7000, "--network", "shop")]);
  const cleo = await grant(laptop, server, "cleo", "--network", "shop,lab", "--to", "db.shop:7000,far:7001", "--to", "near:7000");
  const command = await start(["shop", "7001:db:7000"], cleo);
  const old = await addressesOf(b, "db");
  const others = [...(await addressesOf(b, "far")), ...(await addressesOf(a, "db.backup")), ...(await hostAddresses())];
  expect(await curl(laptop, "http://localhost:7001")).toBe("db");
  // A lookup opens the addresses of an allowed name.
  const inside = await a.enter((await sessions(a))[0]!);
  for (const name of ["db.backup", "db.backup.shop", "far.shop"])
    await a.must("exec", (await sessions(a))[0]!, "--", "getent", "ahosts", name);
  expect(await answering([...old, ...others])).toEqual(old);
  expect(await curl(laptop, "http://localhost:9480")).toMatch(
    /^Sites on shop:\nhttp:..db.shop.localhost:9480\nhttp:..far.shop.localhost:9480\nhttp:..PORT[^\n]*\n$/,
  );
  for (const name of ["far", "far.shop", "db.backup.shop", "web"])
    expect(await curl(laptop, "-x", "localhost:9480", "--noproxy", "", `http://${name}:7000`)).toContain("cleo's grant doesn't allow");

  await b.must("rm", "-f", "db");
  await runApp(b, "heir", 7000, "--network", "shop", "--ip", old[0]!, "--ip6", old[1]!);
  await runApp(b, "db", 7000, "--network", "shop");
  await expect.poll(() => curl(laptop, "http://localhost:7001")).toBe("db");
  await expect.poll(() => answering(old), { timeout: 20_000 }).toEqual([]);
  await a.killWeft();
  await a.start();
  await expect.poll(() => curl(laptop, "http://localhost:7001"), { timeout: 30_000 }).toBe("db");
  expect(await curl(inside, "-m", "3", `http://${others[0]}:7000`)).toMatch(/^curl: /);
  await command.end();

  expect(await laptop.weft(["forward", "lab", "7001:db:7000"], cleo)).toMatchObject({
    stdout: "",
    stderr: "weft: cleo's grant doesn't allow db:7000: on lab, it allows far:7001, near:7000. Ask for another grant\n",
  });
}, 180_000);

test("a target that doesn't run is never looked up on other DNS servers", async () => {
  await a.must("sandbox", "create", "--network", "lab", "brief");
  await start(["lab"], await grant(laptop, server, "dora", "--network", "lab", "--to", "brief:80"));
  await a.must("rm", "brief");
  // These hosts have no other DNS server, so a forwarded query would fail in another way.
  expect(await curl(laptop, "http://brief.localhost:9480")).toContain("network lab has no running sandbox or service called brief");
});

test("with --to, --serve gets the service's connections and hands them on, but doesn't let the laptop call the service", async () => {
  await a.must("service", "create", "--network", "lab", "api");
  await runApp(a, "api-1", 7000, "--service", "api");
  const emil = await grant(laptop, server, "emil", "--network", "lab", "--serve", "api", "--to", "near:7000");
  const app = await startApp(lab, laptop.host, "laptop", 3000);
  const command = await start(["lab", "--serve", "api:7000:3000"], emil);
  await command.until(/new connections to api:7000 come to localhost:3000/);
  const [client, url] = [await a.enter("near"), `http://${await vipOf(a, "api")}:7000`];
  expect(await curl(client, url)).toBe("laptop");
  expect(await curl(laptop, "http://7000.api.localhost:9480")).toContain("emil's grant doesn't allow api:7000");
  await app.end();
  expect(await curl(client, url)).toBe("api-1");
  const again = await a.cli(["grant", "emil", "--network", "lab", "--to", "near", "--key", join(laptop.home, ".ssh/emil.pub")]);
  expect(again.stderr).toContain("emil's open sessions keep their rights: replace the line, and then run `weft grant --end emil`");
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
