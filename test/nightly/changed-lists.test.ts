// `weft sandbox update` changes the lists of `--egress` and `--ingress` of sandboxes that have connections. The programs at both ends say which of them are reset.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, eventually, TRAPS } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { CLIENT } from "../support/traffic/echo-programs.ts";
import { connect as connectFrom, hears, isReset as isResetOn, serve as serveOn, type Talk } from "../support/traffic/talks.ts";

const lab = new Lab();
let host: Host;
let outside: Host;
let daemon: Daemon;
/** At which write to the store the daemon is killed (support/fatal-store.cjs). */
let fate: string;
const REFUSED = "[Errno 113] No route to host";

beforeAll(async () => {
  [host, outside] = [await lab.host("h"), await lab.host("out")];
  await lab.wire([host, "eth0", "10.99.0.1/24", "2001:db8:99::1/64"], [outside, "eth0", "10.99.0.2/24", "2001:db8:99::2/64"]);
  const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-lists-`));
  lab.defer(() => rmSync(folder, { recursive: true }));
  fate = join(folder, "fate");
  const env = { WEFT_NATIVE: join(ROOT, "test/support/failures/fatal-store.cjs"), WEFT_TEST_FATE: fate };
  daemon = await Daemon.start(lab, host, { env, args: TRAPS });
  await daemon.must("network", "create", "--subnet", "10.85.0.0/24", "--ipv6", "--subnet", "fd85::/64", "lab");
  for (const name of ["db", "cache"]) await serve(name);
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

const serve = (name: string, ...options: string[]): Promise<void> => serveOn(daemon, name, "--network", "lab", ...options);
const connect = async (from: string, address: string): Promise<Talk> => connectFrom(await daemon.enter(from), address);
const isReset = (server: string, client: Talk): Promise<void> => isResetOn(daemon, server, client);
const addressOf = async (name: string, family: 4 | 6): Promise<string> => {
  const [{ NetworkSettings }] = JSON.parse(await daemon.must("inspect", name));
  return NetworkSettings.Networks.lab[family === 4 ? "IPAddress" : "GlobalIPv6Address"];
};
const ask = async (from: string, ...places: string[]): Promise<string[]> =>
  (await daemon.must("exec", from, "--", "python3", "-c", CLIENT, ...places)).split("\n");

describe.each([4, 6] as const)("IPv%i", (family) => {
  test("idle connections that a new list forbids end at both sides, and others go on", async () => {
    await daemon.must("sandbox", "create", "--network", "lab", "--egress", "db,cache", "box");
    expect(await ask("box", "db:5432", "cache:5432")).toEqual(["yes", "yes"]); // which opens their addresses
    const toDb = await connect("box", await addressOf("db", family));
    const toCache = await connect("box", await addressOf("cache", family));
    await daemon.must("sandbox", "update", "--egress", "cache:5432", "box");
    expect(await ask("box", "db:5432", "cache:5432")).toEqual([REFUSED, "yes"]);
    await isReset("db", toDb);
    await toCache.says("still here");
    await daemon.must("sandbox", "update", "--no-egress", "box");
    expect(await ask("box", "db:5432")).toEqual(["yes"]);
    await toCache.says("and here");
    await toCache.talk.end();
    await daemon.must("rm", "box");
  });

  test("the same holds for callers", async () => {
    await serve("guarded", "--ingress", "web,api");
    for (const name of ["web", "api"]) await daemon.must("sandbox", "create", "--network", "lab", name);
    const address = await addressOf("guarded", family);
    const [web, api] = [await connect("web", address), await connect("api", address)];
    await daemon.must("sandbox", "update", "--ingress", "web", "guarded");
    await isReset("guarded", api);
    await web.says("still here");
    // Another sandbox gets the address.
    const [ip, ip6] = [await addressOf("web", 4), await addressOf("web", 6)];
    await daemon.must("network", "disconnect", "lab", "web");
    await daemon.must("sandbox", "create", "--network", `lab,ip=${ip},ip6=${ip6}`, "heir");
    await hears(daemon, "guarded", web);
    await web.talk.end();
    await daemon.must("rm", "-f", "guarded", "web", "api", "heir");
  });

  test("a sandbox that gets its first list keeps the connections that it allows, whoever has begun them", async () => {
    await serve("server");
    const calls = await connect("server", await addressOf("db", family));
    const called = await connect("cache", await addressOf("server", family));
    await daemon.must("sandbox", "update", "--egress", "none", "server");
    await isReset("db", calls);
    await called.says("still here");
    await daemon.must("sandbox", "update", "--no-egress", "server");
    const again = await connect("server", await addressOf("db", family));
    await daemon.must("sandbox", "update", "--ingress", "none", "server");
    await isReset("server", called);
    await again.says("still here");
    await again.talk.end();
    await daemon.must("rm", "-f", "server");
  });

  test("connections that were closed before the first list or policy don't count as refused", async () => {
    await serve("closed");
    const place = async (name: string): Promise<string> => `${await addressOf(name, family)}:5432`;
    // The client closes first, so its sockets stay in TIME_WAIT.
    expect(await ask("closed", ...Array(20).fill(await place("db")))).toEqual(Array(20).fill("yes"));
    const refused = async (): Promise<unknown> => JSON.parse(await daemon.must("drops", "closed", "--format", "json")).Wanted;
    const open = await connect("closed", await addressOf("cache", family));
    await daemon.must("policy", "allow", "-y", "--network", "lab", "--name", "away", "--from", "closed", "--to", "10.99.0.2:80");
    // The engine asks about all forbidden connections at once, so this reset shows that it has.
    await isReset("cache", open);
    expect(await refused()).toMatchObject([{ Count: 1, Destination: expect.stringContaining(await addressOf("cache", family)) }]);
    await daemon.must("policy", "rm", "--network", "lab", "away");
    const again = await connect("closed", await addressOf("cache", family));
    await daemon.must("sandbox", "update", "--egress", "none", "closed");
    await isReset("cache", again);
    expect(JSON.stringify(await refused())).not.toContain(await addressOf("db", family));
    await daemon.must("rm", "-f", "closed");
  });

  test("a network's first policy does the same", async () => {
    await serve("store");
    const address = await addressOf("store", family);
    const [db, cache] = [await connect("db", address), await connect("cache", address)];
    const calls = await connect("store", await addressOf("db", family));
    await daemon.must("policy", "allow", "-y", "--network", "lab", "--from", "db", "--to", "store:5432");
    await isReset("store", cache);
    await Promise.all([db, calls].map(({ says }) => says("still here")));
    await Promise.all([db, calls].map(({ talk }) => talk.end()));
    await daemon.must("policy", "rm", "--network", "lab", "db-to-store-5432");
    await daemon.must("rm", "-f", "store");
  });
});

/** Sends to whoever has sent to port 5432, a thousand times a second. */
const STREAMER = `
import socket, time
s = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM); s.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0); s.bind(("::", 5432))
print("serving", flush=True); client = s.recvfrom(9)[1]
while True:
    time.sleep(0.001)
    try: s.sendto(b"x", client)
    except OSError: pass`;

/** Asks that server again and again, and prints "heard" with the first answer and "silence" when there was none for a second. */
const LISTENER = `
import socket, sys, time
s = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM)
s.settimeout(0.05); heard = None
while heard is None or time.monotonic() < heard + 1:
    try:
        s.sendto(b"?", (sys.argv[1], 5432))
        while s.recv(9):
            if heard is None: print("heard", flush=True)
            heard = time.monotonic()
    except OSError: pass
