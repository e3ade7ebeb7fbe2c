// Domains in set-ups that differ from the usual one: members that are picky or speak HTTPS, proxies in front, and other ports.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { bracketed } from "../../src/net/text.ts";
import { type Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, domainRow, SITE, selfSigned, serving, startMember, startPicky, visitorAddress } from "../support/domains/door-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, join as joinCluster } from "../support/topologies/cluster-hosts.ts";

const [A, B] = [0, 1].map(addressOf) as [string, string];

const HIDDEN = /^403 .*door\.trust/;

const lab = new Lab();
let doors: DoorHosts;
let a: Daemon;

beforeAll(async () => {
  doors = await DoorHosts.start(lab, 2, { withCaddy: [0] });
  a = doors.daemons[0]!;
  await a.must("network", "create", "shop");
  await a.must("service", "create", "--network", "shop", "--domain", "first.internal,port=5000", "web");
  await startMember(a, "web-1", "web");
});
afterAll(() => lab.dispose());

async function restart(settings: Readonly<Record<string, unknown>>): Promise<void> {
  await a.sigterm();
  await a.start(Object.entries(settings).flatMap(([name, value]) => ["--set", `${name}=${JSON.stringify(value)}`]));
}

const addDomain = (names: string): Promise<string> =>
  a.must("service", "update", "--domain-add", names.replace(/\S+/g, "$&,port=5000"), "web");

/** The client that the member is told of, if a program on a host claims one. Undefined: it is refused. */
async function claimedAt(place: string, host = a.host): Promise<string | undefined> {
  const headers = ["Host: first.internal", "X-Forwarded-Proto: https", "X-Forwarded-For: 10.7.7.7"].flatMap((one) => ["-H", one]);
  const { code, stdout } = await host.execute(["curl", "-sf", "-m", "5", "--noproxy", "*", ...headers, `http://${place}/`]);
  return code === 0 ? JSON.parse(stdout).headers["x-forwarded-for"] : undefined;
}

describe("members", () => {
  const create = (...words: string[]): Promise<string> => a.must("service", "create", "--network", "shop", ...words);
  const members = (service: string): Promise<string> => a.must("service", "ps", "--no-trunc", service);
  afterAll(async () => {
    await a.must("rm", "-f", "app-1", "box-1", "nas-1");
    await a.must("service", "rm", "app", "box", "nas");
  });

  it("are checked with the domain's name from the moment that they have one", async () => {
    await create("--health", "http:5000/ready", "--health-interval", "200ms", "app");
    await startPicky(a, "app", "app.internal", "5000");
    await expect.poll(() => members("app")).toContain("status 400");
    await a.must("service", "update", "--domain-add", "app.internal", "app");
    await serving(a, "app", "app-1");
  });

  it("don't pass the check with a redirect to HTTPS", async () => {
    await a.must("service", "update", "--health", "http:5000/starting", "app");
    await expect.poll(() => members("app")).toContain("status 503 for app.internal");
  });

  it("that speak plain HTTP are told from those that speak HTTPS", async () => {
    await a.must("service", "update", "--health", "http:5000/ready", "--domain-add", "app.internal,https", "app");
    await expect.poll(() => members("app")).toContain("remove the option https from the domain");
    await a.must("service", "update", "--domain-add", "app.internal", "app");
    await serving(a, "app", "app-1");
  });

  it("that speak HTTPS without the option cause a warning, whose command helps", async () => {
    await create("--domain", "nas.internal,port=8443", "nas");
    await startPicky(a, "nas", "nas.internal", "8443", ...(await selfSigned(doors.folder, "nas", "DNS:nas")));
    const warning = "sandbox nas-1 speaks HTTPS at port 8443: run `weft service update --domain-add nas.internal,port=8443,https nas`";
    await expect.poll(() => domainRow(a, "nas.internal")).toMatchObject({ Open: false, Problem: warning });
    expect([(await a.json("service", "inspect", "nas"))[0].Warnings, await doors.status(A, "https://nas.internal/", "-k")]).toEqual([
      [warning],
      "502 This site isn't available at the moment. Please try again later.",
    ]);
    await a.must("service", "update", "--domain-add", "nas.internal,port=8443,https", "nas");
    await doors.opened(A, "https://nas.internal/", "-k");
    expect((await domainRow(a, "nas.internal"))?.Open).toBe(true);
    await a.must("service", "update", "--domain-add", "first.internal,port=5000,https", "web");
    await expect.poll(() => a.must("service", "inspect", "web")).toContain("web-1 speaks plain HTTP at port 5000");
    await addDomain("first.internal");
  });

  it("that speak HTTPS get each name in handshake and request, also for uploads and websockets", async () => {
    await create("--domain", "box.internal,https other.internal,https *.box.internal,https", "box");
    await startPicky(a, "box", "box.internal", "443", ...(await selfSigned(doors.folder, "box", "DNS:unifi")));
    const upgrade = ["--http1.1", "-H", "Connection: Upgrade", "-H", "Upgrade: websocket"];
    for (const host of ["box.internal", "other.internal", "a.box.internal", "b.box.internal"]) {
      for (const more of [[], ["-d", "1"]])
        expect(await doors.opened(A, `https://${host}/`, "-k", ...more)).toMatchObject({ servername: host, headers: { host } });
      expect(await doors.status(A, `https://${host}/`, "-k", ...upgrade)).toBe("101");
    }
  });
});

