// Policies hold at every moment while the daemon is killed, is replaced and rebuilds its engine, and while sandboxes start and end: nothing forbidden
// arrives, and no allowed connection is lost.
//
// WEFT_KILLS sets how often one of these happens: 20 in `npm run nightly`. WEFT_SEED repeats the same ones.
import { afterAll, expect, test } from "vitest";
import { GuardedBoxes } from "../support/policies/guarded-boxes.ts";
import { random } from "../support/random.ts";

const EVENTS = Number(process.env.WEFT_KILLS ?? 24);
const SEED = Number(process.env.WEFT_SEED ?? Date.now() % 2 ** 31);

const boxes = new GuardedBoxes();
afterAll(() => boxes.lab.dispose());

test(`${EVENTS} times, never open for a moment`, { timeout: 60_000 + EVENTS * 15_000 }, async () => {
  await boxes.begin();
  const { below, pick } = random(SEED);
  const events = {
    killed: () => boxes.kill(),
    "killed while a sandbox starts": () => boxes.killWithin(below(60)),
    replaced: () => boxes.replace(),
    trapped: () => boxes.trap(),
    "a sandbox that is closed": () => boxes.guest(),
    "a sandbox with an address that was allowed": () => boxes.heir(),
  };
  const counts: Record<string, number> = {};
  for (let event = 0; event < EVENTS; event++) {
    const what = pick(Object.keys(events) as (keyof typeof events)[]);
    counts[what] = (counts[what] ?? 0) + 1;
    try {
      await events[what]();
      await boxes.isTrue();
      await boxes.daemon.law(boxes.traps);
    } catch (error) {
      throw new Error(`event ${event} of seed ${SEED}, ${what}: ${(error as Error).message}`, { cause: error });
    }
  }
  console.log(JSON.stringify({ seed: SEED, ...counts, "forbidden packets sent": boxes.sent }));
  expect(boxes.sent).toBeGreaterThan(EVENTS * 10);
  await boxes.open();
});