print("silence", flush=True)`;

test.each([4, 6] as const)("a server's stream of datagrams ends with its first policy, whoever sends more (IPv%i)", async (family) => {
  await daemon.must("run", "-d", "--name", "radio", "--network", "lab", "--", "python3", "-c", STREAMER);
  await eventually("it serves", async () => (await daemon.must("logs", "radio")).includes("serving"));
  const listener = (await daemon.enter("cache")).background(["python3", "-c", LISTENER, await addressOf("radio", family)]);
  await listener.until(/heard/);
  await daemon.must("policy", "allow", "-y", "--network", "lab", "--from", "db", "--to", "radio");
  await listener.until(/silence/, 10_000);
  await daemon.must("policy", "rm", "--network", "lab", "db-to-radio");
  await daemon.must("rm", "-f", "radio");
});

test("clients of published ports hear of the end too", async () => {
  await serve("published", "--ingress", "10.99.0.2,2001:db8:99::2", "-p", "5432:5432");
  const clients = [await connectFrom(outside, "10.99.0.1"), await connectFrom(outside, "2001:db8:99::1")];
  await daemon.must("sandbox", "update", "--ingress", "10.99.0.3", "published");
  for (const client of clients) await isReset("published", client);
  await daemon.must("rm", "-f", "published");
});

test("a first list or policy ends connections that came through a published port with this host's address", async () => {
  // Docker gives its containers the address of the interface by which they leave.
  const container = await lab.host("container");
  await lab.wire([host, "docker1", "172.30.0.1/24", "fd30::1/64"], [container, "eth0", "172.30.0.2/24", "fd30::2/64"]);
  await container.ip("route add default via 172.30.0.1\nroute add default via fd30::1");
  const rule = 'iifname "docker1" masquerade';
  await host.must(["nft", `table inet engine { chain post { type nat hook postrouting priority 100; ${rule}; }; }`]);
  await daemon.must("sandbox", "create", "--network", "lab", "neighbour");
  const clients = [container, await daemon.enter("neighbour")];
  const update = ["sandbox", "update", "--ingress", "10.99.0.2", "shop"];
  const policy = ["policy", "allow", "-y", "--network", "lab", "--from", "10.99.0.2/32", "--to", "shop"];
  for (const isService of [false, true]) {
    if (isService) await daemon.must("service", "create", "--network", "lab", "-p", "5432:5432", "front");
    for (const close of [update, policy]) {
      await serve("shop", ...(isService ? ["--service", "front"] : ["-p", "5432:5432"]));
      const kept = [await connectFrom(outside, "10.99.0.1"), await connectFrom(host, "127.0.0.1"), await connectFrom(host, "10.99.0.1")];
      const ended = await Promise.all(clients.flatMap((one) => ["10.99.0.1", "2001:db8:99::1"].map((to) => connectFrom(one, to))));
      await daemon.must(...close);
      for (const { talk } of ended) {
        talk.child.stdin!.write("again\n");
        await talk.until(/^(reset|again)$/m);
        expect(talk.stdout).not.toContain("again");
      }
      for (const one of kept) await one.says("still");
      const impatient = CLIENT.replace("int(port)), 5)", "int(port)), 1)");
      expect(await container.must(["python3", "-c", impatient, "10.99.0.1:5432"])).toContain("timed out");
      await Promise.all([...kept, ...ended].map(({ talk }) => talk.end()));
      await daemon.must("rm", "-f", "shop");
    }
    await daemon.must("policy", "rm", "--network", "lab", (await daemon.must("policy", "ls", "-q", "--network", "lab")).trim());
  }
  await daemon.must("service", "rm", "front");
  await host.must(["nft", "delete table inet engine"]);
});

test.each([
  ["sandbox", ["-p", "5432:5432"]],
  ["service", ["--service", "relayed"]],
])("a first list ends the relayed IPv6 connections of a %s, and no new ones come", async (kind, options) => {
  await daemon.must("network", "create", "old");
  if (kind === "service") await daemon.must("service", "create", "--network", "old", "-p", "5432:5432", "relayed");
  await serveOn(daemon, "shop", "--network", "old", ...options);
  const { talk } = await connectFrom(outside, "2001:db8:99::1");
  await daemon.must("sandbox", "update", "--ingress", "10.99.0.2", "shop");
  await talk.until(/^reset$/m);
  const answers = await outside.must(["python3", "-c", CLIENT, "2001:db8:99::1:5432", "10.99.0.1:5432"]);
  expect(answers.trim().split("\n")).toEqual([expect.stringContaining("refused"), "yes"]);
  expect(await daemon.must(kind, "inspect", kind === "service" ? "relayed" : "shop")).toContain("over IPv4 only");
  await talk.end();
  await daemon.must("rm", "-f", "shop");
  if (kind === "service") await daemon.must("service", "rm", "relayed");
  await daemon.must("network", "rm", "old");
});

test("a list that was stored when the daemon died counts for the connections that it left", async () => {
  await daemon.must("sandbox", "create", "--network", "lab", "--egress", "db,cache", "box");
  expect(await ask("box", "db:5432", "cache:5432")).toEqual(["yes", "yes"]);
  const [toDb, toCache] = [await connect("box", await addressOf("db", 4)), await connect("box", await addressOf("cache", 6))];
  await daemon.trap();
  await Promise.all([toDb, toCache].map(({ says }) => says("after a trap of the engine")));
  writeFileSync(fate, "after sandbox/*\n");
  expect((await daemon.cli(["sandbox", "update", "--egress", "cache", "box"])).code).not.toBe(0);
  rmSync(fate);
  await daemon.killWeft();
  await daemon.start();
  await isReset("db", toDb);
  await toCache.says("still here");
  await daemon.must("sandbox", "update", "--egress", "db", "box");
  await isReset("cache", toCache);
  await daemon.must("rm", "box");
});

test("a list that was changed holds after a crash and after an upgrade, and so do the connections that it allows", async () => {
  await daemon.must("sandbox", "create", "--network", "lab", "--egress", "db,cache", "box");
  expect(await ask("box", "db:5432", "cache:5432")).toEqual(["yes", "yes"]);
  const toCache = await connect("box", await addressOf("cache", 4));
  await daemon.must("sandbox", "update", "--egress", "cache", "box");
  for (const again of [() => daemon.killWeft().then(() => daemon.start()), () => daemon.replace()]) {
    await again();
    await toCache.says("still here");
    expect(await ask("box", "db:5432", "cache:5432")).toEqual([REFUSED, "yes"]);
  }
  await daemon.must("sandbox", "update", "--egress", "db", "box");
  await isReset("cache", toCache);
  const [{ Egress }] = JSON.parse(await daemon.must("inspect", "box"));
  expect(Egress).toEqual(["db"]);
  await daemon.must("rm", "box");
});

test("what means nothing is refused, and changes nothing", async () => {
  await daemon.must("sandbox", "create", "--network", "lab", "--egress", "db", "box");
  await daemon.must("sandbox", "create", "--network", "host", "onhost");
  const before = await daemon.state();
  const refusal = async (...args: string[]): Promise<string> => {
    const { code, stderr } = await daemon.cli(["sandbox", "update", ...args]);
    expect(code).not.toBe(0);
    return stderr;
  };
  expect(await refusal("--egress", "", "box")).toMatch(/invalid egress "": use a name/);
  expect(await refusal("--egress", "db", "--no-egress", "box")).toMatch(/--egress and --no-egress contradict each other: use one of them/);
  expect(await refusal("--ingress", "github.com", "box")).toMatch(/clients outside can only be identified by address/);
  expect(await refusal("--egress", "db", "onhost")).toMatch(/conflicting options: egress and the host's network/);
  expect(await daemon.state()).toBe(before);
  await daemon.must("rm", "box", "onhost");
});
