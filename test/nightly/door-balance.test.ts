// Balancing and holding of requests, with the newest Caddy.
// @needs partner:door:newest
import { join } from "node:path";
import { testBalance } from "../support/domains/door-balance.ts";
import { unpackPartner } from "../support/packages/partners.ts";

const caddy = join(await unpackPartner("door", "newest"), "bin/caddy");

testBalance(async () => caddy);
