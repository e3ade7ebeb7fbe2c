// When the issuer asks for certificates, on a virtual clock and with an authority that answers as the test says. test/e2e/domains.test.ts
// has a real one.
import { beforeEach, describe, expect, it } from "vitest";
import { createLogger } from "../../../../src/base/log.ts";
import type { NodeView } from "../../../../src/cluster/admin.ts";
import type { RenewalWindow } from "../../../../src/doors/certificates/advice.ts";
import { Issuer, type IssuerOptions } from "../../../../src/doors/certificates/issuer.ts";
import { type KnownHost, type Reply, whyUnreachableIn } from "../../../../src/doors/certificates/reach.ts";
import { renew } from "../../../../src/doors/certificates/requests.ts";
import { Certificates } from "../../../../src/doors/certificates/rows.ts";
import { clusterHosts } from "../../../../src/doors/cluster/hosts.ts";
import { HostRows } from "../../../../src/doors/host-rows.ts";
import { FIRST_PRIVATE_ENDINGS } from "../../../../src/net/domain.ts";
import { createSiteAuthority, issueForSite, permits } from "../../../../src/trust/site-authority.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";

const NAME = "shop.example.com";
const NAMES = new Set([NAME]);
const MINUTE_MS = 60_000;
const DAY_MS = 1440 * MINUTE_MS;
const START_MS = Date.parse("2027-01-01T00:00:00Z");

