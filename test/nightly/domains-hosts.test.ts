// The front door through the life of a host: alone at first, then as the founder of a cluster, with a worker that runs a door. The visitors
// are curl, Chromium and gRPC's client.
// @needs partner:door:debian12 partner:visitors:debian12 partner:visitors:newest

import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { bracketed } from "../../src/net/text.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, domainRow, pidOf, SITE, selfSigned, serving, startMember, visitorAddress } from "../support/domains/door-hosts.ts";
import { Lab, must } from "../support/hosts.ts";
import { unpackPartner, withPartner } from "../support/packages/partners.ts";
import { BLOCKED, diagnosed } from "../support/status.ts";
import { addressOf, placeOf } from "../support/topologies/cluster-hosts.ts";

const GRPC = fileURLToPath(new URL("../support/domains/grpc-site.mjs", import.meta.url));
const NAME = "shop.example.com";
const SHOP = `https://${NAME}`;
const WIKI = "https://wiki.internal";
const [A, B] = [0, 1].map(addressOf) as [string, string];

const lab = new Lab();
let doors: DoorHosts;
let [a, b] = [] as unknown as [Daemon, Daemon];
let root = "";

beforeAll(async () => {
  // The first host has an overlay before it has a cluster, as with static peers.
  doors = await DoorHosts.start(lab, 2, { withCaddy: [], args: (index) => (index === 0 ? ["--underlay-address", A] : []) });
  [a, b] = doors.daemons as [Daemon, Daemon];
  root = join(doors.folder, "weft.crt");
  await a.must("network", "create", "-d", "overlay", "shop");
});
afterAll(() => lab.dispose());

const create = ["service", "create", "--network", "shop", "--health", "http:5000/", "--domain", `${NAME} wiki.internal`, "web"];
const trustStore = (): string[] => ["/etc/ssl/certs", "/usr/local/share/ca-certificates"].flatMap((folder) => readdirSync(folder));
const trusted = trustStore();

/** Ends the daemon and the programs of these sandboxes, as a power cut would. */
async function crash(daemon: Daemon, ...sandboxes: readonly string[]): Promise<void> {
  const pids = await Promise.all(sandboxes.map((name) => pidOf(daemon, name)));
  await daemon.killWeft();
  for (const pid of pids) process.kill(pid, "SIGKILL");
}

