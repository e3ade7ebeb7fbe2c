// The differential test: `driver: weft` does what Docker's bridge does, which is the oracle. Each case first runs on the bridge, before Weft
// has started, and then on Weft in each role of the host. A difference that docs/docker-bridge.md doesn't list fails the test.
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Case, composeFile, DOCKER } from "./corpus.ts";
import { type Difference, ROWS, rowOf } from "./differences.ts";
import { NOTHING, type Observations, observe } from "./observe.ts";
import { ROLES, type Role, Site } from "./site.ts";

const CASE_MS = 240_000;

/** Declares the tests of these cases. Those with the same flags share a dockerd. */
export function compareWithBridge(all: readonly Case[]): void {
  const cases = all.filter(({ since = 0 }) => since <= DOCKER);
  const flagsOf = ({ dockerd = [] }: Case): string => dockerd.join(" ");
  for (const flags of new Set(cases.map(flagsOf))) {
    const some = cases.filter((one) => flagsOf(one) === flags);
    describe(`dockerd ${flags}`.trim(), () => compareOnSite(some));
  }
}

function compareOnSite(cases: readonly Case[]): void {
  const named = cases.map((one) => [one.name, one] as const);
  const oracle = new Map<Case, Observations>();
  let site: Site;
  beforeAll(async () => {
    site = await Site.start(cases[0]!.dockerd ?? []);
  }, CASE_MS);
  afterAll(() => site?.end());

  it.each(named)(
    "Docker's bridge runs %s",
    async (_, one) => {
      const seen = await observe(site, one, "bridge");
      // Two sides on which nothing answers would be equal, too.
      expect([...seen].filter(([key, value]) => key.startsWith("reach") && value !== NOTHING).length).toBeGreaterThan(8);
      oracle.set(one, seen);
    },
    CASE_MS,
  );

  describe.each(ROLES)("on a %s", (role) => {
    beforeAll(() => site.become(role));

    it.each(named)(
      "Weft runs %s alike",
      async (_, one) => {
        const bridge = oracle.get(one);
        if (bridge === undefined) throw new Error("the case hasn't run on Docker's bridge");
        const differences = differencesOf(one, role, bridge, await observe(site, one, "weft", bridge));
        const unlisted = differences.filter((difference) => rowOf(difference) === undefined);
        const lines = unlisted.map(
          ({ kind, who, what, bridge, weft }) => `${kind} | ${who} | ${what}: ${bridge} on the bridge, ${weft} on Weft`,
        );
        expect(lines, composeFile(one, "weft")).toEqual([]);
        const due = Object.entries(ROWS).filter(([, { example }]) => example.name === one.name && (example.isDue?.(role) ?? true));
        const shown = differences.map(rowOf);
        expect(
          due.map(([subject]) => subject).filter((subject) => !shown.includes(subject)),
          "rows that no longer apply",
        ).toEqual([]);
      },
      CASE_MS,
    );
  });
}

function differencesOf(one: Case, role: Role, onBridge: Observations, onWeft: Observations): Difference[] {
  return [...new Set([...onBridge.keys(), ...onWeft.keys()])].sort().flatMap((key) => {
    const [kind, who, what] = key.split(" | ") as [string, string, string];
    const [bridge, weft] = [onBridge.get(key), onWeft.get(key)];
    // These follow from an answer or a route, whose absence is a difference already.
    if (["source", "metric"].includes(kind) && (bridge === undefined || weft === undefined)) return [];
    return bridge === weft ? [] : { kind, who, what, bridge: bridge ?? NOTHING, weft: weft ?? NOTHING, case: one, role, onBridge, onWeft };
  });
}
