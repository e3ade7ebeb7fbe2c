// A domain leads to a service, with HTTPS, on every host: real Caddy, pebble as the authority, and curl as the visitor. Host a is the
// manager, b a worker that runs a door when told so, and c a worker whose port 80 belongs to another program. test/nightly/domains-*.test.ts
// have the cases that take long.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import {
  DoorHosts,
  domainRow,
  pidOf,
  selfSigned,
  serving,
  startMember,
  startPicky,
  visitorAddress,
} from "../support/domains/door-hosts.ts";
import { type Background, Lab } from "../support/hosts.ts";
import { addressOf, join as joinCluster } from "../support/topologies/cluster-hosts.ts";

const SHOP = "https://shop.example.com";
const [A, B, C] = [0, 1, 2].map(addressOf) as [string, string, string];

const lab = new Lab();
let doors: DoorHosts;
let [a, b, c] = [] as unknown as [Daemon, Daemon, Daemon];

let other: Background;

async function otherServer(): Promise<Background> {
  const server = lab.background(c.host, ["python3", "-u", "-m", "http.server", "--bind", "::", "--directory", doors.pathOf(2), "80"]);
  await server.until(/Serving/);
  return server;
}

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 3, { withCaddy: [1] });
  [a, b, c] = doors.daemons as [Daemon, Daemon, Daemon];
  other = await otherServer();
  await joinCluster(doors.cluster);
  await a.must("network", "create", "-d", "overlay", "shop");
});
afterAll(() => lab.dispose());

const create = ["service", "create", "--network", "shop", "--health", "http:5000/", "--domain", "shop.example.com", "web"];
const problemOf = async (domain: string): Promise<string | undefined> => (await domainRow(b, domain))?.Problem;

it("refuses a domain until a manager has Caddy, and changes nothing", async () => {
  const before = await a.state();
  expect((await a.cli(create)).stderr).toMatch(/domains need Caddy 2\.8 or newer on this host: install it as in .*domains\.md/);
  expect(await a.state()).toBe(before);
  doors.installCaddy(0);
  expect((await a.cli(create)).stderr).toContain(
    "https://shop.example.com will be available once its certificate is issued: see `weft domain ls`",
  );
  await startMember(b, "web-1", "web");
});

