// Precedence of claims: whatever order they arrive in and however often, a member's standing is the greatest of them, and a member's own
// answer is greater than all that was said against it.
import { describe, expect, it } from "vitest";
import { type Claim, type Incarnation, type MemberState, outbid, outranks, type Standing } from "../../../src/gossip/claims.ts";
import { Health } from "../../../src/gossip/health.ts";
import { Members } from "../../../src/gossip/members.ts";
import { News } from "../../../src/gossip/news.ts";
import { TUNING } from "../../../src/gossip/tuning.ts";
import { type MemberChange, Verdicts } from "../../../src/gossip/verdicts.ts";
import { type Random, random } from "../../support/random.ts";

const RUNS = Number(process.env.WEFT_PROPERTY_RUNS ?? 500);
const SELF = 1;
const STATES: readonly MemberState[] = ["alive", "suspect", "dead"];

function host(life = 1) {
  const members = new Members(SELF);
  members.setList(
    [1, 2, 3, 4].map((number) => ({ number, addresses: ["fd00::1"], port: 7946 })),
    0,
  );
  const changes: MemberChange[] = [];
  const lives: number[] = [];
  const news = new News();
  const verdicts = new Verdicts(life, {
    self: SELF,
    tuning: TUNING,
    members,
    news,
    health: new Health(8),
    outlived: (taken) => lives.push(taken),
    changed: (change) => changes.push(change),
    clockMs: () => 0,
  });
  return { members, verdicts, changes, lives, news };
}

const anyClaim = (dice: Random): Claim => ({
  member: 1 + dice.below(4),
  life: 1 + dice.below(3),
  refutations: dice.below(3),
  state: dice.pick(STATES),
  accuser: dice.below(5),
});

/** The model: a claim as one number, in which the greater one wins. */
const weight = ({ life, refutations, state }: Standing): number => life * 100 + refutations * 10 + STATES.indexOf(state);

describe("claims", () => {
  it("cause datagrams of their own, unless they are the first word of a member that is alive", () => {
    const first: Claim = { member: 2, life: 1, refutations: 0, state: "alive", accuser: 0 };
    const newsAfter = (...claims: Claim[]): News => {
      const { verdicts, news } = host();
      for (const claim of claims) verdicts.hear(claim, 0);
      return news;
    };
    expect(newsAfter(first).isUrgent).toBe(false);
    expect(newsAfter(first).take(5, 1)).toEqual([first]);
    expect(newsAfter(first, { ...first, life: 2 }).isUrgent).toBe(true);
    expect(newsAfter({ ...first, state: "suspect" }).isUrgent).toBe(true);
    expect(newsAfter({ ...first, life: 0, state: "suspect" }, first).isUrgent).toBe(true);
  });

  it("lead to one standing, the greatest, in any order", () => {
    for (let seed = 0; seed < RUNS; seed++) {
      const dice = random(seed);
      const claims = Array.from({ length: 1 + dice.below(12) }, () => anyClaim(dice));
      const hosts = [host(), host()];
      for (const claim of claims) hosts[0]!.verdicts.hear(claim, 0);
      for (const claim of [...claims, ...claims].sort(() => dice.below(3) - 1)) hosts[1]!.verdicts.hear(claim, 0);
      for (const { members } of hosts) {
        for (const number of [2, 3, 4]) {
          const said = claims.filter(({ member }) => member === number).map(weight);
          expect(weight(members.peek(members.find(number)!)), `seed ${seed}`).toBe(Math.max(0, ...said));
        }
      }
    }
  });

  it("against a member itself are outbid by it, old ones aren't", () => {
    for (let seed = 0; seed < RUNS; seed++) {
      const dice = random(seed);
      const { verdicts } = host(2);
      for (let i = 0; i < 5; i++) {
        const claim = { ...anyClaim(dice), member: SELF };
        const before = weight(verdicts.ownClaim());
        verdicts.hear(claim, 0);
        const after = weight(verdicts.ownClaim());
        if (weight(claim) <= before) expect(after, `seed ${seed}`).toBe(before);
        else expect(after, `seed ${seed}`).toBeGreaterThan(weight(claim));
      }
    }
  });

  it("are told as changes of the state, once", () => {
    const { verdicts, changes } = host();
    const said = { member: 2, life: 1, refutations: 0, accuser: 3 };
    verdicts.hear({ ...said, state: "suspect" }, 0);
    verdicts.hear({ ...said, state: "suspect" }, 0);
    verdicts.hear({ ...said, state: "dead" }, 0);
    verdicts.hear({ ...said, state: "alive" }, 0);
    verdicts.hear({ ...said, life: 2, state: "alive" }, 0);
    expect(changes).toEqual([
      { number: 2, was: "alive", state: "suspect", accuser: 3 },
      { number: 2, was: "suspect", state: "dead", accuser: 3 },
      { number: 2, was: "dead", state: "alive", accuser: null },
    ]);
  });

  it("of a higher life than its own give a member a new life, and it tells its user", () => {
    const { verdicts, lives } = host(3);
    verdicts.hear({ member: SELF, life: 7, refutations: 4, state: "alive", accuser: 0 }, 0);
    expect(verdicts.own).toEqual({ life: 8, refutations: 0 });
    expect(lives).toEqual([8]);
  });

  it("can be outbid also where the numbers end", () => {
    const last = 2 ** 32 - 1;
    const said: Incarnation = { life: 3, refutations: last };
    expect(outbid(said)).toEqual({ life: 4, refutations: 0 });
    expect(outranks({ ...outbid(said), state: "alive" }, { ...said, state: "dead" })).toBe(true);
    expect(outbid({ life: last, refutations: last }).life).toBe(last);
  });
});
