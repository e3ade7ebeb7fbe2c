// What passes between visitors, login services and members, and the options `token`, `preflight` and `plain`, with a real Caddy.
import { hashSync } from "bcryptjs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Lab } from "../hosts.ts";
import { domainRow, type Seen, startMember } from "./door-hosts.ts";
import { type OneDoor, oneDoor } from "./one-door.ts";

const PASSWORD = `password=anna:${hashSync("sesame", 4)}`;
const PREFLIGHT = ["-X", "OPTIONS", "-H", "Origin: https://page.example.org", "-H", "Access-Control-Request-Method: PUT"];
const DOMAINS = [
  "renewed.example.org,port=5000,auth=login:5000/renew",
  "token.example.org,port=5000,auth=login:5000/renew,token token.example.org/admin,from=lan",
  "refused.example.org,port=5000,auth=login:5000/refuse",
  "authelia.example.org,port=5000,auth=login:5000/api/authz/refuse",
  `api.example.org,port=5000,${PASSWORD},auth=login:5000/verify,preflight api.example.org/admin,${PASSWORD}`,
  `part.example.org,port=5000,${PASSWORD} part.example.org/api,preflight`,
  `far.example.org,port=5000,from=203.0.113.1,${PASSWORD},preflight,plain`,
  `tv.lan,port=5000,plain tv.lan/media,port=5000 tv.lan/admin,${PASSWORD} www.tv.lan,redirect=tv.lan old.tv.lan,redirect=api.example.org`,
  "*.uncertified.example.com,port=5000,plain",
];