describe("certificates", () => {
  it("for reserved endings come from Weft's authority, unless the settings name the ending", async () => {
    await addDomain("nas.lan nas.home.arpa *.dev.test");
    const root = join(doors.folder, "weft.crt");
    writeFileSync(root, await a.must("domain", "ca"));
    for (const name of ["nas.lan", "nas.home.arpa", "a.dev.test"]) await doors.opened(A, `https://${name}/`, "--cacert", root);
    expect(doors.orders).toBe(0);
    await doors.point("nas.lan", A);
    await restart({ "acme.endings": ["lan"] });
    await doors.opened(A, "https://nas.lan/");
  });

  it("that overlap are shown as `domain ls` says", async () => {
    const names = ["app.own.org", "other.org", "*.own.org", "exact.own.org"];
    await addDomain(names.join(" "));
    const shown = async (name: string): Promise<string | undefined> =>
      /Issuer:.*?O ?= ?(\w+)/.exec((await doors.curl(A, `https://${name}/`, "-ko", "/dev/null", "-w", "%{certs}")).stdout)?.[1];
    for (const [file, ...has] of [
      ["old", "app.own.org", "any.own.org", "other.org"],
      ["wide", "*.own.org"],
      ["last", "exact.own.org"],
    ]) {
      const [cert, key] = await selfSigned(doors.folder, file!, ...has.map((name) => `DNS:${name}`));
      await a.must("domain", "cert", "--cert", cert, "--key", key);
    }
    const listed = await Promise.all(names.map(async (name) => (await domainRow(a, name))?.Issuer));
    expect(listed).toEqual(["wide", "old", "wide", "last"]);
    expect(await Promise.all(names.map((name) => shown(name.replace("*", "any"))))).toEqual(listed);
  });
});

describe("a proxy in front", () => {
  it("that leads everything to HTTPS is named as the reason, and passes on the challenge once it is trusted", async () => {
    const [cert, key] = await selfSigned(doors.folder, "cdn", "DNS:cdn.example.com");
    const file = join(doors.folder, "Caddyfile");
    const transport = "transport http {\ntls_insecure_skip_verify\ntls_server_name cdn.example.com\n}";
    const secure = `tls ${cert} ${key}\nreverse_proxy https://${bracketed(A)} {\nheader_up Host {host}\n${transport}\n}`;
    const plain = "redir https://{host}{uri} 301";
    writeFileSync(
      file,
      `{\nadmin off\nauto_https off\n}\nhttp://cdn.example.com {\n${plain}\n}\nhttps://cdn.example.com {\n${secure}\n}\n`,
    );
    const env = { XDG_DATA_HOME: doors.folder, XDG_CONFIG_HOME: doors.folder, no_proxy: "*", NO_PROXY: "*" };
    const proxy = lab.background(doors.cluster.link, [join(doors.programs, "caddy"), "run", "--config", file], env);
    await doors.point("cdn.example.com", visitorAddress());
    await addDomain("cdn.example.com");
    const problem = async (): Promise<string | undefined> => (await domainRow(a, "cdn.example.com"))?.Problem;
    await expect.poll(problem).toContain("redirects the challenge for cdn.example.com to HTTPS");
    await restart({ "door.trust": [visitorAddress()] });
    await doors.opened(A, "https://cdn.example.com/");
    await proxy.end();
  });

  it("needs no name in its handshake if it is trusted, and others get no certificate without one", async () => {
    const url = [`https://${bracketed(A)}/`, "-k", "-H", "Host: first.internal", "-H", "X-Forwarded-For: 10.7.7.7"] as const;
    expect((await doors.visit(A, ...url)).member).toBe("web-1");
    expect((await a.host.execute(["curl", "-sS", "--noproxy", "*", ...url])).stderr).toContain("alert");
  });

  it("on the host itself is believed if the list has a loopback address, and visitors aren't", async () => {
    expect(await claimedAt("127.0.0.1")).toBeUndefined();
    await restart({ "door.trust": ["127.0.0.1", "::1"] });
    await expect.poll(() => claimedAt("127.0.0.1")).toBe("10.7.7.7");
    expect(await claimedAt("[::1]")).toBe("10.7.7.7");
    expect(await doors.status(A, "https://first.internal/", "-k", "-H", "X-Forwarded-For: 10.7.7.7")).toMatch(HIDDEN);
  });
});

