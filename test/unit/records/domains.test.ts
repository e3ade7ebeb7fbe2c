// How the members of a service with domains are checked, and what other hosts must know for them.
import { expect, it } from "vitest";
import { FEATURES } from "../../../src/cluster/features.ts";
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

it("the option https is needed on all hosts, and other domains aren't", () => {
  const needs = (text: string): string[] => {
    const row = { service: { name: "box", domains: parseDomains(text).map((one) => ({ ...one })) } };
    return FEATURES.flatMap(({ name, userIn }) => (userIn("service/1", row) === null ? [] : name));
  };
  expect([needs("a.org,h2c"), needs("a.org b.org,https")]).toEqual([[], ["https"]]);
});
