// How a member is probed, step by step, and how this host answers for others.
import { describe, expect, it } from "vitest";
import { NO_STREAMS } from "../../../src/gossip/datagrams.ts";
import { Health } from "../../../src/gossip/health.ts";
import { isViaTcpOnly, Members } from "../../../src/gossip/members.ts";
import { Prober } from "../../../src/gossip/probe.ts";
import { TUNING } from "../../../src/gossip/tuning.ts";
import { random } from "../../support/random.ts";

/** Member 1 with some others. `sent` has what it did, without the times. */
const BY_UDP = { address: "10.0.0.9", port: 7946 };

function prober(others: number) {
  const dice = random(4);
  const members = new Members(1);
  members.setList(
    Array.from({ length: others + 1 }, (_, index) => ({ number: index + 1, addresses: [`10.0.0.${index}`, `fd00::${index}`], port: 7946 })),
    0,
  );
  const sent: string[] = [];
  const sequences: number[] = [];
  const health = new Health(8);
  const one = new Prober(
    {
      tuning: TUNING,
      self: 1,
      members,
      health,
      random: () => dice.below(1000) / 1000,
      post: (kind, member, { sequence = 0, target, address }) => {
        sequences.push(sequence);
        const about = target === undefined ? "" : ` about ${target}`;
        sent.push(`${kind} ${member.number}${about}${address === undefined ? "" : ` at ${address}`}`);
      },
      streams: NO_STREAMS,
      reach: (member) => sent.push(`reach ${member}`),
      accuse: (member) => sent.push(`accuse ${member}`),
      routeChanged: (member) => sent.push(`route ${member}`),
    },
    0,
  );
  /** Runs what is due next, and returns the time and what it did. */
  const next = (): { readonly atMs: number; readonly did: string[] } => {
    const atMs = one.dueMs();
    one.tick(atMs);
    return { atMs, did: sent.splice(0) };
  };
  return { one, members, health, next, sent, sequences };
}

describe("a probe", () => {
  it("tries the other address, other members and TCP after the timeout, and accuses at the end of the period", () => {
    const { next, health } = prober(1);
    const begun = next();
    expect(begun.did).toEqual(["ping 2"]);
    expect(next()).toEqual({ atMs: begun.atMs + 500, did: ["ping 2 at fd00::1", "reach 2"] });
    expect(next()).toEqual({ atMs: begun.atMs + 1000, did: ["accuse 2", "ping 2"] });
    expect(health.score).toBe(1);
    expect(next().atMs).toBe(begun.atMs + 1000 + 2 * 500);
  });

  it("asks three members, and judges this host by the nacks that are missing", () => {
    for (const [nacks, score] of [
      [3, 0],
      [1, 2],
    ] as const) {
      const { one, next, health, sequences } = prober(9);
      const target = next().did[0]!.split(" ")[1];
      const { did } = next();
      const asked = did.filter((what) => what.startsWith("ask"));
      expect(asked.length).toBe(3);
      for (const what of asked) expect(what).toMatch(new RegExp(`^ask (?!${target} |1 )\\d+ about ${target}$`));
      for (let i = 0; i < nacks; i++) one.nacked(sequences[0]!);
      expect(next().did[0]).toBe(`accuse ${target}`);
      expect(health.score).toBe(score);
    }
  });

  it("ends with an answer, directly or through another member, and only the direct one tells the distance", () => {
    for (const isDirect of [true, false]) {
      const { one, members, next, health, sequences } = prober(9);
      health.worsen(2);
      const begun = next();
      const target = members.find(Number(begun.did[0]!.split(" ")[1]))!;
      const helper = members.list.find(({ number }) => number !== 1 && number !== target.number)!;
      members.of(target).vouchedProbes = 1; // one such probe alone changes no route
      if (!isDirect) next(); // asks others
      one.acked(helper, BY_UDP, sequences[0]! + 1, target.number, begun.atMs + 10);
      one.acked(helper, BY_UDP, sequences[0]!, helper.number, begun.atMs + 10);
      expect(health.score).toBe(2);
      one.acked(isDirect ? target : helper, BY_UDP, sequences[0]!, target.number, begun.atMs + 30);
      expect(health.score).toBe(1);
      expect(members.peek(target).roundTrip.ms).toBe(isDirect ? 30 : Number.POSITIVE_INFINITY);
      const lost = isDirect ? [] : [`route ${target.number}`];
      expect(next().did).toEqual([...lost, expect.stringMatching(/^ping/)]);
      expect(members.peek(target).viaOthersOnly).toBe(!isDirect);
    }
  });

  it("doesn't accuse a member that answers by TCP", () => {
    const { one, members, next, sent } = prober(1);
    next();
    for (const isKnown of [false, false, true]) {
      next();
      one.reached(2);
      expect(next().did).toContain("ping 2");
      expect(isViaTcpOnly(members.peek(members.find(2)!))).toBe(isKnown);
    }
    expect(sent).toEqual([]);
  });
});

describe("a ping for another member", () => {
  it("is answered when its answer comes, or with a nack when none has come in time", () => {
    const { one, members, sent, sequences } = prober(2);
    const [, asker, target] = members.list;
    for (const isAnswered of [true, false]) {
      one.asked(asker!, 77, target!, -10_000);
      expect(sent.splice(0)).toEqual(["ping 3"]);
      if (isAnswered) one.acked(target!, BY_UDP, sequences.at(-1)!, 3, -9900);
      else {
        expect(one.dueMs()).toBe(-10_000 + 400);
        one.tick(one.dueMs());
      }
      expect(sent.splice(0)).toEqual([`${isAnswered ? "ack" : "nack"} 2 about 3`]);
      expect(sequences.at(-1)).toBe(77);
    }
  });
});

it("dead members are pinged for ever, at growing intervals, and often again when one comes back", () => {
  const { one, members, next } = prober(2);
  const [, second, third] = members.list;
  for (const member of [second!, third!]) {
    members.setStanding(member, { life: 1, refutations: 0, state: "dead" }, 0);
    one.deathsChanged(false, 0);
  }
  const times: number[] = [];
  const pinged: string[] = [];
  while (times.length < 12) {
    const { atMs, did } = next();
    if (did.length === 0) continue;
    times.push(atMs);
    pinged.push(did[0]!.slice(0, 6));
  }
  const pauses = times.slice(1).map((atMs, index) => (atMs - times[index]!) / 1000);
  expect(pauses.map(Math.round)).toEqual([1, 2, 4, 8, 16, 30, 30, 30, 30, 30, 30]);
  expect(pinged.slice(0, 4)).toEqual(["ping 2", "ping 3", "ping 2", "ping 3"]);
  members.setStanding(second!, { life: 2, refutations: 0, state: "alive" }, 0);
  one.deathsChanged(true, times.at(-1)!);
  const again = Array.from({ length: 20 }, next).find(({ did }) => did.some((what) => what.startsWith("ping 3 at")));
  expect(again!.atMs - times.at(-1)!).toBeLessThan(1000);
});
