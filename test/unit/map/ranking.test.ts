// Which calls the map shows first, and which of a torrent client's failures are worth a word.
import { expect, it } from "vitest";
import { isFailing, isNew } from "../../../src/map/questions.ts";
import { byRank } from "../../../src/map/ranking.ts";
import { type Call, summarise } from "../../../src/map/summary.ts";
import { Traffic } from "../../../src/map/traffic.ts";
import { busyServer, NEW, type Row, row, UNANSWERED } from "../../support/map/busy-server.ts";

const NOTICED: Partial<Row> = { ...NEW, noticedAt: "2026-01-30T12:00:01.000Z" };

function callsWith(rows: readonly Row[]): readonly Call[] {
  const traffic = new Traffic();
  for (const line of busyServer(rows)) traffic.take(line);
  return summarise(traffic).calls;
}

const servers = (calls: readonly Call[]): string[] => calls.map(({ to }) => to.name);

it.each([
  ["a new port of a feed reader", row("feeds/miniflux", "pool.example", 3333, NEW)],
  ["an address on a feed reader's usual port", row("feeds/miniflux", "45.9.148.21", 443, NEW)],
  ["the reader's one server that has caused a notice", row("feeds/miniflux", "pool.example", 443, NOTICED)],
  ["the reader's newest server", row("feeds/miniflux", "pool.example", 443, { ...NEW, firstAt: "2026-01-31T10:00:00.000Z" })],
  ["a new server of a quiet service", row("home/assistant", "pool.example", 443, NEW)],
  ["a name on a swarm's port", row("torrent/aria2", "pool.example", 6881, NEW)],
  ["a swarm's only address on another port", row("torrent/aria2", "2a0e:2::1", 3333, NEW)],
  ["an address that has caused a notice, in a swarm with many ports", row("media/downloader", "45.9.148.21", 3333, NOTICED)],
])("ranks first among 300 new servers: %s", (_, miner) => {
  expect(servers(callsWith([miner]).filter(isNew).sort(byRank))[0]).toBe(miner.peer);
});

it("takes a swarm's silent peers for failures only if none works", () => {
  expect(servers(callsWith([]).filter(isFailing))).toEqual([]);
  const offline = Array.from({ length: 30 }, (_, n) => row("node/bitcoin", `11.102.${n}.1`, 8333, UNANSWERED));
  expect(callsWith(offline).filter(isFailing)).toHaveLength(30);
});

it("keeps the failures of a swarm's client in the LAN and by name, and those among many private addresses", () => {
  const cameras = Array.from({ length: 30 }, (_, n) => row("home/frigate", `192.168.2.${n}`, 554, n === 7 ? UNANSWERED : {}));
  const others = ["192.168.1.9", "tracker.example"].map((peer) => row("torrent/aria2", peer, 6881, UNANSWERED));
  expect(servers(callsWith([...cameras, ...others]).filter(isFailing))).toEqual(["192.168.2.7", "192.168.1.9", "tracker.example"]);
});
