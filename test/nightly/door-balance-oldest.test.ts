// Balancing and holding of requests, with the oldest Caddy that Weft accepts.
// @needs oldest-caddy

import { testBalance } from "../support/domains/door-balance.ts";
import { oldestCaddy } from "../support/programs/go-programs.ts";

const caddy = await oldestCaddy();

testBalance(async () => caddy);
