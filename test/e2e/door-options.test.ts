// Logins and the options for requests, with the newest Caddy. test/nightly/door-oldest-caddy.test.ts does the same with the oldest.
// @needs partner:door:newest
import { join } from "node:path";
import { testOptions } from "../support/domains/door-options.ts";
import { unpackPartner } from "../support/packages/partners.ts";

testOptions(async () => join(await unpackPartner("door", "newest"), "bin/caddy"));
