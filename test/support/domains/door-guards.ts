// What a door keeps from its members, tried with a real Caddy on one host. Caddy's versions differ in just these things, so the tests run
// with the newest and with the oldest that Weft accepts.

import { chmodSync, copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { isIpv6 } from "../../../src/net/text.ts";
import { Daemon, eventually } from "../daemon.ts";
import { execute, type Host, Lab } from "../hosts.ts";
import { diagnosed } from "../status.ts";
import { pidOf, type Seen, selfSigned, serving, startMember } from "./door-hosts.ts";

const [DOOR, DOOR_6] = ["10.79.0.1", "2001:db8:1::1"];
/** The visitors' addresses. Only the first two are on the host's link. */
const FROM = {
  ...{ lan: "10.79.0.2", lan6: "2001:db8:1::2", tailnet: "100.101.102.103", listed: "203.0.113.5" },
  ...{ proxy: "203.0.113.80", stranger: "198.51.100.7", stranger6: "2001:db8:9::7" },
};
const [SHOP, LISTED_SANDBOX] = ["10.78.0.0/24", "10.78.0.200"];
const ANNA = ["-u", "anna:sesame"];
const CURL = ["curl", "-sSk", "--noproxy", "*", "--max-time", "30", "--path-as-is", "-w", "\n%{http_code}"];

const headers = (...lines: readonly string[]): string[] => lines.flatMap((line) => ["-H", line]);

function answerIn(output: string): { readonly status: number; readonly body: string } {
  const at = output.lastIndexOf("\n");
  return { status: Number(output.slice(at + 1)), body: output.slice(0, at) };
}

/** `caddy` returns the program's path. */
export function testGuards(caddy: () => Promise<string>): void {
  const lab = new Lab();
  let daemon: Daemon;
  let outside: Host;

  async function ask(from: string, url: string, ...flags: readonly string[]): Promise<ReturnType<typeof answerIn>> {
    const route = ["--interface", from, "--connect-to", `::${isIpv6(from) ? `[${DOOR_6}]` : DOOR}:`];
    return answerIn((await outside.execute([...CURL, ...route, ...flags, url])).stdout);
  }
  const status = async (...request: Parameters<typeof ask>): Promise<number> => (await ask(...request)).status;
  const seen = async (...request: Parameters<typeof ask>): Promise<Seen> => JSON.parse((await ask(...request)).body);

  beforeAll(async () => {
    const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-guards-`));
    lab.defer(() => rmSync(folder, { recursive: true }));
    chmodSync(folder, 0o755);
    copyFileSync(await caddy(), join(folder, "caddy"));
    writeFileSync(join(folder, "password"), "sesame\n", { mode: 0o600 });
    const host = await lab.host("a");
    outside = await lab.host("outside");
    await lab.wire([host, "up0", `${DOOR}/24`, `${DOOR_6}/64`], [outside, "down0", `${FROM.lan}/24`, `${FROM.lan6}/64`]);
    for (const address of Object.values(FROM).slice(2)) {
      await outside.ip(`address add ${address} dev down0${isIpv6(address) ? " nodad" : ""}`);
      await host.ip(`route add ${address} via ${isIpv6(address) ? FROM.lan6 : FROM.lan}`);
    }
    const args = [
      "--set",
      `door.trust=["${FROM.proxy}"]`,
      "--set",
      `door.private=["local","${FROM.listed}","${LISTED_SANDBOX}","10.0.0.0/8"]`,
    ];
    daemon = await Daemon.start(lab, host, { nodeName: "a", args, env: { PATH: `${folder}:${process.env.PATH}` } });
    await daemon.must("network", "create", "--ipv6", "--subnet", SHOP, "shop");
    await daemon.must("network", "create", "--internal", "--ipv6", "vault");
    const services = {
      open: [
        "shop",
        "open.internal,port=5000 open.example.org,port=5000 ci.internal/hooks,port=5000 ci.internal/v1/hooks,port=5000 www.internal,redirect=open.internal",
      ],
      locked: ["shop", "locked.internal,port=5000", "--password", `anna=@${join(folder, "password")}`],
      judged: ["shop", "judged.internal,port=5000", "--auth", "open:5000/verify"],
      refused: ["shop", "refused.internal,port=5000 refused.example.org,port=5000", "--auth", "open:5000/refuse"],
      grouped: ["shop", "grouped.internal,port=5000", "--auth", "open:5000/oauth2/auth?allowed_groups=a&allowed_groups=b"],
      inside: ["vault", "inside.internal,port=5000 inside.example.org,port=5000"],
    };
    for (const [name, [network, domains, ...flags]] of Object.entries(services)) {
      await daemon.must("service", "create", "--network", network!, "--domain", domains!, ...flags, name);
      if (name !== "refused") await startMember(daemon, `${name}-1`, name);
    }
    const [cert, key] = await selfSigned(folder, "own", "DNS:*.example.org");
    await daemon.must("domain", "cert", "--cert", cert, "--key", key);
    for (const name of ["open", "locked", "judged", "inside"])
      await eventually(`${name} opens`, async () => (await status(FROM.lan, `https://${name}.internal/`, ...ANNA, "-b", "in=1")) === 200);
    await eventually("grouped opens", async () => (await status(FROM.lan, "https://grouped.internal/")) === 200);
  });
  afterAll(() => lab.dispose());

  it.each([FROM.lan, FROM.proxy])("passes on nothing that a request from %s says about itself", async (from) => {
    const names = ["X-Forwarded-Host", "X-Forwarded-User", "X-Forwarded-Uri", "Forwarded", "X-Original-Url", "X-Rewrite-Url"];
    const spellings = ["X_Real_Ip", "X.Real-Ip", "X_Forwarded_For", "X-Forwarded.Host", "X_Original_Url"];
    const forged = headers(...[...names, ...spellings].map((name) => `${name}: forged`), "X-Original-Filename: a.txt");
    for (const name of ["open.example.org", "refused.example.org"]) {
      const { headers } = await seen(from, `https://${name}/`, ...forged);
      expect(Object.keys(headers).filter((key) => headers[key] === "forged")).toEqual([]);
      expect(headers).toMatchObject({ "x-forwarded-host": name, "x-real-ip": from, "x-original-filename": "a.txt" });
    }
  });

  it.each([FROM.lan, FROM.proxy])("passes only the usual spelling of another proxy's headers, if any, from %s", async (from) => {
    const users = [
      "Remote_User",
      "REMOTE.GROUPS",
      "X_Remote-User",
      "X-Auth-Request-Preferred_Username",
      "X_Authentik_Uid",
      "X_WEBAUTH_USER",
    ];
    const addresses = ["Cf_Connecting_Ip", "True-Client.Ip", "X_Client_Ip"];
    const forged = [...users, ...addresses].map((name) => `${name}: forged`);
    const got = (await seen(from, "https://open.example.org/", ...headers(...forged))).headers;
    expect(Object.keys(got).filter((key) => got[key] === "forged")).toEqual([]);
  });

  it.each([
    "Remote-User",
    "X-WEBAUTH-USER",
    "x-webauth-email",
    "X-Auth-Request-Email",
    "X-Authentik-Username",
    "Tailscale-User-Login",
    "Cf-Access-Authenticated-User-Email",
    "True-Client-IP",
    "CF-Connecting-IP",
  ])("passes %s to an open site only from a trusted proxy", async (name) => {
    const told = async (from: string, ...more: readonly string[]) =>
      (await seen(from, "https://open.example.org/", ...headers(`${name}: anna`, ...more))).headers[name.toLowerCase()];
    const claim = `X-Forwarded-For: ${FROM.proxy}`;
    expect([await told(FROM.lan), await told(FROM.stranger), await told(FROM.stranger, claim)]).toEqual([undefined, undefined, undefined]);
    expect([await told(FROM.proxy), await told(FROM.proxy, `X-Forwarded-For: ${FROM.stranger}`)]).toEqual(["anna", "anna"]);
    expect(await told(FROM.proxy, "Weft-Untrusted-Headers: remove")).toBeUndefined();
  });

  it("passes an app's own headers with similar names", async () => {
    const own = ["X-Authentik-Csrf: token", "X-Auth-Token: token", "X-Remote-Control: token"];
    const got = (await seen(FROM.stranger, "https://open.example.org/", ...headers(...own, "Remote-User: anna"))).headers;
    expect(Object.keys(got).filter((key) => got[key] === "token")).toHaveLength(own.length);
  });

  it("believes a trusted proxy's X-Forwarded-For, and nobody else's", async () => {
    const told = async (from: string) =>
      (await seen(from, "https://open.example.org/", "-H", "X-Forwarded-For: 10.9.9.9")).headers["x-real-ip"];
    expect([await told(FROM.proxy), await told(FROM.lan)]).toEqual(["10.9.9.9", FROM.lan]);
  });

  it("takes no request for local whose client a proxy hides, and names the remedy", async () => {
    const refusal = { status: 403, body: expect.stringContaining("door.trust") };
    expect(await ask(FROM.lan, "https://open.internal/", "-H", `X-Forwarded-For: ${FROM.stranger}`)).toEqual(refusal);
    expect(await ask(FROM.proxy, "https://open.internal/")).toEqual(refusal);
    expect(await ask(FROM.proxy, "https://open.internal/", "-H", `X-Forwarded-For: ${FROM.lan}, ${FROM.proxy}`)).toEqual(refusal);
    expect(await daemon.must("status")).toContain(`add "${FROM.lan}" to the setting door.trust`);
  });

  it("lets no visitor choose the name that the login service judges", async () => {
    const hosts = ["refused.internal:8443", "refused.internal:x.open.internal"];
    expect(await Promise.all(hosts.map((host) => status(FROM.lan, "https://refused.internal/", "-H", `Host: ${host}`)))).toEqual([
      401, 400,
    ]);
  });

  it("answers a visitor whom a check of groups refuses with the login's start, even if that is a 200, and never asks the member", async () => {
    expect(await seen(FROM.lan, "https://grouped.internal/a?rd=b", "-d", "text")).toMatchObject({
      member: "open-1",
      url: "/oauth2/start",
      bytes: 0,
    });
    const { status, body } = await ask(FROM.lan, "https://grouped.internal/", ...headers("Accept: application/json"));
    expect(status).toBe(401);
    expect(JSON.parse(body)).toMatchObject({ member: "open-1", url: "/oauth2/auth?allowed_groups=a&allowed_groups=b" });
  });

  it("asks the login service over a connection of its own", async () => {
    expect((await seen(FROM.lan, "https://refused.internal/")).headers.connection).toBe("close");
  });

  it.each([
    ["locked", "anna"],
    ["judged", "bert"],
  ])("tells members of %s who the visitor is, whatever the request says", async (name, user) => {
    const forged = headers(
      "Connection: keep-alive, remote-USER",
      "Remote.User: forged",
      "Remote_User: forged",
      "X.Auth.Request.User: forged",
    );
    const got = (await seen(FROM.lan, `https://${name}.internal/`, "--http1.1", ...ANNA, "-b", "in=1", ...forged)).headers;
    expect([got["remote-user"], Object.values(got).includes("forged")]).toEqual([user, false]);
  });

  it("still passes websockets to a protected service", async () => {
    const upgrade = headers("Connection: Remote-User, Upgrade", "Upgrade: websocket", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==");
    expect(await status(FROM.lan, "https://judged.internal/", "--http1.1", "-b", "in=1", "--max-time", "1", ...upgrade)).toBe(101);
  });

  it.each([
    ...["/admin/../hooks", "/admin/..%2fhooks", "/admin/%2e%2E/hooks", "/./hooks", "//hooks", "/hooks%2fx", "/v1//hooks", "/v1%2Fhooks"],
    ...["/hooks/..;/admin", "/hooks/..%5cadmin", "/hooks/%252e%252e%252fadmin"],
  ])("refuses %s where only a path is open", async (path) => {
    expect(await ask(FROM.lan, `https://ci.internal${path}`)).toEqual({ status: 400, body: expect.stringContaining("ambiguous") });
  });

  it.each([
    ...["/hooks/", "/hooks/a%2Fb", "/hooks//a", "/hooks/..a/.b/c..", "/hooks?to=/../a%2f", "/%68ooks", "/v1/hooks/%ff"].map((path) => [
      "ci",
      path,
    ]),
    ["open", "/a/../b"],
  ])("passes %s.internal%s as it is", async (name, path) => {
    expect((await seen(FROM.lan, `https://${name}.internal${path}`)).url).toBe(path);
  });

  it("asks the login service about no path with dot segments", async () => {
    expect(await status(FROM.lan, "https://judged.internal/public/..%2fadmin", "-b", "in=1")).toBe(400);
  });

  it("takes as long for an unknown user as for a wrong password", async () => {
    const stat = `/proc/${await pidOf(daemon, "door-a")}/stat`;
    const usedTicks = (): number =>
      readFileSync(stat, "utf8")
        .split(" ")
        .slice(13, 15)
        .map(Number)
        .reduce((user, kernel) => user + kernel);
    const basic = (text: string): string => `Authorization: Basic ${btoa(text)}`;
    const cost = async (flags: (guess: number) => readonly string[]): Promise<number> => {
      const before = usedTicks();
      for (const guess of [1, 2, 3]) expect(await status(FROM.lan, "https://locked.internal/", ...flags(guess))).toBe(401);
      return usedTicks() - before;
    };
    const known = await cost((guess) => ["-u", `anna:${guess}`]);
    const unknown = await cost((guess) => ["-u", `annabel:${guess}`]);
    const hidden = await cost((guess) => headers(basic(`admin:x${guess}`), basic("anna:")));
    expect(Math.max(unknown, hidden)).toBeLessThan(3 * known);
    expect(unknown).toBeGreaterThan(known / 3);
    expect([await status(FROM.lan, "https://locked.internal/"), await status(FROM.lan, "https://locked.internal/", "-u", "##:")]).toEqual([
      401, 401,
    ]);
  });

  it("shows private names to local and listed addresses", async () => {
    for (const from of [FROM.lan, FROM.lan6, FROM.tailnet, FROM.listed])
      expect([from, await status(from, "https://open.internal/")]).toEqual([from, 200]);
    expect(answerIn(await daemon.host.must([...CURL, "--connect-to", "::127.0.0.1:", "https://open.internal/"])).status).toBe(403);
    expect((await outside.must([...CURL, "-i", "--connect-to", `::${DOOR}:`, "https://www.internal/a?b"])).toLowerCase()).toContain(
      "location: https://open.internal/a?b",
    );
  });

  it.each([
    [FROM.stranger, "https://open.internal/", [], FROM.stranger],
    [FROM.stranger6, "https://open.internal/", [], FROM.stranger6],
    [FROM.stranger, "https://www.internal/", [], FROM.stranger],
    [FROM.stranger, "http://open.internal/", headers("X-Forwarded-Proto: https", "X-Forwarded-For: 10.9.9.9"), FROM.stranger],
    [FROM.proxy, "https://open.internal/", headers(`X-Forwarded-For: 10.9.9.9, ${FROM.stranger}`), FROM.stranger],
  ])("tells %s why %s is closed, with %j", async (from, url, flags, named) => {
    expect(await ask(from, url, ...flags)).toEqual({ status: 403, body: expect.stringMatching(`your address ${named} .*door\\.private`) });
  });

  /** The status of a sandbox's request to the door's address on its network, unless `flags` name another. */
  async function from(sandbox: string, name: string, ...flags: readonly string[]): Promise<number> {
    const { stdout } = await daemon.cli([
      "sandbox",
      "exec",
      sandbox,
      "--",
      ...CURL,
      ...flags,
      "--connect-to",
      "::door:",
      `https://${name}/`,
    ]);
    return answerIn(stdout.trimEnd()).status;
  }

  it("is no way into the private names of other networks, for a sandbox that may only reach its own", async () => {
    const { ipam } = (await daemon.api.call("network", "Inspect", { network: "shop" })).network!;
    await daemon.must("sandbox", "create", "--network", "shop", "--egress", ipam.map(({ subnet }) => subnet).join(), "agent");
    for (const family of ["-4", "-6"]) {
      const statuses = ["open.internal", "inside.example.org", "inside.internal"].map((name) => from("agent", name, family));
      expect(await Promise.all(statuses)).toEqual([200, 200, 403]);
    }
    const byGateway = ["--connect-to", `::${ipam[0]!.gateway}:`];
    const atGateway = ["open.internal", "inside.example.org", "inside.internal"].map((name) => from("agent", name, ...byGateway));
    expect(await Promise.all(atGateway)).toEqual([200, 200, 403]);
    expect(answerIn(await daemon.host.must([...CURL, ...byGateway, "https://inside.internal/"]))).toEqual({
      status: 403,
      body: expect.stringContaining("a program on its own host"),
    });
  });

  it("knows of an allowlist or an egress policy before the sandbox's first request", async () => {
    const request = [...CURL, "--connect-to", "::10.78.0.1:", "https://inside.internal/"];
    const first = async (...flags: string[]): Promise<number> =>
      answerIn(await daemon.must("run", "--rm", "--network", "shop", ...flags, "--", ...request)).status;
    expect([await first("--egress", SHOP), await first("--egress", SHOP)]).toEqual([403, 403]);
    await daemon.must("policy", "allow", "-y", "--network", "shop", "--name", "near", "--from", "kind=near", "--to", SHOP);
    expect([await first("--label", "kind=near"), await first("--ip", "10.78.0.99")]).toEqual([403, 200]);
    await daemon.must("policy", "rm", "near");
  });

  it("shows them to a sandbox whose address door.private lists", async () => {
    await daemon.must("sandbox", "create", "--network", "shop", "--ip", LISTED_SANDBOX, "monitor");
    expect(await from("monitor", "inside.internal", "-4")).toBe(200);
  });

  it("is no way out of an internal network", async () => {
    for (const family of ["-4", "-6"])
      expect([await from("inside-1", "open.internal", family), await from("inside-1", "inside.internal", family)]).toEqual([403, 200]);
    const addresses = await daemon.must("sandbox", "exec", "door-a", "--", "ip", "-o", "-6", "address");
    const { Networks } = (await daemon.json("sandbox", "inspect", "door-a"))[0].NetworkSettings;
    const [, link] = new RegExp(`^\\d+: (\\S+) +inet6 ${Networks.vault.GlobalIPv6Address}/`, "m").exec(addresses)!;
    const [, linkLocal] = new RegExp(`^\\d+: ${link} +inet6 (fe80[^/]+)`, "m").exec(addresses)!;
    const plain = [...headers("Host: open.internal", "X-Forwarded-Proto: https"), `http://[${linkLocal}%25eth0]/`];
    // The door couldn't tell the network of a link-local address, but its --egress keeps it from answering there.
    expect((await daemon.cli(["sandbox", "exec", "inside-1", "--", ...CURL, "--max-time", "1", ...plain])).stderr).toContain("timed out");
  });

  it("leaves no Caddy behind when its sandbox is removed", async () => {
    const { Id } = (await daemon.json("sandbox", "inspect", "door-a"))[0];
    await daemon.must("rm", "-f", "door-a");
    await serving(daemon, "door", "door-a");
    expect((await execute(["sh", "-c", `grep -ls ${Id} /proc/[0-9]*/environ`])).stdout).toBe("");
    expect(await diagnosed(daemon, "door-failed")).toEqual([]);
  });
}
