// What the history keeps, its limits, its gaps, and which rows cause a notice.
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { DAY_MS, History, HOST_ROWS, SERVICE_ROWS, SERVICES_MAX } from "../../../src/history/history.ts";
import { refusedName, worded } from "../../../src/history/names.ts";
import { select } from "../../../src/history/select.ts";
import type { Sighting } from "../../../src/history/types.ts";
import { noticeText } from "../../../src/history/words.ts";
import { call, failed, visit } from "../../support/map/sightings.ts";

function start(): { history: History; clock: { ms: number }; told: string[] } {
  const clock = { ms: Date.parse("2026-03-01T00:00:00Z") };
  const history = new History(() => clock.ms);
  const told: string[] = [];
  history.noticed = (row) => told.push(noticeText(worded(row)));
  return { history, clock, told };
}
const peersOf = (history: History, service: string): string[] =>
  select(history, [service], 0).rows.map(({ peer, port }) => `${peer.name || peer.kind}:${port}`);

describe("rows", () => {
  it("add up, and have the latest result", () => {
    const { history, clock } = start();
    const firstMs = clock.ms;
    history.add(call("shop/app", "API.example.", 443));
    history.add(call("shop/app", "api.example", 443));
    clock.ms += 5000;
    history.add(call("shop/app", "api.example", 443, failed("closed")));
    const counts = { connections: 2, sentBytes: 200, receivedBytes: 4000, closed: 1 };
    expect(history.contents().rows).toMatchObject([{ ...counts, firstMs, workedMs: firstMs, lastMs: clock.ms, result: "closed" }]);
  });

  it("count a refusal once, although observation reports it as a closed port, and no longer say refused when it works", () => {
    const { history, clock } = start();
    history.add(call("shop/app", "192.168.1.1", 22, failed("refused")));
    clock.ms += 1000;
    history.add(call("shop/app", "192.168.1.1", 22, failed("closed")));
    expect(history.contents().rows).toMatchObject([{ refused: 1, closed: 0, result: "refused" }]);
    history.add(call("shop/app", "192.168.1.1", 22));
    expect(history.contents().rows).toMatchObject([{ result: "ok" }]);
  });

  it("go 90 days after their last traffic, but a silent service that still runs isn't new again", () => {
    const { history, clock, told } = start();
    history.present("shop/db", true);
    history.add(call("old/job", "api.example", 443));
    clock.ms += 91 * DAY_MS;
    history.expire();
    expect(history.contents()).toMatchObject({ rows: [], services: [{ name: "shop/db" }], fromMs: clock.ms - 90 * DAY_MS });
    history.add(call("shop/db", "evil.example", 443));
    expect(told).toEqual(["shop/db reached evil.example on 443/tcp"]);
  });

  it("have public clients only as internet", () => {
    const { history } = start();
    for (const client of ["93.184.216.34", "2606:4700::1", "client.example", "192.168.1.9"]) history.add(visit(client, "edge/proxy", 443));
    expect(peersOf(history, "edge")).toEqual(["internet:443", "192.168.1.9:443"]);
  });

  it.each(["34.216.184.93.in-addr.arpa", "34.216.184.93.dnsbl.example", `${"a.".repeat(32)}dnsbl.example`, "a b.example"])(
    "aren't made for the refused lookup of %s",
    (name) => expect(refusedName(name)).toBeNull(),
  );

  it("never have a name that means something to a terminal, to YAML or in a header", async () => {
    const hostile = fc.oneof(
      fc.string({ unit: fc.constantFrom(..."ab1._-/: ,*#'\"\n\x1b\x9b\u202e") }),
      fc.constantFrom("a\x1b[2J.example", 'x", internet, "', "a,internet", "*.example", "-rf", "a\n.example", "#", "a".repeat(300)),
    );
    const kinds = fc.constantFrom("service", "name", "address", "host", "internet", "others");
    await fc.assert(
      fc.property(hostile, hostile, hostile, kinds, (service, name, protocol, kind) => {
        const { history } = start();
        history.add(call(service, "host", 1, { peer: { kind, name, isPublic: false }, protocol }));
        const [row] = history.contents().rows;
        for (const text of [row!.service, row!.peer.name, row!.protocol]) expect(text).toMatch(/^(\w[\w./:@+-]{0,252}|[0-9a-f:]*)$/);
      }),
    );
  });
});