/** `caddy` returns the program's path. */
export function testOptions(caddy: () => Promise<string>): void {
  const lab = new Lab();
  let door: OneDoor;

  const seen = async (url: string, ...flags: readonly string[]): Promise<Seen> => JSON.parse(await door.visit(url, ...flags));
  const location = (url: string): Promise<string> => door.visit(url, "-w", "%{redirect_url}");

  async function response(url: string, ...flags: readonly string[]): Promise<{ values: (name: string) => string[]; body: string }> {
    const [head = "", body = ""] = (await door.visit(url, "-i", "--path-as-is", ...flags)).split("\r\n\r\n");
    const values = (name: string): string[] => Array.from(head.matchAll(new RegExp(`^${name}: (.*)$`, "gim")), ([, value]) => value!);
    return { values, body };
  }

  beforeAll(async () => {
    door = await oneDoor(lab, await caddy());
    await door.daemon.must("service", "create", "--network", "shop", "login");
    await door.daemon.must("service", "create", "--network", "shop", "--domain", DOMAINS.join(" "), "web");
    for (const name of ["login", "web"]) await startMember(door.daemon, `${name}-1`, name);
    await door.opened("https://renewed.example.org/");
    await door.opened("https://tv.lan/");
  });
  afterAll(() => lab.dispose());

  describe("a login service", () => {
    it("learns the visitor's whole URL, which the visitor can't choose, and still gets the site as Host", async () => {
      const url = "https://refused.example.org/a%2Fb?c={http.vars.dial}&d";
      const { headers } = await seen(url, "-g", "-H", "X-Auth-Request-Redirect: https://other.example.org/");
      expect(headers).toMatchObject({ "x-auth-request-redirect": url, host: "refused.example.org" });
    });

    it("gets the URL only once at Authelia's path", async () => {
      const { headers } = await seen("https://authelia.example.org/long");
      expect(Object.keys(headers).filter((name) => headers[name]!.includes("/long"))).toEqual(["x-forwarded-uri"]);
    });

    it("renews its cookies beside the member's, and keeps them out of shared caches", async () => {
      const { values } = await response("https://renewed.example.org/cors");
      expect(values("Set-Cookie")).toEqual(["a=1; Expires=Wed, 21 Oct 2099 07:28:00 GMT", "b=2", "app=3"]);
      expect(values("Cache-Control")).toEqual(["private"]);
      const unchanged = await response("https://api.example.org/cors", "-u", "anna:sesame", "-b", "in=1");
      expect([unchanged.values("Set-Cookie"), unchanged.values("Cache-Control")]).toEqual([["app=3"], []]);
    });

    it.each([
      ["token.example.org/", "in=1", "Bearer id", "access"],
      ["token.example.org/admin", "in=1", "Bearer id", "access"],
      ["token.example.org/", "in=0", undefined, undefined],
      ["renewed.example.org/", "in=1", "Bearer own", undefined],
    ])("gives %s with the cookie %s the tokens %s and %s", async (place, cookie, ...tokens) => {
      const own = ["-H", "Authorization: Bearer own", "-H", "X-Auth-Request-Access-Token: own"];
      const { headers } = await seen(`https://${place}`, "-b", cookie, ...own);
      expect([headers.authorization, headers["x-auth-request-access-token"]]).toEqual(tokens);
    });
  });

  describe("a preflight", () => {
    it.each([
      ["api.example.org/", 200],
      ["part.example.org/api/a", 200],
      ["refused.example.org/", 401],
      ["part.example.org/", 401],
      ["api.example.org/admin", 401],
      ["api.example.org/Admin", 401],
      ["part.example.org/api/../a", 401],
      ["part.example.org/a/../api", 400],
      ["far.example.org/", 403],
    ])("for %s gets status %i", async (place, status) => {
      expect(await door.status(`https://${place}`, "--path-as-is", ...PREFLIGHT)).toBe(status);
    });

    it("needs the method and both headers", async () => {
      const partial = [PREFLIGHT.slice(2), PREFLIGHT.slice(0, 4), PREFLIGHT.toSpliced(2, 2)];
      for (const flags of partial) expect(await door.status("https://api.example.org/", ...flags)).toBe(401);
    });

    it("neither makes an app act nor reads its page, even if the app ignores the method", async () => {
      const more = ["-b", "in=1", "-H", "X-HTTP-Method-Override: DELETE", "-H", "Remote-User: root", "-H", "Authorization: Bearer own"];
      const { values, body } = await response("https://api.example.org/cors?delete=all", ...PREFLIGHT, ...more);
      expect(values("Access-Control-Allow-Origin")).toEqual(["https://page.example.org"]);
      expect([body, values("X-Secret"), values("Set-Cookie")]).toEqual(["", [], []]);
      const [url, bytes, ...names] = values("Access-Control-Allow-Headers")[0]!.split(" ");
      expect([url, bytes]).toEqual(["/cors", "0"]);
      expect(names.filter((name) => /cookie|override|remote-user|authorization/.test(name))).toEqual([]);
      expect(names).toContain("access-control-request-method");
      const posted = await response("https://api.example.org/cors", ...PREFLIGHT, "-d", "delete=all");
      expect(posted.values("Access-Control-Allow-Headers")).toEqual([]);
    });
  });

  describe("the option plain", () => {
    it.each([
      ["http://tv.lan/", "http"],
      ["http://tv.lan/media", "http"],
      ["https://tv.lan/", "https"],
      ["http://a.uncertified.example.com/", "http"],
    ])("serves %s, and tells the member that it is %s", async (url, scheme) => {
      expect((await seen(url)).headers["x-forwarded-proto"]).toBe(scheme);
    });

    it.each([
      ["http://tv.lan/admin", "https://tv.lan/admin"],
      ["http://www.tv.lan/a?b", "http://tv.lan/a?b"],
      ["https://www.tv.lan/a", "https://tv.lan/a"],
      ["http://old.tv.lan/a", "https://api.example.org/a"],
      ["http://api.example.org/", "https://api.example.org/"],
    ])("redirects %s to %s", async (url, target) => {
      expect(await location(url)).toBe(target);
    });

    it("keeps restrictions", async () => {
      expect([await door.status("http://far.example.org/"), await door.status("http://tv.lan/Admin")]).toEqual([403, 401]);
    });

    it("shows a domain without a certificate as open, but only by HTTP", async () => {
      const row = await domainRow(door.daemon, "*.uncertified.example.com");
      expect(row).toMatchObject({ Open: true, Problem: expect.stringMatching(/^only by plain HTTP: /) });
    });
  });
}
