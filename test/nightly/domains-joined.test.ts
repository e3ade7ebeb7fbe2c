// Front doors when servers join a cluster: a is the manager, b brings sites of its own, and c is a worker without any.
// @needs partner:door:newest

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, domainRow, pidOf, type Seen, SITE, startMember } from "../support/domains/door-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { diagnosed, warningsOn } from "../support/status.ts";
import { addressOf, init } from "../support/topologies/cluster-hosts.ts";

const A = addressOf(0);
const B = addressOf(1);
const C = addressOf(2);
const PUBLIC = "shop.example.com";
const LAN = "git.example.com";
const ONE = "one.internal";
const TWO = "two.internal";
const SITES = [PUBLIC, LAN, ONE, TWO];
const BLOG = "blog.example.com";
const NOTES = "notes.internal";
const SOON = { timeout: 90_000 };

const lab = new Lab();
let doors: DoorHosts;
let a: Daemon;
let b: Daemon;
let c: Daemon;
let clustersRoot = "";
let rootOfB = "";
let joinOfB = "";
let callers = 0;

async function createSite(daemon: Daemon, network: string, name: string, domains: readonly string[], ...flags: string[]): Promise<void> {
  await eventually("the host has the network", async () => (await daemon.must("network", "ls")).includes(network));
  const words = domains.map((domain) => `${domain},port=5000`).join(" ");
  await (network === "apps" ? a : daemon).must("service", "create", "--network", network, "--domain", words, name);
  await eventually("the host has the service", async () => (await daemon.must("service", "ls")).includes(name));
  await startMember(daemon, `${name}-1`, name, ...flags);
}

async function saveRoot(daemon: Daemon, file: string): Promise<string> {
  const path = join(doors.folder, file);
  writeFileSync(path, await daemon.must("domain", "ca"));
  return path;
}

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 3);
  [a, b, c] = doors.daemons as [Daemon, Daemon, Daemon];
  for (const name of SITES) await doors.point(name, A);
  await doors.point(BLOG, B);
  await b.must("network", "create", "before");
  await createSite(b, "before", "old", [BLOG, NOTES]);
  rootOfB = await saveRoot(b, "b.crt");
  await doors.opened(B, `https://${BLOG}`);
  await init(a);
  const token = await a.must("cluster", "token", "worker", "--deploy", "-q");
  joinOfB = (await b.cli(["cluster", "join", "--token", token, A])).stderr;
  await c.must("cluster", "join", "--token", token, A);
  await a.must("network", "create", "-d", "overlay", "--opt", "encrypted", "apps");
  await createSite(a, "apps", "web", [PUBLIC, `${LAN},from=lan`, ONE, TWO, "*.wild.internal"]);
  clustersRoot = await saveRoot(a, "a.crt");
  for (const name of SITES) await doors.opened(C, `https://${name}`, "-k");
  for (const daemon of doors.daemons) await daemon.must("network", "create", "--ipv6", "plain");
}, 300_000);
afterAll(() => lab.dispose());

async function caller(daemon: Daemon, list: string): Promise<string> {
  const name = `caller-${callers++}`;
  await daemon.must("sandbox", "create", "--network", "plain", "--egress", list, name);
  return name;
}

async function call(daemon: Daemon, sandbox: string, name: string, ...flags: readonly string[]): Promise<string> {
  const curl = ["curl", "-sk", "--noproxy", "*", "--max-time", "10", ...flags, `https://${name}/`];
  return (await daemon.cli(["sandbox", "exec", sandbox, "--", ...curl])).stdout;
}

/** The status of each site at the address of `through`. */
async function statuses(daemon: Daemon, sandbox: string, through: string, ...flags: readonly string[]): Promise<number[]> {
  const all = ["-o", "/dev/null", "-w", "%{http_code}", "--connect-to", `::${through}:`, ...flags];
  const codes: number[] = [];
  for (const name of SITES) codes.push(Number(await call(daemon, sandbox, name, ...all)));
  return codes;
}

describe.each([
  ["the manager", 0],
  ["a worker with its own door", 1],
  ["a worker without a door", 2],
])("an allowlist on %s", (_, index) => {
  it.each([
    [ONE, [200, 403, 200, 403]],
    [LAN, [200, 200, 403, 403]],
    [PUBLIC, [200, 403, 403, 403]],
  ])("opens %s, and no other private site", async (name, expected) => {
    const daemon = doors.daemons[index]!;
    const sandbox = await caller(daemon, `${name}:443`);
    expect(await statuses(daemon, sandbox, name)).toEqual(expected);
    const explained = await daemon.cli(["policy", "explain", sandbox, `${name}:443`]);
    expect(explained.stdout).toMatch(/^allowed/);
  });
});

describe("an allowlist", () => {
  it.each([A, C, "fd79::3"])("opens a name below a wildcard at %s, where the site sees the worker's address", async (address) => {
    const name = `at${callers}.wild.internal`;
    await doors.point(name, address);
    const sandbox = await caller(c, `${name}:443`);
    const seen = JSON.parse(await call(c, sandbox, name)) as Seen;
    expect([C, "fd79::3"]).toContain(seen.headers["x-real-ip"]);
    expect(await statuses(c, sandbox, name)).toEqual([200, 403, 403, 403]);
  });

  it("holds over IPv6, and after the daemons have restarted", async () => {
    const sandbox = await caller(a, `${ONE}:443`);
    const far = await caller(c, `${ONE}:443`);
    expect(await statuses(c, far, ONE)).toEqual([200, 403, 200, 403]);
    for (const daemon of [a, c]) {
      await daemon.sigterm();
      await daemon.start();
    }
    expect(await statuses(a, sandbox, ONE, "-6")).toEqual([200, 403, 200, 403]);
    await doors.opened(C, `https://${PUBLIC}`);
    expect(await statuses(c, far, ONE)).toEqual([200, 403, 200, 403]);
  });
});

