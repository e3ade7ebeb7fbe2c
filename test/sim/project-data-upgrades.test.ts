// Hosts that have run a project under the real version 0.7.0, with or without an id, are upgraded with the owner first, last, and while its
// project or its host is down.
//
//   1  no upgrade changes what a name, the VIP or a domain leads to
//   2  after `down` and `up`, each app has the same data. That includes copies that have answered side by side
//   3  members and separate hosts start without a choice. Any other host keeps its own data with `separate`
//   4  hosts of both versions read what the others write, with either as the manager
import { it } from "vitest";
import { sample } from "../support/sample.ts";
import { seeds } from "../support/sim/data/recorded-story.ts";
import { simulateUpgrade } from "../support/sim/data/upgrades.ts";
import { earlierVersion } from "../support/sim/earlier-hosts.ts";

const earlier = await earlierVersion();

it.each(sample(9, seeds(28)))("keeps each app with its data through upgrades, with seed %i", (seed) => simulateUpgrade(seed, earlier));
