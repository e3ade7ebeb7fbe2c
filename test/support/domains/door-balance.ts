// How a door spreads requests over members, and waits for one, tried with a real Caddy on one host. Caddy's versions differ in what they
// retry, so the tests run with the newest and with the oldest that Weft accepts.
import { chmodSync, copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { HOLD_MS } from "../../../src/doors/routes/upstreams.ts";
import { sockets } from "../../../src/nat/listeners.ts";
import { isIpv6 } from "../../../src/net/text.ts";
import { Daemon, eventually } from "../daemon.ts";
import { type Host, Lab } from "../hosts.ts";
import { pidOf, serving } from "./door-hosts.ts";

export const COUNTED_SITE = fileURLToPath(new URL("counted-site.mjs", import.meta.url));
const [DOOR, DOOR_6, PROXY] = ["10.79.0.1", "fd79::1", "10.79.0.2"];
const VISITORS = Array.from({ length: 12 }, (_, at) => [`10.79.0.${at + 10}`, `fd79::${at + 10}`]).flat();
const [WEB, H2C] = ["https://web.internal", "https://h2c.internal"];
const POST = ["-d", "order"];
const SOON = { timeout: 20_000, interval: 100 };

const namesIn = (lines: readonly string[]): string[] => [...new Set(lines.map((line) => line.split(" ")[0]!))].sort();

/** `caddy` returns the program's path. */
export function testBalance(caddy: () => Promise<string>): void {
  const lab = new Lab();
  let daemon: Daemon;
  let outside: Host;
  let log: string;
  let listeners: string[];

  /** Returns the answers. curl sends all requests of a URL with a range over one connection. */
  async function ask(from: string, url: string, ...flags: readonly string[]): Promise<string[]> {
    const route = ["--interface", from, "--connect-to", `::${isIpv6(from) ? `[${DOOR_6}]` : DOOR}:`];
    const { stdout } = await outside.execute(["curl", "-sSk", "--noproxy", "*", "-m", "20", ...route, ...flags, url], {
      timeoutMs: 60_000,
    });
    return stdout.trim().split("\n");
  }
  const visit = (url: string, ...flags: readonly string[]): Promise<string[]> => ask(VISITORS[0]!, url, ...flags);
  const status = async (url: string, ...flags: readonly string[]): Promise<string> =>
    (await visit(url, "-o", "/dev/null", "-w", "%{http_code}", ...flags))[0]!;
  const count = (path: string): number =>
    readFileSync(log, "utf8")
      .split("\n")
      .filter((line) => line === path).length;
  const start = (name: string, service = "web", startMs = 0, ...flags: readonly string[]): Promise<string> =>
    daemon.must(
      ...["run", "-qd", "--name", name, "--service", service, ...flags, "--"],
      ...["env", `MEMBER=${name}`, process.execPath, COUNTED_SITE, log, String(startMs)],
    );
  /** Caddy opens new sockets at each reload. */
  const listenersNow = async (): Promise<string[]> => {
    const pid = String(await pidOf(daemon, "door-a"));
    return ["tcp", "tcp6"].flatMap((file) => sockets(file, "tcp", pid)).flatMap(({ port, inode }) => (port === 443 ? inode : []));
  };
  /** The members that answer each visitor's GETs and POSTs, at both ports. */
  const membersOfVisitors = async (url = WEB, second = H2C): Promise<string[]> => {
    const all: string[] = [];
    for (const from of VISITORS)
      all.push(namesIn([...(await ask(from, `${url}/[1-3]`)), ...(await ask(from, `${second}/[1-3]`, ...POST))]).join());
    return all;
  };

  /** The daemon notices a little later than the door that a new member listens. */
  const keepsConnections = (): Promise<unknown> =>
    eventually("the door keeps connections", async () => new Set(await visit(`${WEB}/port[1-3]`)).size === 1);

  beforeAll(async () => {
    const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-balance-`));
    lab.defer(() => rmSync(folder, { recursive: true }));
    chmodSync(folder, 0o755);
    copyFileSync(await caddy(), join(folder, "caddy"));
    log = join(folder, "requests");
    writeFileSync(log, "");
    const host = await lab.host("a");
    outside = await lab.host("outside");
    const addresses = [PROXY, ...VISITORS].map((one) => `${one}/${isIpv6(one) ? 64 : 24}`);
    await lab.wire([host, "up0", `${DOOR}/24`, `${DOOR_6}/64`], [outside, "down0", ...addresses]);
    const args = ["--set", `door.trust=["${PROXY}"]`];
    daemon = await Daemon.start(lab, host, { nodeName: "a", args, env: { PATH: `${folder}:${process.env.PATH}` } });
    await daemon.must("network", "create", "shop");
    await daemon.must("service", "create", "--network", "shop", "--domain", "web.internal,port=5000 h2c.internal,port=5001,h2c", "web");
    await start("web-1");
    await eventually("the site opens", async () => (await status(WEB)) === "200");
    // Requests are only held for a site that the daemon has seen answer. From then on, the door also keeps connections.
    await keepsConnections();
    listeners = await listenersNow();
  });
  afterAll(() => lab.dispose());

  // This comes first, because an old Caddy keeps h2c connections, and loses a call on one whose member was killed.
  it("holds requests while the only member is replaced by one that listens late", async () => {
    await daemon.must("rm", "-f", "web-1");
    const held = Promise.all([visit(`${WEB}/held-get`), visit(`${WEB}/held-post`, ...POST), visit(`${H2C}/held-h2c`, ...POST)]);
    const overHttp1 = visit(`${WEB}/held-http1`, "--http1.1", ...POST);
    await start("web-1", "web", 2000);
    expect([...(await held), await overHttp1].flat()).toEqual(["web-1 0", "web-1 5", "web-1 5", "web-1 5"]);
    expect(["get", "post", "h2c", "http1"].map((kind) => count(`/held-${kind}`))).toEqual([1, 1, 1, 1]);
    await keepsConnections();
  });

  it.each([
    ["DELETE", WEB, ["-X", "DELETE"]],
    ["GET-with-body", WEB, ["-X", "GET", ...POST]],
    ["POST", WEB, POST],
    ["h2c", H2C, POST],
  ])("doesn't repeat a request that a member has got: %s", async (kind, url, flags) => {
    await visit(`${url}/[1-3]`);
    expect(await status(`${url}/drop-${kind}`, ...flags)).toBe("502");
    expect(count(`/drop-${kind}`)).toBe(1);
  });

  it("keeps connections for GET alone, and repeats one whose connection is closed", async () => {
    const connections = async (...flags: readonly string[]): Promise<number> => new Set(await visit(`${WEB}/port[1-20]`, ...flags)).size;
    expect([await connections(), await connections(...POST)]).toEqual([1, 20]);
    expect(await visit(`${WEB}/{warm,once}`)).toEqual(["web-1 0", "web-1 0"]);
    expect(count("/once")).toBe(2);
    // On kept connections, and then twice on new ones.
    expect(await status(`${WEB}/drop-always`)).toBe("502");
    expect(count("/drop-always")).toBeOneOf([3, 4]);
    await expect.poll(() => daemon.must("logs", "door-a"), SOON).toMatch(/"msg":"[^"]*(EOF|reset by peer)".*"status":502/);
    expect(await daemon.must("logs", "door-a")).not.toMatch(new RegExp(`drop-always|"${VISITORS[0]}"`));
  });

  it("spreads the requests of one connection, by weight", async () => {
    await start("web-2");
    await start("web-3", "web", 0, "--service-weight", "4");
    await expect.poll(async () => namesIn(await visit(`${H2C}/[1-60]`)), SOON).toEqual(["web-1", "web-2", "web-3"]);
    for (const [url, ...flags] of [[WEB], [WEB, ...POST], [H2C]]) {
      const answers = await visit(`${url}/[1-300]`, ...flags);
      expect(namesIn(answers)).toEqual(["web-1", "web-2", "web-3"]);
      // 200 are expected, with a standard deviation of 8. Equal weights would give 100.
      expect(answers.filter((one) => one.startsWith("web-3")).length).toBeGreaterThan(150);
    }
    await daemon.must("sandbox", "update", "--service-weight", "1", "web-3");
  });

  it("doesn't run out of ports while closed connections wait", async () => {
    const range = (ports: string): Promise<string> =>
      daemon.enter("door-a").then((door) => door.must(["sh", "-c", `echo ${ports} > /proc/sys/net/ipv4/ip_local_port_range`]));
    await range("40000 40199");
    onTestFinished(async () => void (await range("32768 60999")));
    for (const url of [WEB, H2C])
      expect((await visit(`${url}/[1-400]`, "-X", "DELETE", "--fail-early")).filter((one) => /^web-\d 0$/.test(one))).toHaveLength(400);
  });

  it("has needed no reload for these changes of members", async () => {
    expect(await listenersNow()).toEqual(listeners);
    await daemon.must("service", "update", "--affinity", "client", "web");
    await expect.poll(listenersNow, SOON).not.toEqual(listeners);
  });

  it("keeps each visitor with one member, also behind a trusted proxy", async () => {
    const members = await membersOfVisitors();
    listeners = await listenersNow();
    expect(namesIn(members)).toEqual(["web-1", "web-2", "web-3"]);
    const forwarded = VISITORS.map(async (from) => namesIn(await ask(PROXY, `${WEB}/[1-3]`, "-H", `X-Forwarded-For: ${from}`)).join());
    expect(await Promise.all(forwarded)).toEqual(members);
  });

  it("drains a member with affinity, and moves only its visitors", async () => {
    const before = await membersOfVisitors();
    const slow = ask(VISITORS[before.indexOf("web-2")]!, `${WEB}/slow`);
    await eventually("the member has the request", () => count("/slow") === 1);
    await daemon.must("stop", "web-2");
    expect(await slow).toEqual(["web-2 0"]);
    expect(await membersOfVisitors()).toEqual(before.map((one) => (one === "web-2" ? expect.stringMatching(/^web-[13]$/) : one)));
  });

  it("gives no visitors to a member that doesn't listen yet, nor needs a reload for it", async () => {
    const before = await membersOfVisitors();
    await start("web-4", "web", 600_000);
    await serving(daemon, "web", "web-1", "web-3", "web-4");
    expect(await membersOfVisitors()).toEqual(before);
    await daemon.must("rm", "-f", "web-2", "web-4");
    expect(await listenersNow()).toEqual(listeners);
  });

  it("keeps visitors with their members, and loses no request, when the daemon crashes", async () => {
    const before = await membersOfVisitors();
    await daemon.killWeft();
    const waiting = visit(`${WEB}/outage`, "-m", "40", ...POST);
    await daemon.start();
    expect([await waiting, count("/outage")]).toEqual([[`${before[0]} 5`], 1]);
    expect(await membersOfVisitors()).toEqual(before);
  });

  it("holds a request for a limited time, and then answers at once", { timeout: 90_000 }, async () => {
    const timed = async (): Promise<[string, number]> => {
      const startMs = performance.now();
      return [await status(WEB, "-m", "50"), performance.now() - startMs];
    };
    await daemon.must("rm", "-f", "web-1", "web-3");
    const [first, heldMs] = await timed();
    expect([first, heldMs > HOLD_MS, heldMs < HOLD_MS + 10_000]).toEqual(["502", true, true]);
    await expect.poll(() => status(WEB, "-m", "2"), { timeout: 8000 }).toBe("502");
  });

  it("holds a request with a body that a login service has admitted", async () => {
    await daemon.must("service", "create", "--network", "shop", "login");
    await Promise.all([start("login-1", "login"), start("web-1")]);
    await expect.poll(() => status(WEB), SOON).toBe("200");
    await daemon.must("service", "update", "--auth", "login:5000/verify", "web");
    await expect.poll(() => status(WEB, ...POST), SOON).toBe("200");
    await daemon.must("rm", "-f", "web-1");
    const held = visit(`${WEB}/admitted`, "-m", "25", ...POST);
    await start("web-1", "web", 1000);
    expect([await held, count("/admitted")]).toEqual([["web-1 5"], 1]);
  });

  it("repeats nothing with door.keepConnections off", async () => {
    await daemon.killWeft();
    await daemon.start(["--set", "door.keepConnections=false"]);
    await expect.poll(async () => new Set(await visit(`${WEB}/port[1-5]`)).size, SOON).toBe(5);
    expect([await status(`${WEB}/drop-GET`), count("/drop-GET")]).toEqual(["502", 1]);
  });

  it("holds requests and follows visitors on a network without IPv4", async () => {
    await daemon.must("network", "create", "--ipv6", "--ipv4=false", "six");
    await daemon.must("service", "create", "--network", "six", "--affinity", "client", "--domain", "six.internal,port=5000", "six");
    const url = "https://six.internal";
    await Promise.all([start("six-1", "six"), start("six-2", "six")]);
    await expect.poll(async () => namesIn(await membersOfVisitors(url, url)), SOON).toEqual(["six-1", "six-2"]);
    await daemon.must("rm", "-f", "six-1", "six-2");
    const held = visit(url, ...POST);
    await start("six-3", "six", 1000);
    expect(await held).toEqual(["six-3 5"]);
  });
}
