// The options of a domain that say who may visit it, `strip` and `to=`.
import { expect, it } from "vitest";
import { domainSpec, parseDomains, parseStoredDomains, placesIn, routeSpec, shownSpec, upgradedPlaces } from "../../../src/net/domain.ts";

const HASH = `$2y$05$${"a".repeat(53)}`;
const read = (text: string): string => parseDomains(text).map(domainSpec).join(" ");

it.each([
  ["a.test,from=local,10.0.0.0/8, 2001:DB8::1 b.test", "a.test,from=lan,from=10.0.0.0/8,from=2001:db8::1/128 b.test"],
  [
    `a.test,password=ann:${HASH.split("$").join("$$")},bo@b.test:${HASH} https://b.test`,
    `a.test,password=ann:${HASH},password=bo@b.test:${HASH} b.test`,
  ],
  ["a.test,auth=http://login:4180/a?b=c", "a.test,auth=http://login:4180/a?b=c"],
  ["a.test/a/,strip a.test/b/c,strip=/b", "a.test/a,strip a.test/b/c,strip=/b"],
  ["a.test,to=host:81 b.test,https,to=[FD00::5]:8006", "a.test,to=host:81 b.test,to=[fd00::5]:8006,https"],
  ["a.test/a,port=81,strip a.test/a/b,from=lan a.test/a/c", "a.test/a,port=81,strip a.test/a/b,port=81,strip=/a,from=lan a.test/a/c"],
  ["a.test,to=host:81,from=lan a.test/a,public", "a.test,to=host:81,from=lan a.test/a,to=host:81,public"],
  ["a.test,preflight,plain,token,auth=login", "a.test,plain,auth=login,token,preflight"],
  ["a.test,port=81 a.test/a,preflight a.test/b,plain", "a.test,port=81 a.test/a,port=81,preflight a.test/b,port=81,plain"],
  ["a.test a.test,from=lan", "a.test a.test,from=lan"],
])("reads %s, and its own result", (text, spec) => {
  expect([read(text), read(spec)]).toEqual([spec, spec]);
});

it.each([
  ["a.test,form=lan", "write from=CLIENTS"],
  ["a.test,http", "to serve visitors by plain HTTP, write plain"],
  ["a.test,preflights", "write preflight"],
  ["a.test,redirect=b.test,plain", "give them to b.test"],
  [`a.test,from=lan a.test,password=ann:${HASH}`, "a.test is listed twice, with different from="],
  ["a.test,from", "write from=CLIENTS"],
  ["a.test,from=", "isn't a client"],
  ["a.test,from=192.168.1.5/24", "without host bits"],
  ["a.test a.test/index.html;from=lan", "write a.test/index.html,from=lan"],
  ["a.test/admin:from=10.0.0.0/8", "write a.test/admin,from=10.0.0.0/8"],
  ["a.test/from=lan", "write a.test,from=lan"],
  ["a.test/adminauth=http://login:4180", "write a.test/admin,auth=http://login:4180"],
  [`a.test/admin;password=ann:${HASH}`, "write a.test/admin,password=..."],
  ["a.test,from.lan", "write from=lan"],
  ["a.test,auth=http://login/?from=lan", "put a comma before it"],
  ["a.test,auth=ann:sesame", "For a password, write password=USER:HASH"],
  ["a.test,private", "isn't an option"],
  ["a.test,basic-auth=x", "isn't an option"],
  ["a.test,password=", "weft domain password USER"],
  ["a.test,password=ann:$2y$05", "write each $ as $$"],
  [`a.test,password=ann:${HASH},ann:${HASH}`, "two passwords for one user"],
  ["a.test,auth=", "invalid auth="],
  ["a.test,auth=https://login.example.com/", "name a service"],
  ["a.test,auth=a,auth=b", "two auth="],
  ["a.test,redirect=b.test,from=lan", "give them to b.test"],
  ["a.test,strip", "write a.test/PATH,strip"],
  ["a.test/ab,strip=/a", "strip removes"],
  ["a.test,to=host", "needs a port"],
  ["a.test,to=host:81,port=82", "use one"],
  ["a.test,to=nas.lan:81", "isn't an address"],
  ["a.test,to=127.0.0.1:81", "write to=host:PORT"],
  ["a.test,to=169.254.7.7:80", "isn't a server's address"],
  ["a.test,to=[::ffff:169.254.7.7]:80", "isn't a server's address"],
])("refuses %s", (text, remedy) => {
  expect(() => parseDomains(text)).toThrow(remedy);
});

