// Who may visit, with a real Caddy on one host. The restrictions rely on details of Caddy, so the tests run with the newest and the oldest.
// @needs partner:nginx:debian12
// @reads docs/access.md
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { GUESSES_MAX } from "../../../src/doors/routes/guesses.ts";
import { heldFile } from "../../../src/doors/routes/upstreams.ts";
import { isIpv6 } from "../../../src/net/text.ts";
import { Daemon, eventually } from "../daemon.ts";
import { type Host, Lab, must } from "../hosts.ts";
import { unpackPartner } from "../packages/partners.ts";
import { domainRow, type Seen, SITE, selfSigned, startMember } from "./door-hosts.ts";

const [DOOR, DOOR_6] = ["10.79.0.1", "2001:db8:1::1"];
/** The visitors' addresses. Only the first two are on the host's link. */
const FROM = {
  ...{ lan: "10.79.0.2", lan6: "2001:db8:1::2", listed: "203.0.113.5", proxy: "203.0.113.80" },
  ...{ stranger: "198.51.100.7", stranger6: "2001:db8:9::7", guesser: "198.51.100.66" },
  ...{ guesser6: "2001:db8:6:6::1", neighbour6: "2001:db8:6:6:1:2:3:4" },
};
const ANNA = ["-u", "anna:sesame"];
const CURL = ["curl", "-sSkg", "--noproxy", "*", "--max-time", "30", "--path-as-is", "-w", "\n%{http_code}"];
/** The same password with the highest cost, which takes a second to check, and with the lowest. */
const SLOW = "anna:$2y$14$hyWaWyCqtq8.7IAh5FjnxeybMz70LvfGETbYRzT0oj6SG8mv4VoDi";
const QUICK = "anna:$2y$04$xUukltMDTWyICo1gQNhETOVB6thPIk5w.vgpS3M4zB1YUy78LV6Xq";
const SECRET = "the secret";

