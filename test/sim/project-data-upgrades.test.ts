// The stories and invariants of project-data.test.ts, with hosts that begin with the real version 0.7.0, and are upgraded in any order.
import { it } from "vitest";
import { sample } from "../support/sample.ts";
import { seeds, simulate } from "../support/sim/data/simulation.ts";
import { earlierVersion } from "../support/sim/earlier-hosts.ts";

const earlier = await earlierVersion();

it.each(sample(4, seeds(6)))("keeps each app with its data through upgrades, with seed %i", (seed) => simulate(seed, earlier));
