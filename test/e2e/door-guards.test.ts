// What a door keeps from its members, with the newest Caddy. test/nightly/door-oldest-caddy.test.ts does the same with the oldest.
// @needs partner:door:newest
import { join } from "node:path";
import { testGuards } from "../support/domains/door-guards.ts";
import { unpackPartner } from "../support/packages/partners.ts";

testGuards(async () => join(await unpackPartner("door", "newest"), "bin/caddy"));