describe("a host alone", () => {
  it("refuses Debian 12's Caddy, and a port that another program has", async () => {
    const before = await a.state();
    doors.installCaddy(0, join(await unpackPartner("door", "debian12"), "bin/caddy"));
    expect((await a.cli(create)).stderr).toContain("domains need Caddy 2.8 or newer on this host, but it has version 2.6.2");
    doors.installCaddy(0);
    const other = lab.background(a.host, [process.execPath, SITE, "other", "443"]);
    await eventually("it listens", async () => (await a.host.must(["ss", "-lntH", "sport = :443"])) !== "");
    expect((await a.cli(create)).stderr).toMatch(/domains need ports 80 and 443: port 443\/tcp: .*`ss -lntup sport = :443` shows it/);
    expect(await a.state()).toBe(before);
    await other.end();
  });

  it("opens public and private names, for visitors with IPv4 and IPv6", async () => {
    await doors.point(NAME, ...new Set([A, "fd79::1"]));
    await a.must(...create);
    await startMember(a, "web-1", "web");
    writeFileSync(root, await a.must("domain", "ca"));
    expect((await doors.opened(A, SHOP)).headers["x-forwarded-for"]).toBe(visitorAddress());
    expect((await doors.visit("fd79::1", WIKI, "--cacert", root)).headers["x-forwarded-for"]).toBe("fd79::100");
    await a.must("service", "update", "--domain-add", "wiki.localhost", "web");
    const local = ["curl", "-sf", "--noproxy", "*", "--cacert", root, "https://wiki.localhost/"];
    await eventually("the host's own programs get the page", async () => (await a.host.execute(local)).stdout.includes("web-1"));
    expect([doors.orders, trustStore(), existsSync(join(a.stateDir, "clerk"))]).toEqual([1, trusted, false]);
  });

  it("shows a browser a page with a padlock and a websocket", async () => {
    const home = join(doors.folder, "home");
    const database = `sql:${home}/.pki/nssdb`;
    mkdirSync(database.slice("sql:".length), { recursive: true });
    // The browser's own version: a newer one writes what it can't read.
    const certutil = [...(await withPartner("visitors", "debian12")), "certutil", "-d", database];
    await must([...certutil, "-N", "--empty-password"]);
    for (const file of [root, doors.issuer]) await must([...certutil, "-A", "-t", "C,,", "-n", file, "-i", file]);
    const program = join(home, "chromium");
    writeFileSync(program, `#!/bin/sh\nexec ${doors.cluster.link.argv(["/usr/bin/chromium"]).join(" ")} "$@"\n`, { mode: 0o755 });
    const args = ["--disable-background-networking", "--no-proxy-server", `--host-resolver-rules=MAP * ${bracketed(A)}`];
    const browser = await chromium.launch({ executablePath: program, args, env: { HOME: home, PATH: process.env.PATH! } });
    try {
      for (const name of ["wiki.internal", NAME]) {
        const page = await browser.newPage();
        const answer = await page.goto(`http://${name}/page`);
        expect([page.url(), (await answer?.securityDetails())?.protocol]).toEqual([`https://${name}/page`, "TLS 1.3"]);
        await page.getByText("web-1").waitFor();
      }
    } finally {
      await browser.close();
    }
  });

  it("passes a gRPC stream to a service on the network bridge", async () => {
    await a.must("service", "create", "--domain", "echo.internal,port=7000,h2c", "echo");
    await a.must("run", "-d", "--name", "echo-1", "--service", "echo", "--", process.execPath, GRPC, "serve", "7000");
    const call = [process.execPath, GRPC, "call", `${placeOf(0)}:443`, "echo.internal", root];
    await expect.poll(async () => (await doors.cluster.link.execute(call)).stdout).toBe("one\ntwo\nthree\n");
    await a.must("rm", "-f", "echo-1");
    await a.must("service", "rm", "echo");
  });

  it("believes X-Forwarded-For of trusted proxies only, and doesn't redirect them for ever", async () => {
    const proxied = ["-H", "X-Forwarded-Proto: https", "-H", "X-Forwarded-For: 198.51.100.1, 203.0.113.9"];
    const client = async (): Promise<string | undefined> =>
      (await doors.opened(A, `http://${NAME}/`, ...proxied)).headers["x-forwarded-for"];
    expect(await client()).toBe(visitorAddress());
    await a.sigterm();
    await a.start(["--set", `door.trust=["${visitorAddress()}"]`]);
    await expect.poll(client).toBe("203.0.113.9");
  });

  it("warns of members that refuse the door, or that it can't reach", async () => {
    await a.must("sandbox", "update", "--ingress", "none", "web-1");
    await a.must("run", "-d", "--name", "web-2", "--service", "web", "--", process.execPath, SITE, "web-2", "5000", "127.0.0.1");
    const warnings = async (): Promise<string[]> => (await a.json("service", "inspect", "web"))[0].Warnings;
    await expect
      .poll(warnings)
      .toEqual([
        expect.stringContaining("sandbox web-1 blocks the front door (--ingress): allow the client door on port 5000."),
        expect.stringContaining("sandbox web-2 listens on port 5000, but only on its loopback interface"),
      ]);
    await a.must("rm", "-f", "web-2");
    await a.must("sandbox", "update", "--ingress", "door:5000", "web-1");
    expect([await warnings(), (await doors.opened(A, SHOP)).member]).toEqual([[], "web-1"]);
  });

  it("says what the authority has refused, and asks again only when told to", async () => {
    await doors.point("far.example.com", addressOf(77));
    await a.must("service", "update", "--domain-add", "far.example.com", "web");
    const problem = async (): Promise<string | undefined> => (await domainRow(a, "far.example.com"))?.Problem;
    await expect.poll(problem, { timeout: 30_000 }).toContain(`far.example.com resolves to ${addressOf(77)}, which isn't this host`);
    expect(doors.orders).toBe(1);
    await a.sigterm();
    await a.start(["--set", "acme.check=false"]);
    await expect.poll(problem, { timeout: 60_000 }).toMatch(/didn't issue a certificate: .*far\.example\.com.*\. Weft retries at \d{4}/);
    await doors.point("far.example.com", A);
    await crash(a);
    await a.start();
    expect([doors.orders, await a.must("status")]).toEqual([2, expect.stringContaining("domain far.example.com: ")]);
    await a.must("domain", "renew", "far.example.com");
    await doors.opened(A, "https://far.example.com");
    await a.must("service", "update", "--domain-rm", "far.example.com", "web");
  });

  it("keeps the old Caddy if the new one doesn't start", async () => {
    const broken = join(doors.folder, "broken");
    writeFileSync(broken, '#!/bin/sh\n[ "$1" = version ] && echo v2.99.0 || { echo it is broken; exit 1; }\n', { mode: 0o755 });
    doors.installCaddy(0, broken);
    await expect.poll(() => a.must("status"), { timeout: 20_000 }).toContain("`weft logs door-a-2` shows why");
    expect(await a.must("logs", "door-a-2")).toContain("it is broken");
    await a.must("service", "update", "--domain-add", `${NAME}/new,port=5001,h2c`, "web");
    await a.must("sandbox", "update", "--no-ingress", "web-1");
    expect((await doors.visit(A, `${SHOP}/new`)).httpVersion).toBe("2.0");
    doors.installCaddy(0);
    await serving(a, "door", "door-a-2");
  });
});

describe("in a cluster", () => {
  it("the founder keeps its certificates and its authority", async () => {
    const orders = doors.orders;
    await a.must("cluster", "init");
    await b.must("cluster", "join", "--token", await a.must("cluster", "token", "worker", "-q"), A);
    expect((await doors.opened(B, WIKI, "--cacert", root)).member).toBe("web-1");
    expect((await doors.visit("fd79::2", SHOP)).headers["x-forwarded-for"]).toBe("fd79::100");
    expect(doors.orders).toBe(orders);
    await expect.poll(async () => (await a.json("status")).Warnings, { timeout: 60_000 }).toEqual([]);
  });

  it("both hosts say why a domain fails whose member is on one of them", async () => {
    const states = async () => await Promise.all([a, b].map((one) => domainRow(one, "far.internal")));
    const agree = (Open: boolean, Problem: unknown): Promise<void> =>
      expect.poll(states, { timeout: 30_000 }).toMatchObject([a, b].map(() => ({ Open, Unchecked: false, Problem })));
    await a.must("service", "create", "--network", "shop", "--domain", "far.internal", "far");
    await eventually("b has the service", async () => (await b.must("service", "ls")).includes("far"));
    await startMember(b, "far-1", "far");
    const advice = "service update --domain-add far.internal,port=5000 far";
    await agree(false, expect.stringMatching(/^sandbox far-1 listens on ports 5000 and 5001, not on 80: .* port=5000 or port=5001/));
    // The member counted as starting until its host had looked, so requests are held at first.
    const status = (): Promise<string> => doors.status(A, "https://far.internal/", "-k", "--max-time", "2").catch(() => "held");
    await expect.poll(status, { timeout: 45_000 }).toMatch(/^502/);
    await a.must("service", "update", "--sleep", "1s", "far");
    await agree(false, expect.stringContaining("far-1 wasn't listening on port 80 when it went to sleep"));
    await a.must("service", "update", "--no-sleep", "far");
    await a.must(...advice.split(" "));
    await doors.opened(A, "https://far.internal/", "-k");
    await agree(true, "");
    await b.must("sandbox", "update", "--ingress", "none", "far-1");
    await agree(false, expect.stringContaining("far-1 blocks the front door"));
    await b.must("rm", "-f", "far-1");
    await a.must("service", "rm", "far");
  });

  it("a sandbox whose host is down is named as such, and its domain is closed", async () => {
    await a.must("service", "create", "--network", "shop", "--domain", "far.internal,port=5000", "far");
    await eventually("b has the service", async () => (await b.must("service", "ls")).includes("far"));
    await startMember(b, "far-1", "far");
    await doors.opened(A, "https://far.internal/", "-k");
    const explained = async () => JSON.parse((await a.cli(["policy", "explain", "--format", "json", "web-1", "far-1:5000"])).stdout);
    const call = async () => (await a.cli(["exec", "web-1", "--", "curl", "-sf", "-m", "2", "--noproxy", "*", "far-1:5000"])).code;
    expect([await call(), (await explained()).Cause]).toEqual([0, ""]);
    await doors.cluster.link.ip("link set port1 down");
    const down = { Cause: "no answer", Diagnosis: "far-1 is on host b, which is down, or can't be reached from here" };
    await expect.poll(explained, { timeout: 60_000 }).toMatchObject(down);
    expect(await call()).not.toBe(0);
    expect(await domainRow(a, "far.internal")).toMatchObject({
      Open: false,
      Problem: "service far has no serving member: far-1 is unreachable",
    });
    await doors.cluster.link.ip("link set port1 up");
    await expect.poll(explained, { timeout: 60_000 }).toMatchObject({ Cause: "" });
    await expect.poll(call, { timeout: 30_000 }).toBe(0);
    await b.must("rm", "-f", "far-1");
    await a.must("service", "rm", "far");
  });

  it("a host without a door knows of the firewall before the door", async () => {
    const rule = "add table ip other; add chain ip other drops { type filter hook forward priority 0; policy drop; }";
    await a.host.must(["nft", `${rule}; ${rule.replaceAll(" ip ", " ip6 ")}`]);
    await expect.poll(() => a.must("status"), { timeout: 30_000 }).toContain("firewall");
    const closed = { Open: false, Problem: expect.stringMatching(/^host a: .*firewall/) };
    await expect.poll(() => domainRow(b, NAME), { timeout: 30_000 }).toMatchObject(closed);
    await a.host.must(["nft", "delete table ip other; delete table ip6 other"]);
    await expect.poll(() => diagnosed(a, ...BLOCKED), { timeout: 30_000 }).toEqual([]);
    await expect.poll(() => domainRow(b, NAME), { timeout: 30_000 }).toMatchObject({ Open: true });
  });

  it("all hosts speak HTTP/3", async () => {
    const curl = [...(await withPartner("visitors", "newest")), "curl", "-sS", "--noproxy", "*", "--http3-only", "--cacert", doors.issuer];
    for (const address of [A, B, "fd79::2"]) {
      const argv = [
        ...curl,
        "--connect-to",
        `::${bracketed(address)}:`,
        "-o",
        "/dev/null",
        "-w",
        "%{http_version} %{http_code},",
        `${SHOP}/[1-100]`,
      ];
      expect(await doors.cluster.link.must(argv)).toBe("3 200,".repeat(100));
    }
  });

  it("certificates survive a new key of the cluster", async () => {
    const [cert, key] = await selfSigned(doors.folder, "mine", "DNS:own.example.com");
    await a.must("domain", "cert", "--cert", cert, "--key", key);
    await a.must("service", "update", "--domain-add", "own.example.com", "web");
    const orders = doors.orders;
    await a.must("cluster", "ca", "--rotate");
    await crash(a, "door-a");
    await a.start();
    await doors.opened(B, "https://own.example.com", "--cacert", cert);
    await a.must("service", "update", "--domain-add", "later.internal", "web");
    await doors.opened(B, "https://later.internal", "--cacert", root);
    expect(doors.orders).toBe(orders);
  });

  it("a worker's door opens after a crash while no manager answers", async () => {
    expect((await a.cli(["node", "update", "--door", "on", "b"])).stderr).toContain("domains need Caddy 2.8 or newer on host b");
    doors.installCaddy(1);
    await serving(b, "door", "door-a", "door-b");
    expect((await b.cli(["domain", "renew", "--all"])).stderr).toContain("certificates can't be changed here");
    await startMember(b, "web-3", "web");
    await serving(b, "web", "web-1", "web-3");
    await crash(a);
    await crash(b, "door-b");
    await b.start();
    expect((await doors.opened(B, SHOP)).member).toBe("web-3");
    await a.start();
  });

  it("a host that leaves has no door and no keys, and the administrator is told what it knew", async () => {
    await b.must("rm", "-f", "web-3");
    expect((await a.cli(["node", "update", "--door", "off", "b"])).stderr).toContain(
      "host b had the private keys of the domains' certificates",
    );
    await a.must("node", "update", "--door", "on", "b");
    await eventually("b has a door again", async () => /door-b.* serving/.test(await b.must("service", "ps", "door")));
    await b.must("cluster", "leave");
    await expect.poll(() => b.must("sandbox", "ls", "-aq")).toBe("");
    expect([await b.must("domain", "cert", "-q"), (await doors.curl(B, SHOP)).code]).toEqual(["", 7]);
    await doors.opened(A, SHOP);
  });
});