describe("the issuer", () => {
  const authority = createSiteAuthority(START_MS);
  let rows: HostRows;
  let nowMs = 0;
  let reason: string | null;
  let refusal: string | null;
  /** The minutes at which the authority was asked for each name. */
  let asked: number[];
  const certificates = (): Certificates => new Certificates(rows);

  const newIssuer = (more: Partial<IssuerOptions> = {}): Issuer =>
    new Issuer({
      ...{ certificates, directory: "https://acme.example/dir", nowMs: () => nowMs, whyUnreachable: async () => reason },
      ...{ endings: [], askWindow: async () => null, zones: () => [], whyNoTlsAlpn: () => "no program", remedy: async () => "" },
      ...{ ended() {}, orderOne: () => Promise.reject(new Error("only HTTP-01 is expected")) },
      log: createLogger({ level: "silent", format: "json", to: { write() {} } }),
      async follow() {},
      async order(names, _key, take) {
        for (const name of names) {
          asked.push((nowMs - START_MS) / MINUTE_MS);
          take(name, refusal ?? issueForSite(authority, name, nowMs));
        }
      },
      ...more,
    });

  /** A new issuer takes each step, so only the rows count. */
  async function pass(totalMs: number, stepMs: number, names = NAMES): Promise<void> {
    for (const endMs = nowMs + totalMs; nowMs < endMs; nowMs += stepMs) await newIssuer().work(names);
  }

  beforeEach(async () => {
    rows = await HostRows.open(new MemoryStore());
    [nowMs, reason, refusal, asked] = [START_MS, null, null, []];
  });

  it("renews when a third of a certificate's time is left", async () => {
    await pass(130 * DAY_MS, DAY_MS);
    expect(asked.map((minutes) => minutes / 1440)).toEqual([0, 60, 120]);
  });

  it("doesn't ask again and again if its clock is a year ahead", async () => {
    const issuer = newIssuer({ nowMs: () => nowMs + 365 * DAY_MS });
    for (; nowMs < START_MS + 60 * MINUTE_MS; nowMs += MINUTE_MS) await issuer.work(NAMES);
    expect(asked).toEqual([0]);
  });

  it("doesn't ask while the name is unreachable, and reports it if that lasts", async () => {
    reason = "no address";
    const issuer = newIssuer();
    nowMs += await issuer.work(NAMES);
    expect(certificates().orderOf(NAME).problem).toBeNull();
    while (nowMs < START_MS + 10 * MINUTE_MS) nowMs += await issuer.work(NAMES);
    expect([asked, certificates().orderOf(NAME).problem]).toEqual([[], expect.stringMatching(/^no address\. Or use DNS-01/)]);
    reason = null;
    await issuer.work(NAMES);
    expect([asked.length, certificates().orderedNames]).toEqual([1, []]);
  });

  it("stays below five failures an hour, even if the domain is removed and added again", async () => {
    refusal = "HTTP 403 urn:ietf:params:acme:error:unauthorized - wrong answer";
    await pass(30 * MINUTE_MS, MINUTE_MS);
    await pass(MINUTE_MS, MINUTE_MS, new Set());
    await pass(60 * MINUTE_MS, MINUTE_MS);
    expect(asked).toEqual([0, 1, 5, 21, 85]);
    expect(certificates().orderOf(NAME).problem).toBe(
      "acme.example didn't issue a certificate: wrong answer. Weft retries at 2027-01-01 05:41 UTC",
    );
  });

  it("waits as long as a rate limit says, unless a user asks", async () => {
    refusal =
      "HTTP 429 urn:ietf:params:acme:error:rateLimited - too many certificates, retry after 2027-01-03 10:00:00 UTC: see the limits";
    await pass(2 * DAY_MS, 60 * MINUTE_MS);
    expect(asked).toEqual([0]);
    refusal = null;
    await rows.change(renew(certificates(), [NAME], NAMES).changes);
    await pass(DAY_MS, 60 * MINUTE_MS);
    expect(asked).toEqual([0, 2880]);
  });

  it("asks once if two hosts take themselves for it", async () => {
    await newIssuer().work(new Set(["first.example.com"]));
    await Promise.allSettled([newIssuer().work(NAMES), newIssuer().work(NAMES)]);
    expect([asked.length, certificates().forName(NAME)?.names]).toEqual([2, [NAME]]);
  });

  it("keeps a certificate that it can't store yet", async () => {
    const change = rows.change.bind(rows);
    rows.change = (changes) => (asked.length > 0 ? Promise.reject(new Error("no manager")) : change(changes));
    const issuer = newIssuer();
    await expect(issuer.work(NAMES)).rejects.toThrow("no manager");
    rows.change = change;
    nowMs += 10 * MINUTE_MS;
    await issuer.work(NAMES);
    expect([asked.length, certificates().forName(NAME)?.names]).toEqual([1, [NAME]]);
  });

  it("keeps the certificate of a removed domain until it expires", async () => {
    await pass(DAY_MS, DAY_MS);
    await pass(88 * DAY_MS, DAY_MS, new Set());
    expect(certificates().held).toHaveLength(1);
    await pass(3 * DAY_MS, DAY_MS, new Set());
    expect([asked, [...rows.list("secret/").keys()]]).toEqual([[0], ["secret/account"]]);
  });

  it("replaces the certificates of another authority, such as one for tests", async () => {
    await pass(DAY_MS, DAY_MS);
    await newIssuer({ directory: "https://real.example/dir" }).work(NAMES);
    expect(certificates().forName(NAME)?.source).toBe("https://real.example/dir");
  });

  it("asks nobody for private names and wildcards", async () => {
    await pass(DAY_MS, DAY_MS, new Set(["wiki.internal", "*.apps.localhost", "*.example.com"]));
    expect([asked, certificates().held.map(({ id }) => id)]).toEqual([[], ["wiki.internal", "*.apps.localhost"]]);
  });

  const sources = (...names: string[]): unknown[] => names.map((name) => certificates().forName(name)?.source);

  it("signs for reserved endings, unless the directory is meant to or already has", async () => {
    const names = ["nas.lan", "nas.home.arpa", "git.corp", "*.git.corp", "nas.plan", "nas.arpa"];
    const directory = "https://acme.example/dir";
    await newIssuer({ endings: ["corp"] }).work(new Set(names));
    expect(sources(...names)).toEqual(["private", "private", directory, "private", directory, directory]);
    await pass(70 * DAY_MS, DAY_MS, new Set(["git.corp"]));
    expect([asked.length, ...sources("git.corp")]).toEqual([4, directory]);
    await newIssuer({ endings: ["lan"] }).work(new Set(["nas.lan"]));
    expect(sources("nas.lan")).toEqual([directory]);
  });

  it("widens the root of an earlier version only when a name needs that", async () => {
    const { certificate, key } = createSiteAuthority(nowMs, FIRST_PRIVATE_ENDINGS);
    await rows.change(certificates().putSingle("authority", certificate, key));
    await newIssuer().work(new Set(["wiki.internal"]));
    expect(certificates().publicPart("authority")).toBe(certificate);
    await newIssuer().work(new Set(["wiki.internal", "nas.local"]));
    expect([permits(certificates().publicPart("authority")!, ["nas.local"]), certificates().keyOf("authority")]).toEqual([true, key]);
  });

  it.each(["secret/authority", "certificate/authority"])("keeps a root whose row %s is unreadable, until a user renews", async (key) => {
    await newIssuer().work(new Set(["wiki.internal"]));
    await rows.change([{ key, before: rows.get(key), after: null }]);
    const root = () => [certificates().publicPart("authority"), certificates().keyOf("authority")];
    const [before, names] = [root(), new Set(["wiki.internal", "new.internal", NAME])];
    await expect(newIssuer().work(names)).rejects.toThrow("weft domain renew --all");
    expect([root(), asked]).toEqual([before, [0]]);
    await rows.change(renew(certificates(), null, names).changes);
    await newIssuer().work(names);
    expect([root().includes(null), certificates().forName("new.internal")?.source]).toEqual([false, "private"]);
  });

  describe("with an authority that says when to renew", () => {
    const HOUR_MS = 60 * MINUTE_MS;
    /** Returns the hours at which the authority was asked for advice. */
    async function advised(hours: number, answer: (hour: number) => RenewalWindow): Promise<number[]> {
      const at: number[] = [];
      const issuer = newIssuer({
        async askWindow() {
          at.push((nowMs - START_MS) / HOUR_MS);
          return answer(at.at(-1)!);
        },
      });
      for (; nowMs < START_MS + hours * HOUR_MS; nowMs += HOUR_MS) await issuer.work(NAMES);
      return at;
    }
    const window = (from: number, to: number, askAfterMs: number | null = null): RenewalWindow => ({
      ...{ startMs: START_MS + from * HOUR_MS, endMs: START_MS + to * HOUR_MS, askAfterMs },
    });

    it("renews within the window, even if the authority then fails", async () => {
      const at = await advised(40, (hour) => {
        if (hour > 1) throw new Error("status 500");
        return window(20, 30, 2 * HOUR_MS);
      });
      expect([asked.length, asked[1]! / 60 >= 20 && asked[1]! / 60 <= 30, at.slice(0, 4)]).toEqual([2, true, [1, 3, 9, 15]]);
    });

    it("asks each day at least, and renews by itself if the window is late", async () => {
      const at = await advised(61 * 24, () => window(9000, 9001, 365 * DAY_MS));
      expect([at.slice(0, 3), asked.map((minutes) => Math.floor(minutes / 1440))]).toEqual([
        [1, 25, 49],
        [0, 60],
      ]);
    });

    it("stays within five certificates a week if each is to be renewed at once", async () => {
      await advised(7 * 24, () => window(-2, -1));
      expect(asked.map((minutes) => minutes / 60)).toEqual([0, 1, 50, 99, 148]);
    });
  });
});

