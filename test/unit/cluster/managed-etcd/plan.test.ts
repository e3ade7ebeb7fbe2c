// Which managers get a member of the etcd that they run, and in which order members change.
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { type Phrase, render } from "../../../../src/base/phrase.ts";
import { chosen, nextStep, type Situation, shallJoin } from "../../../../src/cluster/managed-etcd/plan.ts";
import { findLoss, type ReconcilerView } from "../../../../src/cluster/managed-etcd/view.ts";
import type { EtcdMember } from "../../../../src/store/etcd-server/members.ts";

/** "a" has a vote, "a?" is a learner, and "?" one that has never started. */
const memberOf = (text: string, at: number): EtcdMember => ({
  ...{ id: `${at}`, name: text.replace("?", ""), isLearner: text.endsWith("?") },
  ...{ peerUrls: [], clientUrls: [] },
});
/** `away`: in capitals, those that are down for long. */
const situation = (members: string, candidates: string, away = ""): Situation => ({
  members: members.split(" ").filter(Boolean).map(memberOf),
  candidates: [...candidates],
  newcomers: [],
  isAway: (node) => away.toLowerCase().includes(node),
  isLongAway: (node) => away.includes(node.toUpperCase()),
});
const steps = { promote: "+", remove: "-", "hand over": ">" } as const;
/** `leader`: the name of the member that leads. */
function next(of: Situation, leader: string, isLate = false): string {
  const { id } = of.members.find(({ name }) => name === leader)!;
  const step = nextStep(of, id, () => isLate);
  return step === null ? "" : steps[step.do] + step.member.name;
}

it.each([
  ["a", "a", "a"],
  ["a", "ab", "a"],
  ["a", "abc", "abc"],
  ["a b c", "abcd", "abc"],
  ["a b c", "abcde", "abcde"],
  ["a b c", "abcdefg", "abcde"],
  ["b c", "abcd", "bca"],
  ["c", "ac", "c"],
])("members %s and managers %s: a vote for %s", (members, candidates, expected) => {
  expect(chosen(situation(members, candidates)).join("")).toBe(expected);
});

it("gives no new vote to a host that is down, and takes none from it", () => {
  expect(chosen(situation("a", "abcd", "b")).join("")).toBe("acd");
  expect(chosen(situation("a b c", "abcd", "b")).join("")).toBe("abc");
});

it("gives the vote of a host that is down for long to another one, if there is one", () => {
  expect(chosen(situation("a b c", "abcd", "A")).join("")).toBe("bcd");
  expect(chosen(situation("a b c", "abcd", "Ad")).join("")).toBe("bca");
  expect(chosen(situation("a b c", "abc", "A")).join("")).toBe("bca");
});

it.each([
  { what: "the learner gets its vote", members: "a b?", managers: "abc", step: "+b" },
  { what: "a learner that has never started gets none", members: "a ?", managers: "abc", step: "" },
  { what: "a learner that is late goes", members: "a ?", managers: "abc", isLate: true, step: "-" },
  { what: "a learner that isn't needed goes", members: "a b?", managers: "a", step: "-b" },
  { what: "two managers need one vote", members: "a b", managers: "ab", step: "-b" },
  { what: "the leader hands over before it goes", members: "a b", managers: "b", step: ">b" },
  { what: "a former manager serves until another one has its place", members: "a b c", managers: "abd", step: "" },
  { what: "one that is down doesn't", members: "a b c", managers: "abd", away: "c", step: "-c" },
  { what: "a former manager goes before others", members: "a b c", managers: "ab", step: "-c" },
  { what: "the last member stays, although it isn't a manager's", members: "a", managers: "", step: "" },
  { what: "one that is down for long goes for another one", members: "a b c", managers: "abcd", away: "C", step: "-c" },
  { what: "and stays if there is none", members: "a b c", managers: "abc", away: "C", step: "" },
  { what: "all is well", members: "a b c", managers: "abc", away: "b", step: "" },
])("$what", ({ members, managers, away = "", isLate = false, step }) => {
  expect(next(situation(members, managers, away), "a", isLate)).toBe(step);
});

it.each([
  { what: "no vote goes while a third manager may follow", members: "a b c", managers: "ab", leader: "a", step: "" },
  { what: "nor if the former manager leads", members: "a b c", managers: "ab", leader: "c", step: "" },
  { what: "a former manager that is down goes", members: "a b c", managers: "ab", away: "c", leader: "a", step: "-c" },
  { what: "nothing waits if it is down", members: "a b c", managers: "ab", away: "n", leader: "a", step: "-c" },
  { what: "nothing waits if it would add no vote", members: "a b", managers: "a", leader: "a", step: "-b" },
])("with a new manager, $what", ({ members, managers, away = "", leader, step }) => {
  expect(next({ ...situation(members, managers, away), newcomers: ["n"] }, leader)).toBe(step);
});

it("lets one manager join at a time", () => {
  expect(shallJoin(situation("a", "abc"), "b")).toBe(true);
  expect(shallJoin(situation("a c?", "abc"), "b")).toBe(false);
  expect(shallJoin(situation("a", "ab"), "b")).toBe(false);
  expect(shallJoin(situation("a b", "abc"), "b")).toBe(false);
});

it("leads from any members to the wanted ones, and never below a majority", async () => {
  const hosts = [..."abcdefg"];
  const some = fc.subarray(hosts);
  await fc.assert(
    fc.property(fc.subarray(hosts, { minLength: 1, maxLength: 5 }), some, (begin, managers) => {
      let members = begin;
      let leader = begin[0]!;
      for (let round = 0; round < 40; round++) {
        const of = situation(members.join(" "), managers.join(""));
        const joining = managers.find((node) => shallJoin(of, node));
        const step = next(of, leader);
        if (joining !== undefined) members = [...members, joining];
        else if (step.startsWith(">")) leader = step[1]!;
        else if (step.startsWith("-")) members = members.filter((node) => node !== step[1]);
        else break;
        expect(members).toContain(leader);
      }
      const size = managers.length >= 5 ? 5 : managers.length >= 3 ? 3 : 1;
      if (managers.length === 0) expect(members).toEqual(begin);
      else expect([members.length, members.every((node) => managers.includes(node))]).toEqual([size, true]);
    }),
  );
});

it("says which managers are lost if their number is the reason, and nothing on a host that hasn't seen the members", () => {
  const seen = {
    self: "a",
    nodes: [],
    awaySince: (node: string) => (node === "a" ? null : "2026-01-01T00:00:00.123Z"),
  } as unknown as ReconcilerView;
  const lossOf = (members: string): Phrase | null => findLoss(seen, situation(members, "").members);
  expect(render(lossOf("a b c")!)).toMatch(/2 of the 3 voting managers .* are down: b \(since 2026-01-01T00:00:00Z\), c/);
  expect([lossOf("a"), lossOf("")]).toEqual([null, null]);
});