describe("the door's ports", () => {
  const OTHER = { "door.httpPort": 8080, "door.httpsPort": 8443 };

  it("move with the settings, and leave the usual ones to another server", async () => {
    await restart(OTHER);
    await doors.opened(A, "https://first.internal:8443/", "-k");
    const other = lab.background(a.host, [process.execPath, SITE, "other", "80"]);
    expect((await doors.opened(A, "http://first.internal/")).member).toBe("other");
    expect(await doors.status(A, "http://first.internal:8080/a")).toBe("308 https://first.internal:8443/a");
    expect(await doors.status(A, "http://first.internal:8080/a", "-H", "Host: first.internal")).toBe("308 https://first.internal/a");
    await restart({});
    await expect.poll(() => a.must("status")).toMatch(/front door can't be set up: .*already in use/);
    await other.end();
    await doors.opened(A, "https://first.internal/", "-k");
  });

  it("can be at loopback only", async () => {
    await restart({ ...OTHER, "door.addresses": ["127.0.0.1"], "door.trust": ["127.0.0.1"] });
    await expect.poll(() => claimedAt("127.0.0.1:8080")).toBe("10.7.7.7");
    for (const port of [443, 8443]) expect((await doors.curl(A, `https://first.internal:${port}/`, "-k")).code).not.toBe(0);
  });

  it("stay if the address isn't the host's", async () => {
    await restart({ "door.addresses": [B], "door.trust": ["127.0.0.1"] });
    await expect.poll(() => a.must("status")).toContain(`the setting door.addresses has ${B}: use addresses of this host`);
    expect(await claimedAt("127.0.0.1:8080")).toBeDefined();
    await restart({ "door.trust": ["127.0.0.1"] });
    await doors.opened(A, "https://first.internal/", "-k");
  });
});

describe("a second server", () => {
  it("passes on the cluster's domains, and that of a bridge once its service has moved", async () => {
    await joinCluster(doors.cluster);
    await a.must("network", "create", "-d", "overlay", "wide");
    await a.must("service", "create", "--network", "wide", "--domain", "blog.internal,port=5000", "blog");
    await startMember(a, "blog-1", "blog");
    for (const address of [A, B]) await doors.opened(address, "https://blog.internal/", "-k");
    await doors.opened(A, "https://first.internal/", "-k");
    expect((await doors.curl(B, "https://first.internal/", "-k")).code).not.toBe(0);
    await doors.point("own.example.com", A);
    await doors.point("all.example.com", A, B);
    await addDomain("own.example.com");
    await a.must("service", "update", "--domain-add", "all.example.com,port=5000", "blog");
    for (const address of [A, B]) await doors.opened(address, "https://all.example.com/");
    await doors.opened(A, "https://own.example.com/");
    // This host's own door serves both kinds of domain.
    await expect.poll(() => claimedAt("127.0.0.1")).toBe("10.7.7.7");
    for (const address of [A, B])
      expect(await doors.status(address, "https://blog.internal/", "-k", "-H", "X-Forwarded-For: 10.7.7.7")).toMatch(HIDDEN);
    const orders = doors.orders;
    expect(await doors.daemons[1]!.must("domain", "cert")).not.toContain("own.example.com");
    await a.must("service", "update", "--network-add", "wide", "--network-rm", "shop", "web");
    await a.must("network", "connect", "wide", "web-1");
    await doors.opened(B, "https://first.internal/", "-k");
    await doors.opened(B, "https://own.example.com/");
    expect(doors.orders).toBe(orders);
    await eventually("its own door is gone", async () => !(await a.must("network", "ls")).includes("host-doors"));
  });

  it("changes nothing for a tunnel on the first", async () => {
    await expect.poll(() => claimedAt("127.0.0.1")).toBe("10.7.7.7");
    expect(await doors.status(B, "https://first.internal/", "-k", "-H", "X-Forwarded-For: 10.7.7.7")).toMatch(HIDDEN);
  });

  it("has a tunnel whose visitors are refused, until the door's host trusts it", async () => {
    const { host } = doors.daemons[1]!;
    expect(await claimedAt("127.0.0.1", host)).toBeUndefined();
    expect(await a.must("status")).toContain(`add "${B}" to the setting door.trust`);
    await restart({ "door.trust": [B] });
    await expect.poll(() => claimedAt("127.0.0.1", host), { timeout: 30_000 }).toBe("10.7.7.7");
  });
});
