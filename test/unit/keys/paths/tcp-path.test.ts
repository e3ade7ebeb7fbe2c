// When a new pair of hosts gives up on UDP. test/sim/tcp-fallback.test.ts has whole hosts.
import { expect, it } from "vitest";
import type { Outgoing } from "../../../../src/keys/paths/paths.ts";
import { TcpPath } from "../../../../src/keys/paths/tcp-path.ts";
import { streamAddress } from "../../../../src/net/stream-address.ts";

const STREAM = streamAddress(2);
const UDP = { address: "192.0.2.2", port: 4500 };

/** A pair that has begun to doubt UDP. */
function doubting({ hasUdpPlace = true } = {}) {
  const path = new TcpPath(STREAM, 0);
  if (hasUdpPlace) path.heardOf(UDP);
  path.test(0);
  const answer = (pings: readonly Outgoing[], place: typeof UDP, nowMs: number): void => {
    for (const ping of pings) {
      if (ping.to === "peer" && ping.note.kind === "ping" && ping.place.address === place.address) path.answered(ping.note.number, nowMs);
    }
  };
  const tick = (round: number): Outgoing[] => path.tick(round * 1000, { isBusy: true, isHeard: true });
  const shown = (): string => (path.chosen === null ? "udp" : path.cause);
  return { path, answer, tick, shown };
}

/** Returns why a pair uses TCP after each round, or "udp". `udpAnswers`: for each round. */
function causesWith(udpAnswers: readonly boolean[], { isFirstPath = true, hasUdpPlace = true } = {}): string[] {
  const { path, answer, tick, shown } = doubting({ hasUdpPlace });
  return udpAnswers.map((isOpen, round) => {
    const exchange = (pings: readonly Outgoing[]): void => {
      if (isOpen) answer(pings, UDP, round * 1000);
      answer(pings, STREAM, round * 1000);
    };
    exchange(tick(round));
    exchange(path.race(round * 1000, isFirstPath));
    return shown();
  });
}

it("moves a new pair to TCP as soon as the stream has won the race, and only calls UDP blocked after three lost rounds", () => {
  expect(causesWith([false, false, false, false])).toEqual(["untested", "untested", "untested", "blocked"]);
});

it("gives UDP all its rounds if something has come that way", () => {
  expect(causesWith([false, false, false, false], { isFirstPath: false })).toEqual(["udp", "udp", "udp", "blocked"]);
});

it("returns a new pair to UDP at its first answer, if a busy host has lost the race", () => {
  expect(causesWith([false, true])).toEqual(["untested", "udp"]);
});

it("stops calling UDP blocked at its first answer, until it loses three rounds again", () => {
  const causes = causesWith([false, false, false, false, true, false, false, false, false]);
  expect(causes.slice(3)).toEqual(["blocked", ...Array(4).fill("recovering"), "blocked"]);
});

it("doesn't call UDP blocked if it has nowhere to send pings to", () => {
  expect(causesWith([false, false, false, false], { hasUdpPlace: false }).at(-1)).toBe("unheard");
});

it.each([true, false])("stays on UDP if a peer that was down for long first answers on the stream (first path: %s)", (isFirstPath) => {
  const { path, answer, tick, shown } = doubting();
  for (let round = 0; round < 5; round++) tick(round);
  answer(tick(5), STREAM, 5000);
  const race = path.race(5000, isFirstPath);
  tick(6);
  expect(shown()).toBe("udp");
  answer(race, UDP, 6100);
  answer(race, STREAM, 6100);
  tick(7);
  expect(shown()).toBe("udp");
});
