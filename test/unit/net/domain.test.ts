// What users may write in --domain, --password and --auth, and what the command line and the API make of it.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { compareSync } from "bcryptjs";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { parseDomains } from "../../../src/net/domain.ts";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { wording } from "../../support/wording.ts";

describe("the value of --domain", () => {
  const PLAIN = { path: "", port: null, protocol: "http", redirect: null };

  it.each([
    ["Shop.Example.COM.", { name: "shop.example.com" }],
    ["https://shop.example.com/", { name: "shop.example.com" }],
    ["münchen.example/Straße/", { name: "xn--mnchen-3ya.example", path: "/Straße" }],
    ["*.example.com,port=8080,h2c", { name: "*.example.com", port: 8080, protocol: "h2c" }],
    ["www.example.com,redirect=https://Example.com/", { name: "www.example.com", redirect: "example.com" }],
    ["a.example/dav,redirect=/remote.php/dav/", { name: "a.example", path: "/dav", redirect: "a.example/remote.php/dav/" }],
    ["a.example,redirect=https://b.example/blog", { name: "a.example", redirect: "b.example/blog" }],
    ["h2c.example.com", { name: "h2c.example.com" }],
    ["box.example.com,https,port=8443", { name: "box.example.com", port: 8443, protocol: "https" }],
    ["localhost", { name: "localhost" }],
  ])("%s", (text, domain) => {
    expect(parseDomains(text)).toEqual([{ ...PLAIN, ...domain }]);
  });

  it("may have several, whose options follow them", () => {
    const ports = parseDomains("a.example.com,port=81, b.example.com\nc.example.com port=83").map(({ port }) => port);
    expect(ports).toEqual([81, null, 83]);
  });

  it("may have 1,000, and no more", () => {
    const names = Array.from({ length: 1001 }, (_, at) => `s${at}.example.com`);
    expect(parseDomains(names.slice(1).join())).toHaveLength(1000);
    expect(() => parseDomains(names.join())).toThrow("can have at most 1000: remove some, or use a wildcard");
  });

  it.each([
    ["", "write NAME[/PATH]"],
    ["port=80", "write NAME[/PATH]"],
    ["wiki", "use a fully qualified name, such as wiki.example.com or wiki.internal"],
    ["shop.example.com:8080", "write shop.example.com,port=8080"],
    ["192.0.2.1", "use a name instead of an address"],
    ["2001:db8::1", "use a name instead of an address"],
    ["my_shop.example.com", "use letters, digits and hyphens"],
    ["a.*.example.com", "use letters, digits and hyphens"],
    ["anna@example.com", "use letters, digits and hyphens"],
    ["{env.HOME}.example.com", "use letters, digits and hyphens"],
    [`${"a".repeat(64)}.example.com`, "63 between two dots"],
    ["example.com/api/*", "It includes all paths below it"],
    ["example.com/a/../b", "write the path as /api"],
    ["example.com,port=65536", "port 65536 isn't from 1 to 65535"],
    ["example.com,prot=80", "prot=80 isn't an option"],
    ["example.com,redirect=example.com", "name one other domain"],
    ["example.com/a,redirect=/a/b", "or a path outside this one"],
    ["example.com/a,redirect=/b?c={env.HOME}", "write the path in redirect= as /dav"],
    ["www.example.com,redirect=example.com,port=80", "leave out port and h2c"],
    ["example.com,tls", "tls isn't an option: write NAME[/PATH][,OPTION...]"],
    ["example.com,5000", "5000 isn't an option: write port=5000"],
    ["example.com,h2c,https", "use one of them"],
  ])("refuses %j", (text, remedy) => {
    expect(() => parseDomains(text)).toThrow(remedy);
  });
});

