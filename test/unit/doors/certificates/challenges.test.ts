// Which challenge the issuer chooses, and how often it asks, on a virtual clock. test/nightly/door-challenges.test.ts has a real authority.
import { setImmediate as turn } from "node:timers/promises";
import { beforeEach, expect, it } from "vitest";
import { createLogger } from "../../../../src/base/log.ts";
import type { Outcome } from "../../../../src/doors/certificates/acme.ts";
import { challengeFiles } from "../../../../src/doors/certificates/challenges.ts";
import { Issuer, type IssuerOptions } from "../../../../src/doors/certificates/issuer.ts";
import { Certificates, type Challenge, NO_ORDER } from "../../../../src/doors/certificates/rows.ts";
import { HostRows } from "../../../../src/doors/host-rows.ts";
import { portRemedy } from "../../../../src/doors/orders.ts";
import { createSiteAuthority, issueForSite } from "../../../../src/trust/site-authority.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";

const NAME = "shop.example.com";
const START_MS = Date.parse("2027-01-01T00:00:00Z");
const UNREACHED = "urn:ietf:params:acme:error:connection - timeout";
const authority = createSiteAuthority(START_MS);

let rows: HostRows;
let nowMs = 0;
/** "challenge at minute" */
let asked: string[];
beforeEach(async () => {
  [rows, nowMs, asked] = [await HostRows.open(new MemoryStore()), START_MS, []];
});

/** Lets an issuer work for an hour. `errors`: what the authority answers to each challenge. */
async function hour(errors: Partial<Record<Challenge, string>>, more: Partial<IssuerOptions> = {}, names = [NAME]): Promise<void> {
  function answer(name: string, challenge: Challenge): Outcome {
    asked.push(`${challenge} at ${Math.floor((nowMs - START_MS) / 60_000)}`);
    return errors[challenge] ?? issueForSite(authority, name, nowMs);
  }
  const issuer = new Issuer({
    ...{ certificates: () => new Certificates(rows), directory: "https://acme.example/dir", endings: [], nowMs: () => nowMs },
    ...{ askWindow: async () => null, zones: () => [], whyNoTlsAlpn: () => null, whyUnreachable: async () => null },
    ...{ remedy: async () => "Do this", ended() {}, log: createLogger({ level: "silent", format: "json", to: { write() {} } }) },
    async follow() {},
    async order(all, _key, take) {
      for (const name of all) take(name, answer(name, "http-01"));
    },
    orderOne: async (name, _key, zone) => answer(name, zone === null ? "tls-alpn-01" : "dns-01"),
    ...more,
  });
  for (; nowMs < START_MS + 3_600_000; nowMs += 5000) {
    await issuer.work(new Set(names));
    await turn();
  }
}

it("takes turns with both ports, and stays below five failures an hour", async () => {
  await hour({ "http-01": UNREACHED, "tls-alpn-01": UNREACHED });
  expect(asked).toEqual(["http-01 at 0", "tls-alpn-01 at 0", "http-01 at 4", "tls-alpn-01 at 20"]);
  expect(new Certificates(rows).orderOf(NAME)).toMatchObject({
    challenge: null,
    problem: expect.stringContaining("timeout. Do this. Weft"),
  });
});

it("stays with HTTP-01 if the refusal isn't about the challenge", async () => {
  await hour({ "http-01": "urn:ietf:params:acme:error:caa - forbidden" });
  expect(asked).toEqual([0, 1, 5, 21].map((minute) => `http-01 at ${minute}`));
});

it("doesn't take a door that is starting for a closed port 80", async () => {
  await hour({}, { whyUnreachable: async (_, __, challenge) => (challenge === "http-01" && nowMs === START_MS ? "refused" : null) });
  expect(asked).toEqual(["http-01 at 0"]);
});

it("doesn't give up on port 80 while a slow door is loading the configuration that answers there", async () => {
  let isLoaded = false;
  const hasStarted = (): boolean => nowMs >= START_MS + 10_000;
  const follow = async (): Promise<void> => {
    isLoaded = hasStarted();
  };
  // The answer for TLS is a file, which needs no reload.
  const answers = (challenge: Challenge): boolean => (challenge === "http-01" ? isLoaded : hasStarted());
  await hour({}, { follow, whyUnreachable: async (_, __, challenge) => (answers(challenge) ? null : "doesn't know the name yet") });
  expect(asked).toEqual(["http-01 at 0"]);
});

it("uses TLS-ALPN-01 if port 80 stays closed", async () => {
  await hour({}, { whyUnreachable: async (_, __, challenge) => (challenge === "http-01" ? "refused" : null) });
  expect(asked).toEqual(["tls-alpn-01 at 0"]);
});

it.each([
  ["rfc2136", ["*.example.com", NAME]],
  ["hook", ["*.example.com"]],
])("runs no two orders with %s that would share a TXT record", async (provider, running) => {
  const started: string[] = [];
  const zones = [{ zone: "example.com", provider, hook: "", waitMs: 1000 }];
  const orderOne = (name: string): Promise<Outcome> => new Promise(() => started.push(name));
  await hour({}, { zones: () => zones, orderOne }, ["*.example.com", "example.com", NAME, "example.org"]);
  expect([started, asked]).toEqual([running, ["http-01 at 0"]]);
});

it("has doors answer any token only during an order", () => {
  const answers = (challenge: Challenge | null): boolean =>
    new Map(challengeFiles(NAME, { ...NO_ORDER, challenge }, "thumbprint")).has(`answering/${NAME}`);
  expect([answers(null), answers("dns-01"), answers("http-01")]).toEqual([false, false, true]);
});

it.each([
  ["192.168.1.5", true],
  ["100.64.0.9", true],
  ["fd00::5", true],
  ["100.0.0.1", false],
])("names DNS-01 for a name at %s", (address, isPrivate) => {
  const text = portRemedy(NAME, [address], null);
  expect([text.includes("weft domain dns set"), text.includes("a public CA can't reach")]).toEqual([true, isPrivate]);
});