describe("a server that has brought its sites", () => {
  const isServed = async (): Promise<void> => {
    expect((await doors.opened(B, `https://${BLOG}`)).member).toBe("new-1");
    expect((await doors.opened(B, `https://${NOTES}`, "--cacert", rootOfB)).member).toBe("new-1");
  };

  it("is told what changes", () => {
    expect(joinOfB).toContain(`this host keeps its own front door for ${BLOG}`);
    expect(joinOfB).toContain(`this host keeps its CA for ${NOTES}`);
  });

  it("gives no other host an entrance to them while they are host-only", async () => {
    expect(await doors.status(A, `http://${BLOG}/`)).toMatch(/^404/);
  });

  it("keeps its CA when they move to the cluster's network, and lets the cluster get a certificate too", async () => {
    await b.must("rm", "-f", "old-1");
    await b.must("service", "rm", "old");
    await eventually("its door is gone", async () => !(await b.must("network", "ls")).includes("host-doors"));
    await createSite(b, "apps", "new", [BLOG, NOTES], "--ingress", "door");
    await isServed();
    await doors.opened(A, `https://${BLOG}`);
    await doors.opened(A, `https://${NOTES}`, "--cacert", clustersRoot);
    expect(await warningsOn(a)).toEqual([]);
  });

  it("sends no visitor to a replica that refuses its door", async () => {
    await startMember(a, "new-2", "new", "--ingress", "door");
    await eventually("b knows the replica", async () => /new-2.* serving/.test(await b.must("service", "ps", "new")));
    for (let visit = 0; visit < 10; visit++) expect((await doors.visit(B, `https://${BLOG}`, "-d", "x")).member).toBe("new-1");
    await a.must("rm", "-f", "new-2");
  });

  it("serves them without a manager, also after a power cut", async () => {
    await doors.cluster.link.ip("link set port0 down");
    await isServed();
    const pid = await pidOf(b, "host-door-b");
    await b.killWeft();
    process.kill(pid, "SIGKILL");
    await b.start();
    await isServed();
    await doors.cluster.link.ip("link set port0 up");
    await doors.opened(A, `https://${BLOG}`);
  });

  it("keeps its CA when it gets the cluster's keys, as the advice says", async () => {
    expect((await doors.curl(B, `https://${PUBLIC}`)).code).not.toBe(0);
    expect(joinOfB).toContain("`weft node update --door on b`");
    await a.must("node", "update", "--door", "on", "b");
    await doors.opened(B, `https://${PUBLIC}`);
    await doors.opened(B, `https://${ONE}`, "--cacert", clustersRoot);
    await isServed();
  });

  it("leaves them to the cluster with --door off", async () => {
    await a.must("node", "update", "--door", "off", "b");
    await doors.opened(B, `https://${NOTES}`, "--cacert", clustersRoot);
  });
});

describe("a host-only domain on a worker", () => {
  const TV = "tv.example.com";
  const HOME = "ha.example.com";

  it("says that DNS leads to another host, and closes nothing", async () => {
    await doors.point(TV, A);
    await doors.point(HOME, A);
    await createSite(c, "apps", "tv", [TV, "tv.internal"]);
    await doors.opened(C, `https://${TV}`);
    lab.background(c.host, [process.execPath, SITE, "ha", "8123"]);
    await c.must("service", "create", "--domain", `${HOME},to=host:8123`, "ha");
    await expect.poll(() => c.must("status"), SOON).toContain(`${HOME} resolves to ${A}, which is host a, but only this host serves`);
    for (const name of [TV, PUBLIC]) await doors.visit(C, `https://${name}`);
    await doors.visit(C, "https://tv.internal", "--cacert", clustersRoot);
  });

  it("opens when DNS leads to the worker, whose own site stays open", async () => {
    await doors.point(HOME, C);
    await expect
      .poll(async () => {
        await doors.visit(C, `https://${TV}`).catch((error: Error) => expect.soft(error.message).toBe(""));
        return (await domainRow(c, HOME))?.Open;
      }, SOON)
      .toBe(true);
    expect((await doors.opened(C, `https://${HOME}`)).member).toBe("ha");
    expect((await doors.visit(C, `https://${TV}`)).member).toBe("tv-1");
    expect(await doors.status(A, `http://${HOME}/`)).toMatch(/^404/);
    const serials = await Promise.all([a, c].map(async (daemon) => (await domainRow(daemon, TV))?.Serial));
    expect(serials[0]).not.toBe(serials[1]);
  });

  it("renews that site's certificate through the manager's door", async () => {
    const before = (await domainRow(c, TV))?.Serial;
    await c.must("domain", "renew", TV);
    await expect.poll(async () => (await domainRow(c, TV))?.Serial, SOON).not.toBe(before);
  });

  it("gets no certificate for a site that only runs elsewhere", async () => {
    expect(await domainRow(c, PUBLIC)).toMatchObject({ Serial: "", Problem: expect.stringContaining("lacks the keys") });
  });

  it("names the private site that has another CA now, until the worker gets the keys", async () => {
    expect(await c.must("status")).toMatch(/tv\.internal, or one from another CA.*`weft node update --door on c`/);
    await a.must("node", "update", "--door", "on", "c");
    await doors.opened(C, "https://tv.internal", "--cacert", clustersRoot);
    expect(await diagnosed(c, "door-lacks-keys")).toEqual([]);
  });
});
