// How the members of a service with domains are checked.
import { expect, it } from "vitest";
import { parseDomains } from "../../../src/net/domain.ts";
import { memberCheck } from "../../../src/records/domains.ts";

const health = { protocol: "http", port: 5000, path: "/up", intervalMs: 1000, timeoutMs: 1000, failures: 3, successes: 2 } as const;

it.each([
  ["www.a.org,redirect=b.org", undefined],
  ["www.a.org,redirect=a.org a.org", { name: "a.org", isTls: false }],
  ["*.a.org", { name: "www.a.org", isTls: false }],
  ["*.a.org b.org", { name: "b.org", isTls: false }],
  ["a.org/api b.org", { name: "b.org", isTls: false }],
  ["a.org,port=81 b.org,https", { name: "b.org", isTls: true }],
  ["a.org,port=8443,https", { name: "a.org", isTls: false }],
])("members of %s are asked for %j", (text, site) => {
  expect(memberCheck({ health, ports: [], domains: parseDomains(text) })?.site).toEqual(site);
});
