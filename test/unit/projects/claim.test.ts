// A claim remembers since when it asks for a domain, which tells a forgotten copy from a renamed project.
import { expect, it } from "vitest";
import { parseDomains } from "../../../src/net/domain.ts";
import { claimsOf, type RunningContainer } from "../../../src/projects/claim.ts";
import type { Claim } from "../../../src/projects/records.ts";

const WEB = { project: "copy", composeName: "web", networks: ["n"], engine: "docker" };
const FIRST_START = "2026-01-01T00:00:00.000Z";

function startedAt(at: string): RunningContainer {
  const domains = parseDomains("shop.example.com");
  const asks = { name: "copy-web", composeName: "web", container: "copy-web-1", startedAt: at, engine: "docker", networks: ["n"] };
  return { ...WEB, asks: { ...asks, domains, options: {} } };
}

/** Returns the times after a start, a stop, a container without labels, and another start. */
function askedAtAfter(between: RunningContainer): unknown {
  let claims = new Map<string, Claim>();
  for (const running of [[startedAt(FIRST_START)], [], [between], [startedAt("2026-02-01T00:00:00.000Z")]])
    claims = claimsOf({ running, listed: [WEB], exists: () => true, isAsleep: () => false }, claims);
  return claims.get("copy")!.services[0]!.askedAt;
}

it("keeps the time while a starting container's labels are unknown", () => {
  expect(askedAtAfter({ ...WEB, asks: null, isProvisional: true })).toEqual({ "shop.example.com": FIRST_START });
});

it("forgets it when the label is removed", () => {
  expect(askedAtAfter({ ...WEB, asks: null })).toBeUndefined();
});
