// A connection that a call forbids has ended when the call returns, although the kernel forwards it without the engine.
// test/nightly/forbidden.test.ts does this 1,000 times, and 10,000 times in `npm run nightly`.
import { afterAll, beforeAll, expect, test } from "vitest";
import { Lab } from "../support/hosts.ts";
import { ForbiddenWorld } from "../support/policies/forbidden.ts";

const TIMES = 5;

const lab = new Lab();
let world: ForbiddenWorld;

beforeAll(async () => {
  world = await ForbiddenWorld.create(lab, []);
});
afterAll(() => lab.dispose());

test("nothing arrives after a call that forbids it", async () => {
  for (const change of world.changes) {
    const arrivals = await world.repeat(change, TIMES);
    expect.soft(arrivals, change.name).toMatchObject({ late: 0, doubled: 0 });
    expect.soft(arrivals.forwarded, change.name).toBeGreaterThan(TIMES);
  }
  await world.daemon.law();
});