describe("services with domains", () => {
  let api: ServedApi;
  const weft = (...words: string[]) => cli(["--socket", api.socketPath, ...words]);
  const inspected = async (name: string) => JSON.parse((await weft("service", "inspect", name)).stdout)[0];
  const file = (content: string | Buffer): string => {
    writeFileSync(join(api.folder, "password"), content, { mode: 0o600 });
    return join(api.folder, "password");
  };

  beforeEach(async () => {
    api = await serveApi();
    await weft("network", "create", "shop");
    await weft("service", "create", "--network", "shop", "--domain", "shop.example.com", "web");
  });
  afterEach(() => api.close());

  it.each([
    [[], 80],
    [["-p", "8000:5000", "-p", "53:53/udp"], 5000],
    [["-p", "8000:5000", "-p", "8001:5001"], 80],
    [["-p", "8000:5000", "--health", "http:3000/"], 3000],
    [["--health", "tcp:3000"], 80],
  ])("with %j lead to port %i", async (flags, port) => {
    await weft("service", "create", "--network", "shop", ...flags, "--domain", "münchen.example", "api");
    expect((await weft("domain", "ls", "--format", "{{.Domain}} {{.Service}}:{{.Port}}")).stdout).toContain(
      `münchen.example api:${port}\n`,
    );
  });

  it("get new options for a domain that they have", async () => {
    await weft("service", "update", "--domain-add", "shop.example.com,port=81", "--domain-add", "shop.example.com/api", "web");
    expect((await inspected("web")).Domains).toMatchObject([
      { Name: "shop.example.com", Path: "", Port: 81 },
      { Name: "shop.example.com", Path: "/api", Port: 0 },
    ]);
  });

  it("give a domain to one of two services that ask at the same time", async () => {
    const outcomes = await Promise.all(
      ["a", "b"].map((name) => weft("service", "create", "--network", "shop", "--domain", "new.example.com", name)),
    );
    expect(outcomes.map(({ code }) => code).sort()).toEqual([0, 1]);
  });

  it.each([
    ["with a line end", Buffer.from("sésame \n")],
    ["from Notepad", Buffer.from("\ufeffsésame \r\n")],
  ])("store the hash of a password %s, and never show it", async (_, content) => {
    await weft("service", "update", "--password-add", `anna=@${file(content)}`, "web");
    const { passwords } = (await api.controller.services.inspect("web")).service;
    expect(compareSync("sésame ", passwords!.anna!)).toBe(true);
    expect((await inspected("web")).PasswordUsers).toEqual(["anna"]);
    expect((await weft("service", "inspect", "web")).stdout).not.toContain(passwords!.anna);
  });

  it.each([
    ["UTF-16", Buffer.from("\ufeffsésame\r\n", "utf16le"), ": it is not UTF-8"],
    ["Latin-1", Buffer.from("sésame\n", "latin1"), ": it is not UTF-8"],
    ["UTF-16 without a mark", Buffer.from("sesame", "utf16le"), " has a NUL character"],
  ])("refuse a password in %s, and name its file", async (_, content, reason) => {
    const path = file(content);
    const { code, stderr } = await weft("service", "update", "--password-add", `anna=@${path}`, "web");
    expect([code, stderr]).toEqual([2, expect.stringContaining(`${path}${reason}`)]);
  });

  it.each([
    [["create", "--network", "shop", "--domain", "SHOP.example.com/", "api"], "shop.example.com already routes to service web"],
    [["create", "--network", "shop", "--domain", "a.example.com,a.example.com", "api"], "domain a.example.com is specified twice"],
    [["create", "--network", "shop", "--endpoint-mode", "dnsrr", "--domain", "a.example.com", "api"], "use mode vip"],
    [["create", "--network", "shop", "--auth", "web", "api"], "service api has no domain, and --password and --auth only protect domains"],
    [["create", "--network", "shop", "--domain", "a.example.com", "door"], "use a service with another name"],
    [["update", "--domain-rm", "shop.example.com/api", "web"], "has no domain shop.example.com/api: it has shop.example.com"],
    [["update", "--password-add", "anna=sesame", "web"], "write USER=@FILE"],
    [["update", "--password-rm", "anna", "web"], "service web has no password for anna: it has none"],
    [["update", "--auth", "http://login:4180/", "web"], "there is no service login"],
    [["update", "--auth", "http://web.back", "web"], "there is no service web on network back"],
    [["update", "--auth", "https://web", "web"], "name a service, as in http://SERVICE[:PORT][/PATH]"],
    [["update", "--auth", "", "web"], "--auth is empty"],
  ])("refuse %j, and change nothing", async (words, reason) => {
    const before = (await weft("service", "inspect", "web")).stdout;
    const { code, stderr } = await weft("service", ...words);
    expect([code === 0, stderr]).toEqual([false, expect.stringContaining(reason)]);
    expect(stderr).not.toContain("sesame");
    expect([(await weft("service", "inspect", "web")).stdout, (await weft("service", "ls", "-q")).stdout.length]).toEqual([before, 13]);
  });

  it("warn that nobody gets in when the service of --auth is gone", async () => {
    await weft("service", "create", "--network", "shop", "login");
    await weft("service", "update", "--auth", "login:4180/verify", "web");
    await weft("service", "rm", "login");
    expect(await inspected("web")).toMatchObject({
      Auth: "http://login:4180/verify",
      Warnings: [expect.stringContaining("reject all requests")],
    });
  });

  it("say who reaches a private name", async () => {
    const { stderr } = await weft("service", "update", "--domain-add", "shop.internal", "web");
    expect(stderr).toContain("only clients allowed by the setting door.private can reach shop.internal");
  });

  it.each([
    ["password", "shop.example.com/login", [], "shop.example.com/login answers 503, because shop.example.com of service web"],
    ["password", "a.example.org/login", [], "because *.example.org of service web is restricted"],
    ["password", "shop.example.com/login", ["--auth", "web"], null],
    ["login", "shop.example.com/login", [], "`weft service update --domain-add shop.example.com/login,public api`"],
    ["login", "shop.example.com/login", ["--auth", "web"], null],
    ["password", "a.example.org", [], "a.example.org answers 503, because *.example.org"],
    ["password", "other.example.com/login", [], null],
  ])("warn if the %s of another service closes %s, with %j", async (guard, domain, flags, warning) => {
    const protect = guard === "login" ? ["--auth", "web"] : ["--password-add", `anna=@${file("sesame")}`];
    await weft("service", "update", "--domain-add", "*.example.org", ...protect, "web");
    const { stderr } = await weft("service", "create", "--network", "shop", "--domain", domain, ...flags, "api");
    for (const said of [stderr, (await inspected("web")).Warnings.join(), (await weft("status")).stdout])
      expect(said).toEqual(
        warning === null
          ? expect.not.stringContaining(wording("src/controller/views/path-warnings.ts", "answers 503"))
          : expect.stringContaining(warning),
      );
  });

  it("don't take a user's sandbox for a door that may be removed", async () => {
    await weft("sandbox", "create", "--network", "shop", "--label", "weft.door=true", "mine");
    expect([api.controller.sandboxes.list().length, api.controller.doors.sandboxes()]).toEqual([1, []]);
  });

  it("keep other sandboxes out of the front door, and the front door out of their names", async () => {
    await weft("network", "create", "doors");
    await expect(api.controller.doors.openService(false)).rejects.toThrow(
      "domains need a network named doors, but you already have one with this name",
    );
    await weft("network", "rm", "doors");
    await api.controller.doors.openService(false);
    expect((await weft("sandbox", "create", "--service", "door", "spy")).stderr).toContain("is the front door, whose members Weft starts");
    expect((await weft("service", "rm", "door")).stderr).toContain("which Weft removes with the last domain");
  });
});