describe("limits", () => {
  it("keep one service with 100,000 destinations from filling the history for others, or for its own calls to the LAN", () => {
    const { history } = start();
    for (let n = 0; n < 100_000; n++) history.add(call("feeds/reader", `site-${n}.example`, n % 10 === 9 ? 1 + (n % 60_000) : 443));
    history.add(call("feeds/reader", "192.168.1.1", 22));
    history.add(call("shop/app", "api.example", 443));
    const { rows, overflowed } = select(history, ["feeds"], 0);
    expect(rows.length).toBeLessThanOrEqual(SERVICE_ROWS);
    expect(rows.reduce((sum, row) => sum + row.connections, 0)).toBe(100_001);
    expect(peersOf(history, "feeds")).toEqual(expect.arrayContaining(["internet:443", "internet:0", "192.168.1.1:22"]));
    expect(peersOf(history, "shop")).toEqual(["api.example:443"]);
    expect(overflowed).toEqual(["feeds/reader"]);
  });

  it("leave room for a new service when 1,000 others have filled the host's share", () => {
    const { history } = start();
    for (let n = 0; n < 50_000; n++) history.add(call(`p${Math.floor(n / 50)}/web`, `site-${n}.example`, 443));
    history.add(call("shop/app", "api.example", 443));
    expect(history.contents().rows.length).toBeLessThan(HOST_ROWS + 1000 * 10);
    expect(peersOf(history, "shop")).toEqual(["api.example:443"]);
  });

  it("forget the service that was idle longest, and then no longer claim to know that time", () => {
    const { history, clock } = start();
    const firstMs = ++clock.ms;
    for (let n = 0; n <= SERVICES_MAX; n++, clock.ms++) history.add(call(`job-${n}`, "api.example", 443));
    const { services, rows, fromMs } = history.contents();
    expect([services.length, rows.length, services[0]!.name, fromMs]).toEqual([SERVICES_MAX, SERVICES_MAX, "job-1", firstMs]);
  });
});

