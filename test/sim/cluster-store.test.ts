// The cluster state moves between the files of two managers and an etcd, while sandboxes come and go, and managers and etcd die at any moment: nothing is
// lost or there twice, and all hosts agree in the end.
import { writeFileSync } from "node:fs";
import { expect, it } from "vitest";
import { Story } from "../support/sim/cluster-steps.ts";

/** `npm run nightly` begins elsewhere each time, and goes on for longer. */
const FIRST = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const SEEDS = Array.from({ length: Number(process.env.WEFT_SIMULATIONS ?? 1) }, (_, n) => FIRST + n);
/** A file for what the hosts of a failed simulation have logged. */
const LOG = process.env.WEFT_SIMULATION_LOG;
const MANAGERS = 3;

const total = new Map<string, number>();

async function step(story: Story): Promise<void> {
  const { world } = story;
  const { random: dice } = world;
  const what = dice.below(100);
  if (what < 5) story.createNetwork();
  else if (what < 8) story.removeNetwork();
  else if (what < 50) story.connect();
  else if (what < 75) story.disconnect();
  else if (what < 80) story.createService();
  else if (what < 82) story.removeService();
  else if (what < 85) story.restart();
  else if (what < 87) story.cut();
  else if (what < 95) story.moveStore();
  await world.time.pass(dice.pick([0, 1, 5, 30, 300, 3000]));
  for (const host of story.hosts) if (!host.process.isAlive && dice.chance(0.1)) story.start(host);
  story.checkAddresses();
}

it.each(SEEDS)("survives moves of the list (seed %i)", { timeout: 120_000 }, async (seed) => {
  const story = await Story.begin(seed, MANAGERS);
  for (let round = 0; round < 5; round++) {
    for (let i = 0; i < 150; i++) await step(story);
    await story.heal();
    const found = await story.differences();
    if (found.length > 0 && LOG !== undefined) writeFileSync(LOG, story.world.logged.join("\n"));
    expect(found).toEqual([]);
  }
  for (const [what, count] of Object.entries(story.counts)) total.set(what, (total.get(what) ?? 0) + count);
});

// In a single story, each of the moves may fail.
it("moved the list in both directions", () => {
  for (const what of ["move to etcd", "move to a file"]) expect(total.get(what), what).toBeGreaterThan(0);
});
