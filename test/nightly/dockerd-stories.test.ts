// More seeds of test/sim/dockerd.test.ts. Some races only show in one story of hundreds.
import { it } from "vitest";
import { tell } from "../support/dockerd/story.ts";

const SEEDS = Array.from({ length: 150 }, (_, n) => 1001 + n);

it.each(SEEDS)("containers work or are reported, whatever happens (seed %i)", (seed) => tell(seed, "starts"));

it.each(SEEDS)("containers keep their routes and ports while their networks change (seed %i)", (seed) => tell(seed, "routes"));