it("asks for no certificate while DNS or a port is wrong, and says what is", async () => {
  await expect.poll(() => problemOf("shop.example.com")).toContain("shop.example.com has no address in DNS yet: point it to a host");
  expect(await doors.status(B, "http://shop.example.com/")).toBe("503 shop.example.com has no certificate yet");
  await doors.point("shop.example.com", A, C);
  await expect.poll(() => problemOf("shop.example.com")).toMatch(/:80 \(host c\) answers for shop\.example\.com with SimpleHTTP/);
  expect(await c.must("status")).toMatch(/port .*80.* of service door can't be opened on this host: .*address already in use/);
  expect(doors.orders).toBe(0);
});

it("leaves a port to its program when the host starts again, and Weft is faster", async () => {
  await Promise.all([other.end(), c.sigterm()]);
  await c.start();
  expect(await c.must("status")).toContain("port 80/tcp of service door can't be opened on this host: another program was using it");
  other = await otherServer();
  expect(await doors.status(C, "http://shop.example.com/")).toContain("File not found");
});

it("gets one certificate, which all hosts show", async () => {
  await doors.point("shop.example.com", A, B);
  for (const address of [A, B, C])
    expect(await doors.opened(address, `${SHOP}/cart?n=1`)).toMatchObject({ member: "web-1", url: "/cart?n=1" });
  expect(await b.must("domain", "ls")).toMatch(/^shop\.example\.com +web:5000 +Pebble.*, until \d{4}-\d\d-\d\d +open$/m);
  expect(doors.orders).toBe(1);
  expect(await doors.status(B, "http://shop.example.com/cart")).toBe(`308 ${SHOP}/cart`);
  expect((await doors.curl(B, "https://other.example.com/")).stderr).toMatch(/alert/);
});

it("tells members the visitor's address, and nothing that the visitor claims", async () => {
  const forged = ["-H", "X-Forwarded-For: 203.0.113.9", "-H", "Forwarded: for=203.0.113.9"];
  const { headers } = await doors.visit(B, SHOP, ...forged);
  expect(headers).toMatchObject({ host: "shop.example.com", "x-forwarded-for": visitorAddress(), "x-forwarded-proto": "https" });
  expect(headers.forwarded).toBeUndefined();
});

it("leads paths, other names and HTTP/2 where they belong, with certificates of all kinds", async () => {
  const [cert, key] = await selfSigned(doors.folder, "mine", "DNS:*.example.org");
  await a.must("domain", "cert", "--cert", cert, "--key", key);
  const names =
    "shop.example.com/api,port=5001,h2c wiki.internal,port=5000 *.example.org,port=5000 www.example.org,redirect=shop.example.com";
  await a.must("service", "create", "--network", "shop", "--domain", names, "api");
  await startMember(a, "api-1", "api");
  expect(await doors.opened(A, `${SHOP}/api/orders`, "-d", "12345")).toMatchObject({ member: "api-1", httpVersion: "2.0", bytes: 5 });
  expect((await doors.visit(A, `${SHOP}/apiary`)).member).toBe("web-1");
  expect((await doors.visit(A, "https://any.example.org/", "--cacert", cert)).member).toBe("api-1");
  expect(await doors.status(A, "https://www.example.org/a?b", "--cacert", cert)).toBe(`308 ${SHOP}/a?b`);
  writeFileSync(join(doors.folder, "weft.crt"), await b.must("domain", "ca"));
  expect((await doors.opened(B, "https://wiki.internal/", "--cacert", join(doors.folder, "weft.crt"))).member).toBe("api-1");
  expect(doors.orders).toBe(1);
  expect((await a.cli(["service", "update", "--domain-add", "WIKI.internal", "web"])).stderr).toContain(
    "wiki.internal already routes to service api: add a path, or run `weft service update --domain-rm wiki.internal api` first",
  );
  await a.must("service", "update", "--domain-rm", "wiki.internal", "api");
});

it("lets only those pass who have a password, or whom another service knows", async () => {
  const file = join(doors.folder, "password");
  writeFileSync(file, "sesame\n", { mode: 0o600 });
  await a.must("service", "update", "--password-add", `anna=@${file}`, "web");
  expect([await doors.status(A, SHOP), await doors.status(A, SHOP, "-u", "anna:barley")]).toEqual(["401", "401"]);
  const { headers } = await doors.visit(A, SHOP, "-u", "anna:sesame", "-H", "Remote-Groups: admins");
  expect([headers["remote-user"], headers["remote-groups"], headers.authorization]).toEqual(["anna", undefined, undefined]);
  await a.must("service", "update", "--password-rm", "anna", "--auth", "http://api.shop:5000/verify", "web");
  expect(await doors.status(A, `${SHOP}/cart?n=1`)).toBe("302 https://login.example.com/?back=/cart?n=1");
  const seen = await doors.visit(A, `${SHOP}/cart?n=1`, "-b", "in=1", "-H", "Remote-Email: boss@example.com", "-d", "123");
  expect(seen).toMatchObject({ member: "web-1", method: "POST", url: "/cart?n=1", bytes: 3, headers: { "remote-user": "bert" } });
  expect(seen.headers["remote-email"]).toBeUndefined();
  await a.must("service", "update", "--no-auth", "web");
});

it("says which restriction a domain loses when it is added again", async () => {
  const lost = "no longer has";
  const add = async (options: string): Promise<string> =>
    (await a.cli(["service", "update", "--domain-add", `shop.example.org/staff,port=5000,${options}`, "web"])).stderr;
  expect(await add("from=lan")).not.toContain(lost);
  expect(await add("from=192.0.2.0/24")).not.toContain(lost);
  expect(await add("public")).toContain(`shop.example.org/staff ${lost} from=`);
  await a.must("service", "update", "--domain-rm", "shop.example.org/staff", "web");
});

it("says where a member listens if the domain leads elsewhere", async () => {
  const { stderr } = await a.cli(["service", "update", "--domain-add", "old.example.org", "api"]);
  expect(stderr).toContain("api-1 listens on ports 5000 and 5001, not on 80: give old.example.org of service api the option port=5000 or");
  expect(await doors.status(A, "https://old.example.org/", "-k")).toBe(
    "502 This site isn't available at the moment. Please try again later.",
  );
  const status = async () => fromStatus(await a.must("status", "--format", "json"));
  await expectRemedy("port-not-listening", status, ({ remedy }) =>
    a.must("service", "update", "--domain-add", `old.example.org,${/port=\d+/.exec(remedy)![0]}`, "api"),
  );
  expect((await doors.visit(A, "https://old.example.org/", "-k")).member).toBe("api-1");
});

it("checks and reaches a member that only speaks HTTPS, and only for its name", async () => {
  await a.must("service", "create", "--network", "shop", "--health", "http:8443/ready", "--domain", "box.example.org,https", "box");
  await startPicky(a, "box", "box.example.org", "8443", ...(await selfSigned(doors.folder, "box", "DNS:unifi")));
  expect(await doors.opened(A, "https://box.example.org/ready", "-k")).toMatchObject({ servername: "box.example.org" });
  await a.must("rm", "-f", "box-1");
  await a.must("service", "rm", "box");
});

const hasKeys = ({ stateDir }: Daemon): boolean => readFileSync(join(stateDir, "store.lmdb"), "latin1").includes("doors/copy/");

it("sends no visitor to a worker that makes itself a door", async () => {
  const server = [process.execPath, "-e", "for (const port of [80, 443]) require('http').createServer((_, to) => to.end()).listen(port)"];
  await b.must("run", "-qd", "--name", "false-door", "--label", "weft.door=x", "--service", "door", "--", ...server);
  await expect.poll(() => a.must("service", "inspect", "door")).toContain("its host isn't allowed to run a front door");
  await serving(a, "door", "door-a");
  await b.must("rm", "-f", "false-door");
});

it("gives keys to a worker only when it is told to run a door", async () => {
  expect([hasKeys(b), hasKeys(c)]).toEqual([false, false]);
  await a.must("node", "update", "--door", "on", "b");
  await serving(a, "door", "door-a", "door-b");
  expect((await doors.visit(B, SHOP)).headers["x-forwarded-for"]).toBe(visitorAddress());
  expect([hasKeys(b), hasKeys(c)]).toEqual([true, false]);
});

it("runs Caddy as a user of its own, which writes no key and reaches only the services", async () => {
  expect(readFileSync(`/proc/${await pidOf(a, "door-a")}/status`, "utf8")).toMatch(
    /^Uid:\t65529\t[\s\S]*^CapEff:\t0+$[\s\S]*^NoNewPrivs:\t1/m,
  );
  const files = readdirSync(join(a.stateDir, "doors"), { recursive: true, withFileTypes: true }).filter((one) => one.isFile());
  expect(files.filter(({ parentPath, name }) => readFileSync(join(parentPath, name), "utf8").includes("PRIVATE KEY"))).toEqual([]);
  const [member] = (await a.json("service", "inspect", "web"))[0].Members[0].Addresses;
  expect((await (await a.enter("door-a")).execute(["curl", "-s", "--noproxy", "*", `http://${member}:5000/`])).code).toBe(7);
});

it("renews with a new key on request, and starts a Caddy again that has died", async () => {
  const before = await domainRow(a, "shop.example.com");
  expect(await a.must("domain", "renew", "--all")).toBe("shop.example.com");
  const { Serial } = await eventually("it is renewed", async () => {
    const row = await domainRow(b, "shop.example.com");
    return row?.Serial === before?.Serial ? undefined : row;
  });
  const killed = await pidOf(b, "door-b");
  process.kill(killed, "SIGKILL");
  await eventually("another one runs", async () => ![0, killed].includes(await pidOf(b, "door-b")));
  await serving(b, "door", "door-a", "door-b");
  expect((await doors.curl(B, SHOP, "-o", "/dev/null", "-w", "%{certs}")).stdout.toUpperCase()).toContain(Serial);
  expect(await b.must("logs", "door-b")).not.toContain('"error"');
});

it("renews when the authority asks for it", async () => {
  const { Serial } = (await domainRow(a, "shop.example.com"))!;
  const chain = await eventually("the door shows the last test's certificate", async () => {
    const { stdout } = await doors.curl(A, SHOP, "-o", "/dev/null", "-w", "%{certs}");
    return stdout.toUpperCase().includes(Serial) ? stdout : undefined;
  });
  // The old daemon mustn't begin an order that its end interrupts.
  await a.sigterm();
  await doors.demandRenewal(chain);
  await a.start();
  // After a failed question or order, the next one is a minute later.
  await expect.poll(() => domainRow(a, "shop.example.com"), { timeout: 150_000 }).not.toMatchObject({ Serial });
});

it("moves to the port in the settings", async () => {
  await a.sigterm();
  await a.start(["--set", "door.httpsPort=8443"]);
  for (const address of [A, B]) await doors.opened(address, `${SHOP}:8443/`);
});

it("ends with the last domain, and leaves the networks at once", async () => {
  expect((await a.cli(["service", "rm", "door"])).stderr).toContain("is the front door, which Weft removes with the last domain");
  await Promise.all([a.must("rm", "-f", "api-1"), b.must("rm", "-f", "web-1")]);
  await a.must("service", "rm", "web", "api");
  await a.must("network", "rm", "shop");
  for (const daemon of [a, b]) {
    await expect.poll(() => daemon.must("network", "ls", "--format", "{{.Name}}")).not.toMatch(/^doors$/m);
    expect(await daemon.must("sandbox", "ls", "-aq")).toBe("");
  }
  expect((await doors.curl(A, `${SHOP}:8443/`)).code).toBe(7);
  expect(await a.must("domain", "cert", "--format", "{{.Names}}")).toBe("*.example.org\nshop.example.com");
});
