// A project with a database on three servers and a laptop, with random sequences of `up`, `stop`, `rm` and `down`, joins, labels, moves,
// `share` and `separate`, crashes, partitions, drains, reinstalls and Docker's silence. One server may have an unrelated namesake.
//
//   1  the names, the VIP and the domains of a service with an owner only reach the owner
//   2  only a command or the manual's steps change the owner
//   3  separate projects never reach each other's containers
//   4  an upgrade removes no replica, also after `down` and `up` (project-data-upgrades.test.ts)
//   5  a site that a host has brought keeps its service, its data and its restrictions there
//   6  no worker gets a manager's key, no laptop gets visitors, and no host-only site becomes the cluster's
//   7  no restart is refused or needs a manager
//   8  hosts that are in touch agree, every spare has a message, and each message's commands end it
//
// These hosts have no front door. test/unit/doors/cluster/brought.test.ts and test/nightly/domains-joined.test.ts check that a site
// keeps its CA.
import { it } from "vitest";
import { sample } from "../support/sample.ts";
import { seeds, simulate } from "../support/sim/data/simulation.ts";

it.each(sample(4, seeds(9)))("keeps each app with its data, with seed %i", (seed) => simulate(seed));
