// Rules of paths that no simulation of routers reaches. test/sim/paths.test.ts has the others.
import { expect, it } from "vitest";
import { type Outgoing, Paths } from "../../../../src/keys/paths/paths.ts";

const RELAY = { address: "203.0.113.1", id: "r", place: { address: "203.0.113.1", port: 4500 } };
const OWN = { places: [], shifts: false };
const BUSY = { isBusy: true, isApart: true };

it("places that a peer tells are tested, unless they can't be another host's", () => {
  const paths = new Paths(1);
  paths.follow([RELAY]);
  paths.tick(0, BUSY, [], OWN);
  paths.registered(RELAY.address, "none", 0);
  const hosts = ["198.51.100.7", "10.1.2.3", "2001:db8::7", "fd00::7"];
  const others = [
    "127.0.0.1",
    "169.254.1.1",
    "224.0.0.1",
    "255.255.255.255",
    "0.0.0.0",
    "240.0.0.7",
    "::1",
    "fe80::1",
    "ff02::1",
    "::",
    "100::7",
  ];
  paths.takePlaces(
    { kind: "places", asks: false, shifts: false, places: [...hosts, ...others].map((address) => ({ address, port: 4500 })) },
    OWN,
  );
  const told = paths.tick(1000, BUSY, [], OWN);
  const pinged = told.flatMap((one) => (one.to === "peer" && one.note.kind === "ping" ? [one.place.address] : []));
  expect(pinged.filter((address) => address !== RELAY.address)).toEqual(hosts);
});

it("a host whose relays answer no request is told from one that they refuse", () => {
  const paths = new Paths(1);
  paths.follow([RELAY]);
  const deafAfter = (seconds: number): boolean => {
    for (let now = 0; now < seconds; now++) paths.tick(now * 1000, BUSY, [], OWN);
    return paths.isDeaf;
  };
  expect([deafAfter(1), deafAfter(20)]).toEqual([false, true]);
  paths.registered(RELAY.address, "unknown-host", 20_000);
  expect([paths.isDeaf, paths.refusals]).toEqual([false, ["unknown-host"]]);
});

it("a peer that has stopped answering isn't reached again because the relay answers", () => {
  const paths = new Paths(1);
  paths.follow([RELAY]);
  const works: boolean[] = [];
  for (let now = 0; now < 30_000; now += 1000) {
    const told = paths.tick(now, BUSY, [], OWN);
    if (told.some(({ to }) => to === "relay")) paths.registered(RELAY.address, "none", now);
    works.push(paths.chosen?.works === true);
  }
  expect(works[0]).toBe(true);
  expect(works.slice(10)).not.toContain(true);
});

it("a direct path that is lost because this host moved is tried again at once, and one that is lost without that isn't", () => {
  const direct = { address: "198.51.100.7", port: 4500 };
  const pingsAfterLoss = (hasMoved: boolean): number => {
    const paths = new Paths(1);
    let nowMs = 0;
    /** A second of traffic, in which only pings by some paths are answered. */
    const second = (isAnswered: (address: string) => boolean): number => {
      nowMs += 1000;
      let pings = 0;
      for (const one of paths.tick(nowMs, BUSY, [], OWN)) {
        if (one.to !== "peer" || one.note.kind !== "ping") continue;
        if (one.place.address === direct.address) pings++;
        if (isAnswered(one.place.address)) paths.answered(one.note.number, nowMs + 10);
      }
      return pings;
    };
    paths.follow([RELAY]);
    paths.registered(RELAY.address, "none", nowMs);
    paths.heardOf(direct);
    for (let n = 0; n < 5; n++) second(() => true);
    expect(paths.chosen?.relay).toBeNull();
    if (hasMoved) paths.searchAgain();
    for (let n = 0; n < 10 && paths.chosen?.relay === null; n++) second((address) => address !== direct.address);
    expect(paths.chosen?.relay).toBe(RELAY.address);
    return Array.from({ length: 5 }, () => second((address) => address !== direct.address)).reduce((sum, count) => sum + count);
  };
  expect(pingsAfterLoss(true)).toBe(5);
  expect(pingsAfterLoss(false)).toBe(0);
});

it("a relay that works isn't left for a direct path before that may change, and one that is lost is left at once", () => {
  const direct = { address: "198.51.100.7", port: 4500 };
  /** How many seconds pass before the direct path is taken, if the path may change after ten. */
  const directAfter = (doesRelayWork: boolean): number => {
    const paths = new Paths(1);
    paths.follow([RELAY]);
    paths.registered(RELAY.address, "none", 0);
    paths.heardOf(direct);
    let seconds = 0;
    while (paths.chosen?.relay !== null && seconds < 20) {
      seconds++;
      for (const one of paths.tick(seconds * 1000, BUSY, [], OWN)) {
        if (one.to !== "peer" || one.note.kind !== "ping") continue;
        if (one.place.address === direct.address || doesRelayWork) paths.answered(one.note.number, seconds * 1000 + 10, seconds >= 10);
      }
    }
    return seconds;
  };
  expect(directAfter(true)).toBe(10);
  expect(directAfter(false)).toBeLessThan(6);
});

it("a relay that dies is left after the same number of ticks, also if these come a little early", () => {
  const other = { ...RELAY, address: "203.0.113.2", id: "s" };
  const ticksUntilLeft = (tickMs: number): number => {
    const paths = new Paths(1);
    paths.follow([RELAY, other]);
    for (const { address } of [RELAY, other]) paths.registered(address, "none", 0);
    let ticks = 0;
    while (paths.chosen?.relay === RELAY.address && ticks < 20) paths.tick(++ticks * tickMs, BUSY, [], OWN);
    return ticks;
  };
  expect(ticksUntilLeft(1000)).toBeLessThan(5);
  expect(ticksUntilLeft(990)).toBe(ticksUntilLeft(1000));
});

it("a host asks its relay where it is when it looks for direct paths, and no more often", () => {
  const paths = new Paths(1);
  paths.follow([RELAY]);
  paths.tick(0, BUSY, [], OWN);
  const asked: number[] = [];
  const answer = (told: readonly Outgoing[], now: number): void => {
    for (const one of told) {
      if (one.to === "relay") asked.push(now);
      else if (one.note.kind === "ping") paths.answered(one.note.number, now + 10);
    }
  };
  answer(paths.registered(RELAY.address, "none", 0), 0);
  for (let now = 1000; now < 60_000; now += 1000) answer(paths.tick(now, BUSY, [], OWN), now);
  expect(asked).toEqual([1000]);
});