it.each([
  "password=ann:sesame",
  "pasword=ann:sesame",
  "password=sesame",
  "password:sesame",
  "ann:$2y$05$sesame",
  "users=ann:$2y$05$sesame",
  "auth=ann:sesame",
  "auth=http://ann:sesame@login",
  "basicauth=ann:sesame",
  "token=sesame",
  "from=ann:sesame",
  "to=ann:sesame",
  "ann:sesame",
  "ann:sesame@b.test",
  "b.test/admin;password=ann:sesame",
  "password=ann:open sesame",
  "password=ann:open,sesame",
  "auth=ann:open sesame",
])("doesn't repeat the secret in %s", (option) => {
  expect(() => parseDomains(`a.test,${option}`)).toThrow(/^(?!.*sesame)/);
});

it("reads a path that an earlier version has stored with an option in it, so that it can be removed", () => {
  expect(parseStoredDomains("a.test/admin;from=lan")).toMatchObject([{ name: "a.test", path: "/admin;from=lan" }]);
});

it("leaves hashes out of advice", () => {
  const [domain] = parseDomains(`a.test,port=81,password=ann:${HASH},from=lan`);
  expect([routeSpec(domain!), shownSpec(domain!)]).toEqual(["a.test,port=81", "a.test,port=81,from=lan,password=ann:HASH"]);
});

it("finds the names in a label that can't be read", () => {
  expect(placesIn("a.test,form=lan b.test/a,public").map(domainSpec)).toEqual(["a.test", "b.test/a"]);
});

it.each([
  ["http://a.test HTTP://b.test/x https://c.test d.test", ["a.test", "b.test/x"]],
  ["http://a.test,plain http://a.test/x a.test/y,auth=http://login.auth/", []],
  ["a.test b.test,redirect=http://a.test", ["a.test"]],
  ["a.test,plain http://b.test,redirect=http://a.test", []],
])("finds where http:// has no effect in %s", (text, places) => {
  expect(upgradedPlaces(text, parseDomains(text))).toEqual(places);
});

const CHECK = "a.example.com,auth=http://login.auth:4180/oauth2/auth?";

it.each([
  ["allowed_groups=admins,ops", "allowed_groups=admins&allowed_groups=ops"],
  ["allowed_groups=admins,dev-ops,/staff,token", "allowed_groups=admins&allowed_groups=dev-ops&allowed_groups=/staff"],
  ["allowed_emails=anna@example.com,bob@example.com", "allowed_emails=anna@example.com&allowed_emails=bob@example.com"],
  ["allowed_email_domains=example.com,example.org", "allowed_email_domains=example.com&allowed_email_domains=example.org"],
  ["allowed_email_domains=a.com, b.com,from=lan", "allowed_email_domains=a.com&allowed_email_domains=b.com"],
  ["allowed_groups=admins,anna:sesame", "allowed_groups=admins&allowed_groups=VALUE"],
])("prints the spelling that works for %s", (query, spelling) => {
  expect(() => parseDomains(CHECK + query)).toThrow(new RegExp(`: write ${spelling}$`));
  expect(parseDomains(CHECK + spelling)[0]!.auth!.split("?")[1]).toBe(spelling.replaceAll("@", "%40"));
});

it("reads options and further domains after a list of groups", () => {
  expect(parseDomains(`${CHECK}allowed_groups=admins,token,port=81`)).toMatchObject([{ passesToken: true, port: 81 }]);
  expect(parseDomains(`${CHECK}allowed_groups=admins,b.example.com`)).toMatchObject([{ name: "a.example.com" }, { name: "b.example.com" }]);
});

it.each([" b.example.com", ",b.example.com,auth=http://login.auth:4180/", ",b.example.com/api"])(
  "reads %j after a domain of email addresses as another site",
  (more) => {
    const domains = parseDomains(`${CHECK}allowed_email_domains=example.com${more}`);
    expect(domains.map(({ name }) => name)).toEqual(["a.example.com", "b.example.com"]);
  },
);
