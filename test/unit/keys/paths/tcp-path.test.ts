// When a new pair of hosts gives up on UDP. test/sim/tcp-fallback.test.ts has whole hosts.
import { expect, it } from "vitest";
import { TcpPath } from "../../../../src/keys/paths/tcp-path.ts";
import { streamAddress } from "../../../../src/net/stream-address.ts";

/** Returns after how many rounds without an answer by UDP a new pair uses its stream. */
function roundsUntilTcp({ isHeardOnUdp }: { isHeardOnUdp: boolean }): number {
  const path = new TcpPath(streamAddress(2), 0);
  path.heardOf({ address: "192.0.2.2", port: 4500 });
  path.test(0);
  for (let round = 0; round < 10; round++) {
    const nowMs = round * 1000;
    if (isHeardOnUdp) path.heardOnUdp();
    const onStream = path.tick(nowMs, { isBusy: true, isHeard: round > 0 }).at(-1)!;
    if (path.chosen !== null) return round;
    if (onStream.to === "peer" && onStream.note.kind === "ping") path.answered(onStream.note.number, nowMs);
  }
  return Number.POSITIVE_INFINITY;
}

it("moves to TCP after one round if nothing has come by UDP", () => {
  expect(roundsUntilTcp({ isHeardOnUdp: false })).toBe(1);
});

it("gives UDP all its rounds if a slow handshake has come that way", () => {
  expect(roundsUntilTcp({ isHeardOnUdp: true })).toBe(3);
});

/** Returns why a new pair uses TCP after each round, or "udp". `udpAnswers`: for each round. */
function causesWith(udpAnswers: readonly boolean[]): string[] {
  const stream = streamAddress(2);
  const path = new TcpPath(stream, 0);
  path.heardOf({ address: "192.0.2.2", port: 4500 });
  path.test(0);
  return udpAnswers.map((isOpen, round) => {
    const nowMs = round * 1000;
    for (const ping of path.tick(nowMs, { isBusy: true, isHeard: round > 0 })) {
      if (ping.to !== "peer" || ping.note.kind !== "ping") continue;
      if (isOpen || ping.place?.address === stream.address) path.answered(ping.note.number, nowMs);
    }
    return path.chosen === null ? "udp" : path.cause;
  });
}

it("only calls UDP blocked after three lost rounds", () => {
  expect(causesWith([false, false, false, false])).toEqual(["udp", "untested", "untested", "blocked"]);
});

it("never calls UDP blocked if a busy host has lost one round", () => {
  expect(new Set(causesWith([false, ...Array(5).fill(true)]))).toEqual(new Set(["udp", "recovering"]));
});

it("stops calling UDP blocked at its first answer, until it loses three rounds again", () => {
  const causes = causesWith([false, false, false, false, true, false, false, false, false]);
  expect(causes.slice(3)).toEqual(["blocked", ...Array(4).fill("recovering"), "blocked"]);
});
