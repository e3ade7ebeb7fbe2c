// When a door's Caddy may start again. test/nightly/domains-hosts.test.ts reads the log of one that keeps ending.
import { expect, it } from "vitest";
import { Starts } from "../../../../src/doors/process/starts.ts";

const CADDY = { stamp: "1" };
const door = (id: string) => ({ id, name: "door-a" });

it("doesn't hold back a new door, however many came and went before it", () => {
  const starts = new Starts();
  for (let round = 0; round < 10; round++) expect(() => starts.count(door(`${round}`), CADDY, round)).not.toThrow();
});

it("holds back a Caddy that keeps ending, and only names its log if it has run", () => {
  const starts = new Starts();
  const startAt = (nowMs: number) => () => starts.count(door("1"), CADDY, nowMs);
  startAt(0)();
  startAt(1)();
  expect(startAt(2)).toThrow("the daemon's log says why");
  starts.failed("/bin/caddy can't be started: ENOEXEC");
  expect(startAt(1000)).toThrow("ENOEXEC");
  startAt(1001)();
  starts.launched();
  expect(startAt(3000)).toThrow("Caddy keeps ending: `weft logs door-a` shows why");
  expect(startAt(3001)).not.toThrow();
});