describe("a full history", () => {
  const peerAt = (n: number): string => `93.${n >> 16}.${(n >> 8) & 255}.${n & 255}`;
  /** The nth peer of a torrent client, or the nth feed of a reader. */
  const BUSY: Record<string, (n: number) => Sighting> = {
    "peers on one port": (n) => call("media/app", peerAt(n), 6881),
    "peers on high ports": (n) => call("media/app", peerAt(n), 20_000 + ((n * 7919) % 40_000)),
    "peers on any port": (n) => call("media/app", peerAt(n), 1024 + ((n * 7919) % 64_000), { protocol: n % 2 === 0 ? "udp" : "tcp" }),
    "291 feeds": (n) => call("media/app", `site-${n % 291}.example`, 443),
  };

  it.each(Object.keys(BUSY))("of %s names a miner once, keeps it, and says nothing else", (kind) => {
    const { history, clock, told } = start();
    let calls = 0;
    const work = (): void => {
      for (let n = 0; n < 1000; n++, clock.ms++) history.add(BUSY[kind]!(calls++));
    };
    work();
    clock.ms += 2 * DAY_MS;
    for (const _ of [1, 2]) {
      work();
      history.add(call("media/app", "pool.example", 45_700));
      history.add(call("media/app", "93.255.0.7", 3333));
      history.add(call("media/app", "93.255.0.1", 22));
    }
    work();
    const servers = ["pool.example on 45700", "93.255.0.7 on 3333", "93.255.0.1 on 22"];
    expect(told).toEqual(servers.map((one) => `media/app reached ${one}/tcp`));
    expect(peersOf(history, "media")).toEqual(expect.arrayContaining(servers.map((one) => one.replace(" on ", ":"))));
    const { rows, overflowed } = select(history, [], 0);
    expect(rows.length).toBeLessThanOrEqual(SERVICE_ROWS);
    expect(rows.reduce((sum, row) => sum + row.connections, 0)).toBe(calls + 6);
    expect(overflowed).toEqual(["media/app"]);
  });

  it("doesn't tell of a call from the host's network that its server has had through docker-proxy", () => {
    const { history, clock, told } = start();
    for (const service of ["home/assistant", "shop/web"]) history.present(service, true);
    history.add(visit("host", "home/broker", 1883));
    clock.ms += DAY_MS;
    history.add(visit("host", "home/broker", 22));
    for (const port of [1883, 22]) history.add(call("home/assistant", "home/broker", port, { isOnHost: true }));
    history.add(call("shop/web", "home/broker", 1883));
    expect(told).toEqual(["home/assistant reached home/broker on 22/tcp", "shop/web reached home/broker on 1883/tcp"]);
  });

  it("ends the refusal of a lookup when the name is answered, and keeps its count", () => {
    const { history } = start();
    history.add(call("media/vpn", "tracker.example", 0, { ...failed("refused"), protocol: "" }));
    history.answered("media/vpn", "other.example");
    expect(history.contents().rows).toMatchObject([{ result: "refused" }]);
    history.answered("media/vpn", "tracker.example");
    expect(history.contents().rows).toMatchObject([{ result: "ok", refused: 1 }]);
  });

  it("tells of a name on its peers' port, and keeps a rare call to a bare address", () => {
    const { history, clock, told } = start();
    history.add(call("media/app", "93.255.0.1", 873));
    for (let n = 0; n < 1000; n++, clock.ms++) history.add(BUSY["peers on one port"]!(n));
    clock.ms += DAY_MS;
    history.add(call("media/app", "pool.example", 6881));
    history.add(call("media/app", "93.255.0.1", 873));
    expect(told).toEqual(["media/app reached pool.example on 6881/tcp"]);
  });

  it("gives a new feed the row of one that has been idle for a week, and no other", () => {
    const { history, clock } = start();
    for (let n = 0; n < 291; n++) history.add(BUSY["291 feeds"]!(n));
    history.add(call("media/app", "new.example", 443));
    expect(peersOf(history, "media")).not.toContain("new.example:443");
    clock.ms += 8 * DAY_MS;
    history.add(call("media/app", "new.example", 443));
    expect(peersOf(history, "media")).toContain("new.example:443");
  });

  it.each([
    ["refused peers", (n: number) => ({ ...BUSY["peers on high ports"]!(n), ...failed("refused") })],
    ["a scan of the LAN", (n: number) => call("media/app", `10.0.${n >> 8}.${n & 255}`, 1 + n)],
    ["a scan of one name", (n: number) => call("media/app", "target.example", 1 + n)],
  ])("stops telling of %s, but not of a miner", (_, sighting) => {
    const { history, clock, told } = start();
    history.present("media/app", true);
    clock.ms += DAY_MS;
    for (let n = 0; n < 1000; n++) history.add(sighting(n));
    told.length = 0;
    for (let n = 0; n < 1000; n++) history.add(sighting(n % 2 === 0 ? n : 20_000 + n));
    expect(told.length).toBeLessThanOrEqual(8);
    history.add(call("media/app", "pool.example", 3333));
    expect(told.at(-1)).toBe("media/app reached pool.example on 3333/tcp");
  });

  it("stays within its limit, loses no count, and falls silent if the same calls repeat", async () => {
    const peers = fc.oneof(
      fc.nat(300).map(peerAt),
      fc.nat(300).map((n) => `site-${n}.example`),
    );
    const ports = fc.oneof(fc.integer({ min: 440, max: 450 }), fc.integer({ min: 1, max: 65_535 }));
    await fc.assert(
      fc.property(fc.array(fc.tuple(peers, ports), { minLength: 400, maxLength: 400 }), (calls) => {
        const { history, clock, told } = start();
        for (let day = 0; day < 5; day++, clock.ms += DAY_MS) {
          told.length = 0;
          for (const [peer, port] of calls) history.add(call("media/app", peer, port));
        }
        const { rows } = history.contents();
        expect(told).toEqual([]);
        expect(rows.length).toBeLessThanOrEqual(SERVICE_ROWS);
        expect(rows.reduce((sum, row) => sum + row.connections, 0)).toBe(5 * calls.length);
      }),
      { numRuns: 5 },
    );
  });
});

