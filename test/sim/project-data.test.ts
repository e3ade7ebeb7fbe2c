// A project with a database on three servers and a laptop, with random sequences of `up`, `stop`, `rm` and `down`, joins, labels, ids,
// moves, `share`, `separate` and `weft project rm`, crashes, partitions, drains, replaced hosts, restored managers and Docker's silence.
// One server may have a staging copy or a namesake.
//
//   1  no host becomes a member by its files alone. Of two that start at once, one is first
//   2  no owner changes without `move`. After a restore, that holds once a server that knew of the last move is in touch
//   3  the members' names, the VIP and the visitors of `db` only reach the owner
//   4  separate, other and waiting copies never reach the cluster's containers, nor the reverse
//   5  a site that a host has brought keeps its service and its restrictions there
//   6  no worker gets a manager's key, no laptop gets visitors, and no host-only site becomes the cluster's
//   7  no restart is refused or needs a manager
//   8  every spare has a message, a waiting copy has exactly one warning, and each message's commands end it
//
// These hosts have no front door. test/unit/doors/cluster/brought.test.ts and test/nightly/domains-joined.test.ts check that a site
// keeps its CA.
import { it } from "vitest";
import { sample } from "../support/sample.ts";
import { seeds } from "../support/sim/data/recorded-story.ts";
import { simulate } from "../support/sim/data/simulation.ts";

it.each(sample(5, seeds(25)))("keeps each app with its data, with seed %i", (seed) => simulate(seed));