/** `caddy` returns the program's path. */
export function testAccess(caddy: () => Promise<string>): void {
  const lab = new Lab();
  let daemon: Daemon;
  let outside: Host;

  /** `place`: "shop/admin" for https://shop.example.org/admin. */
  async function ask(from: string, place: string, ...flags: readonly string[]): Promise<{ status: number; body: string }> {
    const route = ["--interface", from, "--connect-to", `::${isIpv6(from) ? `[${DOOR_6}]` : DOOR}:`];
    const { stdout } = await outside.execute([...CURL, ...route, ...flags, `https://${place.replace(/^\w+/, "$&.example.org")}`]);
    const at = stdout.lastIndexOf("\n");
    return { status: Number(stdout.slice(at + 1)), body: stdout.slice(0, at) };
  }
  const status = async (...request: Parameters<typeof ask>): Promise<number> => (await ask(...request)).status;
  const seen = async (...request: Parameters<typeof ask>): Promise<Seen> => JSON.parse((await ask(...request)).body);
  const create = (name: string, domains: string): Promise<string> =>
    daemon.must("service", "create", "--network", "shop", "--domain", domains.replace(/(?<=^| )\w+/g, "$&.example.org"), name);
  const problem = async (name: string): Promise<string | undefined> => (await domainRow(daemon, `${name}.example.org`))?.Problem;

  beforeAll(async () => {
    const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-access-`));
    lab.defer(() => rmSync(folder, { recursive: true }));
    chmodSync(folder, 0o755);
    copyFileSync(await caddy(), join(folder, "caddy"));
    const host = await lab.host("a");
    outside = await lab.host("outside");
    await lab.wire([host, "up0", `${DOOR}/24`, `${DOOR_6}/64`], [outside, "down0", `${FROM.lan}/24`, `${FROM.lan6}/64`]);
    for (const address of Object.values(FROM).slice(2)) {
      await outside.ip(`address add ${address} dev down0${isIpv6(address) ? " nodad" : ""}`);
      await host.ip(`route add ${address} via ${isIpv6(address) ? FROM.lan6 : FROM.lan}`);
    }
    const args = ["--set", `door.trust=["${FROM.proxy}"]`];
    daemon = await Daemon.start(lab, host, { nodeName: "a", args, env: { PATH: `${folder}:${process.env.PATH}` } });
    await daemon.must("network", "create", "--ipv6", "shop");
    const [cert, key] = await selfSigned(folder, "own", "DNS:*.example.org");
    await daemon.must("domain", "cert", "--cert", cert, "--key", key);
    const password = (await must(["sh", "-c", 'echo sesame | "$0" domain password anna', join(ROOT, "bin/weft")])).trim();
    await create(
      "web",
      `tv,port=5000,from=lan,${FROM.listed} tv/admin,${password} tv/share,public office,port=5000,from=${FROM.listed},${FROM.stranger6}
       shop,port=5000 shop/admin,${password} shop/büro/intern,from=lan wiki,port=5000,${password} wiki/hooks,public wiki/lan,from=lan
       slow,port=5000,password=${SLOW} quick,port=5000,password=${QUICK}
       api/v1/ä,port=5000,strip api/v1/ä/admin,from=lan`,
    );
    await startMember(daemon, "web-1", "web");
    await create("app", "app,port=5000 app/me,auth=http://web:5000/verify");
    await startMember(daemon, "app-1", "app");
    const wild = "*.example.org/staff,port=5000,from=lan one.example.org,port=5000 two.example.org,port=5000,public";
    await daemon.must("service", "create", "--network", "shop", "--domain", wild, "wild");
    await startMember(daemon, "wild-1", "wild");
    await create("files", "files files/admin,from=lan");
    mkdirSync(join(folder, "admin"));
    writeFileSync(join(folder, "admin/key"), SECRET);
    const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path ${folder}/temp;`).join(" ");
    const server = `http { access_log off; ${temporary} server { listen 80; root ${folder}; } }`;
    writeFileSync(join(folder, "nginx.conf"), `daemon off; master_process off; pid ${folder}/pid; events {} ${server}`);
    const nginx = [join(await unpackPartner("nginx", "debian12"), "sbin/nginx"), "-e", "stderr", "-c", join(folder, "nginx.conf")];
    await daemon.must("run", "-qd", "--name", "files-1", "--service", "files", "--", ...nginx);
    for (const place of ["shop/", "app/", "one/", "files/admin/key"])
      await eventually(`${place} opens`, async () => (await status(FROM.lan, place)) === 200);
  });
  afterAll(() => lab.dispose());

  it.each<[string, keyof typeof FROM, number, number]>([
    ["tv/", "lan", 200, 200],
    ["tv/", "lan6", 200, 200],
    ["tv/", "listed", 200, 200],
    ["tv/", "stranger", 403, 403],
    ["tv/", "stranger6", 403, 403],
    ["tv/admin", "lan", 401, 200],
    ["tv/admin", "stranger", 403, 403],
    ["tv/share/a", "stranger", 200, 200],
    ["tv/Share/a", "stranger", 403, 403],
    ["tv/share/../a", "stranger", 403, 403],
    ["office/", "lan", 403, 403],
    ["office/", "listed", 200, 200],
    ["office/", "stranger6", 200, 200],
    ["shop/", "stranger", 200, 200],
    ["shop/administrator", "stranger", 200, 200],
    ["shop/a//b%2Fadmin", "stranger", 200, 200],
    ["shop/admin/a", "stranger", 401, 200],
    ["shop/ADMIN", "stranger", 401, 200],
    ["shop/B%C3%9CRO/intern", "stranger", 403, 403],
    ["shop/b%C3%BCro/intern", "lan", 200, 200],
    ["one/", "stranger", 200, 200],
    ["one/staff", "stranger", 403, 403],
    ["one/Staff/a", "stranger", 403, 403],
    ["one/staff", "lan", 200, 200],
    ["two/staff", "stranger", 200, 200],
    ["wiki/", "stranger", 401, 200],
    ["wiki/hooks", "stranger", 200, 200],
    ["wiki/lan", "stranger", 403, 403],
    ["wiki/LAN", "lan", 401, 200],
    ["api/v1/%C3%A4/Admin", "stranger", 403, 403],
  ])("answers %s from %s with %i, and with a password with %i", async (place, from, without, withPassword) => {
    expect([await status(FROM[from], place), await status(FROM[from], place, ...ANNA)]).toEqual([without, withPassword]);
  });

  it("judges the client of a trusted proxy, and tells strangers nothing about the host", async () => {
    const as = (from: string, client: string) => ask(from, "tv/", "-H", `X-Forwarded-For: ${client}`);
    const asProxy = " If that is the site's own proxy, the operator can add it to Weft's setting door.trust.\n";
    const refused = { status: 403, body: `Your address ${FROM.stranger} isn't allowed to access this site.\n` };
    expect([await as(FROM.proxy, FROM.stranger), await as(FROM.stranger, FROM.lan)]).toEqual([
      refused,
      { ...refused, body: refused.body.replace("\n", asProxy) },
    ]);
    expect((await as(FROM.proxy, FROM.lan)).status).toBe(200);
  });

  it.each([
    ...["/%61dmin", "/Admin/", "/%2561dmin", "/admin;a", "/;a/admin", "/admin.json", "/admin%20", "/admin./a", "/admin%00", "/admin%2fa"],
    ...[
      "/admin%5ca",
      "/%5cadmin",
      "/%2fadmin",
      "//admin",
      "//a/admin",
      "/a/../admin",
      "/a/..;/admin",
      "/./admin",
      "/adm%C4%B1n",
      "/admin?a",
    ],
  ])("doesn't let %s pass for an open path", async (path) => {
    expect([400, 401]).toContain(await status(FROM.stranger, `shop${path}`));
  });

  it.each([
    "/%61dmin/key",
    "//admin/key",
    "/admin%2fkey",
    "/a/../admin/key",
    "/a/%2e%2e/admin/key",
    "/a%2f..%2fadmin/key",
    "/./admin//key",
  ])("keeps %s from nginx, which would serve it", async (path) => {
    const direct = await daemon.must(
      "sandbox",
      "exec",
      "files-1",
      "--",
      "curl",
      "-s",
      "--noproxy",
      "*",
      "--path-as-is",
      `http://127.0.0.1${path}`,
    );
    expect(direct).toBe(SECRET);
    expect([400, 403]).toContain(await status(FROM.stranger, `files${path}`));
  });

  it("asks the login service for one path, and lets nobody claim a user at the others", async () => {
    expect([await status(FROM.stranger, "app/me"), await status(FROM.stranger, "app/Me")]).toEqual([302, 302]);
    expect((await seen(FROM.stranger, "app/me", "-b", "in=1")).headers["remote-user"]).toBe("bert");
    for (const place of ["app/", "shop/", "wiki/hooks"])
      expect((await seen(FROM.stranger, place, "-H", "Remote-User: root")).headers["remote-user"]).toBeUndefined();
    const forged = ["-H", "X-authentik-username: root", "-H", "X_Authentik_Groups: admins"];
    for (const place of ["app/", "app/me"])
      expect(Object.keys((await seen(FROM.stranger, place, "-b", "in=1", ...forged)).headers).join()).not.toContain("authentik");
    const { headers } = await seen(FROM.stranger, "shop/admin", ...ANNA);
    expect([headers["remote-user"], headers.authorization]).toEqual(["anna", undefined]);
  });

  it("passes an app's own tokens as they are, but no other header that starts like them", async () => {
    // Caddy must not take it for a placeholder.
    const token = "{http.request.host} 1";
    const sent = [`X-Auth-Token: ${token}`, "x-auth-key: key", "X-Auth-User: root"].flatMap((header) => ["-H", header]);
    const ofAuth = ({ headers }: Seen): object =>
      Object.fromEntries(Object.entries(headers).filter(([name]) => name.startsWith("x-auth-")));
    expect(ofAuth(await seen(FROM.stranger, "wiki/hooks", ...sent))).toEqual({ "x-auth-token": token, "x-auth-key": "key" });
    expect(ofAuth(await seen(FROM.stranger, "shop/admin", ...ANNA, ...sent))).toEqual({ "x-auth-token": token, "x-auth-key": "key" });
    expect(ofAuth(await seen(FROM.stranger, "wiki/hooks"))).toEqual({});
  });

  it.each([
    ["/", "/"],
    ["/?a=/b", "/?a=/b"],
    ["/a%2Fb//c", "/a%2Fb//c"],
    ["//a/admin", "/a/admin"],
    ["/admin/a", "/admin/a"],
  ])("strips the prefix before %j", async (rest, url) => {
    const got = await seen(FROM.lan, `api/v1/%C3%A4${rest}`, "-H", "X-Forwarded-Prefix: /forged");
    expect([got.url, got.headers["x-forwarded-prefix"]]).toEqual([url, "/v1/%C3%A4"]);
  });

  it("redirects GET and HEAD of a stripped prefix to its slash", async () => {
    const prefix = "/v1/%C3%A4";
    for (const query of ["", "?a=/b"])
      for (const flag of ["-i", "-I"])
        expect(await ask(FROM.lan, `api${prefix}${query}`, flag)).toEqual({
          status: 308,
          body: expect.stringContaining(`ocation: ${prefix}/${query}\r`),
        });
    expect((await seen(FROM.lan, `api${prefix}`, "-d", "a")).url).toBe("/");
    expect(await status(FROM.lan, `api${prefix}`, "--http1.1", "-H", "Upgrade: other")).toBe(200);
  });

  it("leads to ports of the host and the LAN, and says when they are closed", async () => {
    await create(
      "outer",
      `ha,to=host:8123 nas,to=${FROM.lan}:7000,from=${FROM.stranger} nas6,to=[${FROM.lan6}]:7000 loop,to=host:443,https`,
    );
    await expect.poll(() => problem("ha"), { timeout: 20_000 }).toContain("host:8123 refuses the front door's connections");
    expect(await ask(FROM.stranger, "ha/")).toEqual({ status: 502, body: expect.not.stringMatching(/weft|outer/i) });
    lab.background(daemon.host, [process.execPath, SITE, "ha", "8123"]);
    lab.background(outside, [process.execPath, SITE, "nas", "7000"]);
    for (const name of ["ha", "nas", "nas6"]) {
      await expect.poll(() => problem(name), { timeout: 20_000 }).toBe("");
      const { member, headers } = await seen(FROM.stranger, `${name}/`);
      expect([member, headers["x-forwarded-for"], headers.host]).toEqual([name.replace("6", ""), FROM.stranger, `${name}.example.org`]);
    }
    expect([await status(FROM.lan, "nas/"), await status(FROM.lan, "loop/")]).toEqual([403, 503]);
    expect(await problem("loop")).toContain("is the front door itself");
    expect(await daemon.must("domain", "ls")).toMatch(/nas\.example\.org +10\.79\.0\.2:7000 .*open \(from\)/);
  });

  it("restricts other spellings of another service's path", async () => {
    await create("back", `shop/back,port=5000,from=lan shop/till,port=5000,password=${QUICK}`);
    await expect.poll(() => status(FROM.stranger, "shop/back")).toBe(403);
    for (const path of ["Back/", "back;x", "back.json"])
      expect([await status(FROM.stranger, `shop/${path}`), await status(FROM.lan, `shop/${path}`)]).toEqual([403, 200]);
    expect([await status(FROM.stranger, "shop/Till"), await status(FROM.stranger, "shop/Till", ...ANNA)]).toEqual([401, 200]);
  });

  it("closes another service's path or name below a restricted site, in all spellings, until it is public", async () => {
    await create("guest", "wiki/guest,port=5000 wiki/guest/open,port=5000,public three,port=5000");
    await startMember(daemon, "guest-1", "guest");
    await expect.poll(() => status(FROM.stranger, "three/"), { timeout: 20_000 }).toBe(200);
    for (const place of ["wiki/guest", "wiki/guest/a", "wiki/%67uest", "wiki/guest/OPEN", "three/staff"]) {
      const { status, body } = await ask(FROM.lan, place, ...ANNA);
      expect([status, body]).toEqual([503, expect.stringMatching(/no restriction of its own.* the option public/)]);
      expect(body).not.toMatch(/guest|web|wild/);
    }
    for (const place of [
      "wiki/Guest",
      "wiki/guest;a",
      "wiki//guest",
      "wiki/guest/open/../a",
      "three/Staff",
      "three/a/../staff",
      "three//staff",
    ])
      expect([400, 503], place).toContain(await status(FROM.lan, place, ...ANNA));
    expect([await status(FROM.stranger, "wiki/guest/open"), await status(FROM.stranger, "wiki/", ...ANNA)]).toEqual([200, 200]);
    const [, advice] = /`weft (service update \S+ wiki\S+ guest)`/.exec(await daemon.must("domain", "ls"))!;
    expect(await daemon.must("status")).toContain(advice);
    await daemon.must(...advice!.split(" "));
    await expect.poll(() => status(FROM.stranger, "wiki/guest")).toBe(200);
  });

  it("doesn't pass a held request to a member that came with a new restriction", async () => {
    await create("next", "next,port=5000");
    await startMember(daemon, "next-1", "next");
    await expect.poll(() => status(FROM.stranger, "next/"), { timeout: 20_000 }).toBe(200);
    // The door only holds requests for a member that the daemon has seen listening, which can be a moment after its first answer.
    const vip = (await daemon.json("service", "inspect", "next"))[0].Endpoint.VirtualIPs[0].Addr.split("/")[0];
    await expect.poll(() => readdirSync(join(doorFolder(), "signs")), { timeout: 20_000 }).toContain(heldFile(`${vip}:5000`));
    await daemon.must("sandbox", "rm", "-f", "next-1");
    const held = status(FROM.stranger, "next/");
    // A later request that gives up shows that the door holds them.
    expect(await status(FROM.stranger, "next/", "-m", "1")).toBe(0);
    await daemon.must("service", "update", "--domain-add", "next.example.org,port=5000,from=lan", "next");
    await startMember(daemon, "next-2", "next");
    // With 307, the visitor asks again, and the new configuration refuses that.
    expect([307, 502, 503]).toContain(await held);
  });

  it("shows no hash", async () => {
    expect(`${await daemon.must("service", "inspect", "web")}${await daemon.must("domain", "ls", "--format", "json")}`).not.toMatch(
      /\$2|newer/,
    );
  });

  const doorFolder = (): string => join(daemon.stateDir, "doors", readdirSync(join(daemon.stateDir, "doors"))[0]!);
  const doorConfig = (): Promise<string> =>
    must(["curl", "-s", "--unix-socket", join(doorFolder(), "admin.sock"), "http://127.0.0.1/config/"]);

  it.each([
    [FROM.guesser, FROM.guesser],
    [FROM.guesser6, FROM.neighbour6],
  ])("logs the wrong passwords of %s, and blocks %s without a reload", async (guesser, blocked) => {
    const before = await doorConfig();
    for (let count = 1; count < GUESSES_MAX; count++)
      expect(await status(guesser, "wiki/", "-u", `${count % 2 ? "anna" : "eve"}:${count}`)).toBe(401);
    const [, filter] = /^failregex = (.*)$/m.exec(readFileSync(join(ROOT, "docs/access.md"), "utf8"))!;
    const logged = (): string[] =>
      Array.from(daemon.log.matchAll(new RegExp(filter!.replace("<ADDR>", "(\\S+)"), "g")), ([, address]) => address!);
    await expect.poll(() => logged().filter((one) => one === guesser).length).toBe(GUESSES_MAX - 1);
    expect(await status(blocked, "wiki/", ...ANNA)).toBe(200);
    await status(guesser, "shop/admin", "-u", "anna:last");
    await expect.poll(() => status(blocked, "wiki/", ...ANNA)).toBe(429);
    expect([
      await status(blocked, "shop/"),
      await status(FROM.stranger, "wiki/", ...ANNA),
      await status(FROM.stranger6, "wiki/", ...ANNA),
    ]).toEqual([200, 200, 200]);
    expect(logged()).not.toContain(FROM.stranger);
    expect(await doorConfig()).toBe(before);
  });

  it("doesn't tell the result of a guess that began before the block", async () => {
    const door = await daemon.enter("door-a");
    const route = ["--interface", "127.0.0.2", "--connect-to", "::127.0.0.1:", "-o", "/dev/null", "-w", "%{url} %{http_code}\n"];
    const guess = (name: string, password: string): string[] => [
      ...CURL.slice(1),
      ...route,
      "-u",
      `anna:${password}`,
      `https://${name}.example.org/`,
    ];
    const others = Array.from({ length: GUESSES_MAX }, (_, at) => ["--next", ...guess("quick", `${at}`)]).flat();
    const statuses = await door.must(["curl", "--parallel", "--parallel-immediate", ...guess("slow", "sesame"), ...others]);
    expect(statuses).toContain("https://slow.example.org/ 429");
  });

  // New connections to domains wait for the daemon, so this asks from within the door.
  it("checks passwords while the daemon is down, and lets blocks end", async () => {
    const door = await daemon.enter("door-a");
    const within = async (address: string, ...flags: readonly string[]): Promise<string> =>
      (
        await door.execute([...CURL, "-o", "/dev/null", "--connect-to", `::${address}:`, ...flags, "https://wiki.example.org/"])
      ).stdout.trim();
    for (let count = 0; count < GUESSES_MAX; count++) await within("127.0.0.1", "-u", `anna:${count}`);
    await expect.poll(() => within("127.0.0.1")).toBe("429");
    await daemon.killWeft();
    expect([await within("127.0.0.1"), await within("[::1]", "-u", "anna:wrong")]).toEqual(["429", "401"]);
    // An admitted request may be held until the daemon is back. curl then gives up without a status.
    expect(await within("[::1]", ...ANNA, "-m", "3")).toMatch(/200|000/);
    // As if 1000 seconds had passed.
    const blocked = join(doorFolder(), "blocked");
    for (const name of readdirSync(blocked))
      renameSync(
        join(blocked, name),
        join(
          blocked,
          name.replace(/\d+$/, (period) => `${Number(period) - 10}`),
        ),
      );
    expect(await within("127.0.0.1")).toBe("401");
  });
}
