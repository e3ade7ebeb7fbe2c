import { expect, it } from "vitest";
import { checkDnsRequest, type DnsRequest, withoutSecrets } from "../../../../src/doors/certificates/dns-providers.ts";
import { type DnsAccess, zoneOf } from "../../../../src/doors/certificates/dns-zones.ts";

const SECRET = "SECRET42abc=";
const TSIG = `RFC2136_NAMESERVER=ns.example.com\nRFC2136_TSIG_KEY=weft\nRFC2136_TSIG_SECRET=${SECRET}`;
const check = (more: Partial<DnsRequest>, endings: readonly string[] = []): DnsAccess =>
  checkDnsRequest({ zone: "example.com", provider: "rfc2136", credentials: TSIG, hook: "", waitMs: null, ...more }, endings);

it("reads a file as Compose or a shell would", () => {
  const credentials = "# for Traefik\r\nexport CF_DNS_API_TOKEN='one'\r\n\r\nCF_ZONE_API_TOKEN = \"two\"\r\n";
  expect(check({ zone: "Example.COM.", provider: "cloudflare", credentials })).toMatchObject({
    ...{ zone: "example.com", waitMs: 120_000 },
    variables: { CLOUDFLARE_DNS_API_TOKEN: "one", CLOUDFLARE_ZONE_API_TOKEN: "two" },
  });
  expect(check({ zone: "git.corp" }, ["corp"]).variables.RFC2136_TSIG_SECRET).toBe(SECRET);
});

it.each<[Partial<DnsRequest>, string]>([
  [{ zone: "*.example.com" }, "write example.com"],
  [{ zone: "nas.lan" }, "is a private name"],
  [{ provider: "constructor" }, "or --hook for any other"],
  [{ provider: "hook", hook: "hook.sh" }, "whole path"],
  [{ hook: "/bin/true" }, "either --provider or --hook"],
  [{ waitMs: 7_200_000 }, "1h at most"],
  [{ credentials: "" }, "needs RFC2136_NAMESERVER"],
  [{ credentials: SECRET }, "line 1 of the credentials"],
  [{ credentials: "SECRET42ABCDEF==" }, "line 1 of the credentials"],
  [{ credentials: `${TSIG}!` }, "RFC2136_TSIG_SECRET is invalid"],
  [{ credentials: `${TSIG}\nRFC2136_TSIG_FILE=/etc/key` }, "has no variable RFC2136_TSIG_FILE"],
  [{ provider: "cloudflare", credentials: "CF_DNS_API_TOKEN=SECRET42\nCF_BASE_URL=http://api.example.com" }, "an https URL"],
])("refuses %j, and quotes no secret", (request, text) => {
  expect(() => check(request)).toThrow(text);
  expect(() => check(request)).not.toThrow("SECRET42");
});

it("hides secrets in errors, also in URLs, but not the server", () => {
  expect(withoutSecrets(`ns.example.com refused ${SECRET} at /?key=SECRET42abc%3D`, check({}))).toBe(
    "ns.example.com refused [RFC2136_TSIG_SECRET] at /?key=[RFC2136_TSIG_SECRET]",
  );
});

it("finds the longest zone of a name", () => {
  const zones = ["example.com", "home.example.com"].map((zone) => check({ zone }));
  const found = ["example.com", "*.home.example.com", "myhome.example.com", "badexample.com"].map((name) => zoneOf(zones, name)?.zone);
  expect(found).toEqual(["example.com", "home.example.com", "example.com", undefined]);
});