describe("gaps", () => {
  it("are the times without observation: now, in a long pause, and in each restart", () => {
    const { history, clock } = start();
    const zero = clock.ms;
    const gaps = (of: History, sinceS = 0): number[][] =>
      select(of, [], zero + sinceS * 1000).gaps.map(({ fromMs, untilMs }) => [(fromMs - zero) / 1000, (untilMs - zero) / 1000]);
    clock.ms += 1000;
    history.tick();
    expect(gaps(history)).toEqual([]);
    clock.ms += 99_000;
    expect(gaps(history)).toEqual([[1, 100]]);
    history.tick();
    clock.ms += 2000;
    const next = new History(() => clock.ms, history.contents());
    next.tick();
    expect(gaps(next).join(" ")).toBe("1,100 100,102");
    expect(gaps(next, 101)).toEqual([[101, 102]]);
  });

  it("are joined instead of dropped when there are too many", () => {
    const { history, clock } = start();
    const zero = clock.ms;
    for (let n = 0; n < 1000; n++) {
      clock.ms += 60_000;
      history.tick();
    }
    const gaps = history.gaps(clock.ms);
    expect([gaps.length, gaps[0]!.fromMs, gaps.at(-1)!.untilMs]).toEqual([200, zero, clock.ms]);
  });
});

describe("notices", () => {
  it("come once for each new destination after a service's first day, and stay for a day", () => {
    const { history, clock, told } = start();
    history.add(call("shop/app", "api.example", 443));
    clock.ms += DAY_MS;
    for (const _ of [1, 2]) {
      history.add(call("shop/app", "api.example", 443));
      history.add(call("shop/app", "drop.evil.example", 3333, failed("unanswered")));
      history.add(visit("shop/worker", "shop/app", 8000));
    }
    expect(told).toEqual(["shop/app tried to reach drop.evil.example on 3333/tcp: no answer"]);
    expect(new History(() => clock.ms, history.contents()).notices()).toHaveLength(1);
    clock.ms += DAY_MS;
    expect(history.notices()).toEqual([]);
  });

  it("come on the first day for a refusal, and for a port that the internet reaches, but not for one that it only tries", () => {
    const { history, told } = start();
    history.add(visit("93.184.216.34", "shop/db", 5432, failed("closed")));
    history.add(visit("93.184.216.34", "shop/db", 22, failed("refused")));
    expect(told).toEqual([]);
    for (const client of ["93.184.216.34", "2606:4700::1"]) history.add(visit(client, "shop/db", 5432));
    for (const _ of [1, 2]) history.add(call("shop/app", "evil.example", 0, { ...failed("refused"), protocol: "" }));
    expect(told).toEqual(["the internet reached shop/db on 5432/tcp", "shop/app tried to look up evil.example: refused"]);
  });

  it("don't come for a known server whose lookup was before the daemon's start", () => {
    const { history, clock, told } = start();
    history.add(call("shop/app", "mqtt.example", 8883, { calledAddresses: ["93.0.0.1"] }));
    clock.ms += DAY_MS;
    for (const port of [8883, 3333]) history.add(call("shop/app", "93.0.0.1", port));
    expect(told).toEqual(["shop/app reached 93.0.0.1 on 3333/tcp"]);
  });

  it("don't come for a feed reader's further sites, but for its call to the LAN or to another port", () => {
    const { history, clock, told } = start();
    for (let n = 0; n < 20; n++) history.add(call("feeds/reader", `site-${n}.example`, 443));
    clock.ms += DAY_MS;
    history.add(call("feeds/reader", "pool.example", 3333));
    for (let n = 20; n < 500; n++) history.add(call("feeds/reader", `site-${n}.example`, 443));
    history.add(call("feeds/reader", "192.168.1.1", 443));
    expect(told).toEqual(["feeds/reader reached pool.example on 3333/tcp", "feeds/reader reached 192.168.1.1 on 443/tcp"]);
  });
});
