// Who counts as the client behind proxies, with a real Caddy on one host. curl plays each proxy, with its address and headers.

import { chmodSync, copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { GUESSES_MAX } from "../../../src/doors/routes/guesses.ts";
import { bracketed, isIpv6 } from "../../../src/net/text.ts";
import { Daemon, eventually } from "../daemon.ts";
import { expectRemedy, fromStatus, type Shown } from "../diagnostics.ts";
import { type Host, Lab } from "../hosts.ts";
import { wording } from "../wording.ts";
import { type Seen, selfSigned, startMember } from "./door-hosts.ts";

const [DOOR, DOOR_6] = ["10.79.0.1", "2001:db8:1::1"];
/** The addresses of the machine outside. Only the first two are on the host's link. */
const AT = {
  lan: "10.79.0.2",
  lan6: "2001:db8:1::2",
  proxy: "10.80.0.1",
  proxy6: "fd80::1",
  inProxySubnet: "10.81.0.7",
  balancer: "192.0.2.80",
  cdn: "203.0.113.9",
  cdn6: "2001:db8:cf::9",
  office: "198.51.100.200",
};
const [STRANGER, STRANGER_6, CUSTOMER, CUSTOMER_6] = ["198.51.100.7", "2001:db8:9::7", "203.0.113.103", "2001:db8:cf::103"];
const TRUST = [AT.proxy, AT.proxy6, "10.81.0.0/24", AT.balancer, "203.0.113.0/24", "2001:db8:cf::/48"];
const PASSWORD = "anna:$2y$04$xUukltMDTWyICo1gQNhETOVB6thPIk5w.vgpS3M4zB1YUy78LV6Xq";
/** A private name, `from=lan`, and a list with the LAN's subnets and the office. */
const RESTRICTED = ["shop.internal", "lan.example.org", "listed.example.org"];
const DEVELOPERS = ["shop.localhost", "shop.test"];
const [OPEN, CLOSED] = [200, 403].map((status) => RESTRICTED.map(() => status)) as [number[], number[]];
const CURL = ["curl", "-sSkg", "--noproxy", "*", "--max-time", "30", "-w", "\n%{http_code}"];

/** Runs curl with these arguments somewhere, and returns its output. */
type Caller = (flags: readonly string[]) => Promise<{ readonly stdout: string }>;

const forwarding = (...entries: readonly string[]): string[] => ["-H", `X-Forwarded-For: ${entries.join(", ")}`];
const to = (address: string): string[] => ["--connect-to", `::${bracketed(address)}:`];

async function ask(caller: Caller, name: string, flags: readonly string[] = []): Promise<{ status: number; body: string }> {
  const output = (await caller([...flags, `https://${name}/`])).stdout.trimEnd();
  const at = output.lastIndexOf("\n");
  return { status: Number(output.slice(at + 1)), body: output.slice(0, at) };
}

const statuses = (caller: Caller, flags: readonly string[] = []): Promise<number[]> =>
  Promise.all(RESTRICTED.map(async (name) => (await ask(caller, name, flags)).status));

/** The address that a public site is told. */
const clientOf = async (caller: Caller, flags: readonly string[]): Promise<string | undefined> =>
  (JSON.parse((await ask(caller, "open.example.org", flags)).body) as Seen).headers["x-forwarded-for"];

/** `caddy` returns the program's path. */
export function testProxies(caddy: () => Promise<string>): void {
  const lab = new Lab();
  let daemon: Daemon;
  let outside: Host;

  const from =
    (address: string): Caller =>
    (flags) =>
      outside.execute([...CURL, "--interface", address, ...to(isIpv6(address) ? DOOR_6 : DOOR), ...flags]);
  const onHost =
    (target: string): Caller =>
    (flags) =>
      daemon.host.execute([...CURL, ...to(target), ...flags]);
  const inSandbox =
    (name: string, target: string, ...more: readonly string[]): Caller =>
    (flags) =>
      daemon.cli(["sandbox", "exec", name, "--", ...CURL, ...more, ...to(target), ...flags]);
  const warnings = async (): Promise<Shown[]> => fromStatus(await daemon.must("status", "--format", "json"));

  async function restart(trust: readonly string[], privateClients: readonly string[] = ["local"], httpsPort = 443): Promise<void> {
    await daemon.sigterm();
    const [proxies, visitors] = [trust, privateClients].map((words) => JSON.stringify(words));
    await daemon.start(["--set", `door.trust=${proxies}`, "--set", `door.private=${visitors}`, "--set", `door.httpsPort=${httpsPort}`]);
    // A change of a domain returns when the door has the whole configuration.
    await daemon.must("service", "update", "--domain-add", "open.example.org,port=5000", "shop");
  }

  beforeAll(async () => {
    const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-proxies-`));
    lab.defer(() => rmSync(folder, { recursive: true }));
    chmodSync(folder, 0o755);
    copyFileSync(await caddy(), join(folder, "caddy"));
    const host = await lab.host("a");
    outside = await lab.host("outside");
    await lab.wire([host, "up0", `${DOOR}/24`, `${DOOR_6}/64`], [outside, "down0", `${AT.lan}/24`, `${AT.lan6}/64`]);
    for (const address of Object.values(AT).slice(2)) {
      await outside.ip(`address add ${address} dev down0${isIpv6(address) ? " nodad" : ""}`);
      await host.ip(`route add ${address} via ${isIpv6(address) ? AT.lan6 : AT.lan}`);
    }
    const args = ["--set", `door.trust=${JSON.stringify(TRUST)}`];
    daemon = await Daemon.start(lab, host, { nodeName: "a", args, env: { PATH: `${folder}:${process.env.PATH}` } });
    const [cert, key] = await selfSigned(folder, "own", "DNS:*.example.org");
    await daemon.must("domain", "cert", "--cert", cert, "--key", key);
    const sites = {
      shop: [
        "open.example.org",
        "shop.internal",
        ...DEVELOPERS,
        "host.example.org,from=lan,127.0.0.1",
        `single.example.org,from=${DOOR}`,
        "lan.example.org,from=lan",
        `listed.example.org,from=10.0.0.0/8,2001:db8:1::/64,fd00::/8,${AT.office}`,
        `locked.example.org,password=${PASSWORD}`,
      ],
      blog: ["blog.example.org"],
      vault: [`vault.example.org,from=${AT.office}`],
    };
    for (const [name, domains] of Object.entries(sites)) {
      await daemon.must("network", "create", "--ipv6", ...(name === "vault" ? ["--internal"] : []), name);
      await daemon.must("service", "create", "--network", name, "--domain", domains.map((one) => `${one},port=5000`).join(" "), name);
      await startMember(daemon, `${name}-1`, name);
    }
    await daemon.must("network", "create", "--ipv6", "plain");
    await daemon.must("sandbox", "create", "--network", "plain", "plain-1");
    for (const name of [...RESTRICTED, ...DEVELOPERS, "blog.example.org"])
      await eventually(`${name} opens`, async () => (await ask(from(AT.lan), name)).status === 200);
    await eventually("the vault opens", async () => (await ask(from(AT.office), "vault.example.org")).status === 200);
  });
  afterAll(() => lab.dispose());

  describe("a trusted proxy", () => {
    it.each<[keyof typeof AT, string[], string, number[]]>([
      ["proxy", [AT.lan], AT.lan, OPEN],
      ["proxy", [`${AT.lan}:50000`], AT.lan, OPEN],
      ["proxy6", [`[${AT.lan6}]:50000`], AT.lan6, OPEN],
      ["proxy6", ["2001:DB8:1::A"], "2001:DB8:1::A", OPEN],
      ["proxy", [AT.lan6, AT.proxy6, AT.inProxySubnet], AT.lan6, OPEN],
      ["proxy", [AT.inProxySubnet], AT.inProxySubnet, OPEN],
      ["proxy", [DOOR], DOOR, OPEN],
      ["balancer", [AT.lan], AT.lan, OPEN],
      ["proxy", [STRANGER], STRANGER, CLOSED],
      ["proxy6", [AT.lan, STRANGER_6], STRANGER_6, CLOSED],
      ["proxy", [AT.office, AT.cdn], AT.office, [403, 403, 200]],
      ["proxy", [STRANGER, AT.office, AT.cdn6, AT.balancer], AT.office, [403, 403, 200]],
      ["balancer", [AT.office, AT.cdn], AT.office, [403, 403, 200]],
      ["cdn", [CUSTOMER], CUSTOMER, CLOSED],
      ["cdn", [AT.lan, CUSTOMER_6], CUSTOMER_6, CLOSED],
      ["cdn6", [AT.office, CUSTOMER], CUSTOMER, CLOSED],
      ["cdn", [AT.lan, AT.balancer], AT.balancer, CLOSED],
      ["proxy", [AT.lan, CUSTOMER, AT.cdn], CUSTOMER, CLOSED],
      ["proxy", [STRANGER, AT.lan], AT.lan, CLOSED],
      ["proxy", [AT.lan, "unknown"], AT.proxy, CLOSED],
      ["inProxySubnet", [AT.lan, "{http.request.remote.host}"], AT.inProxySubnet, CLOSED],
      ["inProxySubnet", [AT.proxy], AT.proxy, CLOSED],
      ["inProxySubnet", [STRANGER, ...Array(4).fill(AT.inProxySubnet)], AT.inProxySubnet, CLOSED],
    ])("at %s that forwards %j has the client %s, who gets %j", async (at, entries, client, expected) => {
      const [caller, flags] = [from(AT[at]), forwarding(...entries)];
      expect([await clientOf(caller, flags), await statuses(caller, flags)]).toEqual([client, expected]);
    });

    it("is believed for the last of several headers", async () => {
      expect(await clientOf(from(AT.cdn), [...forwarding(AT.lan), ...forwarding(STRANGER)])).toBe(STRANGER);
    });

    it.each(["proxy", "proxy6", "balancer", "cdn", "cdn6"] as const)("at %s that names no client is refused", async (at) => {
      const refusal = { status: 403, body: expect.stringContaining("make it send X-Forwarded-For") };
      for (const name of RESTRICTED) expect(await ask(from(AT[at]), name)).toEqual(refusal);
    });

    it("that only sets X-Real-IP admits no visitor who writes X-Forwarded-For, and is reported", async () => {
      const real = (address: string): string[] => ["-H", `X-Real-IP: ${address}`];
      const caller = from(AT.inProxySubnet);
      for (const claimed of [[AT.lan], [AT.office], [STRANGER, AT.lan]])
        expect(await statuses(caller, [...real(STRANGER), ...forwarding(...claimed)])).toEqual(CLOSED);
      const ofProxy = (await warnings()).filter(({ text }) => text.includes(`${AT.inProxySubnet} forwarded`));
      expect(ofProxy).toMatchObject([{ remedy: expect.stringContaining("$proxy_add_x_forwarded_for") }]);
      // Either proxy of a chain may have set it.
      for (const address of [AT.lan, AT.proxy])
        expect(await statuses(caller, [...real(address), ...forwarding(AT.lan, AT.proxy)])).toEqual(OPEN);
    });

    it("that adds no header is recognised by HTTP/1.0, which others may use", async () => {
      const old = ["--http1.0", "--no-alpn"];
      expect([await statuses(from(AT.inProxySubnet), old), await statuses(from(AT.lan), old)]).toEqual([CLOSED, OPEN]);
      expect(await statuses(from(AT.inProxySubnet), [...old, ...forwarding(AT.lan)])).toEqual(OPEN);
    });

    it("in a local subnet may visit, but not forward with other headers", async () => {
      const caller = from(AT.inProxySubnet);
      expect([await statuses(caller), await statuses(caller, ["-H", `X-Real-IP: ${AT.lan}`])]).toEqual([OPEN, CLOSED]);
      expect(await statuses(caller, [...forwarding(AT.lan), "-H", `X-Real-IP: ${AT.lan}`])).toEqual(OPEN);
    });
  });

  describe("an untrusted proxy", () => {
    it.each([
      ...["For", "Host", "Proto"].map((name) => `X-Forwarded-${name}`),
      ...["Forwarded", "Via", "X-Real-IP", "X-Client-IP", "True-Client-IP", "CF-Connecting-IP", "Fastly-Client-IP"],
    ])("isn't local if it sends %s", async (name) => {
      for (const at of [AT.lan, AT.lan6]) expect(await statuses(from(at), ["-H", `${name}: ${AT.lan}`])).toEqual(CLOSED);
    });

    it("isn't local in a container, whose own requests are", async () => {
      for (const caller of [inSandbox("shop-1", "door"), inSandbox("plain-1", DOOR)]) {
        expect([await statuses(caller, forwarding(STRANGER)), (await ask(caller, "shop.internal")).status]).toEqual([CLOSED, 200]);
        expect((await ask(caller, "open.example.org", forwarding(STRANGER))).status).toBe(200);
      }
    });

    it("is admitted by its public address, and causes no warning otherwise", async () => {
      expect(await statuses(from(AT.office), forwarding("192.168.7.7"))).toEqual([403, 403, 200]);
      expect((await ask(from(AT.office), "lan.example.org", forwarding("192.168.7.7"))).body).toContain("door.trust");
      expect(JSON.stringify(await warnings())).not.toContain(AT.office);
    });

    it.each([
      ["the LAN", () => from(AT.lan)],
      ["the host that calls its LAN address", () => onHost(DOOR)],
    ])("on %s works with the remedy", async (_, callerOf) => {
      await restart([]);
      expect((await ask(callerOf(), "lan.example.org", forwarding(STRANGER))).body).toContain("door.trust");
      await expectRemedy("door-client-hidden", warnings, ({ remedy }) => restart([/add "(.*?)"/.exec(remedy)![1]!]));
      expect([await statuses(callerOf(), forwarding(STRANGER)), await statuses(callerOf(), forwarding(AT.lan6))]).toEqual([CLOSED, OPEN]);
    });

    it("wakes no service, until it is trusted and names a listed client", async () => {
      await restart([AT.proxy]);
      await daemon.must("service", "update", "--sleep", "1s", "--wake-by", "10.0.0.0/8", "blog");
      const visit = (at: string, client: string) => ask(from(at), "blog.example.org", forwarding(client));
      await expect.poll(() => daemon.must("ps", "--format", "{{.Name}}", "-f", "status=asleep"), { timeout: 30_000 }).toBe("blog-1");
      await daemon.must("service", "update", "--sleep", "1h", "--domain-add", "blog.internal,port=5000", "blog");
      expect(await visit(AT.lan, STRANGER)).toEqual({ status: 503, body: expect.stringContaining("door.trust") });
      expect(await visit(AT.proxy, STRANGER)).toEqual({ status: 503, body: expect.stringContaining(`${STRANGER} can't wake it`) });
      expect((await visit(AT.proxy, "10.9.9.9")).status).toBe(200);
      await expect.poll(() => daemon.must("service", "inspect", "blog")).toContain("10.9.9.9");
    });
  });

  describe("a program on the host", () => {
    const [ON_LOOPBACK, GATEWAY] = ["10.82.0.1", "10.83.0.1"];
    const WAYS = ["127.0.0.1", "127.0.1.1", "::1", DOOR, DOOR_6, ON_LOOPBACK, GATEWAY];
    const status = async (caller: Caller, name: string, ...flags: readonly string[]): Promise<number> =>
      (await ask(caller, name, flags)).status;
    beforeAll(async () => {
      await daemon.host.ip(`address add ${ON_LOOPBACK}/32 dev lo`);
      await daemon.must("network", "create", "--subnet", "10.83.0.0/24", "unused");
      await daemon.must("sandbox", "create", "--network", "unused", "unused-1");
      await restart([]);
    });

    it.each(WAYS)("that calls %s isn't local, with or without a header", async (way) => {
      expect([await statuses(onHost(way)), await statuses(onHost(way), forwarding(AT.lan))]).toEqual([CLOSED, CLOSED]);
      expect(await status(onHost(way), "open.example.org")).toBe(200);
    });

    it.each(WAYS)("that calls %s opens .localhost and .test as a browser, but not as nginx would", async (way) => {
      for (const name of DEVELOPERS) {
        expect([await status(onHost(way), name), await status(onHost(way), name, "--no-alpn")]).toEqual([200, 403]);
        const byHttp = async (version: string): Promise<string> => (await onHost(way)([version, `http://${name}/`])).stdout.slice(-3);
        expect([await byHttp("--http1.1"), await byHttp("--http1.0")]).toEqual(["308", "403"]);
      }
    });

    it("has an address of the host for the app", async () => {
      const [{ IPAM }] = await daemon.json("network", "inspect", "doors");
      expect([await clientOf(onHost("127.0.0.1"), []), await clientOf(onHost(DOOR), [])]).toEqual([IPAM.Config[0].Gateway, DOOR]);
    });

    it("is admitted where from= names it", async () => {
      for (const way of WAYS) expect(await status(onHost(way), "host.example.org")).toBe(200);
      expect([await status(onHost(DOOR), "single.example.org"), await status(onHost(DOOR_6), "single.example.org")]).toEqual([200, 403]);
      expect(await status(from(AT.office), "host.example.org")).toBe(403);
    });

    it("learns the step for a list of addresses", async () => {
      expect((await ask(onHost(DOOR), "listed.example.org")).body).toContain("add 127.0.0.1 to the site's from=");
    });

    it("doesn't include the clients that the host masquerades, as Docker and Tailscale do", async () => {
      const rule = `add rule ip vpn out ip saddr ${AT.office} masquerade`;
      await daemon.host.must(["nft", `add table ip vpn; add chain ip vpn out { type nat hook postrouting priority 100; }; ${rule}`]);
      const seen = [await clientOf(from(AT.office), []), await status(from(AT.office), "shop.internal", "--no-alpn")];
      await daemon.host.must(["nft", "delete table ip vpn"]);
      expect(seen).toEqual([await clientOf(onHost("127.0.0.1"), []), 200]);
    });

    it("is local with the remedy", async () => {
      expect((await ask(onHost("127.0.0.1"), "shop.internal")).body).toContain('add "127.0.0.1" to Weft\'s setting door.private');
      await expectRemedy("door-host-refused", warnings, ({ remedy }) => restart([], JSON.parse(/\[.*?\]/.exec(remedy)![0])));
      for (const way of WAYS) expect(await statuses(onHost(way), ["--no-alpn"])).toEqual([200, 200, 403]);
      expect(await statuses(onHost("127.0.0.1"), forwarding(STRANGER))).toEqual(CLOSED);
    });
  });

  describe("with 127.0.0.1 in door.trust", () => {
    beforeAll(() => restart(["127.0.0.1"]));

    it.each([
      ["the host", () => onHost("127.0.0.1")],
      ["the site's network", () => inSandbox("shop-1", DOOR)],
      ["the site's network, by IPv6", () => inSandbox("shop-1", DOOR_6)],
      ["the site's network, at the name door", () => inSandbox("shop-1", "door", "-4")],
    ])("a tunnel on %s is believed", async (_, callerOf) => {
      const caller = callerOf();
      expect([await statuses(caller, forwarding(AT.lan, STRANGER)), await statuses(caller, forwarding(AT.lan))]).toEqual([CLOSED, OPEN]);
      expect(await clientOf(caller, forwarding(STRANGER))).toBe(STRANGER);
    });

    it("a container's own request is local, but not the host's", async () => {
      const callers = [inSandbox("shop-1", DOOR), inSandbox("shop-1", DOOR_6), inSandbox("shop-1", "door", "-4"), onHost("127.0.0.1")];
      expect(await Promise.all(callers.map(async (one) => (await ask(one, "shop.internal")).status))).toEqual([200, 200, 200, 403]);
    });

    it.each(["127.0.0.1", "::1", DOOR, DOOR_6])("a tunnel that reaches the proxy from %s isn't local, except at .test", async (client) => {
      const proxy = onHost("127.0.0.1");
      expect(await statuses(proxy, forwarding(client))).toEqual(CLOSED);
      expect((await ask(proxy, "shop.test", [...forwarding(client), "--no-alpn"])).status).toBe(200);
    });

    it.each([DOOR, DOOR_6])("a tunnel on a network without domains that calls %s is believed, except for listed addresses", async (at) => {
      const tunnel = inSandbox("plain-1", at);
      expect([await clientOf(tunnel, forwarding(STRANGER)), await statuses(tunnel, forwarding(STRANGER))]).toEqual([STRANGER, CLOSED]);
      expect(await statuses(tunnel, forwarding(AT.lan))).toEqual([200, 200, 403]);
      expect(await statuses(tunnel, forwarding(AT.office))).toEqual(CLOSED);
      expect((await ask(tunnel, "listed.example.org", forwarding(STRANGER))).body).toContain(`Your address ${STRANGER}`);
    });

    it("a container on an internal network isn't believed", async () => {
      for (const family of ["-4", "-6"])
        for (const name of ["vault.example.org", ...RESTRICTED])
          expect((await ask(inSandbox("vault-1", "door", family), name, forwarding(AT.office))).status).toBe(403);
    });

    it("a container gains nothing through a proxy on the host", async () => {
      const { IPAddress } = (await daemon.json("sandbox", "inspect", "blog-1"))[0].NetworkSettings.Networks.blog;
      expect((await ask(onHost("127.0.0.1"), "vault.example.org", forwarding(AT.office, IPAddress))).status).toBe(403);
    });

    it("one guesser doesn't block a tunnel's other visitors", async () => {
      const login = async (client: string, password: string): Promise<number> =>
        (await ask(inSandbox("blog-1", DOOR), "locked.example.org", [...forwarding(client), "-u", `anna:${password}`])).status;
      for (let count = 0; count < GUESSES_MAX; count++) await login(STRANGER, `${count}`);
      await expect.poll(() => login(STRANGER, "sesame")).toBe(429);
      expect(await login(STRANGER_6, "sesame")).toBe(200);
    });

    it("a tunnel on a network with domains gets no further than any container, until it is listed", async () => {
      await restart(["127.0.0.1"]);
      const tunnel = inSandbox("blog-1", DOOR);
      expect([await clientOf(tunnel, forwarding(STRANGER)), await statuses(tunnel, forwarding(STRANGER))]).toEqual([STRANGER, CLOSED]);
      expect(await statuses(tunnel, forwarding(AT.lan))).toEqual([200, 200, 403]);
      expect((await ask(tunnel, "listed.example.org", forwarding(AT.office))).body).toContain("door.private");
      await expectRemedy("door-client-hidden", warnings, ({ remedy }) => restart(["127.0.0.1"], JSON.parse(/\[.*\]/.exec(remedy)![0])));
      expect(await statuses(from(AT.lan))).toEqual(OPEN);
      expect([await statuses(tunnel, forwarding(STRANGER)), await statuses(tunnel, forwarding(AT.lan))]).toEqual([CLOSED, OPEN]);
      expect(await statuses(inSandbox("blog-1", "door", "-6"), forwarding(AT.lan))).toEqual(CLOSED);
    });

    it.each(["shop", "plain"])(
      "a container on %s that has the host for its client admits nobody, although the host is listed",
      async (network) => {
        await restart(["127.0.0.1"], ["local", "127.0.0.1"]);
        const [{ IPAM }] = await daemon.json("network", "inspect", network);
        const proxy = inSandbox(`${network}-1`, DOOR);
        for (const client of [IPAM.Config[0].Gateway, DOOR, "127.0.0.1"]) {
          expect(await statuses(proxy, forwarding(client))).toEqual(CLOSED);
          expect((await ask(proxy, "host.example.org", forwarding(client))).status).toBe(403);
        }
        const ofDoor = (await warnings()).filter(({ code }) => code.startsWith("door-"));
        expect(ofDoor).toMatchObject([{ code: "door-client-hidden", remedy: expect.stringContaining("enable_ipv6: true") }]);
      },
    );

    it("a container that door.private leaves out gets no private name by claiming an address in it", async () => {
      await restart(["127.0.0.1"], [AT.lan]);
      expect([await statuses(from(AT.lan)), await statuses(inSandbox("plain-1", DOOR), forwarding(AT.lan))]).toEqual([OPEN, CLOSED]);
    });
  });

  it("reports a web server on another bridge that adds no header, and refuses its visitors once the host is trusted", async () => {
    const toDoor = ["--connect-to", `::${DOOR}:8443`];
    const server: Caller = (flags) => outside.execute([...CURL, "--interface", AT.proxy, ...toDoor, ...flags]);
    const inLan: Caller = (flags) => outside.execute([...CURL, ...toDoor, ...flags]);
    const rule = `add rule ip engine out ip saddr ${AT.proxy} masquerade`;
    await daemon.host.must(["nft", `add table ip engine; add chain ip engine out { type nat hook postrouting priority 100; }; ${rule}`]);
    await restart([], ["local"], 8443);
    await expect.poll(() => statuses(inLan), { timeout: 30_000 }).toEqual(OPEN);
    expect([(await ask(server, "open.example.org")).status, JSON.stringify(await warnings())]).toEqual([
      200,
      expect.not.stringContaining(wording("src/doors/routes/hidden-clients.ts", "has admitted a request")),
    ]);
    expect((await ask(server, "lan.example.org")).status).toBe(200);
    await expectRemedy("door-client-hidden", warnings, ({ remedy }) => restart([/add "(.*?)"/.exec(remedy)![1]!], ["local"], 8443));
    expect([await statuses(server), await statuses(server, forwarding(AT.lan)), await statuses(inLan)]).toEqual([CLOSED, OPEN, OPEN]);
  });
}
