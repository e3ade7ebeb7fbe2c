// Balancing and holding of requests, with the oldest Caddy that Weft accepts.
// @needs oldest-caddy
import { oldestCaddy } from "../../scripts/tests/go-programs.mjs";
import { testBalance } from "../support/domains/door-balance.ts";

const caddy = await oldestCaddy();

testBalance(async () => caddy);
