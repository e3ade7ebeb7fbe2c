// Routed networks with thousands of random steps: whatever fails, no address is given by two hosts. When everything works again, each range belongs to
// one host of the cluster, which knows it, and to a network that exists.
import { writeFileSync } from "node:fs";
import { expect, it } from "vitest";
import { RangeStory } from "../support/sim/range-steps.ts";

/** `npm run nightly` begins elsewhere each time, and goes on for longer. */
const FIRST = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.WEFT_SIMULATIONS ?? 1) }, (_, n) => FIRST + n);
/** A file for what the hosts of a failed simulation have logged. */
const LOG = process.env.WEFT_SIMULATION_LOG;
const ROUNDS = 5;
const STEPS = 200;

async function step(story: RangeStory): Promise<void> {
  const { time, random: dice } = story.world;
  const what = dice.below(200);
  if (what < 8) story.createNetwork();
  else if (what < 10) story.removeNetwork();
  else if (what < 100) story.connect();
  else if (what < 150) story.disconnect();
  else if (what < 170) story.giveBack();
  else if (what < 176) story.cut();
  else if (what < 182) story.crash();
  else if (what < 185) story.copyOrRestore();
  else if (what < 187) story.remove();
  else if (what < 192) story.rejoin();
  await time.pass(dice.pick([0, 0, 0, 0, 0, 1, 5, 30, 300]));
  story.startDead(0.05);
  story.checkAddresses();
}

it.each(SEEDS)("ranges survive whatever happens (seed %i)", { timeout: 120_000 }, async (seed) => {
  const story = await RangeStory.begin(seed);
  for (let round = 0; round < ROUNDS; round++) {
    for (let i = 0; i < STEPS; i++) await step(story);
    await story.heal();
    const found = story.differences();
    if (found.length > 0 && LOG !== undefined) writeFileSync(LOG, story.world.logged.join("\n"));
    expect(found, `seed ${seed}, round ${round}`).toEqual([]);
  }
  expect(story.counts.connect).toBeGreaterThan(50);
  expect(story.counts["give back"]).toBeGreaterThan(3);
});
