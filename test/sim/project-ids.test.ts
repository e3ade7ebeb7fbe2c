// A project with an id on three servers and a laptop, with random sequences of `up`, `stop`, `rm` and `down`, moves, `share` and
// `separate`, crashes, partitions, replaced hosts and restored managers. The project may get its id while it runs. One server may have a
// staging copy with the same id, or a namesake with another id or none.
//
//   1  no owner changes without `move`. After a restore, that holds once a server that knew of the last move is in touch
//   2  the members' names, the VIP and the visitors of `db` only reach the owner
//   3  other, separate and waiting copies never reach the cluster's containers, nor the reverse. A laptop with its own `db` is separate
//   4  giving the project its id changes no answer on the servers that run it
//   5  no restart is refused or needs a manager
//   6  every spare has a message, a waiting copy has exactly one warning, and each message's commands end it
import { it } from "vitest";
import { sample } from "../support/sample.ts";
import { seeds } from "../support/sim/data/simulation.ts";
import { simulate } from "../support/sim/ids/simulation.ts";

it.each(sample(3, seeds(10)))("keeps a project with an id with its owner, with seed %i", (seed) => simulate(seed));