describe("what would make a challenge fail", () => {
  const hosts = (address: string): KnownHost[] => [
    { name: "a", addresses: [address], isDown: false },
    { name: "b", addresses: ["10.0.0.2"], isDown: true },
  ];
  // Only texts: nothing is sent to these addresses, which have to count as public.
  const [PUBLIC, OTHER_PUBLIC] = ["100.0.0.1", "100.0.0.2"];

  it.each<[string, string, Reply, string | null]>([
    ["10.0.0.1", "10.0.0.1", { kind: "door" }, null],
    ["10.0.0.1", PUBLIC, { kind: "door" }, null],
    ["10.0.0.1", PUBLIC, { kind: "silent" }, null],
    [PUBLIC, OTHER_PUBLIC, { kind: "silent" }, `point it to a host of this cluster (${PUBLIC})`],
    ["10.0.0.1", "10.9.9.9", { kind: "silent" }, "resolves to 10.9.9.9, which isn't a host of this cluster"],
    ["10.0.0.1", PUBLIC, { kind: "other", server: "" }, "which isn't a host of this cluster"],
    ["10.0.0.1", "10.0.0.1", { kind: "other", server: "nginx" }, "10.0.0.1:80 (host a) answers for shop.example.com with nginx"],
    ["10.0.0.1", "10.0.0.1", { kind: "foreign" }, "with its own front door, which doesn't answer the cluster's challenges: check that"],
    ["10.0.0.1", PUBLIC, { kind: "redirect" }, `${PUBLIC}:80 redirects the challenge for shop.example.com to HTTPS`],
    ["10.0.0.1", "10.0.0.1", { kind: "silent" }, "doesn't answer: open port 80 in its firewall"],
    ["10.0.0.1", "10.0.0.1", { kind: "refused" }, "refuses connections: open port 80"],
    ["10.0.0.1", "10.0.0.2", { kind: "silent" }, "host b is down, and shop.example.com still resolves to 10.0.0.2"],
  ])("host at %s, DNS has %s, which is %j", (own, address, reply, text) => {
    expect(whyUnreachableIn(NAME, new Map([[address, reply]]), hosts(own))).toEqual(text && expect.stringContaining(text));
  });

  it.each<Reply>([{ kind: "other", server: "FRITZ!Box" }, { kind: "refused" }])("a router that is %j from the LAN is tried", (reply) => {
    const why = (own: string, triesRouter: boolean) => whyUnreachableIn(NAME, new Map([[PUBLIC, reply]]), hosts(own), triesRouter);
    expect([why("10.0.0.1", true), why("10.0.0.1", false)]).toEqual([null, expect.stringContaining("set acme.check to false")]);
    expect(why(OTHER_PUBLIC, true)).toContain("which isn't a host of this cluster");
  });

  it("says that a host-only domain can't work at another host, whatever that answers", () => {
    const others = [{ name: "vps", addresses: [PUBLIC], isDown: false }];
    for (const kind of ["early", "silent", "redirect"] as const) {
      const why = whyUnreachableIn(NAME, new Map([[PUBLIC, { kind }]]), hosts("10.0.0.1").slice(0, 1), true, others);
      expect(why).toContain("which is host vps, but only this host serves a domain with to=");
    }
  });

  it("doesn't tell a separate copy to take the DNS record of the cluster's project", () => {
    const why = whyUnreachableIn(NAME, new Map([[PUBLIC, { kind: "foreign" }]]), hosts("10.0.0.1").slice(0, 1), true, [], true);
    expect(why).toMatch(
      /that name: the cluster's project has this domain too, so give this host's copy another one in its label weft\.domain$/,
    );
  });

  const node = (number: number, name: string, address: string, more: object) => ({
    ...{ isSelf: number === 1, state: "ready" },
    node: { number, name, addresses: [address], labels: {}, features: ["public-addresses"], ...more },
  });
  const behindNats = [
    node(1, "home", "192.168.1.2", { public: { address: PUBLIC, name: "home.example.net" } }),
    node(2, "pi", "192.168.1.3", {}),
    node(3, "vm", "172.31.0.5", { isRoaming: true, public: { address: OTHER_PUBLIC } }),
  ] as unknown as NodeView[];

  it.each<[string, Reply, string | null]>([
    [PUBLIC, { kind: "silent" }, null],
    [PUBLIC, { kind: "other", server: "nginx" }, `${PUBLIC}:80 (host home) answers for shop.example.com with nginx`],
    [OTHER_PUBLIC, { kind: "silent" }, "(host vm) doesn't answer: open port 80 in its firewall, and in the router or security group"],
    ["100.0.0.3", { kind: "silent" }, `point it to a host of this cluster (${PUBLIC}, ${OTHER_PUBLIC}), or`],
    ["100.0.0.3", { kind: "refused" }, "a CNAME record that points to home.example.net"],
  ])("hosts behind NATs, DNS has %s, which is %j", (address, reply, text) => {
    const known = clusterHosts(behindNats, undefined);
    expect(whyUnreachableIn(NAME, new Map([[address, reply]]), known)).toEqual(text && expect.stringContaining(text));
  });
});
